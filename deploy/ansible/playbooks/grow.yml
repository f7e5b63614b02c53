# The first server keeps one node, through which all clients learn of the act. Each party that moves is replaced like a lost one.
- name: Move from one server to separate servers
  hosts: "~^(operator|agent|node|verifier|actuator|sentinel|gate|runner|effector|worker|reviewer|brain|watcher)s$"
  gather_facts: false
  any_errors_fatal: true
  vars:
    redlatch_admits_operator: true
  tasks:
    - name: Survey
      ansible.builtin.import_role: {name: redlatch.organism.redlatch}

    - name: Grow
      ansible.builtin.import_role: {name: redlatch.organism.redlatch, tasks_from: grow}

- name: Let persons replace the runners
  ansible.builtin.import_playbook: shared/join.yml

- name: Finish the growth
  hosts: operators
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Finish
      when: redlatch_has_begun | d(false)
      ansible.builtin.include_role: {name: redlatch.organism.redlatch, tasks_from: replaced}

    - name: Say what the first server still has
      when: redlatch_has_begun | d(false)
      ansible.builtin.debug:
        msg:
          - Give each moved runner the tools of your checks, and the settings in /etc/redlatch/server/sandbox.toml of the first server.
          - "WARNING: phones still depend on the first server. See step 5 of docs/operate/growing.md."

    # The growth is complete by now, so persons may also decline.
    - name: Give the grants their tiers back
      when: redlatch_has_begun | d(false)
      ansible.builtin.include_role: {name: redlatch.organism.redlatch, tasks_from: grants}
