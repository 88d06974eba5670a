---
- name: Revoke the migration key of the removed node
  ansible.builtin.lineinfile:
    path: "{{ ssh_authorized_keys }}"
    regexp: " {{ (ssh_comment_prefix ~ hostvars[one_clvm_node].one_clvm_name) | regex_escape }}$"
    state: absent
