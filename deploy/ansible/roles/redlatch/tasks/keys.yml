- name: Create keys and enrolments
  vars:
    redlatch_place: "{{ {'address': redlatch_addresses[inventory_hostname], 'domain': redlatch_domain} if inventory_hostname in redlatch_seats else {} }}"
    redlatch_below:
      gate: /gate-{{ redlatch_repository | d('') }}
      effector: /effector
      agent: "{{ '/watcher' if 'watchers' in group_names else '' }}"
      verifier: "{{ '/verifier' if redlatch_neighbours | intersect(groups.nodes) else '' }}"
    redlatch_subfolder: "{{ '/' ~ redlatch_role ~ '@' ~ inventory_hostname if redlatch_port_offset is defined else redlatch_below[redlatch_role] | d('') }}"
  block:
    - name: Drop an enrolment with another address or domain, and keep its keys
      when:
        - redlatch_has.enrolment != '' and redlatch_place != {}
        - redlatch_has.enrolment | regex_findall('(?m)^(?:address|domain) = "(.*)"') != redlatch_place.values() | map('lower') | list
      ansible.builtin.file:
        path: "{{ redlatch_has.folder }}/{{ inventory_hostname }}.enrol"
        state: absent

    - name: Create the keys
      register: redlatch_enrolled
      changed_when: not redlatch_has.enrolment
      redlatch.organism.tool:
        words:
          - [enrol, "{{ redlatch_role }}", "{{ inventory_hostname }}"]
          - folder: "{{ redlatch_has.folder ~ ('' if redlatch_has.enrolment else redlatch_subfolder) }}"
            port-offset: "{{ redlatch_port_offset | d([]) }}"
          - "{{ redlatch_place }}"

- name: Fetch the public enrolment
  when: not ansible_check_mode
  ansible.builtin.fetch:
    src: "{{ redlatch_enrolled.answer.file }}"
    dest: "{{ redlatch_public }}/"
    flat: true

- name: Show the fingerprint that the host has computed
  when: not ansible_check_mode
  ansible.builtin.debug:
    msg: "{{ redlatch_enrolled.answer.party }}  {{ redlatch_enrolled.answer.fingerprint }}"
