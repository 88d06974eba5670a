---
# Hosts of the play that are in the cluster already, and the one on which the cluster is changed.
pacemaker_members: >-
  {{ ansible_play_hosts | map('extract', hostvars) | selectattr('pacemaker_member.rc', 'eq', 0)
     | map(attribute='inventory_hostname') | list }}
# The filter "difference" would shuffle the nodes, and with them their node IDs.
pacemaker_new: "{{ ansible_play_hosts | reject('in', pacemaker_members) | list }}"
pacemaker_lead: "{{ (pacemaker_members + ansible_play_hosts) | first }}"
pacemaker_new_names: "{{ pacemaker_new | map('extract', hostvars, 'one_clvm_name') | list }}"

# The node that remove.yml takes out, and what succeeds once it is out.
pacemaker_leaving: "{{ hostvars[one_clvm_node].one_clvm_name }}"
pacemaker_gone: [awk, '$1 == "name:" && $2 == "{{ pacemaker_leaving }}" { there = 1 } END { exit there }', /etc/corosync/corosync.conf]

# A slow node needs more than the minute that pcs gives it: it ends the cluster of before first, for which systemd
# reads all units several times. `pcs cluster setup` does not take the option.
pacemaker_patience: --request-timeout=600

pacemaker_cib: /var/cache/one-clvm/locking.cib
