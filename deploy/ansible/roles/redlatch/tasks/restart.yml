# The longer list also allows the old build, so a power cut after this task does no harm.
- name: Write the list of builds
  when: redlatch_role in hostvars[redlatch_operator].redlatch_lists
  ansible.builtin.copy:
    content: "{{ hostvars[redlatch_operator].redlatch_lists[redlatch_role].new }}"
    dest: "{{ redlatch_has.folder }}/builds.txt"
    mode: "0644"

- name: Install the server's packages
  vars:
    redlatch_wanted: "{{ redlatch_outdated }}"
  when: redlatch_wanted | length > 0
  ansible.builtin.include_tasks: packages.yml

- name: Let the new program check the configuration
  when: inventory_hostname in redlatch_seats
  changed_when: false
  ansible.builtin.command: "{{ redlatch_unit }} --config {{ redlatch_has.folder }}/{{ redlatch_role }}.toml config check"

- name: Restart the process, and wait until it is ready
  changed_when: true
  ansible.builtin.command: timeout {{ redlatch_health_wait }} systemctl restart {{ redlatch_unit }}

- name: Check the result
  when: redlatch_has.is_ready
  ansible.builtin.import_tasks: healthy.yml
