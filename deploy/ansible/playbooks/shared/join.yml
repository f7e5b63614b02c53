- name: Order the newcomers
  hosts: operators
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: List the parties that need a decision
      loop: >-
        {{ ['nodes', 'verifiers', 'agents', 'runners', 'gates', 'effectors', 'workers', 'reviewers', 'brains', 'watchers']
           | select('in', groups) | map('extract', groups) | flatten | select('in', redlatch_parties) | list }}
      when:
        - redlatch_has_begun | d(false) and hostvars[item].redlatch_is_founder is undefined
        - not hostvars[item].ansible_facts.redlatch_found.installed or hostvars[item].redlatch_forge is defined
      changed_when: false
      ansible.builtin.add_host: {name: "{{ item }}", groups: redlatch_newcomers}

# A change that comes into force voids all waiting intents.
- name: Admit one party after the other
  hosts: "{{ groups.redlatch_newcomers | d('!all') }}"
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  tasks:
    - name: Admit
      when: not ansible_facts.redlatch_found.installed
      ansible.builtin.include_role: {name: redlatch.organism.redlatch, tasks_from: admit}

    - name: Decide who may ask by a comment
      when: redlatch_forge is defined and (ansible_facts.redlatch_found.installed != "" or not ansible_check_mode)
      ansible.builtin.include_role: {name: redlatch.organism.redlatch, tasks_from: forge}

- name: Check the organism
  hosts: "~^(operator|agent|node|verifier|actuator|sentinel|gate|runner|effector|worker|reviewer|brain|watcher)s$"
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Check
      when: redlatch_has_begun | d(false) and not ansible_check_mode
      ansible.builtin.include_role: {name: redlatch.organism.redlatch, tasks_from: verify}
