# Proposes `redlatch_proposal`, and waits until it is in force.
- name: Ask the persons
  delegate_to: "{{ redlatch_operator }}"
  block:
    - name: Propose {{ redlatch_proposal[0] }}
      register: redlatch_proposed
      redlatch.organism.tool:
        words: "{{ [redlatch_client, 'propose'] + redlatch_proposal }}"

    - name: Wait until persons approve it in their console
      when: not ansible_check_mode
      register: redlatch_intent
      until: redlatch_intent.answer.state | d('frozen') not in ['undecided', 'frozen', 'authorized', 'prepared', 'committed']
      retries: "{{ redlatch_wait | int // 3 }}"
      delay: 3
      failed_when: redlatch_intent.answer.state | d('') != 'in_force'
      redlatch.organism.tool:
        words: ["{{ redlatch_client }}", intent, show, "{{ redlatch_proposed.answer.intent }}"]
        reads: true
