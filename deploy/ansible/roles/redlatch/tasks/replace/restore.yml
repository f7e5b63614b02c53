- name: Check that a recovery reaches every node
  when: redlatch_is_recovery and groups.nodes is not subset(redlatch_parties)
  ansible.builtin.fail:
    msg: The nodes begin a new history only together. Repeat this command with all of them.

- name: Send the backup
  ansible.builtin.import_tasks: send.yml

- name: Restore the store
  register: redlatch_restored
  redlatch.organism.tool:
    words:
      - [restore, "{{ redlatch_copy }}/backup", --yes]
      - FILE: "{{ redlatch_seats_act | relpath(inventory_dir) ~ '.act' if redlatch_is_recovery else redlatch_copy ~ '/backup/act' }}"
        config: "{{ redlatch_has.folder }}/node.toml"

- name: Remove the copy
  ansible.builtin.file: {path: "{{ redlatch_copy }}", state: absent}

- name: Compare the stores
  when: redlatch_is_recovery and inventory_hostname == groups.nodes[0]
  block:
    - name: Check that all stores are equal
      when: groups.nodes | map('extract', hostvars, ['redlatch_restored', 'answer', 'digest']) | unique | list | length != 1
      ansible.builtin.fail:
        msg: The restored stores differ, so no node starts. Repeat this command.

    # A node that has begun the new history must never be restored with this act or from this backup again.
    - name: Note that every node is restored
      delegate_to: "{{ redlatch_operator }}"
      changed_when: true
      ansible.builtin.command:
        argv: [mv, "{{ redlatch_replacement }}/backup", "{{ redlatch_seats_act }}.restored"]
