# For each group: the role that `enrol` takes, the unit, and the package besides `redlatch`.
redlatch_kinds:
  nodes: {role: node, unit: redlatch-node, package: redlatch-node}
  verifiers: {role: verifier, unit: redlatch-verifier, package: redlatch-verifier}
  sentinels: {role: sentinel, unit: redlatch-sentinel, package: redlatch-sentinel}
  actuators: {role: actuator, unit: redlatch-actuator, package: redlatch-actuator}
  runners: {role: runner, unit: redlatch-runner, package: redlatch-runner}
  workers: {role: agent, unit: redlatch-runner, package: redlatch-runner}
  reviewers: {role: agent, unit: redlatch-runner, package: redlatch-runner}
  brains: {role: brain, unit: redlatch-brain, package: redlatch-brain}
  effectors: {role: effector, unit: redlatch-effector, package: redlatch}
  gates: {role: gate, unit: redlatch-relay, package: redlatch}
  agents: {role: agent, unit: "", package: ""}
  operators: {role: operator, unit: "", package: ""}
redlatch_seats: "{{ groups.nodes + groups.verifiers + groups.sentinels + groups.actuators }}"
redlatch_founders: "{{ redlatch_seats + groups.operators + groups.runners | d([]) + groups.agents | d([]) }}"
redlatch_has: "{{ ansible_facts.redlatch_found }}"
redlatch_public: "{{ inventory_dir }}/public"
redlatch_plan: "{{ redlatch_public }}/founding.toml"
redlatch_bundle: public/{{ redlatch_organism }}.bundle
redlatch_client: {config: "{{ hostvars[redlatch_operator].ansible_facts.redlatch_found.folder }}/client.toml"}
redlatch_package_folder: "{{ [inventory_dir, redlatch_packages] | path_join }}"
redlatch_tool_packages: "{{ q('fileglob', redlatch_package_folder ~ '/redlatch_*.deb') }}"
# The end of each package's file name, after the package's name.
redlatch_ending: "{{ (redlatch_tool_packages | first | basename)[8:] }}"
redlatch_version: "{{ redlatch_ending.split('_')[1] }}"
redlatch_outdated: >-
  {{ redlatch_has.packages | difference(redlatch_has.versions | dict2items | selectattr('value', '==', redlatch_version) | map(attribute='key')) }}
