# For the playbook grow: three servers, and a fourth machine for the runners. ci.example.com is the first server.
all:
  vars:
    ansible_user: root
    ansible_pipelining: true
    redlatch_organism: acme
    redlatch_people: [10.77.0.48/28]  # the machines of operators and persons, for the firewalls
nodes:
  hosts:
    n1: &a {ansible_host: ci.example.com, redlatch_domain: a}
    n2: &b {ansible_host: n2.example.com, redlatch_domain: b}
    n3: &c {ansible_host: n3.example.com, redlatch_domain: c}
verifiers:
  hosts: {v1: *a, v2: *b, v3: *c, v4: *b}
  vars:
    redlatch_install:
      repository: demo=https://git.example.com/team/demo.git
      fetch-from: https://git.example.com/team/
      token-file: reader.token
sentinels:
  hosts: {sentinel: *a}
actuators:
  hosts: {actuator: *c}
runners:
  hosts:
    r1: {ansible_host: build.example.com}
    r2: {ansible_host: build.example.com}
  vars:
    redlatch_install:
      repository: demo=https://git.example.com/team/demo.git
      fetch-from: https://git.example.com/team/
      token-file: runner.token
gates:
  hosts:
    relay: {ansible_host: ci.example.com, redlatch_repository: demo, redlatch_url: "https://git.example.com/team/demo.git"}
watchers:
  hosts:
    watcher: {ansible_host: ci.example.com}
operators:
  hosts:
    olga: {ansible_connection: local}
