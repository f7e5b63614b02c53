- name: Open a port for Prometheus
  when: redlatch_unit != '' and redlatch_prometheus is defined
  register: redlatch_metrics
  redlatch.organism.metrics_port:
    folder: "{{ redlatch_enrolled.answer.file | d(redlatch_has.folder ~ '/') | dirname }}"
    default: "{{ redlatch_kinds[group_names | select('in', redlatch_kinds) | first].port }}"
    callers: "{{ redlatch_prometheus }}"

- name: Complete the watcher, and tell the operator
  when: inventory_hostname in [redlatch_operator] + groups.watchers | d([])
  ansible.builtin.include_tasks:
    file: "{{ 'prometheus' if inventory_hostname == redlatch_operator else 'watcher' }}.yml"
