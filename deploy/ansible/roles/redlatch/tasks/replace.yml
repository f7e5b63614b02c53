# One act of the root replaces all lost seats. Its name follows from the enrolments, so a further loss gets a new act.
- name: Find the act
  run_once: true  # noqa: run-once[task]
  vars:
    redlatch_id: "{{ (q('file', *redlatch_new_enrolments) | join | hash('sha256'))[:8] }}"
    redlatch_recovery_act: "{{ redlatch_replacement }}/recovery-{{ redlatch_id }}"
    redlatch_has_recovery: "{{ (redlatch_recovery_act ~ '.toml') is file or (redlatch_recovery_act ~ '.act') is file }}"
  ansible.builtin.set_fact:
    redlatch_act_id: "{{ redlatch_id }}"
    redlatch_is_recovery: "{{ redlatch_has_recovery }}"

- name: Get the root's signature
  when: inventory_hostname in [redlatch_operator] + groups.nodes + groups.watchers | d([]) and (redlatch_seats_act ~ '.act') is not file
  ansible.builtin.include_tasks: replace/sign.yml

# A new process starts last, so an enabled unit has all that it needs.
- name: Install the act
  vars:
    redlatch_file: {FILE: "{{ redlatch_seats_act | relpath(inventory_dir) }}.act", fingerprint: "{{ redlatch_fingerprint }}"}
    redlatch_starts_later: true
  when: inventory_hostname in redlatch_lost_seats and not redlatch_has.is_enabled
  block:
    - name: Check that a person has given the fingerprint
      when: redlatch_fingerprint is undefined
      ansible.builtin.fail:
        msg: Ask the root's holder for the act's fingerprint by voice, and add -e redlatch_fingerprint=DIGITS, without blanks.

    - name: Install
      ansible.builtin.include_tasks: install.yml

- name: Stop the parties that leave the first server
  when: inventory_hostname == redlatch_first | d('')
  ansible.builtin.include_tasks: grow/stop.yml

- name: Submit the act
  when: inventory_hostname == redlatch_operator and not redlatch_is_recovery
  redlatch.organism.tool:
    words: ["{{ redlatch_client }}", root, bring, "{{ redlatch_seats_act }}.act"]

# After an earlier recovery, only a backup tells a new node how the history began.
- name: Restore the journal
  when:
    - redlatch_role == 'node'
    - (redlatch_seats_act ~ '.restored') is not exists
    - redlatch_is_recovery or (inventory_hostname in redlatch_lost_seats and not redlatch_has.is_enabled and (redlatch_replacement ~ '/backup/act') is file)
  ansible.builtin.include_tasks: replace/restore.yml

- name: Start the processes
  when: inventory_hostname in redlatch_lost_seats or (redlatch_role == 'node' and redlatch_is_recovery)
  ansible.builtin.systemd: {name: "{{ redlatch_unit }}", enabled: true, state: started, no_block: true}

- name: Read the new hosts again
  when: inventory_hostname in redlatch_lost_seats
  ansible.builtin.import_tasks: read.yml

- name: End the stop
  when: inventory_hostname == redlatch_operator
  ansible.builtin.include_tasks: replace/reset.yml
