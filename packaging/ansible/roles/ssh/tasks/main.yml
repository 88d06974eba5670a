---
# OpenNebula sets up SSH only from the front-end to the nodes. Live migration and the hook connect from the nodes.

- name: Create root's SSH directory
  one_clvm.san.run:
    argv: [install, -d, -m, "700", /root/.ssh]
    unless: [test, -d, /root/.ssh]

# The host keys are facts, so they arrived through Ansible's own authenticated connections.
- name: Trust the host keys of the nodes and front-ends
  ansible.builtin.blockinfile:
    path: /root/.ssh/known_hosts
    create: true
    mode: "0644"
    marker: "{{ ssh_marker }}"
    block: |
      {% for machine in (groups.node + groups.frontend) | unique | sort | map('extract', hostvars) %}
      {% for fact in ['ssh_host_key_ed25519_public', 'ssh_host_key_ecdsa_public', 'ssh_host_key_rsa_public'] if fact in machine.ansible_facts %}
      {{ machine.one_clvm_name }} {{ machine.ansible_facts[fact ~ '_keytype'] }} {{ machine.ansible_facts[fact] }}
      {% endfor %}
      {% endfor %}

- name: Create the node's migration key
  one_clvm.san.run:
    argv: [ssh-keygen, -q, -t, ed25519, -N, "", -f, "{{ ssh_migration_key }}"]
    unless: [test, -e, "{{ ssh_migration_key }}"]

- name: Read the public key
  ansible.builtin.command:
    argv: [ssh-keygen, -y, -f, "{{ ssh_migration_key }}"]
  register: ssh_public_key
  check_mode: false
  changed_when: false
  failed_when: ssh_public_key.rc != 0 and not ansible_check_mode

- name: Allow the keys of all nodes for live migration only
  ansible.builtin.blockinfile:
    path: "{{ ssh_authorized_keys }}"
    marker: "{{ ssh_marker }}"
    block: |
      {% for node in groups.node | sort | map('extract', hostvars) %}
      {% set key = node.ssh_public_key.stdout.split()[:2] | join(' ') %}
      restrict,command="/usr/libexec/one-clvm/vmm-rhcs peer" {{ key }} {{ ssh_comment_prefix }}{{ node.one_clvm_name }}
      {% endfor %}

- name: Use the key for live migration
  ansible.builtin.lineinfile:
    path: /etc/one-clvm/agent.conf
    create: "{{ ansible_check_mode }}"
    mode: "0644"
    regexp: ^#?MIGRATION_KEY=
    line: MIGRATION_KEY="{{ ssh_migration_key }}"
