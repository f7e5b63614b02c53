# Installs `redlatch_file` with the inventory's options, and starts the party's process.
- name: Install the configuration
  vars:
    redlatch_callers: >-
      {{ groups.gates | d([]) + groups.effectors | d([]) + (groups.runners | d([]) + groups.watchers | d([]) if redlatch_role == 'sentinel' else []) }}
    redlatch_has_firewall: "{{ redlatch_role in ['sentinel', 'actuator'] }}"
  # A connected gate changes only with the administrator's token. Check mode cannot compare installed options.
  when:
    - not redlatch_has.is_connected or [inventory_dir, redlatch_connect['admin-token-file'] | d('')] | path_join is file
    - not (ansible_check_mode and redlatch_has.installed != '')
  register: redlatch_installed
  redlatch.organism.tool:
    words:
      - install
      - "{{ redlatch_file }}"
      - folder: "{{ redlatch_enrolled.answer.file | d(redlatch_has.folder ~ '/') | dirname }}"
        allow: "{{ [redlatch_people, redlatch_callers | map('extract', redlatch_addresses) | list] if redlatch_has_firewall else [] }}"
        # The first server resolves its own name to loopback.
        listen: "{{ '0.0.0.0' if redlatch_has.is_first_server and inventory_hostname in redlatch_seats and 'listen' not in redlatch_install else [] }}"
      - "{{ redlatch_install }}"
      - "{{ ['--connect', redlatch_url, '--', '--yes'] if redlatch_connect is defined else [] }}"
      - "{{ redlatch_connect | d({}) }}"

- name: Show the warnings of the installation
  vars:
    redlatch_warnings: >-
      {{ redlatch_installed.advice | reject('match', 'next:|organism |fingerprint ') | list
         + (['The new options count after systemctl restart ' ~ redlatch_unit ~ '. Restart one party at a time.'] if redlatch_is_stale else []) }}
    redlatch_is_stale: >-
      {{ redlatch_has.installed != '' and redlatch_has.is_started | d(false)
         and redlatch_installed.answer.written | d([]) | reject('search', 'firewall') | list != [] }}
  when: redlatch_installed is not skipped and redlatch_warnings | length > 0
  ansible.builtin.debug:
    msg: "{{ redlatch_warnings }}"

- name: Start the process
  when:
    - redlatch_unit != '' and not (redlatch_has.is_enabled and redlatch_has.is_started)
    - not redlatch_starts_later | d(false)
    - not ansible_check_mode or (redlatch_package in redlatch_has.packages and redlatch_port_offset is undefined)
  ansible.builtin.systemd:
    name: "{{ redlatch_unit }}"
    enabled: true
    state: started
    no_block: true
