- name: Find the node that stays, and the parties that move
  run_once: true  # noqa: run-once[task]
  ansible.builtin.set_fact:
    redlatch_first: "{% for it in groups.nodes if hostvars[it].ansible_facts.redlatch_found.is_first_server | d(false) %}{{ it }}{% endfor %}"
    redlatch_lost: >-
      {%- set found = [] -%}
      {%- for it in redlatch_parties if it != redlatch_operator -%}
      {%- if not hostvars[it].ansible_facts.redlatch_found.installed or (redlatch_replacement ~ '/' ~ it ~ '.enrol') is file -%}
      {%- set _ = found.append(it) -%}
      {%- endif -%}
      {%- endfor -%}
      {{ found }}

- name: Check the new layout
  run_once: true  # noqa: run-once[task]
  vars:
    redlatch_faults: "{{ lookup('template', 'growth.j2') | d('', true) | trim }}"
  when: redlatch_faults != ''
  ansible.builtin.fail:
    msg: "{{ redlatch_faults.splitlines() | join(' ') }} Nothing has changed."

- name: Check that the new nodes reach the first server
  when: redlatch_role == 'node' and not redlatch_has.enrolment
  ansible.builtin.wait_for:
    host: "{{ redlatch_addresses[redlatch_first] }}"
    port: "{{ 7400 + hostvars[redlatch_first].redlatch_port_offset | int }}"
    timeout: 10
    msg: This host does not reach the first server's node. Open the ports 7400 to 7701 between all servers. Nothing has changed.

- name: Name the parties that move
  when: inventory_hostname == redlatch_operator
  ansible.builtin.debug:
    msg: "These parties move, and get new keys: {{ redlatch_lost | join(', ') }}."

- name: Stop in check mode
  when: ansible_check_mode
  ansible.builtin.meta: end_play

- name: Admit the operator's own machine
  when: inventory_hostname in [redlatch_operator, redlatch_first] and not hostvars[redlatch_operator].ansible_facts.redlatch_found.installed
  ansible.builtin.include_tasks: grow/operator.yml

- name: Enrol the parties on their new servers
  ansible.builtin.import_tasks: lost.yml

- name: Halt the journal
  when: inventory_hostname == redlatch_first
  ansible.builtin.include_tasks: grow/halt.yml

- name: Let the root move nodes, verifiers, sentinel and actuator
  vars:
    redlatch_first_domain: "{{ hostvars[redlatch_first].redlatch_domain }}"
    redlatch_old_stores: "{{ ['/var/lib/redlatch-node-'] | product(redlatch_lost | intersect(groups.nodes), ['/data']) | map('join') | list }}"
  ansible.builtin.include_tasks: replace.yml

# No later recovery can begin from a backup of the one server alone. After a failed backup, `systemctl start` would wait
# for the next retry.
- name: Delete the old keys and units, and save a backup
  when: inventory_hostname == redlatch_first
  changed_when: true
  ansible.builtin.shell: |
    set -e
    for it in {{ redlatch_leaving | map('quote') | join(' ') }}; do
        rm -rf /etc/systemd/system/redlatch-"$it".* /etc/systemd/system/redlatch-firewall*@"${it#*@}".* /etc/redlatch/"$it"
    done
    rm -f /var/lib/redlatch-backup/organism/server.sealed
    systemctl daemon-reload
    systemctl restart redlatch-backup-copy.service || systemctl restart redlatch-backup.service

- name: Finish an interrupted installation, and give sentinel and actuator their firewalls
  when: (inventory_hostname in redlatch_lost and inventory_hostname not in redlatch_seats) or redlatch_role in ['sentinel', 'actuator']
  ansible.builtin.import_tasks: keep.yml

- name: Go on with the admissions
  ansible.builtin.set_fact:
    redlatch_has_begun: true
