# Green alone allows one silent node or verifier, and a restart beside it would cost the majority.
- name: Wait until the organism is green, and no party has a fault
  delegate_to: "{{ redlatch_operator }}"
  register: redlatch_status
  until: redlatch_status.answer.state | d('') == 'green' and redlatch_status.answer.problems | rejectattr('repository') | list == []
  retries: "{{ redlatch_health_wait | int // 2 }}"
  delay: 2
  redlatch.organism.tool:
    words: ["{{ redlatch_client }}", status]
    reads: true
