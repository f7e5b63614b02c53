- name: Prepare the upgrade
  hosts: "~^(operator|agent|node|verifier|actuator|sentinel|gate|runner|effector|worker|reviewer|brain)s$"
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Survey
      ansible.builtin.import_role: {name: redlatch.organism.redlatch}

    - name: Check that each party is installed
      when: not redlatch_has.installed
      ansible.builtin.fail:
        msg: "{{ redlatch_has.folder }} does not have this party. Run the playbook add first, or correct the inventory."

    - name: List the new builds
      when: inventory_hostname == redlatch_operator
      ansible.builtin.include_role: {name: redlatch.organism.redlatch, tasks_from: builds}

    - name: Find the parties that are down
      when: redlatch_unit != '' and not redlatch_has.is_ready
      changed_when: false
      ansible.builtin.group_by: {key: redlatch_down}

- name: Upgrade the parties that are down
  hosts: "{{ groups.redlatch_down | d('!all') }}"
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  tasks:
    - name: Upgrade
      ansible.builtin.import_role: {name: redlatch.organism.redlatch, tasks_from: upgrade}

- name: Upgrade the followers
  hosts: nodes
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  tasks:
    - name: Upgrade
      vars:
        redlatch_spares_leader: true
      ansible.builtin.import_role: {name: redlatch.organism.redlatch, tasks_from: upgrade}

# Nodes come first, because a new party may need answers that an old node does not give.
- name: Upgrade the leader, and then the other parties
  hosts: >-
    {{ ['nodes', 'verifiers', 'actuators', 'sentinels', 'gates', 'effectors', 'runners', 'workers', 'reviewers', 'brains']
       | select('in', groups) | list }}
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  tasks:
    - name: Upgrade
      ansible.builtin.import_role: {name: redlatch.organism.redlatch, tasks_from: upgrade}

- name: Say what remains
  hosts: operators
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Check the state
      ansible.builtin.import_role: {name: redlatch.organism.redlatch, tasks_from: healthy}

    - name: Ask every party for its build
      register: redlatch_upgrade
      redlatch.organism.tool:
        words: ["{{ redlatch_client }}", upgrade, check]
        reads: true

    - name: Say what comes next
      ansible.builtin.debug:
        msg: "next: {{ redlatch_upgrade.answer.next }}"
