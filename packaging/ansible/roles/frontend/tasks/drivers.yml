---
- name: Add the drivers to OpenNebula's configuration
  ansible.builtin.include_role:
    name: one_clvm.san.suite
    tasks_from: setup
  vars:
    suite_setup: [frontend]

- name: Wait for this oned before the next front-end restarts
  ansible.builtin.import_tasks: leader.yml
