- name: Prepare the new parties and repositories
  hosts: "~^(operator|agent|node|verifier|actuator|sentinel|gate|runner|effector|worker|reviewer|brain|watcher)s$"
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Survey
      ansible.builtin.import_role: {name: redlatch.organism.redlatch}

    - name: Check that the organism exists
      when: inventory_hostname == redlatch_operator and not redlatch_has.installed
      ansible.builtin.fail:
        msg: "{{ redlatch_has.folder }} has no organism. Use the playbook found, or set the operator's redlatch_folder."

    - name: Check that persons can admit each new party
      when: redlatch_role in ['sentinel', 'actuator'] and not redlatch_has.installed
      ansible.builtin.fail:
        msg: Only the root replaces the {{ redlatch_role }}. Use the playbook replace.

    - name: Enrol
      ansible.builtin.import_role: {name: redlatch.organism.redlatch, tasks_from: enrol}

    - name: Update options and firewalls
      ansible.builtin.import_role: {name: redlatch.organism.redlatch, tasks_from: keep}

    - name: Go on with the admissions
      ansible.builtin.set_fact:
        redlatch_has_begun: true

- name: Admit the new parties
  ansible.builtin.import_playbook: shared/join.yml
