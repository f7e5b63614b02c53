- name: Read the rules for pull requests
  delegate_to: "{{ redlatch_operator }}"
  register: redlatch_constitution
  check_mode: false
  changed_when: false
  ansible.builtin.command:
    argv: [redlatch, --config, "{{ redlatch_client.config }}", constitution]

# Later changes belong to the persons, so the play never proposes to undo them.
- name: Propose the first rules
  vars:
    redlatch_proposal: [forge, {repository: "{{ redlatch_repository }}"}, "{{ redlatch_forge }}"]
  when: ('[[forges]] repository = "%s"' % redlatch_repository) not in redlatch_constitution.stdout_lines | join(' ')
  ansible.builtin.include_tasks: propose.yml
