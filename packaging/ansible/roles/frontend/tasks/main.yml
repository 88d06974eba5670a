---
- name: Install the suite
  ansible.builtin.include_role:
    name: one_clvm.san.suite

- name: Disks are in the volume group
  ansible.builtin.lineinfile:
    path: /var/lib/one/remotes/etc/tm/clvm/cxmrc
    create: "{{ ansible_check_mode }}"
    mode: "0644"
    regexp: ^#?VG_NAME=
    line: VG_NAME="{{ one_clvm_group }}"

- name: The hook and recoveries ask all nodes
  ansible.builtin.lineinfile:
    path: /etc/one-clvm/hook.conf
    create: "{{ ansible_check_mode }}"
    mode: "0644"
    regexp: ^#?NODES=
    line: NODES="{{ frontend_nodes | join(' ') }}"

# If one oned is already down, the restart of another oned could leave the zone without a quorum.
- name: Check that every front-end is in the zone
  ansible.builtin.import_tasks: leader.yml
  when: groups.frontend | length > 1
