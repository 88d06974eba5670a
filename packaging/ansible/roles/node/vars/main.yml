---
# Packages by family or distribution.
node_packages:
  common: [lvm2]
  dlm:
    Debian: [lvm2-lockd, corosync, pacemaker, pacemaker-cli-utils, pcs, resource-agents, dlm-controld, gfs2-utils]
    Ubuntu: [lvm2-lockd, corosync, pacemaker, pacemaker-cli-utils, pcs, resource-agents-base, resource-agents-extra, dlm-controld, gfs2-utils]
    RedHat: [lvm2-lockd, corosync, pacemaker, pcs, resource-agents, dlm, gfs2-utils]
  sanlock:
    Debian: [lvm2-lockd, sanlock, nfs-common]
    Ubuntu: [lvm2-lockd, sanlock, nfs-common]
    RedHat: [lvm2-lockd, sanlock, nfs-utils]

node_stack_packages: >-
  {{ node_packages.common
     + node_packages[one_clvm_lock_manager]['Ubuntu' if ansible_facts.distribution == 'Ubuntu' else ansible_facts.os_family] }}

node_fence_agents: >-
  {{ groups.node | map('extract', hostvars) | selectattr('one_clvm_fencing.agent', 'defined')
     | map(attribute='one_clvm_fencing.agent') | unique | list }}

# The packages that provide node_fence_agent. dnf finds a package by a file name. Debian has a package for each agent
# since release 13.
node_fence_packages: >-
  {{ ['/usr/sbin/' ~ node_fence_agent] if ansible_facts.os_family == 'RedHat'
     else ['fence-agents-base', 'fence-agents-extra', 'ipmitool'] if ansible_facts.distribution == 'Ubuntu'
     else ['fence-agents', 'ipmitool'] if ansible_facts.distribution_major_version | int(13) < 13
     else [node_fence_aliases[node_fence_agent] | default(node_fence_agent | replace('_', '-') | replace('fence-', 'fence-agents-', 1))] }}

# The agents whose package on Debian 13 has another name than the agent.
node_fence_aliases:
  fence_epsr2: fence-agents-eps
  fence_idrac: fence-agents-ipmilan
  fence_ilo: fence-agents-ilo2
  fence_ilo3: fence-agents-ipmilan
  fence_ilo3_ssh: fence-agents-ilo-ssh
  fence_ilo4: fence-agents-ipmilan
  fence_ilo4_ssh: fence-agents-ilo-ssh
  fence_ilo5: fence-agents-ipmilan
  fence_ilo5_ssh: fence-agents-ilo-ssh
  fence_imm: fence-agents-ipmilan
  fence_ipmilanplus: fence-agents-ipmilan
  fence_lindypdu: fence-agents-lindy-pdu
  fence_tripplite_snmp: fence-agents-apc-snmp
  fence_virt: fence-virt
  fence_xvm: fence-virt
  fence_zvmip: fence-agents-zvm
