- name: Check the state
  when: inventory_hostname == redlatch_operator
  ansible.builtin.import_tasks: healthy.yml

- name: Let doctor try each new party, as the account of its service
  when: redlatch_unit != '' and (not redlatch_has.installed or redlatch_installed is changed)
  register: redlatch_diagnosis
  until: redlatch_diagnosis is success
  retries: "{{ redlatch_health_wait | int // 15 }}"
  delay: 3
  changed_when: false
  redlatch.organism.tool:
    words: [doctor, {folder: "{{ redlatch_enrolled.answer.file | d(redlatch_has.folder ~ '/') | dirname }}"}]

- name: Name a process that runs with earlier options
  when: redlatch_has.installed != '' and redlatch_unit != '' and redlatch_installed.answer.written | d([]) | reject('search', 'firewall') | list != []
  ansible.builtin.debug:
    msg: The new options count after systemctl restart {{ redlatch_unit }}. Restart one party at a time.
