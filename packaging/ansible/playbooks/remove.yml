---
# Takes the node one_clvm_node out of the cluster and out of OpenNebula. Its VMs move live to the others first; without a
# cluster they must have moved before.

- name: Settings
  hosts: node:frontend
  gather_facts: false
  tasks:
    - name: Look at them
      ansible.builtin.include_role:
        name: one_clvm.san.settings
        tasks_from: check

- name: Cluster
  hosts: node:!{{ one_clvm_node | default('nobody') }}
  become: true
  any_errors_fatal: true
  gather_facts: false
  roles:
    - role: one_clvm.san.settings
  tasks:
    - name: Take the node out
      ansible.builtin.include_role:
        name: one_clvm.san.pacemaker
        tasks_from: leave
      when: one_clvm_lock_manager == 'dlm'

    - name: Revoke the node's access
      ansible.builtin.include_role:
        name: one_clvm.san.ssh
        tasks_from: leave

- name: OpenNebula
  hosts: frontend
  become: true
  gather_facts: false
  roles:
    - role: one_clvm.san.settings
  tasks:
    - name: Take the host out
      ansible.builtin.include_role:
        name: one_clvm.san.frontend
        tasks_from: leave

- name: The node
  hosts: "{{ one_clvm_node | default('nobody') }}"
  become: true
  gather_facts: false
  roles:
    - role: one_clvm.san.settings
  tasks:
    - name: Stop its locks
      one_clvm.san.run:
        argv: [systemctl, disable, --now, lvmlocks, lvmlockd, sanlock, wdmd]
        unless: [systemctl, show, --property=UnitFileState, sanlock]
        says: ^UnitFileState=(disabled|masked|)$
      when: one_clvm_lock_manager == 'sanlock'
      ignore_unreachable: true
