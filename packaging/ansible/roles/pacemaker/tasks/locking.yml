---
# The resources are prepared in a file, so that Pacemaker never starts lvmlockd without dlm.
- name: Start dlm and lvmlockd on all nodes
  one_clvm.san.run:
    argv: "{{ ['pcs'] + item }}"
  loop:
    - [cluster, cib, "{{ pacemaker_cib }}"]
    - [-f, "{{ pacemaker_cib }}", resource, create, dlm, "ocf:pacemaker:controld", op, monitor, interval=30s, timeout=120s, on-fail=fence]
    - [-f, "{{ pacemaker_cib }}", resource, create, lvmlockd, "ocf:heartbeat:lvmlockd", op, monitor, interval=30s, timeout=120s, on-fail=fence]
    - [-f, "{{ pacemaker_cib }}", resource, group, add, locking, dlm, lvmlockd]
    - [-f, "{{ pacemaker_cib }}", resource, clone, locking, meta, interleave=true]
    - [cluster, cib-push, "{{ pacemaker_cib }}", --config]
