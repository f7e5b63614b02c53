- name: Check the state
  ansible.builtin.import_tasks: ../healthy.yml

- name: Say what the persons do
  loop: "{{ redlatch_issued | difference(redlatch_parties) }}"
  vars:
    redlatch_name: "{{ redlatch_issued[item] | basename }}"
  ansible.builtin.debug:
    msg: >-
      Send public/certificates/{{ redlatch_name }} to {{ item }}, who types
      redlatch certificate install {{ redlatch_name }} --folder ~/redlatch, and starts the console again.

- name: Keep the certificates, and end this renewal
  when: redlatch_issued != {}
  changed_when: true
  ansible.builtin.shell:
    chdir: "{{ redlatch_public }}"
    cmd: cp -RT renewal/new certificates && rm -r renewal
