# The authority renews the parties that the root has named. Persons renew those that they have admitted. All keys stay.
- name: Find out who renews each party
  run_once: true  # noqa: run-once[task]
  vars:
    redlatch_found_by_name: >-
      {{ dict(redlatch_parties | zip(redlatch_parties | map('extract', hostvars, ['ansible_facts', 'redlatch_found'])))
         | dict2items | selectattr('value.installed') | list }}
  ansible.builtin.set_fact:
    redlatch_by_authority: "{{ redlatch_found_by_name | rejectattr('value.installed', 'search', 'admission$') | map(attribute='key') | list }}"
    redlatch_by_persons: "{{ redlatch_found_by_name | selectattr('value.installed', 'search', 'admission$') | map(attribute='key') | list }}"

# The enrolment of the founding stays, so a host cannot ask for another name or key.
- name: Fetch an enrolment that the operator lacks
  when: redlatch_has.installed != '' and (redlatch_public ~ '/' ~ inventory_hostname ~ '.enrol') is not file
  ansible.builtin.fetch: {src: "{{ redlatch_has.folder }}/{{ inventory_hostname }}.enrol", dest: "{{ redlatch_public }}/", flat: true}

- name: Get the certificates
  when:
    - inventory_hostname == redlatch_operator and not ansible_check_mode
    - redlatch_by_authority is not subset(redlatch_issued | list)
  ansible.builtin.include_tasks: renew/request.yml

- name: Install the certificate
  when: inventory_hostname in redlatch_by_authority and inventory_hostname in redlatch_issued
  register: redlatch_certified
  changed_when: redlatch_certified.answer.files | d(none) != []
  # After a growth, the parties of the first server keep their certificates, which last ten years.
  failed_when:
    - redlatch_certified is failed
    - not (redlatch_has.is_first_server and 'expires no later' in redlatch_certified.msg | d(''))
  redlatch.organism.tool:
    words:
      - [certificate, install]
      - {FILE: "{{ redlatch_issued[inventory_hostname] | relpath(inventory_dir) }}", folder: "{{ redlatch_has.folder }}"}

- name: Use the certificate
  when: inventory_hostname in redlatch_by_authority
  ansible.builtin.import_tasks: renew/reload.yml

- name: Renew the admissions
  when: redlatch_by_persons != [] and not ansible_check_mode
  ansible.builtin.include_tasks: renew/admissions.yml

- name: Finish
  when: inventory_hostname == redlatch_operator and not ansible_check_mode
  ansible.builtin.include_tasks: renew/finish.yml
