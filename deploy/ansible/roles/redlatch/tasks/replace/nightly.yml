- name: Pack the nightly backup
  changed_when: true
  ansible.builtin.shell: umask 077 && tar -cf {{ redlatch_parcel }} --ignore-failed-read -C /var/lib --transform 's,^[^/]*/,,' redlatch-backup/organism

- name: Fetch the nightly backup
  ansible.builtin.fetch: {src: "{{ redlatch_parcel }}", dest: "{{ redlatch_replacement }}/nightly.tar", flat: true}

- name: Remove the archive
  ansible.builtin.file: {path: "{{ redlatch_parcel }}", state: absent}
