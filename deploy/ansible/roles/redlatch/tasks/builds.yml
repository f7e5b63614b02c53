# Runs on the operator's machine before any host changes: the new programs must be on the roster's lists.
- name: Check the folder of packages
  ansible.builtin.import_tasks: one_version.yml

- name: Read the packages
  ansible.builtin.import_tasks: digests.yml

- name: Check that these are the released programs
  loop: "{{ redlatch_digests.stdout | from_yaml | dict2items }}"
  when: redlatch_release != 'none' and item.value not in redlatch_compared.answer.release.builds[item.key]
  ansible.builtin.fail:
    msg: The package of the {{ item.key }} has changed after its comparison with the release. Repeat the play.

- name: Warn of packages without a release
  when: redlatch_release == 'none'
  ansible.builtin.debug:
    msg: "WARNING: no release proves that these packages were tested."

- name: Read the pins
  register: redlatch_pins
  redlatch.organism.tool:
    words: ["{{ redlatch_client }}", status]
    reads: true

- name: Check that nothing is stopped
  when: redlatch_pins.answer.state == 'stopped'
  ansible.builtin.fail:
    msg: The organism is stopped, and no server has changed. See redlatch red show. Let persons end the stop, or upgrade by hand.

- name: Prepare for the hold
  when: redlatch_step_if_held in redlatch_pins.answer.problems | map(attribute='next')
  block:
    - name: Ask what would prevent the raise
      register: redlatch_raise
      redlatch.organism.tool:
        words: ["{{ redlatch_client }}", upgrade, check]
        reads: true

    - name: Check that the level can be raised
      when: redlatch_raise.answer.raise_obstacles != []
      ansible.builtin.fail:
        msg: >-
          The new nodes would hold all daily work until the feature level is raised, and the raise would be refused:
          {{ redlatch_raise.answer.raise_obstacles | join('; ') }}. No server has changed.
          Follow redlatch upgrade check, and repeat this command.

    - name: Warn of the hold
      ansible.builtin.debug:
        msg: "WARNING: the new nodes hold all daily work until you run redlatch raise-level after this play."

- name: Find the lists that only the root can change
  ansible.builtin.set_fact:
    redlatch_builds: "{{ redlatch_digests.stdout | from_yaml }}"
    redlatch_lists: >-
      {%- set found = {} -%}
      {%- for it in redlatch_parties | intersect(groups.sentinels + groups.actuators) -%}
      {%- set role, listed = hostvars[it].redlatch_role, hostvars[it].ansible_facts.redlatch_found.builds -%}
      {%- set build = (redlatch_digests.stdout | from_yaml)[role] -%}
      {%- if listed and build not in listed -%}
      {%- set _ = found.update({role: {'old': (listed + ['']) | join(redlatch_newline),
                                       'new': ((listed + [build]) | sort + ['']) | join(redlatch_newline)}}) -%}
      {%- endif -%}
      {%- endfor -%}
      {{ found }}
  vars:
    redlatch_newline: "\n"

- name: Get the act of the root
  vars:
    redlatch_act: "{{ redlatch_public }}/builds-{{ redlatch_version }}"
    redlatch_unpinned: >-
      {{ redlatch_lists.values() | map(attribute='new') | map('hash', 'sha256') | reject('in', redlatch_pins.answer.parties | to_json) | list }}
  when: redlatch_unpinned | length > 0
  ansible.builtin.include_tasks: act.yml

- name: Name an act that another administrator may need
  loop: "{{ redlatch_pins.answer.parties | map(attribute='name') | difference(redlatch_parties) }}"
  when: (redlatch_pins.answer.parties | selectattr('name', '==', item) | first).build_id not in redlatch_builds.values()
  ansible.builtin.debug:
    msg: This play leaves out {{ item }}. Its upgrade needs an act of the root, unless the root has allowed the new build already.
