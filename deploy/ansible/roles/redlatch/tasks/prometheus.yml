- name: Write the configuration of Prometheus
  when: redlatch_prometheus is defined
  block:
    - name: Create the folder of public files
      when: redlatch_public is not directory
      ansible.builtin.file: {path: "{{ redlatch_public }}", state: directory, mode: "0755"}

    - name: List the targets
      register: redlatch_targets
      ansible.builtin.template: {src: prometheus.yml.j2, dest: "{{ redlatch_public }}/prometheus.yml", mode: "0644"}

- name: Say what monitoring still needs
  vars:
    redlatch_needs:
      - "{{ '' if groups.watchers | d([]) else 'WARNING: the group watchers is empty, so the play sets up no watcher and no nightly backup.' }}"
      - "{{ '' if redlatch_prometheus is defined else 'WARNING: without redlatch_prometheus, no other host can read the metrics.' }}"
      - "{{ 'Give ' ~ redlatch_public ~ '/prometheus.yml to Prometheus.' if redlatch_targets is changed else '' }}"
  when: redlatch_needs is any
  ansible.builtin.debug:
    msg: "{{ redlatch_needs | select | join(' ') }} See docs/operate/monitoring.md."
