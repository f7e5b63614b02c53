# The operator's folder can change while the play waits for persons.
- name: Check that the server has got the released bytes
  loop: "{{ redlatch_wanted }}"
  changed_when: false
  ansible.builtin.command:
    chdir: "{{ redlatch_received | d('/var/cache') }}"
    cmd: sha256sum --check --strict
    stdin: "{{ hostvars[redlatch_operator].redlatch_compared.answer.release.packages[item ~ redlatch_ending] }}  {{ item }}.deb"
