# The operator of the first server proposes the new one. No private key travels.
- name: Enrol the operator
  when: inventory_hostname == redlatch_operator
  ansible.builtin.import_tasks: ../keys.yml

- name: Ask the persons
  when: inventory_hostname == redlatch_first
  block:
    - name: Say what the persons do
      ansible.builtin.debug:
        msg: Persons approve the operator {{ redlatch_operator }} in their console. Read the fingerprint above to them.

    - name: Wait for the admission
      register: redlatch_admitted
      redlatch.organism.tool:
        words:
          - {config: /etc/redlatch/operator/client.toml}
          - admit
          - {FILE: "public/{{ redlatch_operator }}.enrol", out: "/etc/redlatch/server/{{ redlatch_operator }}.admission", wait: "{{ redlatch_wait }}"}

    - name: Fetch the admission
      ansible.builtin.fetch: {src: "/etc/redlatch/server/{{ redlatch_operator }}.admission", dest: "{{ redlatch_public }}/", flat: true}

- name: Install the admission
  when: inventory_hostname == redlatch_operator
  vars:
    redlatch_file: {FILE: "public/{{ redlatch_operator }}.admission", fingerprint: "{{ hostvars[redlatch_first].redlatch_admitted.answer.fingerprint }}"}
  ansible.builtin.import_tasks: ../install.yml

- name: Read the operator's folder again
  when: inventory_hostname == redlatch_operator
  ansible.builtin.import_tasks: ../read.yml
