- name: Say what the persons do
  when: not ansible_check_mode
  ansible.builtin.debug:
    msg: >-
      Persons approve {{ redlatch_enrolled.answer.party }} in their console{{
      ' twice: its new key, and then its admission' if inventory_hostname in redlatch_lost_parties | d([]) else '' }}.
      Read its fingerprint to them: {{ redlatch_enrolled.answer.fingerprint }}

- name: Wait for the admission
  delegate_to: "{{ redlatch_operator }}"
  register: redlatch_admitted
  vars:
    redlatch_is_lost: "{{ inventory_hostname in redlatch_lost_parties | d([]) }}"
  redlatch.organism.tool:
    words:
      - "{{ redlatch_client }}"
      - [admit, "{{ redlatch_public }}/{{ inventory_hostname }}.enrol"]
      - out: "{{ redlatch_public }}/{{ inventory_hostname }}.admission"
        wait: "{{ redlatch_wait }}"
        repository: "{{ [redlatch_repository ~ '=' ~ redlatch_url] if redlatch_role == 'gate' and not redlatch_is_lost else [] }}"
      - "{{ {'replaces': inventory_hostname, 'days': redlatch_admit.days | d([])} if redlatch_is_lost else redlatch_admit }}"

- name: Install the admission
  vars:
    redlatch_file: {FILE: "public/{{ inventory_hostname }}.admission", fingerprint: "{{ redlatch_admitted.answer.fingerprint }}"}
  when: not ansible_check_mode
  ansible.builtin.include_tasks: install.yml

- name: Wait for the process
  ansible.builtin.import_tasks: ready.yml
