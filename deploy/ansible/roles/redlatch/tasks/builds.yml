# Runs on the operator's machine before any host changes: the new programs must be on the roster's lists.
- name: Check the folder of packages
  ansible.builtin.import_tasks: one_version.yml

- name: Compute the SHA-256 of the new programs
  register: redlatch_digests
  check_mode: false
  changed_when: false
  ansible.builtin.shell:
    executable: /bin/bash
    chdir: "{{ redlatch_package_folder }}"
    cmd: |
      set -e -o pipefail
      for role in node verifier sentinel actuator; do
          digest=$(dpkg-deb --fsys-tarfile "redlatch-$role"{{ redlatch_ending | quote }} | tar -xO ./usr/bin/redlatch-$role | sha256sum)
          echo "$role: '${digest::64}'"
      done

- name: Read the pins
  register: redlatch_pins
  redlatch.organism.tool:
    words: ["{{ redlatch_client }}", status]
    reads: true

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

- name: Read the lists of nodes and verifiers
  register: redlatch_listed
  redlatch.organism.tool:
    words: ["{{ redlatch_client }}", upgrade, check]
    reads: true

- name: Propose their new builds
  vars:
    redlatch_unlisted:
      node: "{{ redlatch_listed.answer.node_builds and [redlatch_builds.node] | difference(redlatch_listed.answer.node_builds) }}"
      verifier: "{{ redlatch_listed.answer.verifier_builds and [redlatch_builds.verifier] | difference(redlatch_listed.answer.verifier_builds) }}"
    redlatch_proposal: [builds, "{{ redlatch_unlisted }}"]
  when: redlatch_unlisted.node + redlatch_unlisted.verifier != []
  ansible.builtin.include_tasks: propose.yml
