- name: Back up the journal
  hosts: operators
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Survey
      ansible.builtin.import_role: {name: redlatch.organism.redlatch}

    - name: Save the new leaves, and then decide every leaf again
      loop: [save, verify]
      changed_when: item == 'save'
      redlatch.organism.tool:
        words: ["{{ redlatch_client }}", snapshot, "{{ item }}", "{{ [inventory_dir, redlatch_backups, redlatch_organism] | path_join }}"]
