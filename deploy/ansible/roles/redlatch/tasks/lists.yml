- name: Read the lists of nodes and verifiers
  register: redlatch_listed
  redlatch.organism.tool:
    words: ["{{ redlatch_client }}", upgrade, check]
    reads: true

- name: Propose their new builds
  vars:
    redlatch_unlisted:
      node: "{{ redlatch_listed.answer.node_builds and [redlatch_builds.node] | difference(redlatch_listed.answer.node_builds) }}"
      verifier: "{{ redlatch_listed.answer.verifier_builds and [redlatch_builds.verifier] | difference(redlatch_listed.answer.verifier_builds) }}"
    redlatch_proposal: [builds, "{{ redlatch_unlisted }}"]
  when: redlatch_unlisted.node + redlatch_unlisted.verifier != []
  ansible.builtin.include_tasks: propose.yml
