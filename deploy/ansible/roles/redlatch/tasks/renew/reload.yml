# Also without a change, because an earlier play may have ended here. The watcher cannot reload, and no landing needs it.
- name: Reload the process
  when: redlatch_unit != '' and redlatch_has.is_enabled
  changed_when: true
  ansible.builtin.command: timeout {{ redlatch_health_wait }} systemctl reload-or-restart {{ '--no-block' if redlatch_has.is_down else '' }} {{ redlatch_unit }}
