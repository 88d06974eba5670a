---
- name: Add the drivers to OpenNebula's configuration
  ansible.builtin.include_role:
    name: one_clvm.san.suite
    tasks_from: setup
  vars:
    suite_setup: [frontend]

# A follower answers most queries from its own database, but forwards this query to the Raft leader. An answer
# therefore shows that this oned has rejoined the zone and that the next front-end may restart.
- name: Wait until oned answers and has a leader
  ansible.builtin.command:
    argv: [oneacl, list]
  register: frontend_answer
  until: frontend_answer.rc == 0
  retries: 60
  delay: 2
  changed_when: false
  environment: "{{ frontend_oneadmin }}"
