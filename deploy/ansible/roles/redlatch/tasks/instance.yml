# An enrolled party keeps its folder and its ports. New parties of one role take the free ports in the inventory's order.
- name: Name the unit, and choose the ports
  vars:
    redlatch_same_role: "{{ redlatch_has.enrolled | selectattr('role', '==', redlatch_role) | list }}"
    redlatch_taken: "{{ redlatch_same_role | items2dict(key_name='name', value_name='port_offset') }}"
    redlatch_new: "{{ groups[redlatch_role ~ 's'] | select('in', redlatch_neighbours) | reject('in', redlatch_taken) | list }}"
    redlatch_free: "{{ range(0, 1000, 10) | reject('in', redlatch_taken.values()) | list }}"
  ansible.builtin.set_fact:
    redlatch_unit: redlatch-{{ redlatch_has.folder | basename if redlatch_has.enrolment else redlatch_role ~ '@' ~ inventory_hostname }}
    redlatch_port_offset: "{{ (dict(redlatch_new | zip(redlatch_free)) | combine(redlatch_taken))[inventory_hostname] }}"

- name: Read that unit
  ansible.builtin.import_tasks: read.yml
