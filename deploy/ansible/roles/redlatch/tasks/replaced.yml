- name: Follow the act of the root
  when: redlatch_lost_seats != []
  block:
    - name: Update the operator's trust policy
      redlatch.organism.tool:
        words: ["{{ redlatch_client }}", trust-policy, update]

    - name: Say what remains
      ansible.builtin.debug:
        msg:
          - Give auditors the new trust policy, {{ redlatch_has.folder }}/trust-policy.txt, and run the playbook backup.
          - >-
            {{ 'Repeat each revoke and demote of a grant that the recovery has lost. ' if redlatch_is_recovery and redlatch_first is undefined else '' }}The
            reset has lowered all grants to tier A0. To give them back{{ ', this play now runs' if redlatch_first is defined else '' }}:
            redlatch propose grant restore

- name: Keep the files under today's date
  changed_when: true
  ansible.builtin.shell:
    chdir: "{{ redlatch_public }}"
    cmd: rm -f replacement/*.tar && mv replacement replaced-{{ now(fmt='%F-%H%M%S') }}
