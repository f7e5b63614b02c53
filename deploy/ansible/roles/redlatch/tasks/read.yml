- name: Read files, packages and process
  redlatch.organism.party_info:
    name: "{{ inventory_hostname }}"
    folder: "{{ redlatch_top }}"
    unit: "{{ redlatch_unit }}"
    peers: "{{ redlatch_seats | intersect(redlatch_parties) | map('extract', redlatch_addresses) | list }}"
