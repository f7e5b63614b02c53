# Runs on the first server, after the new servers have accepted the act. The file `grown` keeps `redlatch server` from restarting them.
- name: Stop the old processes, also for the next boot
  changed_when: true
  ansible.builtin.shell: |
    set -e
    touch /etc/redlatch/server/grown
    for it in {{ redlatch_leaving | map('quote') | join(' ') }}; do
        [ ! -e "/etc/systemd/system/redlatch-$it.service" ] || systemctl disable --now "redlatch-$it"
    done
