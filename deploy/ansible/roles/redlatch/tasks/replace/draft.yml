- name: Write the draft
  register: redlatch_drafted
  redlatch.organism.tool:
    words:
      - "{{ redlatch_client }}"
      - "{{ ['recover', 'draft', redlatch_replacement ~ '/backup'] if redlatch_is_recovery else ['root', 'draft'] }}"
      - replace: "{{ redlatch_new_enrolments }}"
        pinned: "{{ q('fileglob', inventory_dir ~ '/' ~ redlatch_bundle, redlatch_public ~ '/*.pinned') }}"
        grow: "{{ redlatch_first_domain | d([]) }}"
        reason: "{{ 'moved to new servers' if redlatch_first_domain is defined else 'lost with their keys' }}: {{ redlatch_lost_seats | join(', ') }}"
        out: "{{ redlatch_seats_act }}.toml"

- name: Refuse an act that replaces too few parties
  when: redlatch_drafted.answer.must_replace is defined
  block:
    - name: Drop the draft
      ansible.builtin.file: {path: "{{ redlatch_seats_act }}.toml", state: absent}

    - name: Name the missing parties
      ansible.builtin.fail:
        msg:
          - "{{ redlatch_drafted.advice[:-1] }}"
          - To replace {{ redlatch_drafted.answer.must_replace | join(', ') }} too, reinstall each server, and add it to redlatch_lost.

- name: Show the warnings
  when: redlatch_drafted.advice | length > 1
  ansible.builtin.debug:
    msg: "{{ redlatch_drafted.advice[:-1] }}"
