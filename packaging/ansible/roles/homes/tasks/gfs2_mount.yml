---
- name: Is it mounted by Pacemaker?
  ansible.builtin.command:
    argv: [cibadmin, --query, --xpath, "//clone[@id='home-clone']"]
  register: homes_clone
  check_mode: false
  changed_when: false
  failed_when: false

# Pushed at once: as long as the volume is a resource of one node, Pacemaker fences those that have it, too.
- name: Tell Pacemaker
  one_clvm.san.run:
    argv: "{{ ['pcs'] + item }}"
  loop:
    - [cluster, cib, "{{ homes_cib }}"]
    - [-f, "{{ homes_cib }}", resource, create, home-volume, "ocf:heartbeat:LVM-activate", "vgname={{ one_clvm_group }}",
       lvname=home, activation_mode=shared, vg_access_mode=lvmlockd]
    - [-f, "{{ homes_cib }}", resource, create, home-mount, "ocf:heartbeat:Filesystem", "device=/dev/{{ homes_volume }}",
       "directory={{ homes_directory }}", fstype=gfs2, options=noatime, op, monitor, interval=20s, timeout=120s, on-fail=fence]
    - [-f, "{{ homes_cib }}", resource, group, add, home, home-volume, home-mount]
    - [-f, "{{ homes_cib }}", resource, clone, home, meta, interleave=true]
    - [-f, "{{ homes_cib }}", constraint, order, start, locking-clone, then, home-clone]
    - [-f, "{{ homes_cib }}", constraint, colocation, add, home-clone, with, locking-clone]
    - [cluster, cib-push, "{{ homes_cib }}", --config, --wait]
  when: homes_clone.rc != 0
