# Every playbook begins with this survey. It changes nothing, and a fault on one host ends the play for all.
- name: Check the inventory
  run_once: true  # noqa: run-once[task]
  # After a survey, the play's own facts would look like unknown variables.
  when: hostvars.values() | selectattr('redlatch_parties', 'defined') | list == []
  redlatch.organism.inventory_check:
    roles: "{{ redlatch_kinds | list }}"

- name: Read the inventory
  run_once: true  # noqa: run-once[task]
  ansible.builtin.set_fact:
    redlatch_operator: "{{ ansible_play_hosts_all | intersect(groups.operators | d([])) | join(',') }}"
    redlatch_parties: "{{ ansible_play_hosts_all }}"
    redlatch_addresses: >-
      {%- set found = {} -%}
      {%- for it in redlatch_kinds | select('in', groups) | map('extract', groups) | flatten -%}
      {%- set _ = found.update({it: hostvars[it].redlatch_address | d(hostvars[it].ansible_host) | d(it)}) -%}
      {%- endfor -%}
      {{ found }}
    redlatch_began: "{{ now().timestamp() }}"

- name: Find the role of each party
  vars:
    redlatch_kind: "{{ redlatch_kinds[group_names | select('in', redlatch_kinds) | first] }}"
  ansible.builtin.set_fact:
    redlatch_role: "{{ redlatch_kind.role }}"
    redlatch_package: "{{ redlatch_kind.package }}"
    redlatch_unit: "{{ 'redlatch-gate@' ~ redlatch_repository if 'repo' in redlatch_install else redlatch_kind.unit }}"
    redlatch_top: "{{ '/etc/redlatch' if redlatch_kind.unit else redlatch_folder | d('~/redlatch-' ~ redlatch_organism ~ '/' ~ inventory_hostname) }}"
    ansible_become: "{{ redlatch_kind.unit != '' and ansible_user | d('') != 'root' }}"

- name: Check that one operator runs this play
  run_once: true  # noqa: run-once[task]
  when: redlatch_operator not in groups.operators | d([])
  ansible.builtin.fail:
    msg: The play needs exactly one of the group operators. Name yourself and your parties with --limit.

- name: Read each host
  ansible.builtin.import_tasks: read.yml

- name: Find the parties that share a server
  ansible.builtin.set_fact:
    redlatch_neighbours: >-
      {%- set found, server = [], redlatch_has.server | d(none) -%}
      {%- for it in redlatch_parties if hostvars[it].ansible_facts.redlatch_found.server | d('') == server -%}
      {%- set _ = found.append(it) -%}
      {%- endfor -%}
      {{ found }}

- name: Find the units of a crowded server
  when:
    - redlatch_role in redlatch_instance_roles
    - ('@' in redlatch_has.folder if redlatch_has.enrolment else redlatch_is_crowded)
  ansible.builtin.include_tasks: instance.yml

- name: Check each host
  vars:
    redlatch_faults: "{{ lookup('template', 'faults.j2') | d('', true) | trim }}"
  when: redlatch_faults != ''
  ansible.builtin.fail:
    msg: "{{ redlatch_faults.splitlines() | join(' ') }} Nothing has changed."
