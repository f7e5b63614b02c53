# One after the other, because a change that comes into force voids all waiting intents.
- name: Wait until persons approve, in their console, the renewal of {{ redlatch_by_persons | join(', ') }}
  when: inventory_hostname == redlatch_operator
  loop: "{{ redlatch_by_persons }}"
  register: redlatch_readmitted
  redlatch.organism.tool:
    words:
      - "{{ redlatch_client }}"
      - [admit, "{{ redlatch_public }}/{{ item }}.enrol", --renew]
      - days: "{{ hostvars[item].redlatch_admit.days | d(redlatch_days) }}"
        out: "{{ redlatch_public }}/{{ item }}.admission"
        wait: "{{ redlatch_wait }}"

- name: Give each party its admission
  when: inventory_hostname in redlatch_by_persons
  block:
    - name: Install the admission
      redlatch.organism.tool:
        words:
          - install
          - FILE: public/{{ inventory_hostname }}.admission
            folder: "{{ redlatch_has.folder }}"
            fingerprint: "{{ hostvars[redlatch_operator].redlatch_readmitted.results[redlatch_by_persons.index(inventory_hostname)].answer.fingerprint }}"

    - name: Use the admission
      ansible.builtin.import_tasks: reload.yml
