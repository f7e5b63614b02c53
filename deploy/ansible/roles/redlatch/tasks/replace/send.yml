# Gives a node's host a fresh copy of the backup, below `redlatch_copy`, and stops the node.
- name: Pack the backup  # noqa: command-instead-of-module run-once[task]
  run_once: true
  delegate_to: "{{ redlatch_operator }}"
  changed_when: true
  ansible.builtin.command:
    chdir: "{{ redlatch_replacement }}"
    cmd: tar -cf backup.tar backup

- name: Send the backup
  ansible.builtin.copy: {src: "{{ redlatch_replacement }}/backup.tar", dest: "{{ redlatch_parcel }}", mode: "0600"}

- name: Unpack the backup, and stop the node
  changed_when: true
  ansible.builtin.shell: |
    set -e
    rm -rf {{ redlatch_copy }}
    mkdir -m 700 {{ redlatch_copy }}
    tar -xof {{ redlatch_parcel }} -C {{ redlatch_copy }}
    rm {{ redlatch_parcel }}
    systemctl stop {{ redlatch_unit }}
