# Green alone allows one silent node or verifier, and a restart beside it would cost the majority.
# A held organism becomes green only after its upgrade, so that problem does not count.
- name: Wait until the organism is green, and no party has a fault
  delegate_to: "{{ redlatch_operator }}"
  register: redlatch_status
  until:
    - redlatch_status.answer.problems is defined
    - redlatch_status.answer.problems | rejectattr('next', '==', redlatch_step_if_held) | rejectattr('effect', 'in', ['degraded', 'attention']) | list == []
    - redlatch_status.answer.problems | rejectattr('next', '==', redlatch_step_if_held) | rejectattr('repository') | list == []
  retries: "{{ redlatch_health_wait | int // 2 }}"
  delay: 2
  redlatch.organism.tool:
    words: ["{{ redlatch_client }}", status]
    reads: true
