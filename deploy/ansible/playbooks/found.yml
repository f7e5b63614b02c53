- name: Found the organism
  hosts: "~^(operator|agent|node|verifier|actuator|sentinel|gate|runner|effector|worker|reviewer|brain|watcher)s$"
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Survey
      ansible.builtin.import_role: {name: redlatch.organism.redlatch}

    - name: Found
      ansible.builtin.import_role: {name: redlatch.organism.redlatch, tasks_from: found}

- name: Admit the other parties
  ansible.builtin.import_playbook: shared/join.yml

- name: List the builds of the services
  hosts: operators[0]
  gather_facts: false
  tasks:
    - name: List
      when: redlatch_has_begun | d(false) and not ansible_check_mode
      ansible.builtin.include_role: {name: redlatch.organism.redlatch, tasks_from: service_builds}
