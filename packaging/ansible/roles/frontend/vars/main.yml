---
# root types OpenNebula's commands as oneadmin.
frontend_oneadmin:
  ONE_AUTH: /var/lib/one/.one/one_auth

frontend_nodes: "{{ groups.node | map('extract', hostvars, 'one_clvm_name') }}"
frontend_bridges: "{{ frontend_nodes | join(' ') }}"

# The OpenNebula cluster for new datastores and hosts: the cluster of the first node that is a host, or the default.
frontend_cluster: >-
  {{ (frontend_hosts.results | map(attribute='stdout', default='') | join | regex_findall('<CLUSTER_ID>(\d+)<') + ['0']) | first }}

frontend_datastores:
  - name: "{{ one_clvm_image_datastore }}"
    template: |
      NAME   = "{{ one_clvm_image_datastore }}"
      DS_MAD = "clvm"
      TM_MAD = "clvm"
  - name: "{{ one_clvm_system_datastore }}"
    template: |
      NAME        = "{{ one_clvm_system_datastore }}"
      TYPE        = "SYSTEM_DS"
      TM_MAD      = "clvm"
      DISK_TYPE   = "BLOCK"
      VG_NAME     = "{{ one_clvm_group }}"
      BRIDGE_LIST = "{{ frontend_bridges }}"

# The host that remove.yml takes out.
frontend_leaving: "{{ hostvars[one_clvm_node].one_clvm_name }}"
