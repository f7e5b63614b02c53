- name: Check the state
  when: inventory_hostname == redlatch_operator
  ansible.builtin.import_tasks: healthy.yml

- name: Set up monitoring and backup
  ansible.builtin.import_tasks: monitor.yml

- name: Let doctor try each party, as the account of its service
  when: redlatch_unit != ''
  register: redlatch_diagnosis
  until: redlatch_diagnosis is success
  retries: "{{ redlatch_health_wait | int // 15 }}"
  delay: 3
  changed_when: false
  redlatch.organism.tool:
    words: [doctor, {folder: "{{ redlatch_enrolled.answer.file | d(redlatch_has.folder ~ '/') | dirname }}"}]
