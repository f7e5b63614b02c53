- name: Ask whether the reset has lowered a grant
  register: redlatch_status
  redlatch.organism.tool:
    words: ["{{ redlatch_client }}", status]
    reads: true

- name: Propose the restoration
  vars:
    redlatch_proposal: [grant, restore]
  when: redlatch_status.answer.hints | d([]) | select('search', 'propose grant restore') | list != []
  ansible.builtin.include_tasks: propose.yml
