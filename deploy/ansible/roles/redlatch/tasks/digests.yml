- name: Compute the SHA-256 of the new programs
  register: redlatch_digests
  check_mode: false
  changed_when: false
  ansible.builtin.shell:
    executable: /bin/bash
    chdir: "{{ redlatch_package_folder }}"
    cmd: |
      set -e -o pipefail
      for role in node verifier sentinel actuator tool runner brain; do
          program=redlatch-$role
          [ $role != tool ] || program=redlatch
          package="$program"{{ redlatch_ending | quote }}
          [[ -e $package || ! $role =~ runner|brain ]] || continue
          digest=$(dpkg-deb --fsys-tarfile "$package" | tar -xO ./usr/bin/$program | sha256sum)
          echo "$role: '${digest::64}'"
      done
