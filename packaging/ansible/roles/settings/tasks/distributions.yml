---
- name: The playbook supports the distribution
  ansible.builtin.assert:
    that: ansible_facts.os_family in ['Debian', 'RedHat']
    fail_msg: >-
      The playbook cannot install on {{ ansible_facts.distribution }}, because it supports only Debian, Ubuntu and
      RHEL-compatible distributions. Install the packages and configure this machine by hand, as install.md describes.
    quiet: true

- name: The distribution has dlm and GFS2
  ansible.builtin.assert:
    that: ansible_facts.distribution_major_version | int < 10
    fail_msg: >-
      The playbook cannot create a cluster on {{ ansible_facts.distribution }} {{ ansible_facts.distribution_major_version }},
      because that release has neither dlm nor GFS2. Set one_clvm_lock_manager to sanlock, or use release 9.
    quiet: true
  when:
    - settings_needs_dlm | bool
    - ansible_facts.os_family == 'RedHat' and ansible_facts.distribution != 'Fedora'

- name: The distribution's resource agent for LVM tolerates a node failure
  ansible.builtin.assert:
    that: ansible_facts.distribution_major_version | int > 22
    fail_msg: >-
      The playbook cannot create a cluster on Ubuntu {{ ansible_facts.distribution_version }}, because its LVM-activate
      resource agent stops the VMs of all nodes when one node fails. Set one_clvm_lock_manager to sanlock, or use Ubuntu 24.04.
    quiet: true
  when:
    - settings_needs_dlm | bool
    - ansible_facts.distribution == 'Ubuntu'
