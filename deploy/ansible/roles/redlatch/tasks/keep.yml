- name: Apply the inventory's options to the installed parties
  vars:
    redlatch_file: "{{ redlatch_has.installed }}"
  when: redlatch_has.installed != ''
  ansible.builtin.include_tasks: install.yml
