- name: Install the server's packages
  vars:
    redlatch_is_upgrade: true
    redlatch_wanted: "{{ redlatch_outdated }}"
  when: redlatch_wanted | length > 0
  ansible.builtin.include_tasks: packages.yml

# A power cut would also start the neighbour's new program.
- name: Let the new programs check their configurations
  loop: "{{ redlatch_neighbours | intersect(redlatch_seats) }}"
  changed_when: false
  ansible.builtin.command: >-
    {{ hostvars[item].redlatch_package }}
    --config {{ hostvars[item].ansible_facts.redlatch_found.folder }}/{{ hostvars[item].redlatch_role }}.toml config check

# A party that was down may wait for another one that is down.
- name: Restart the process
  changed_when: true
  ansible.builtin.command: timeout {{ redlatch_health_wait }} systemctl restart {{ '--no-block' if redlatch_has.is_down else '' }} {{ redlatch_unit }}

- name: Restart the console of the first server  # noqa: command-instead-of-module
  when: redlatch_has.is_first_server and 'watchers' in group_names
  changed_when: true
  ansible.builtin.command: systemctl try-restart --no-block redlatch-console

- name: Name the restart in check mode
  when: ansible_check_mode
  register: redlatch_named
  changed_when: true
  ansible.builtin.debug:
    msg: The play would restart {{ redlatch_unit }}.

- name: Check the result
  when: not redlatch_has.is_down
  ansible.builtin.import_tasks: healthy.yml
