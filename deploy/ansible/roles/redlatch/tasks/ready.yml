- name: Wait until the unit is ready
  when: redlatch_unit != ''
  changed_when: false
  ansible.builtin.command: timeout {{ redlatch_health_wait }} systemctl start {{ redlatch_unit }}
