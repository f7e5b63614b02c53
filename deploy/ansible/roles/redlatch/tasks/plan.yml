- name: Check that the organism is new
  when: redlatch_has.installed != ''
  ansible.builtin.fail:
    msg: The operator has an organism, but {{ redlatch_public }} lacks its bundle or its plan. Restore them, or use the playbook add.

- name: Write the plan
  when: inventory_hostname == groups.operators[0]
  block:
    - name: Read the previous plan
      ansible.builtin.set_fact:
        redlatch_previous: "{{ lookup('file', redlatch_plan) if redlatch_plan is file else '' }}"

    - name: Gather the enrolments and the files of the folder people
      register: redlatch_planned
      changed_when: redlatch_plan is file and lookup('file', redlatch_plan) != redlatch_previous
      redlatch.organism.tool:
        words:
          - [found, plan]
          - "{{ [redlatch_public ~ '/'] | product(redlatch_founders, ['.enrol']) | map('join') | list }}"
          - "{{ q('fileglob', inventory_dir ~ '/people/*') }}"
          - {name: "{{ redlatch_organism }}", out: "{{ redlatch_plan }}", boot-policy: "{{ redlatch_boot_policy | d([]) }}"}

    - name: Say what comes next
      ansible.builtin.debug:
        msg:
          - "{{ redlatch_planned.answer.parties | items2dict(key_name='party', value_name='fingerprint') }}"
          - "{{ redlatch_planned.answer.warnings + redlatch_planned.advice[:-1] }}"
          - Nothing runs yet. Compare each fingerprint with its owner by voice, and bring {{ redlatch_plan }} to the root.
          - "There: redlatch found sign founding.toml --root /media/a --root /media/b --out {{ redlatch_organism }}.bundle"
          - Put the bundle beside the plan, and repeat this command with -e redlatch_fingerprint=DIGITS.

- name: Say what comes next for a further operator
  when: inventory_hostname != groups.operators[0]
  ansible.builtin.debug:
    msg:
      - Nothing runs yet. Send the files in {{ redlatch_public }} to {{ groups.operators[0] }}, and read the fingerprints aloud.
      - Put the plan and the signed bundle into that folder, and repeat this command with -e redlatch_fingerprint=DIGITS.
