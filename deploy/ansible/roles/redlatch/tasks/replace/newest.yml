# Any source may be lost or behind, so this tries them all.
- name: Create a folder for the backups
  ansible.builtin.file: {path: "{{ redlatch_replacement }}/found", state: directory, mode: "0700"}

- name: Save what a surviving node has
  loop: "{{ redlatch_running_nodes[:1] }}"
  failed_when: false
  redlatch.organism.tool:
    words: ["{{ redlatch_client }}", snapshot, save, {node: "{{ item }}"}, "{{ redlatch_replacement }}/found/node"]

- name: Add the nightly backup and that of the playbook backup
  changed_when: true
  ansible.builtin.shell:
    chdir: "{{ redlatch_replacement }}"
    cmd: |
      set -e -- {{ [inventory_dir, redlatch_backups, redlatch_organism] | path_join | quote }}
      if [ -d "$1" ]; then cp -RLT "$1" found/own; fi
      if [ -f nightly.tar ]; then tar -xof nightly.tar -C found && rm nightly.tar; fi

- name: List the backups
  register: redlatch_saved
  redlatch.organism.tool:
    words: [snapshot, list, "{{ redlatch_replacement }}/found"]
    reads: true

- name: Take the newest one
  vars:
    redlatch_usable: "{{ redlatch_saved.answer.journals | rejectattr('problem') | sort(attribute='signed_at') }}"
  block:
    - name: Check that a backup exists
      when: redlatch_usable == []
      ansible.builtin.fail:
        msg: No server has the journal. Copy your last backup to {{ redlatch_replacement }}/backup, and repeat this command.

    - name: Keep only that backup
      changed_when: true
      ansible.builtin.shell:
        chdir: "{{ redlatch_replacement }}"
        cmd: mv found/{{ redlatch_usable[-1].name | quote }} backup && rm -r found
