---
- name: Each new node can be fenced
  ansible.builtin.assert:
    that: one_clvm_fencing.agent is defined
    fail_msg: >-
      Without fencing nothing is recovered when a node dies: give {{ inventory_hostname }} in the inventory
      one_clvm_fencing, as {agent: fence_ipmilan, ip: …, username: …, password: …, lanplus: 1}
    quiet: true
  when: inventory_hostname in pacemaker_new

- name: Where does its own name lead to?
  ansible.builtin.command:
    argv: [getent, ahostsv4, "{{ one_clvm_name }}"]
  register: pacemaker_address
  check_mode: false
  changed_when: false
  failed_when: false

# Installers of Debian and Ubuntu write that line: corosync would listen there, and see no other node.
- name: It leads to an address that other nodes reach
  ansible.builtin.assert:
    that: not pacemaker_address.stdout is match('127\.')
    fail_msg: >-
      On {{ one_clvm_name }} its own name leads to the loopback: give it the node's address in /etc/hosts there, in the
      place of 127.0.1.1
    quiet: true

- name: Pacemaker alone starts the locks
  one_clvm.san.run:
    argv: [systemctl, disable, --now, dlm, lvmlockd, lvmlocks]
    unless: [systemctl, list-unit-files, --state=enabled, dlm.service, lvmlockd.service, lvmlocks.service]
    says: ^0 unit files
  when: inventory_hostname in pacemaker_new

# Debian's corosync package starts a one-node cluster on the loopback interface.
- name: Look for the default cluster of the corosync package
  ansible.builtin.command:
    argv: [grep, -q, 'ring0_addr: 127\.0\.0\.1$', /etc/corosync/corosync.conf]
  register: pacemaker_default_cluster
  check_mode: false
  changed_when: false
  failed_when: false

# "pcs cluster destroy" requires --yes since pcs 0.12, and earlier releases reject that option.
- name: Remove the default cluster
  one_clvm.san.run:
    argv: "{{ item }}"
  loop:
    - [systemctl, stop, pacemaker, corosync]
    - [rm, -f, /var/lib/pacemaker/cib/cib.xml, /var/lib/pacemaker/cib/cib.xml.sig, /etc/corosync/corosync.conf]
  when: inventory_hostname in pacemaker_new and pacemaker_default_cluster.rc == 0

- name: Start pcsd
  ansible.builtin.service:
    name: pcsd
    state: started
    enabled: true
  when: not ansible_check_mode

- name: Choose a password for the nodes to know each other by
  ansible.builtin.set_fact:
    pacemaker_password: "{{ lookup('ansible.builtin.password', '/dev/null', length=32, chars=['ascii_letters', 'digits']) }}"
  run_once: true
  no_log: true

- name: Set it
  one_clvm.san.run:
    argv: [chpasswd]
    stdin: "hacluster:{{ pacemaker_password }}"
  when: inventory_hostname in pacemaker_new

- name: Let the cluster's tool in
  one_clvm.san.run:
    argv: "{{ ['pcs', 'host', 'auth'] + pacemaker_new_names + ['-u', 'hacluster', pacemaker_patience] }}"
    stdin: "{{ pacemaker_password }}"
  when: inventory_hostname == pacemaker_lead

- name: Make the cluster
  one_clvm.san.run:
    argv: "{{ ['pcs', 'cluster', 'setup', one_clvm_cluster] + pacemaker_new_names }}"
  register: pacemaker_made
  until: pacemaker_made is success
  retries: 3  # a pcsd that has just been started answers late
  delay: 10
  when: inventory_hostname == pacemaker_lead and pacemaker_members | length == 0

- name: Have a journal for each node
  ansible.builtin.include_tasks: journals.yml
  when: inventory_hostname == pacemaker_lead and pacemaker_members | length > 0

- name: Add a node to the cluster
  one_clvm.san.run:
    argv: [pcs, cluster, node, add, "{{ item }}", "{{ pacemaker_patience }}"]
  loop: "{{ pacemaker_new_names }}"
  when: inventory_hostname == pacemaker_lead and pacemaker_members | length > 0
