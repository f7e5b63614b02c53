- name: Read the lists of nodes, verifiers and services
  register: redlatch_listed
  redlatch.organism.tool:
    words: ["{{ redlatch_client }}", upgrade, check]
    reads: true

- name: Propose their new builds
  vars:
    redlatch_service_builds: "{{ ['tool', 'runner', 'brain'] | select('in', redlatch_builds) | map('extract', redlatch_builds) | list }}"
    redlatch_unlisted:
      node: "{{ redlatch_listed.answer.node_builds and [redlatch_builds.node] | difference(redlatch_listed.answer.node_builds) }}"
      verifier: "{{ redlatch_listed.answer.verifier_builds and [redlatch_builds.verifier] | difference(redlatch_listed.answer.verifier_builds) }}"
      service: "{{ redlatch_listed.answer.service_builds and redlatch_service_builds | difference(redlatch_listed.answer.service_builds) }}"
    redlatch_proposal: [builds, "{{ redlatch_unlisted }}"]
  when: redlatch_unlisted.node + redlatch_unlisted.verifier + redlatch_unlisted.service != []
  ansible.builtin.include_tasks: propose.yml
