---
# The first node is fenced later than the others: else each of two would switch the other off when only the link
# between them fails.
- name: Fence nodes
  one_clvm.san.run:
    argv: >-
      {{ ['pcs', 'stonith', 'create', 'fence-' ~ node_name, fencing.agent, 'pcmk_host_list=' ~ node_name]
         + (item == groups.node | first) | ternary(['pcmk_delay_base=5s'], [])
         + options | map(attribute='key') | zip(options | map(attribute='value')) | map('join', '=') | list }}
    unless: [cibadmin, --query, --xpath, "//primitive[@id='fence-{{ node_name }}']"]
  loop: "{{ ansible_play_hosts }}"
  when: fencing.agent is defined
  vars:
    node_name: "{{ hostvars[item].one_clvm_name }}"
    fencing: "{{ hostvars[item].one_clvm_fencing | default({}) }}"
    options: "{{ fencing | dict2items | rejectattr('key', 'eq', 'agent') }}"
  no_log: true

- name: Without a quorum nothing is stopped
  one_clvm.san.run:
    argv: [pcs, property, set, no-quorum-policy=freeze, stonith-enabled=true]
    unless: [crm_attribute, --type, crm_config, --name, no-quorum-policy, --query, --quiet]
    says: ^freeze$

- name: Look for the lock managers' resources
  ansible.builtin.command:
    argv: [cibadmin, --query, --xpath, "//clone[@id='locking-clone']"]
  register: pacemaker_locking
  check_mode: false
  changed_when: false
  failed_when: false

- name: Create the lock managers' resources
  ansible.builtin.include_tasks: locking.yml
  when: pacemaker_locking.rc != 0
