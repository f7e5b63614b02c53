- name: Renew the certificates
  hosts: "~^(operator|agent|node|verifier|actuator|sentinel|gate|runner|effector|worker|reviewer|brain|watcher)s$"
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Survey
      ansible.builtin.import_role: {name: redlatch.organism.redlatch}

    - name: Renew
      ansible.builtin.import_role: {name: redlatch.organism.redlatch, tasks_from: renew}
