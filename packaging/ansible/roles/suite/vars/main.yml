---
suite_cache: /var/cache/one-clvm
# What a machine gets besides the common package: both where it is a node and a front-end, since an old one that is
# left out would be removed.
suite_parts: "{{ group_names | intersect(['node', 'frontend']) }}"
suite_names:
  Debian: >-
    {{ ['one-clvm-common_*_' ~ {'x86_64': 'amd64', 'aarch64': 'arm64'}[ansible_facts.architecture] ~ '.deb']
       + suite_parts | map('regex_replace', '^(.+)$', 'one-clvm-\1_*_all.deb') | list }}
  RedHat: >-
    {{ ['one-clvm-common-*.' ~ ansible_facts.architecture ~ '.rpm']
       + suite_parts | map('regex_replace', '^(.+)$', 'one-clvm-\1-*.noarch.rpm') | list }}
suite_files: >-
  {{ suite_names[ansible_facts.os_family] | map('regex_replace', '^', one_clvm_packages ~ '/')
     | map('ansible.builtin.fileglob') | flatten }}
suite_copies: "{{ suite_files | map('basename') | map('regex_replace', '^', suite_cache ~ '/') | list }}"
suite_apt:
  - apt-get
  - install
  - --yes
  - --option=Dpkg::Options::=--force-confdef
  - --option=Dpkg::Options::=--force-confold
  - --option=DPkg::Lock::Timeout=60
