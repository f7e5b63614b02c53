# For each group: the role that `enrol` takes, the unit, the package besides `redlatch`, and the usual port of the metrics.
redlatch_kinds:
  nodes: {role: node, unit: redlatch-node, package: redlatch-node, port: 7402}
  verifiers: {role: verifier, unit: redlatch-verifier, package: redlatch-verifier, port: 7501}
  sentinels: {role: sentinel, unit: redlatch-sentinel, package: redlatch-sentinel, port: 7601}
  actuators: {role: actuator, unit: redlatch-actuator, package: redlatch-actuator, port: 7702}
  runners: {role: runner, unit: redlatch-runner, package: redlatch-runner, port: 7902}
  workers: {role: agent, unit: redlatch-runner, package: redlatch-runner, port: 7902}
  reviewers: {role: agent, unit: redlatch-runner, package: redlatch-runner, port: 7902}
  brains: {role: brain, unit: redlatch-brain, package: redlatch-brain, port: 7952}
  effectors: {role: effector, unit: redlatch-effector, package: redlatch, port: 7802}
  gates: {role: gate, unit: redlatch-relay, package: redlatch, port: 7802}
  watchers: {role: agent, unit: redlatch-watcher, package: redlatch, port: 7490}
  agents: {role: agent, unit: "", package: ""}
  operators: {role: operator, unit: "", package: ""}
redlatch_seats: "{{ groups.nodes + groups.verifiers + groups.sentinels + groups.actuators }}"
redlatch_founders: "{{ redlatch_seats + groups.operators + groups.runners | d([]) + groups.agents | d([]) + groups.watchers | d([]) }}"
redlatch_has: "{{ ansible_facts.redlatch_found }}"
redlatch_public: "{{ inventory_dir }}/public"
redlatch_plan: "{{ redlatch_public }}/founding.toml"
redlatch_bundle: public/{{ redlatch_organism }}.bundle
redlatch_client: {config: "{{ hostvars[redlatch_operator].ansible_facts.redlatch_found.folder }}/client.toml"}
# The next step of the problem with which `redlatch status` says that the feature level is too low for daily work.
redlatch_step_if_held: Run redlatch upgrade check
redlatch_package_folder: "{{ [inventory_dir, redlatch_packages] | path_join }}"
redlatch_tool_packages: "{{ q('fileglob', redlatch_package_folder ~ '/redlatch_*.deb') }}"
# The end of each package's file name, after the package's name.
redlatch_ending: "{{ (redlatch_tool_packages | first | basename)[8:] }}"
redlatch_version: "{{ redlatch_ending.split('_')[1] }}"
redlatch_outdated: >-
  {{ redlatch_has.packages | difference(redlatch_has.versions | dict2items | selectattr('value', '==', redlatch_version) | map(attribute='key')) }}
# The roles that get a folder, an account and a unit for each party, if their server is crowded.
redlatch_instance_roles: [node, verifier, sentinel, actuator, runner]
redlatch_roles_here: "{{ redlatch_neighbours | map('extract', hostvars, 'redlatch_role') | list }}"
redlatch_is_crowded: >-
  {{ redlatch_has.instances != [] or (redlatch_neighbours | length > 1
     and (redlatch_roles_here | intersect(['sentinel', 'actuator', 'runner']) | length > 0 or redlatch_roles_here.count('verifier') > 1)) }}
# For the playbook grow, on the first server: ROLE@NAME of each party that moves.
redlatch_leaving: >-
  {{ redlatch_has.instances | difference(redlatch_neighbours | map('extract', hostvars, ['ansible_facts', 'redlatch_found', 'folder']) | map('basename')) }}
# For the playbook replace.
redlatch_lost_names: "{{ [redlatch_lost | d([])] | flatten | join(',') | regex_findall('[^, ]+') }}"
redlatch_lost_seats: "{{ redlatch_lost_parties | select('in', redlatch_seats) | list }}"
redlatch_replacement: "{{ redlatch_public }}/replacement"
redlatch_new_enrolments: "{{ [redlatch_replacement ~ '/'] | product(redlatch_lost_seats, ['.enrol']) | map('join') | list }}"
redlatch_seats_act: "{{ redlatch_replacement }}/{{ 'recovery' if redlatch_is_recovery else 'seats' }}-{{ redlatch_act_id }}"
redlatch_copy: /var/lib/redlatch-restore
redlatch_parcel: /var/lib/redlatch-restore.tar
# For the playbook renew: the file ROLE-NAME.pem of each name.
redlatch_certificates: "{{ q('fileglob', redlatch_public ~ '/renewal/new/*.pem') if (redlatch_public ~ '/renewal/new') is directory else [] }}"
redlatch_issued: "{{ dict(redlatch_certificates | map('basename') | map('regex_replace', '^[a-z]+-|[.]pem$', '') | zip(redlatch_certificates)) }}"
