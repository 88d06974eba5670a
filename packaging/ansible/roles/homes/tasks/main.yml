---
- name: Make their directory
  one_clvm.san.run:
    argv: [install, -d, -o, oneadmin, -g, oneadmin, "{{ homes_directory }}"]
    unless: [test, -d, "{{ homes_directory }}"]

- name: Does SELinux watch over VMs?
  ansible.builtin.command:
    argv: [selinuxenabled]
  register: homes_selinux
  check_mode: false
  changed_when: false
  failed_when: false

- name: Share it
  ansible.builtin.include_tasks: "{{ {'dlm': 'gfs2', 'sanlock': 'nfs'}[one_clvm_lock_manager] }}.yml"

# Without the dot an automount is looked at, and nothing is mounted.
- name: What is mounted there belongs to oneadmin, too
  ansible.builtin.file:
    path: "{{ homes_directory }}/."
    state: directory
    owner: oneadmin
    group: oneadmin
    mode: "0755"
  run_once: true

# A new file system has no labels, and what is made in it gets those of its directory.
- name: Let VMs open their files on GFS2
  one_clvm.san.run:
    argv: [restorecon, -R, "{{ homes_directory }}"]
    unless: [stat, --format=%C, "{{ homes_directory }}"]
    says: ":virt_image_t:"
  when: >-
    homes_selinux.rc == 0 and ansible_facts.os_family == 'RedHat' and one_clvm_lock_manager == 'dlm'
    and inventory_hostname == homes_lead

- name: OpenNebula is told what the cluster does
  ansible.builtin.include_role:
    name: one_clvm.san.hook
  when: one_clvm_lock_manager == 'dlm'
