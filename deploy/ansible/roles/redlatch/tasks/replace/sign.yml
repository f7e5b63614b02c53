- name: Draft the act
  when: (redlatch_seats_act ~ '.toml') is not file
  block:
    - name: Find out what the act needs
      when: inventory_hostname == redlatch_operator
      ansible.builtin.include_tasks: ask.yml

    - name: Ask the watcher for its backup
      when:
        - inventory_hostname in (groups.watchers | d([]) | reject('in', redlatch_lost_parties) | list)[:1]
        - hostvars[redlatch_operator].redlatch_lacks_backup
      ansible.builtin.include_tasks: nightly.yml

    - name: Choose the newest backup
      when: inventory_hostname == redlatch_operator and redlatch_lacks_backup
      ansible.builtin.include_tasks: newest.yml

    - name: Ask the survivors for the leaves that the backup lacks
      when: inventory_hostname == redlatch_operator and redlatch_is_recovery
      redlatch.organism.tool:
        words: ["{{ redlatch_client }}", recover, collect, "{{ redlatch_replacement }}/backup"]

    - name: Read the disks of the surviving nodes, one after the other
      loop: "{{ groups.nodes | reject('in', redlatch_lost_seats) | list }}"
      when: inventory_hostname == item and hostvars[redlatch_operator].redlatch_is_recovery
      ansible.builtin.include_tasks: store.yml

    - name: Draft
      when: inventory_hostname == redlatch_operator
      ansible.builtin.include_tasks: draft.yml

- name: Stop for the root's signature
  when: inventory_hostname == redlatch_operator
  vars:
    redlatch_name: "{{ redlatch_seats_act | basename }}"
  ansible.builtin.fail:
    msg:
      - The root must replace {{ redlatch_lost_seats | join(', ') }}. Bring it {{ redlatch_seats_act }}.toml, and the fingerprints above.
      - "There: redlatch root sign {{ redlatch_name }}.toml --key /media/a/root.key --out {{ redlatch_name }}.act"
      - Put the act beside the draft, and repeat this command with -e redlatch_fingerprint=DIGITS.
      - To get a new draft, delete the draft and its act.
