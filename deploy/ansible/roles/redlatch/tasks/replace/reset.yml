# A new sentinel first raises the REDs that others remember, and each would void a waiting reset.
- name: Wait until the sentinel has completed every stop
  register: redlatch_reds
  until: redlatch_reds.answer.outbox.open | d(none) == []
  retries: "{{ redlatch_health_wait | int // 2 }}"
  delay: 2
  redlatch.organism.tool:
    words: ["{{ redlatch_client }}", red, show]
    reads: true

- name: Wait until every seat answers, and the stop path is tested
  register: redlatch_after
  until:
    - redlatch_after.answer.stop_path_proven | d(false)
    - redlatch_after.answer.nodes | selectattr('name', 'in', redlatch_parties) | selectattr('unreachable', 'defined') | list == []
    - redlatch_after.answer.parties | rejectattr('build_id') | list == []
    - redlatch_after.answer.nodes | selectattr('witnesses_missing') | list == []
  retries: "{{ redlatch_health_wait | int // 2 }}"
  delay: 2
  redlatch.organism.tool:
    words: ["{{ redlatch_client }}", status]
    reads: true

# The act stops everything, and such a stop ends only together with all others. So the persons must read them all.
- name: Ask for the reset
  vars:
    redlatch_cause: "The root has replaced {{ redlatch_lost_seats | join(', ') }}. This reset ends: {{ redlatch_after.answer.stops | join('; ') }}"
    redlatch_proposal: [reset, {cause: "{{ redlatch_cause | truncate(500) }}"}]
  when: redlatch_after.answer.stops | select('search', 'root act') | list != []
  block:
    - name: Say what the persons do
      ansible.builtin.debug:
        msg: Persons approve a reset in their console. {{ redlatch_cause }}

    - name: Propose the reset
      ansible.builtin.include_tasks: propose.yml

# No admission commits before that.
- name: Wait until the verifiers have a key
  register: redlatch_key
  until: redlatch_key.answer.confirmed | d(false)
  retries: "{{ redlatch_health_wait | int // 2 }}"
  delay: 2
  redlatch.organism.tool:
    words: ["{{ redlatch_client }}", key, status]
    reads: true
