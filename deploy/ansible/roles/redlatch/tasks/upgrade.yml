# Upgrades one party. The upgrade of a neighbour may have brought its package already.
- name: Check the previous party
  ansible.builtin.import_tasks: unfinished.yml

- name: Note the beginning
  ansible.builtin.set_fact:
    redlatch_is_unfinished: true

- name: Read the host again
  ansible.builtin.import_tasks: read.yml

- name: Upgrade the party
  when:
    - redlatch_outdated | length > 0 or not redlatch_has.is_current
    - redlatch_named | d({}) is not changed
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
    - name: Stop
      ansible.builtin.import_tasks: unfinished.yml

- name: Note the end
  ansible.builtin.set_fact:
    redlatch_is_unfinished: false
