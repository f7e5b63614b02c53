# Upgrades one party. The upgrade of a neighbour may have brought its package already.
- name: Read the host again
  ansible.builtin.import_tasks: read.yml

- name: Upgrade the party
  when: redlatch_outdated | length > 0 or not redlatch_has.is_current
  block:
    # The restart of a party that is down costs nothing, and is the way back from a bad build.
    - name: Check the rest
      when: not redlatch_has.is_down
      ansible.builtin.import_tasks: healthy.yml

    - name: Replace the program
      when: >-
        not redlatch_spares_leader | d(false)
        or inventory_hostname not in redlatch_status.answer.nodes | d([]) | map(attribute='leader')
      ansible.builtin.include_tasks: restart.yml
  rescue:
    - name: Say how to go on or back
      ansible.builtin.fail:
        msg:
          - The upgrade has stopped at {{ inventory_hostname }}, and restarts nothing else.
          - "{{ redlatch_status.answer.problems | d([]) | map(attribute='text') | list }}"
          - To find the cause, run redlatch status, and on the host redlatch doctor and journalctl -u {{ redlatch_unit }}.
          - To go on, repeat this command.
          - To go back, stop the unit of a faulty party, and repeat it with -e redlatch_packages=OLD_FOLDER. That works until redlatch raise-level.
