---
settings_needs_dlm: "{{ one_clvm_lock_manager == 'dlm' and 'node' in group_names }}"
