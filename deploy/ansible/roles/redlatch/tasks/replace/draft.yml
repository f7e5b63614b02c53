- name: Write the draft
  register: redlatch_drafted
  redlatch.organism.tool:
    words:
      - "{{ redlatch_client }}"
      - "{{ ['recover', 'draft', redlatch_replacement ~ '/backup'] if redlatch_is_recovery else ['root', 'draft'] }}"
      - replace: "{{ redlatch_new_enrolments }}"
        reason: "lost with their keys: {{ redlatch_lost_seats | join(', ') }}"
        out: "{{ redlatch_seats_act }}.toml"

- name: Refuse an act after which too few verifiers would run
  when: redlatch_drafted.answer.must_replace is defined
  block:
    - name: Drop the draft
      ansible.builtin.file: {path: "{{ redlatch_seats_act }}.toml", state: absent}

    - name: Name the silent verifiers
      ansible.builtin.fail:
        msg: "No answer from {{ redlatch_drafted.answer.must_replace | join(', ') }}. Start each, or reinstall it and add it to redlatch_lost."

- name: Show the warnings
  when: redlatch_drafted.advice != []
  ansible.builtin.debug:
    msg: "{{ redlatch_drafted.advice }}"
