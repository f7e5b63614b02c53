- name: Name the act
  ansible.builtin.debug:
    msg: The root must add the new builds of {{ redlatch_lists | join(' and ') }} before the upgrade begins.

- name: Draft the act, and stop
  when: not ansible_check_mode and (redlatch_act ~ '.act') is not file
  block:
    - name: Create the folder of public files
      ansible.builtin.file: {path: "{{ redlatch_public }}", state: directory, mode: "0755"}

    - name: Drop an earlier draft, because the roster may have changed
      ansible.builtin.file: {path: "{{ redlatch_act }}.toml", state: absent}

    - name: Write the lists in force
      loop: "{{ redlatch_lists | list }}"
      ansible.builtin.copy:
        content: "{{ redlatch_lists[item].old }}"
        dest: "{{ redlatch_public }}/{{ item }}-builds.txt"
        mode: "0644"

    - name: Draft the act
      register: redlatch_drafted
      vars:
        redlatch_additions:
          sentinel: {sentinel-builds-file: "{{ redlatch_public }}/sentinel-builds.txt", add-sentinel-build: "{{ redlatch_builds.sentinel }}"}
          actuator: {actuator-builds-file: "{{ redlatch_public }}/actuator-builds.txt", add-actuator-build: "{{ redlatch_builds.actuator }}"}
      redlatch.organism.tool:
        words:
          - "{{ redlatch_client }}"
          - [root, draft]
          - "{{ redlatch_lists | map('extract', redlatch_additions) | list | combine }}"
          - {reason: "version {{ redlatch_version }}", out: "{{ redlatch_act }}.toml"}

    - name: Stop for the root's signature
      ansible.builtin.fail:
        msg:
          - No server has changed. Bring {{ redlatch_act }}.toml to the root.
          - "{{ redlatch_drafted.advice | select('search', 'freeze') | join }}"
          - "There: redlatch root sign {{ redlatch_act | basename }}.toml --key /media/a/root.key --out {{ redlatch_act | basename }}.act"
          - Put the act beside the draft, and repeat this command.

- name: Submit the act
  when: not ansible_check_mode
  block:
    - name: Bring the act to the nodes
      redlatch.organism.tool:
        words: ["{{ redlatch_client }}", root, bring, "{{ redlatch_act }}.act"]

    # A sentinel or actuator with an unpinned list would not start again.
    - name: Wait until the roster pins the new lists
      register: redlatch_pins
      until: redlatch_pins is success and redlatch_unpinned | length == 0
      retries: "{{ redlatch_health_wait | int // 2 }}"
      delay: 2
      redlatch.organism.tool:
        words: ["{{ redlatch_client }}", status]
        reads: true
  rescue:
    - name: Stop for another act
      ansible.builtin.fail:
        msg: No server has changed. If the act is outdated, delete {{ redlatch_act }}.act, and repeat this command for a new draft.
