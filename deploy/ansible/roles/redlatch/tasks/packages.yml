# Installs the packages in `redlatch_wanted`. That starts and restarts nothing.
- name: Check the folder of packages
  ansible.builtin.import_tasks: one_version.yml

- name: Send the packages
  loop: "{{ redlatch_wanted }}"
  ansible.builtin.copy:
    src: "{{ redlatch_package_folder }}/{{ item }}{{ redlatch_ending }}"
    dest: /var/cache/{{ item }}.deb
    mode: "0644"

- name: Compare the sent packages with the release
  when: redlatch_is_upgrade and redlatch_release != 'none'
  ansible.builtin.import_tasks: received.yml

# The module apt takes one file at a time, but these packages must change together.
- name: Install the packages
  vars:
    redlatch_has_filter: "{{ 'sentinel' in redlatch_roles_here or 'actuator' in redlatch_roles_here or redlatch_prometheus is defined }}"
  environment: {DEBIAN_FRONTEND: noninteractive}
  changed_when: true
  ansible.builtin.shell:
    chdir: /var/cache
    cmd: |
      set -e -- ./{{ redlatch_wanted | join('.deb ./') }}.deb
      [ -z "$(dpkg --audit)" ] || dpkg --install "$@" || dpkg --configure --pending || true
      install="apt-get install --yes --allow-downgrades --no-remove -o DPkg::Lock::Timeout=300"
      install="$install {{ 'nftables' if redlatch_has_filter and not redlatch_has.packages else '' }}"
      $install "$@" || { apt-get update && $install "$@"; }
      rm "$@"
