- name: Enrol
  ansible.builtin.import_tasks: enrol.yml

- name: Plan, and stop for the root's signature
  when: not (inventory_dir ~ '/' ~ redlatch_bundle) is file or redlatch_plan is not file
  block:
    - name: Plan
      when: inventory_hostname == redlatch_operator and not ansible_check_mode
      ansible.builtin.include_tasks: plan.yml

    - name: Stop
      ansible.builtin.meta: end_play

- name: Install the bundle
  vars:
    redlatch_file: {FILE: "{{ redlatch_bundle }}", fingerprint: "{{ redlatch_fingerprint }}"}
  when: not redlatch_has.installed and ('name = "%s"' % inventory_hostname) in lookup('file', redlatch_plan)
  block:
    - name: Check that a person has given the fingerprint
      when: redlatch_fingerprint is undefined
      ansible.builtin.fail:
        msg: Ask the root's holder for the bundle's fingerprint by voice, and add -e redlatch_fingerprint=DIGITS, without blanks.

    - name: Note that the party needs no admission
      ansible.builtin.set_fact:
        redlatch_is_founder: true

    # The operator is first, because its folder says to which organism the other hosts must belong.
    - name: Install it for the operator
      when: inventory_hostname == redlatch_operator
      ansible.builtin.include_tasks: install.yml

    - name: Install it for the others
      when: inventory_hostname != redlatch_operator
      ansible.builtin.include_tasks: install.yml

- name: Repair the installed parties
  ansible.builtin.import_tasks: keep.yml

- name: Begin the journal
  when: inventory_hostname == redlatch_operator and not ansible_check_mode
  block:
    - name: Say what the persons do
      ansible.builtin.debug:
        msg: >-
          Send {{ redlatch_bundle }} to each person who has not agreed yet. They type:
          redlatch install {{ redlatch_organism }}.bundle --folder ~/redlatch --agree

    - name: Wait for every party's agreement
      register: redlatch_begun
      changed_when: "'waiting for:' in redlatch_begun.advice | d([])"
      redlatch.organism.tool:
        words: ["{{ redlatch_client }}", found, start, {FILE: "{{ redlatch_bundle }}", wait: "{{ redlatch_wait }}"}]

- name: Go on with the parties that join afterwards
  ansible.builtin.set_fact:
    redlatch_has_begun: true
