- name: Prepare the upgrade
  hosts: "~^(operator|agent|node|verifier|actuator|sentinel|gate|runner|effector|worker|reviewer|brain|watcher)s$"
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Survey
      ansible.builtin.import_role: {name: redlatch.organism.redlatch}

    - name: Check that each party is installed
      when: not redlatch_has.installed
      ansible.builtin.fail:
        msg: "{{ redlatch_has.folder }} does not have this party. Run the playbook add first, or correct the inventory."

    - name: Compare the packages with the release
      when: inventory_hostname == redlatch_operator and redlatch_release != 'none'
      ansible.builtin.include_role: {name: redlatch.organism.redlatch, tasks_from: release}

    - name: Pin the new builds of sentinel and actuator
      when: inventory_hostname == redlatch_operator
      ansible.builtin.include_role: {name: redlatch.organism.redlatch, tasks_from: builds}

    # The longer list also allows the old build. The next act begins from it, even if this upgrade is given up.
    - name: Write the pinned lists of builds
      when: redlatch_role in hostvars[redlatch_operator].redlatch_lists
      ansible.builtin.copy:
        content: "{{ hostvars[redlatch_operator].redlatch_lists[redlatch_role].new }}"
        dest: "{{ redlatch_has.folder }}/builds.txt"
        mode: "0644"

    - name: Propose the new builds of nodes and verifiers
      when: inventory_hostname == redlatch_operator
      ansible.builtin.include_role: {name: redlatch.organism.redlatch, tasks_from: lists}

    - name: Find the parties that are down
      when: redlatch_unit != '' and redlatch_has.is_down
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
    {{ ['nodes', 'verifiers', 'actuators', 'sentinels', 'gates', 'effectors', 'runners', 'workers', 'reviewers', 'brains', 'watchers']
       | select('in', groups) | list }}
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  tasks:
    - name: Upgrade
      ansible.builtin.import_role: {name: redlatch.organism.redlatch, tasks_from: upgrade}

- name: Check the parties that were down
  hosts: "{{ groups.redlatch_down | d('!all') }}"
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Wait for the process
      ansible.builtin.import_role: {name: redlatch.organism.redlatch, tasks_from: ready}

- name: Say what remains
  hosts: operators
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Check the last party
      ansible.builtin.import_role: {name: redlatch.organism.redlatch, tasks_from: unfinished}

    - name: Check the state
      ansible.builtin.import_role: {name: redlatch.organism.redlatch, tasks_from: healthy}

    - name: Ask every party for its build
      register: redlatch_upgrade
      redlatch.organism.tool:
        words: ["{{ redlatch_client }}", upgrade, check]
        reads: true

    - name: Say what comes next
      vars:
        redlatch_others: "{{ redlatch_upgrade.answer.parties | rejectattr('build_id', 'in', redlatch_builds.values()) | map(attribute='party') | join(', ') }}"
      ansible.builtin.debug:
        msg: "{{ 'These parties still run another build: ' ~ redlatch_others if redlatch_others else 'next: ' ~ redlatch_upgrade.answer.next }}"
