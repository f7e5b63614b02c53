- name: Check that no history would begin twice
  when: (redlatch_replacement ~ '/recovery-' ~ redlatch_act_id ~ '.restored') is exists
  ansible.builtin.fail:
    msg: The nodes are restored already, so put that act back. For another act, see docs/operate/recovery.md#a-second-recovery.

- name: Ask the nodes
  register: redlatch_before
  failed_when: false
  redlatch.organism.tool:
    words: ["{{ redlatch_client }}", status]
    reads: true

- name: Decide whether the journal needs a recovery
  vars:
    redlatch_answering: >-
      {{ redlatch_before.answer.nodes | d([]) | rejectattr('unreachable', 'defined') | rejectattr('earlier_history')
         | selectattr('standing', '==', 'voter') | map(attribute='name') | list }}
  ansible.builtin.set_fact:
    redlatch_running_nodes: "{{ redlatch_answering }}"
    redlatch_is_recovery: "{{ redlatch_answering | length * 2 <= groups.nodes | length }}"

# A recovery can lose leaves, so an outage alone must not lead to one.
- name: Check that the majority is lost for good
  when: redlatch_is_recovery and groups.nodes | difference(redlatch_lost_seats) | length * 2 > groups.nodes | length
  ansible.builtin.fail:
    msg: >-
      A majority of the nodes is not lost, but does not answer or vote.
      Repair {{ groups.nodes | difference(redlatch_lost_seats + redlatch_running_nodes) | join(', ') }}, or reinstall that server and name it too.
      {{ redlatch_before.msg | d('') }}

- name: Decide whether a backup is missing
  ansible.builtin.set_fact:
    redlatch_lacks_backup: >-
      {{ (redlatch_is_recovery or (redlatch_before.answer.history | int > 0 and groups.nodes | intersect(redlatch_lost_seats) | length > 0))
         and (redlatch_replacement ~ '/backup') is not directory }}
