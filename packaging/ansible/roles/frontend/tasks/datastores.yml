---
- name: Find the OpenNebula cluster of the nodes that are already hosts
  ansible.builtin.command:
    argv: [onehost, show, "{{ item }}", --xml]
  loop: "{{ frontend_nodes }}"
  register: frontend_hosts
  check_mode: false
  changed_when: false
  failed_when: false
  environment: "{{ frontend_oneadmin }}"
  run_once: true

- name: Create the datastores
  one_clvm.san.run:
    argv: [onedatastore, create, --cluster, "{{ frontend_cluster }}"]
    file: "{{ item.template }}"
    unless: [onedatastore, show, "{{ item.name }}"]
  loop: "{{ frontend_datastores }}"
  loop_control:
    label: "{{ item.name }}"
  environment: "{{ frontend_oneadmin }}"
  run_once: true

# A Raft follower shows a new datastore only after the leader has replicated it.
- name: Read the ID of the system datastore
  ansible.builtin.command:
    argv: [onedatastore, show, "{{ one_clvm_system_datastore }}"]
  register: frontend_datastore
  until: frontend_datastore.rc == 0 or ansible_check_mode
  retries: 10
  delay: 1
  check_mode: false
  changed_when: false
  failed_when: frontend_datastore.rc != 0 and not ansible_check_mode
  environment: "{{ frontend_oneadmin }}"
  run_once: true

- name: Set the attributes that the datastores need
  ansible.builtin.include_role:
    name: one_clvm.san.suite
    tasks_from: setup
  vars:
    suite_setup: [frontend]
  when: inventory_hostname == ansible_play_hosts | first
