# Reading needs only the TLS key. `install` and `doctor` expect a signing key, so they get one that was never enrolled.
- name: Destroy the watcher's signing key
  ansible.builtin.shell:
    chdir: /etc/redlatch/watcher/keys
    creates: signing.key-is-not-enrolled
    cmd: rm -f new.key && redlatch key new --out new.key && mv new.key signing.key && touch signing.key-is-not-enrolled

# The watcher answers only to the name under which Prometheus calls it.
- name: Configure the watcher and the nightly backup
  register: redlatch_configured
  changed_when: redlatch_configured.stdout != ''
  ansible.builtin.shell:
    chdir: /etc/systemd/system
    executable: /bin/bash
    cmd: |
      set -e
      origin={{ ('http://' ~ redlatch_addresses[inventory_hostname] ~ ':17490') | quote if redlatch_prometheus is defined else 'http://localhost:7490' }}
      if ! grep -qsFx "Environment=ORIGIN=$origin" redlatch-watcher.service.d/origin.conf || ! systemctl -q is-active redlatch-backup.timer; then
          systemctl stop redlatch-backup.timer
          mkdir -p redlatch-{watcher,backup}.service.d
          printf '[Service]\nEnvironment=ORIGIN=%s\n' "$origin" >redlatch-watcher.service.d/origin.conf
          # The first server has its own backup, which also leaves the server.
          [ -e /etc/redlatch/server/bundle ] || ln -sf /usr/share/redlatch/beside-a-watcher.conf redlatch-backup.service.d
          systemctl enable redlatch-backup.timer
          systemctl restart redlatch-watcher redlatch-backup.timer
          echo changed
      fi

# A replacement may have begun a new history, which no earlier backup has.
- name: Save and verify the first backup  # noqa: command-instead-of-module
  ansible.builtin.command:
    cmd: systemctl start redlatch-backup.service
    creates: "{{ omit if redlatch_lost is defined else '/var/lib/redlatch-backup/organism/checkpoint' }}"
