# Seven servers beside a forge. Each entry is one party, and its group is its role.
all:
  vars:
    ansible_host: "{{ inventory_hostname }}.example.com"  # n1 and v1 are two names of one server
    ansible_user: root
    ansible_pipelining: true
    redlatch_organism: acme
    redlatch_people: [10.77.0.48/28]  # the machines of operators and persons, for the firewalls
    redlatch_prometheus: [10.77.0.50]  # the only machines that may read metrics
nodes:
  hosts:
    n1: {redlatch_domain: a}
    n2: {redlatch_domain: b}
    n3: {redlatch_domain: c}
verifiers:
  hosts:
    v1: {redlatch_domain: a}
    v2: {redlatch_domain: b}
    v3: {redlatch_domain: c}
    v4: {redlatch_domain: d}
  vars:
    redlatch_install: {fetch-from: "https://git.example.com/team/", token-file: reader.token}
sentinels:
  hosts:
    sentinel: {redlatch_domain: e}
actuators:
  hosts:
    actuator: {redlatch_domain: f}
runners:
  hosts:
    build:
      redlatch_install: {fetch-from: "https://git.example.com/team/", token-file: runner.token}
gates:
  hosts:
    demo-gate:
      ansible_host: v4.example.com
      redlatch_repository: demo
      redlatch_url: https://git.example.com/team/demo.git
      redlatch_admit: {for: [build, guest], protect: main, check: make test}
      redlatch_connect: {forge: gitea, token-file: relay.token, admin-token-file: admin.token}
      redlatch_forge: {others: guest}
watchers:
  hosts:
    watcher: {ansible_host: v4.example.com}  # also makes the nightly backup
agents:
  hosts:
    guest: {ansible_connection: local}  # the comment /land asks in this name
operators:
  hosts:
    olga: {ansible_connection: local}
