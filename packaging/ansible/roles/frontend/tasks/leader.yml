---
# A follower answers most queries from its own database, but forwards this query to the Raft leader. An answer
# therefore shows that this oned is a member of a zone that has a leader.
- name: Wait until oned answers and has a leader
  ansible.builtin.command:
    argv: [oneacl, list]
  register: frontend_answer
  until: frontend_answer.rc == 0
  retries: 60
  delay: 2
  changed_when: false
  environment: "{{ frontend_oneadmin }}"
