- name: Found the organism
  hosts: "~^(operator|agent|node|verifier|actuator|sentinel|gate|runner|effector|worker|reviewer|brain)s$"
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Survey
      ansible.builtin.import_role: {name: redlatch.organism.redlatch}

    - name: Found
      ansible.builtin.import_role: {name: redlatch.organism.redlatch, tasks_from: found}

- name: Admit the other parties
  ansible.builtin.import_playbook: shared/join.yml
