---
# Configures a cluster for OpenNebula, starting from an empty LUN. A second run changes only what is missing.

- name: Checks
  hosts: node:frontend
  any_errors_fatal: true
  gather_facts: true
  gather_subset: [min]
  tasks:
    - name: Check the inventory
      ansible.builtin.include_role:
        name: one_clvm.san.settings
        tasks_from: check

    - name: Check the distributions
      ansible.builtin.include_role:
        name: one_clvm.san.settings
        tasks_from: distributions

- name: Volume group
  hosts: node
  become: true
  any_errors_fatal: true
  gather_facts: false
  roles:
    - role: one_clvm.san.settings
    - role: one_clvm.san.node
    - role: one_clvm.san.volume_group

- name: Front-end packages
  hosts: frontend
  become: true
  any_errors_fatal: true
  gather_facts: false
  roles:
    - role: one_clvm.san.settings
    - role: one_clvm.san.frontend

# One front-end at a time, so that a zone with several front-ends keeps its Raft quorum while oned restarts.
- name: Drivers
  hosts: frontend
  become: true
  serial: 1
  any_errors_fatal: true
  gather_facts: false
  roles:
    - role: one_clvm.san.settings
  tasks:
    - name: Configure and restart oned
      ansible.builtin.include_role:
        name: one_clvm.san.frontend
        tasks_from: drivers

- name: Datastores
  hosts: frontend
  become: true
  any_errors_fatal: true
  gather_facts: false
  roles:
    - role: one_clvm.san.settings
  tasks:
    - name: Create the datastores
      ansible.builtin.include_role:
        name: one_clvm.san.frontend
        tasks_from: datastores

- name: SSH keys and VM directories
  hosts: node
  become: true
  any_errors_fatal: true
  gather_facts: false
  roles:
    - role: one_clvm.san.settings
    - role: one_clvm.san.ssh
    - role: one_clvm.san.homes

# Last: no VM starts on a node that is not ready.
- name: Hosts
  hosts: frontend
  become: true
  any_errors_fatal: true
  gather_facts: false
  roles:
    - role: one_clvm.san.settings
  tasks:
    - name: Register the hosts
      ansible.builtin.include_role:
        name: one_clvm.san.frontend
        tasks_from: hosts
