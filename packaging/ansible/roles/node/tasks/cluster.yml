---
# Every node must be able to fence every other node, so every node needs all agents of the inventory.
- name: Look for the fence agents
  ansible.builtin.stat:
    path: /usr/sbin/{{ item }}
    get_checksum: false
    get_mime: false
    get_attributes: false
  loop: "{{ node_fence_agents }}"
  register: node_fence_files

- name: Install the missing fence agents
  ansible.builtin.package:
    name: "{{ node_fence_packages }}"
    state: present
  loop: "{{ node_fence_files.results | rejectattr('stat.exists') | map(attribute='item') | list }}"
  loop_control:
    loop_var: node_fence_agent

# The kernels of Ubuntu's cloud images come without dlm and GFS2.
- name: Install the kernel modules on Ubuntu
  one_clvm.san.run:
    argv: [apt-get, install, --yes, "linux-modules-extra-{{ ansible_facts.kernel }}"]
    unless: [modinfo, dlm, gfs2]
  when: ansible_facts.distribution == 'Ubuntu'
