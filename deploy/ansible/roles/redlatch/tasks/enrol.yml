# Each party creates its keys on its host. Only its public enrolment comes back.
- name: Install the missing packages, once on each server
  vars:
    redlatch_is_upgrade: false
    redlatch_wanted: "{{ redlatch_neighbours | map('extract', hostvars, 'redlatch_package') | union(['redlatch']) | difference(redlatch_has.versions) }}"
  when: redlatch_neighbours[:1] == [inventory_hostname] and redlatch_wanted | length > 0
  ansible.builtin.include_tasks: packages.yml

- name: Enrol the new parties
  when: not redlatch_has.installed
  ansible.builtin.include_tasks: keys.yml
