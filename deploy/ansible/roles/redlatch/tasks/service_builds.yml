# The genesis lists no builds of git gates, effectors, runners and brains. Without a list, any build runs without an alarm.
- name: Read the lists of builds
  register: redlatch_listed
  redlatch.organism.tool:
    words: ["{{ redlatch_client }}", upgrade, check]
    reads: true

- name: Begin the list of the services
  when:
    - groups.watchers | d([]) != [] or 'boot_policy = "refuse"' in lookup('file', redlatch_plan)
    - redlatch_listed.answer.service_builds == [] and redlatch_listed.answer.feature_level | int >= 10 and redlatch_tool_packages | length == 1
  block:
    - name: Read the packages
      ansible.builtin.import_tasks: digests.yml

    - name: Propose their builds, if the nodes run this version
      vars:
        redlatch_packaged: "{{ redlatch_digests.stdout | from_yaml }}"
        redlatch_proposal:
          - builds
          - service: "{{ ['tool', 'runner', 'brain'] | select('in', redlatch_packaged) | map('extract', redlatch_packaged) | list }}"
      when: redlatch_packaged.node in redlatch_listed.answer.parties | map(attribute='build_id')
      ansible.builtin.include_tasks: propose.yml
