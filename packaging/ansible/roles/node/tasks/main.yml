---
# Pacemaker's package recommends all fence agents, which need 2.9 GB on Debian 13.
- name: Install the lock manager and the cluster stack on Debian and Ubuntu
  ansible.builtin.apt:
    name: "{{ node_stack_packages }}"
    install_recommends: false
  when: ansible_facts.os_family == 'Debian'

- name: Install the lock manager and the cluster stack on RHEL-compatible distributions
  ansible.builtin.dnf:
    name: "{{ node_stack_packages }}"
  when: ansible_facts.os_family == 'RedHat'

- name: Install the fence agents and the kernel modules
  ansible.builtin.include_tasks: cluster.yml
  when: one_clvm_lock_manager == 'dlm'

- name: Does a firewall run?
  ansible.builtin.command:
    argv: [firewall-cmd, --state]
  register: node_firewall
  check_mode: false
  changed_when: false
  failed_when: false

- name: Let the cluster in
  one_clvm.san.run:
    argv: [firewall-cmd, --permanent, --add-service=high-availability]
    unless: [firewall-cmd, --permanent, --query-service=high-availability]
  when: node_firewall.rc == 0

- name: Let live migrations in
  one_clvm.san.run:
    argv: [firewall-cmd, --permanent, --add-port=49152-49215/tcp]
    unless: [firewall-cmd, --permanent, --query-port=49152-49215/tcp]
  when: node_firewall.rc == 0

- name: Have the firewall know of both
  one_clvm.san.run:
    argv: [firewall-cmd, --reload]
    unless: [firewall-cmd, "{{ item }}"]
  loop: [--query-service=high-availability, --query-port=49152-49215/tcp]
  when: node_firewall.rc == 0

- name: LVM asks lvmlockd
  ansible.builtin.lineinfile:
    path: /etc/lvm/lvm.conf
    create: "{{ ansible_check_mode }}"
    mode: "0644"
    regexp: '^\s*#?\s*use_lvmlockd\s*='
    insertafter: '^global\s*\{'
    line: "\tuse_lvmlockd = 1"

- name: Install the suite
  ansible.builtin.include_role:
    name: one_clvm.san.suite
