# A party is lost if its server is named, and lacks it. It stays so while the folder of the replacement has its enrolment.
- name: Find the lost parties
  run_once: true  # noqa: run-once[task]
  ansible.builtin.set_fact:
    redlatch_lost_parties: >-
      {%- set found = [] -%}
      {%- for it in redlatch_parties if ([it] + hostvars[it].redlatch_neighbours) | intersect(redlatch_lost_names) -%}
      {%- if not hostvars[it].ansible_facts.redlatch_found.installed or (redlatch_replacement ~ '/' ~ it ~ '.enrol') is file -%}
      {%- set _ = found.append(it) -%}
      {%- endif -%}
      {%- endfor -%}
      {{ found | sort }}

- name: Check the names of the lost servers
  run_once: true  # noqa: run-once[task]
  vars:
    redlatch_faults: "{{ lookup('template', 'losses.j2') | d('', true) | trim }}"
  when: redlatch_faults != ''
  ansible.builtin.fail:
    msg: "{{ redlatch_faults.splitlines() | join(' ') }} Nothing has changed."

- name: Enrol
  ansible.builtin.import_tasks: enrol.yml

- name: Note the new enrolments
  when: inventory_hostname == redlatch_operator and not ansible_check_mode
  changed_when: false
  ansible.builtin.command:
    chdir: "{{ redlatch_public }}"
    argv: "{{ ['install', '-D', '-m', '644', '-t', redlatch_replacement] + redlatch_lost_parties | product(['.enrol']) | map('join') | list }}"
