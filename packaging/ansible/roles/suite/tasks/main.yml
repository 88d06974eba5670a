---
- name: The packages are there, each once
  ansible.builtin.assert:
    that: suite_files | length == suite_parts | length + 1
    fail_msg: >-
      {{ one_clvm_packages }} must have one of each of {{ suite_names[ansible_facts.os_family] | join(' and ') }}, as make
      package writes them, and has {{ suite_files | map('basename') | join(', ') | default('none', true) }}
    quiet: true

- name: Make their directory
  ansible.builtin.file:
    path: "{{ suite_cache }}"
    state: directory
    owner: root
    group: root
    mode: "0755"

- name: Copy them
  ansible.builtin.copy:
    src: "{{ item }}"
    dest: "{{ suite_cache }}/"
    owner: root
    group: root
    mode: "0644"
  loop: "{{ suite_files }}"
  diff: false

# In one transaction: each needs the other in its own version, and the module apt looks at one at a time.
- name: Install them on Debian and Ubuntu
  one_clvm.san.run:
    argv: "{{ suite_apt + suite_copies }}"
    unless: "{{ suite_apt + ['--simulate'] + suite_copies }}"
    says: ^0 upgraded, 0 newly installed
  when: ansible_facts.os_family == 'Debian' and not ansible_check_mode

- name: Install them on RHEL and its like
  ansible.builtin.dnf:
    name: "{{ suite_copies }}"
    state: present
    disable_gpg_check: true
  when: ansible_facts.os_family == 'RedHat' and not ansible_check_mode
