- name: Replace the lost servers
  hosts: "~^(operator|agent|node|verifier|actuator|sentinel|gate|runner|effector|worker|reviewer|brain|watcher)s$"
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Survey
      ansible.builtin.import_role: {name: redlatch.organism.redlatch}

    - name: Enrol the lost parties again
      ansible.builtin.import_role: {name: redlatch.organism.redlatch, tasks_from: lost}

    - name: Let the root replace nodes, verifiers, sentinel and actuator
      when: redlatch_lost_seats != [] and not ansible_check_mode
      ansible.builtin.include_role: {name: redlatch.organism.redlatch, tasks_from: replace}

    - name: Finish an interrupted installation, and let the firewalls accept a new address
      when: (inventory_hostname in redlatch_lost_parties and inventory_hostname not in redlatch_seats) or redlatch_role in ['sentinel', 'actuator']
      ansible.builtin.import_role: {name: redlatch.organism.redlatch, tasks_from: keep}

    - name: Go on with the admissions
      ansible.builtin.set_fact:
        redlatch_has_begun: "{{ not ansible_check_mode }}"

- name: Let persons replace the other parties
  ansible.builtin.import_playbook: shared/join.yml

- name: Finish the replacement
  hosts: operators
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Finish
      when: redlatch_has_begun | d(false)
      ansible.builtin.include_role: {name: redlatch.organism.redlatch, tasks_from: replaced}
