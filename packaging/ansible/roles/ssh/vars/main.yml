---
ssh_migration_key: /etc/one-clvm/migration.key
ssh_authorized_keys: /var/lib/one/.ssh/authorized_keys
ssh_marker: "# {mark} one-clvm"

# The comment of a node's key in authorized_keys is this prefix and the node's name.
ssh_comment_prefix: one-clvm-migration@
