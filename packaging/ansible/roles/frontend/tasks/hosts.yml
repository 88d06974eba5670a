---
# An existing host keeps its drivers, so that its VMs stay manageable.
- name: Register the nodes that are not hosts yet
  one_clvm.san.run:
    argv: [onehost, create, "{{ item }}", --im, kvm, --vm, kvm, --cluster, "{{ frontend_cluster }}"]
    unless: [onehost, show, "{{ item }}"]
  loop: "{{ frontend_nodes }}"
  environment: "{{ frontend_oneadmin }}"
  run_once: true

- name: List all nodes in the system datastore's BRIDGE_LIST
  one_clvm.san.run:
    argv: [onedatastore, update, --append, "{{ one_clvm_system_datastore }}"]
    file: |
      BRIDGE_LIST = "{{ frontend_bridges }}"
    unless: [onedatastore, show, "{{ one_clvm_system_datastore }}"]
    says: ^BRIDGE_LIST="{{ frontend_bridges | regex_escape }}"$
  environment: "{{ frontend_oneadmin }}"
  run_once: true
