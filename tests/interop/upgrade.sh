#!/usr/bin/env bash
# An organism releases packages of its own programs. The tool and the playbook `upgrade` then accept only these.
# Needs the programs of redlatch, `ansible-playbook`, `dpkg-deb` and `jq` in PATH.
set -Eeuo pipefail
deploy="$(realpath "$(dirname "${BASH_SOURCE[0]}")/../../deploy")"
work="$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
trap 'echo "FAILED in line $LINENO ${BASH_LINENO[*]}: $BASH_COMMAND" >&2; tail -n 40 "$work"/*.log >&2' ERR
export HOME="$work" GIT_{AUTHOR,COMMITTER}_NAME=agent GIT_{AUTHOR,COMMITTER}_EMAIL=agent@example.com GIT_CONFIG_NOSYSTEM=1
export ANSIBLE_COLLECTIONS_PATH="$work" LC_ALL=C.UTF-8
cd "$work"

tool() { redlatch --dir "$work/organism" "$@"; }
has() { grep -qsE -- "$1" "$work/${2:-answer}.log"; }
eventually() {
    local deadline=$((SECONDS + 600))
    until "$@"; do
        kill -0 "$awaited"
        [ "$SECONDS" -lt "$deadline" ]
        sleep 0.2
    done
}
# expect CODE PATTERN COMMAND...
expect() {
    local code=0
    "${@:3}" >"$work/answer.log" 2>&1 </dev/null || code=$?
    [ "$code" -eq "$1" ] && has "$2"
}
approve() {
    eventually has "$1 waits for persons" release
    expect 0 '' tool $(grep -oE 'approve [0-9a-f]{64}' ../release.log | tail -n 1) --yes
}
proposed() { grep '^{' "$work/answer.log" | jq -r .intent; }
# release NUMBER FOLDER: also saves the folder as it is before the last promotion.
release() {
    redlatch --dir ../organism release new "$1" --out "../$2" >../release.log 2>&1 &
    local awaited=$!
    eventually has "mission confirm m$1" release
    expect 0 '' tool mission confirm "m$1" --yes
    approve canary
    eventually has 'stable waits for persons' release
    expect 0 canary tool release show --out "../$2-in-canary"
    approve stable
    wait "$awaited"
}

# Only the actuator runs its released program. The other packages stay small.
mkdir packages
for name in redlatch{,-node,-verifier,-sentinel,-actuator}; do
    install -D /dev/stdin "tree/$name/usr/bin/$name" <<<"$name"
    [ $name != redlatch-actuator ] || cp "$(command -v $name)" "tree/$name/usr/bin"
    printf '%s\n' "Package: $name" 'Version: 1' 'Architecture: all' 'Maintainer: test' 'Description: test' |
        install -D -m 644 /dev/stdin "tree/$name/DEBIAN/control"
    dpkg-deb --root-owner-group -Znone --build "tree/$name" packages >/dev/null
done
printf '%s\n' '[actions.redlatch]' 'resource = "releases/redlatch"' 'command = ["ls", "{files}"]' >actions.toml
git init --quiet -b main project
cd project
cat >release.toml <<END
name = "redlatch"
artifacts = ["*.deb"]
sbom = "sbom"
rollback_plan = "release.toml"
gates = [{ name = "rehearsal", command = "ls" }, { name = "windows" }]
END
git add . && git commit --quiet -m first
cp ../packages/* . && echo SPDXVersion >sbom
redlatch dev ../organism --ready-within 600 --repo . --check ls --exempt '**' --actions ../actions.toml \
    --reviewer 'echo "{\"verdict\": \"APPROVE\", \"summary\": \"fine\"}"' >../dev.log 2>&1 &
awaited=$!
eventually has ^ready dev
release 1 without-rule
expect 0 intent tool -o json propose evidence --release release.toml
rule="$(proposed)"
expect 0 '' tool approve --yes "$rule"
eventually expect 0 '"state": ?"in_force"' tool -o json intent show "$rule"
release 2 release
cd ..

expect 1 'promotion to stable' tool propose builds --release release-in-canary
expect 3 'no evidence rule' tool propose builds --release without-rule
expect 3 'policy not met' tool propose builds --release release --policy "$deploy/../tests/frozen/receipt-production.policy"
expect 2 'cannot be used with' tool propose builds --release release --node any
expect 1 'each is that of the release' tool upgrade check --release release --packages packages
has 'gates not run +windows'
has 'node/n1 runs a build that is not in the release'
has 'actuator runs a build' && false
cp -r release changed
echo >>changed/files/redlatch_1_all.deb
expect 1 'differs from the manifest' tool propose builds --release changed
expect 1 'the package redlatch_1_all.deb is not' tool upgrade check --release release --packages changed/files
expect 0 intent tool -o json propose builds --release release
has 'which node/n1 runs'
expect 0 "$(sha256sum <<<redlatch-node | cut -c-64)" tool approve --yes "$(proposed)"
has "$(sha256sum <<<redlatch-verifier | cut -c-64)"
has "$(sha256sum <<<redlatch | cut -c-64)"
echo "upgrade: the tool takes its builds only from a verified release ($SECONDS s)"

# The inventory has only an operator, so the play reaches no server.
mkdir -p ansible_collections/redlatch
cp -r "$deploy/ansible" ansible_collections/redlatch/organism
touch organism/clients/operator/{olga.enrol,bundle}
printf '%s\n' '['{nodes,verifiers,sentinels,actuators,operators}']' \
    olga '[all:vars]' ansible_connection=local ansible_python_interpreter=/usr/bin/python3 redlatch_organism=acme \
    "redlatch_folder=$work/organism/clients/operator" >hosts.ini
play() { ansible-playbook -i hosts.ini redlatch.organism.upgrade --check "$@"; }
expect 2 'redlatch_release=none' play -e redlatch_release=absent
expect 2 'differs from the manifest' play -e redlatch_release=changed
expect 2 'not those of the release: redlatch_1_all.deb' play -e redlatch_packages=changed/files
expect 0 'still run another build' play -e redlatch_release_policy=organism/trust-policy.txt
# This folder stands for a server that has got one released package and one other.
cp packages/redlatch-node_1_all.deb redlatch-node.deb
cp changed/files/redlatch_1_all.deb redlatch.deb
jq --null-input '[{hosts: "olga", gather_facts: false,
    vars: {redlatch_wanted: ["redlatch-node", "redlatch"], redlatch_received: env.PWD},
    tasks: [{import_role: {name: "redlatch.organism.redlatch", tasks_from: ("main", "release", "received")}}]}]' >server.yml
expect 2 'redlatch.deb: FAILED' ansible-playbook -i hosts.ini server.yml
has '^ok: .*item=redlatch-node'
echo "upgrade: the playbook accepts only the released packages ($SECONDS s)"
