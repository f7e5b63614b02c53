# The end of a node's log may have what the lost nodes had acknowledged. Only a stopped node shows it.
- name: Send the backup
  ansible.builtin.import_tasks: send.yml

- name: Read the store
  register: redlatch_read
  failed_when: false
  redlatch.organism.tool:
    words: [recover, collect, "{{ redlatch_copy }}/backup", {store: "{{ [redlatch_has.data] + redlatch_old_stores | d([]) }}"}]

- name: Start the node, and pack the findings
  changed_when: true
  ansible.builtin.shell:
    chdir: "{{ redlatch_copy }}"
    cmd: set -e && systemctl start --no-block {{ redlatch_unit }} && tar -cf findings.tar -C backup recovery

- name: Check that a growth loses nothing
  when: redlatch_old_stores is defined and redlatch_read.answer.lost | d(1) | int > 0
  ansible.builtin.fail:
    msg: "The nodes' disks do not give the whole journal: {{ redlatch_read.msg | d('') }} See docs/operate/growing.md#going-back."

- name: Fetch the findings
  ansible.builtin.fetch: {src: "{{ redlatch_copy }}/findings.tar", dest: "{{ redlatch_replacement }}/", flat: true}

- name: Add the findings to the backup  # noqa: command-instead-of-module
  delegate_to: "{{ redlatch_operator }}"
  changed_when: true
  ansible.builtin.command:
    chdir: "{{ redlatch_replacement }}"
    cmd: tar -xof findings.tar -C backup recovery

- name: Say what the disk had
  ansible.builtin.debug:
    msg: "{{ redlatch_read.answer | d('WARNING: the store is unreadable. ' ~ redlatch_read.msg | d('')) }}"
