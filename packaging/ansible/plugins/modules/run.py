# The licence is that of the collection.

"""Runs a program where another one finds that it is needed."""

from __future__ import absolute_import, division, print_function

__metaclass__ = type

DOCUMENTATION = """
module: run
short_description: Runs a program unless another one finds that it is done
description:
  - Runs a program, without a shell, where O(unless) fails or does not say what O(says) is.
  - In check mode O(unless) alone is run. With C(--diff) the command is shown.
author: one-clvm
options:
  argv:
    description: The program and its arguments.
    type: list
    elements: str
    required: true
  unless:
    description: A program that changes nothing, and succeeds where there is nothing to do. Without one there always is.
    type: list
    elements: str
  says:
    description: A regular expression that is found in the output of O(unless) where there is nothing to do.
    type: str
  stdin:
    description: The program's standard input. The input is not shown.
    type: str
  file:
    description:
      - The content of a temporary file, whose path is appended to O(argv).
      - OpenNebula's commands accept a template only as a regular file.
    type: str
"""

EXAMPLES = """
- name: Make the volume group
  one_clvm.san.run:
    argv: [vgcreate, --shared, vg-one, /dev/mapper/san]
    unless: [vgs, vg-one]
"""

RETURN = """
stdout:
  description: What the program said.
  returned: when it has run
  type: str
"""

import os
import re
import shlex

from ansible.module_utils.basic import AnsibleModule


def is_done(module):
    """A program that is not there finds nothing done: in check mode its package is still to come."""
    unless = module.params["unless"]
    if not unless or module.get_bin_path(unless[0]) is None:
        return False
    status, out, dummy = module.run_command(unless)
    says = module.params["says"]
    return status == 0 and (says is None or re.search(says, out, re.MULTILINE) is not None)


def write_file(module):
    # type: (AnsibleModule) -> list[str]
    """Writes the option file to a temporary file and returns the arguments that name the file."""
    if module.params["file"] is None:
        return []
    path = os.path.join(module.tmpdir, "template")  # Ansible removes the directory.
    with open(path, "wb") as out:
        out.write(module.params["file"].encode("utf-8"))
    return [path]


def main():
    module = AnsibleModule(
        argument_spec={
            "argv": {"type": "list", "elements": "str", "required": True},
            "unless": {"type": "list", "elements": "str"},
            "says": {"type": "str"},
            "stdin": {"type": "str", "no_log": True},
            "file": {"type": "str"},
        },
        required_by={"says": ["unless"]},
        supports_check_mode=True,
    )
    module.run_command_environ_update = {"LC_ALL": "C", "NO_COLOR": "1", "DEBIAN_FRONTEND": "noninteractive"}
    if is_done(module):
        module.exit_json(changed=False)
    argv = module.params["argv"]
    command = " ".join(shlex.quote(word) for word in argv)
    result = {"changed": True, "diff": {"prepared": "# " + command + "\n" + (module.params["file"] or "")}}
    if not module.check_mode:
        status, out, err = module.run_command(argv + write_file(module), data=module.params["stdin"])
        result.update(stdout=out, stderr=err, rc=status)
        if status != 0:
            module.fail_json(msg="%s: exit status %d: %s" % (command, status, (err or out).strip()), **result)
    module.exit_json(**result)


if __name__ == "__main__":
    main()
