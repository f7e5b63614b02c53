#!/usr/bin/env bash
# Runs two builds in one organism, at the feature level of the older build, and then finishes the upgrade. The older
# build is release 1.1.0 or a later one. See docs/internals/development.md.
#
#   deploy/release/mixed.sh OLD NEW      two folders with the binaries of redlatch
set -Eeuo pipefail
declare -A builds=([old]="$(realpath -e "${1:?name the folder with the older binaries}")"
    [new]="$(realpath -e "${2:?name the folder with the newer binaries}")")
. "$(dirname "${BASH_SOURCE[0]}")/organism.sh"

# use BUILD PROCESS...: restarts the processes with this build. The tool changes to it too.
use() {
    ln -sfn "${builds[$1]}" "$root/usr/bin"
    restart "${@:2}"
}

# lead BUILD: two nodes get this build, and the third node gets the other one. One of the two leads. Clients append
# commands meanwhile.
lead() {
    local other=old
    [ "$1" = new ] || other=new
    "${builds[old]}/redlatch" --dir "$organism" bench append --clients 8 --seconds 600 >load.log 2>&1 &
    local load=$!
    eventually has_grown "$(journal_size)"
    use "$1" "${nodes[@]::2}"
    use "$other" "${nodes[2]}"
    eventually has_leader_among_the_first_two
    eventually has_grown "$(journal_size)"
    kill "$load"
}

land() (
    cd clone
    echo "$1" >>notes
    git add notes
    git commit --quiet -m "$1"
    commit="$(git rev-parse HEAD)"
    {
        tool gate attest --repo . --commit "$commit" --command "cat notes" --out ../receipt &&
            tool land --repo "$repo" --ref refs/heads/main --commit "$commit" --evidence ../receipt --wait 120
    } >../land.log 2>&1 || { cat ../land.log && false; }
    [ "$(git -C "$repo" rev-parse main)" = "$commit" ]
    echo "landed $1"
)

journal_size() { has_status true && jq '[.nodes[].tree_size | tonumber?] | max' status.json; }

has_grown() { [ "$(journal_size)" -gt $(($1 + 200)) ]; }

has_leader_among_the_first_two() {
    has_status '[.nodes[] | select(.role == "leader")] | length == 1' || return
    holds '.nodes[2].role != "leader"' status.json || { restart "${nodes[2]}" && false; }
}

decide() { tool approve --yes "$(tool -o json propose "$@" | jq -r .intent)"; }

stop_is_complete() {
    tool -o json red show >red.json || true
    holds '.outbox.open == [] and (.latches | length > 0 and all(.acknowledged_at != null))' red.json
}

# drill LEADER SENTINEL ACTUATOR
drill() {
    local before
    use "$3" actuator/actuator
    use "$2" sentinel/sentinel
    use new
    eventually has_status '.state == "green"'
    land "with leader $1, sentinel $2, actuator $3"
    tool red raise --scope everything --reason drill >/dev/null 2>&1
    eventually stop_is_complete
    before="$(git -C "$repo" rev-parse main)"
    land "during the stop" >/dev/null 2>&1 || true
    grep -q refused land.log
    [ "$(git -C "$repo" rev-parse main)" = "$before" ]
    eventually decide reset --cause drill
    eventually decide grant restore
    eventually has_status ".state == \"green\" and .feature_level == \"$level\" and ([.nodes[].build_id] | unique | length == 2)"
    holds ".nodes[] | select(.role == \"leader\").build_id == \"$(sha256sum <"${builds[$1]}/redlatch-node" | cut -c-64)\"" status.json
    echo "stopped, reset and restored at level $level"
}

# leaves_of NODE SIZE: prints the digest of the first leaves of this node. The tool knows no other node's address, and
# checks the node's leaves against a head that nodes and witnesses have signed.
leaves_of() {
    local config="$organism/clients/operator/only-$1.toml"
    sed "/^n[0-9] = /{/^$1 /!d}" "$organism/clients/operator/client.toml" >"$config"
    redlatch --config "$config" journal export "leaves-$1" >/dev/null
    redlatch --config "$config" -o json journal tail --from 0 | sed -n "1,$2p" | sha256sum
}

nodes_agree() { has_status '[.nodes[] | [.state_digest_size, .state_digest]] | unique | length == 1 and .[0][1] != null'; }

mkdir -p "$root/usr"
use old
found
has_status true
level="$(jq -r .feature_level status.json)"
use new "${parties[@]::2}"
for leader in old new; do
    lead "$leader"
    for sentinel in old new; do
        for actuator in old new; do drill "$leader" "$sentinel" "$actuator"; done
    done
    # From here on the gate has the new build too.
    tool gate install --repo "$repo" >/dev/null
done
land "after all stops"
eventually nodes_agree
size="$(jq -r '.nodes[0].state_digest_size' status.json)"
for node in n1 n2 n3; do leaves_of "$node" "$size"; done >digests
[ "$(sort -u digests | wc -l)" = 1 ]
echo "all nodes have the same $size leaves, and the same state"
for build in old new; do
    use "$build"
    verify_journal "by-$build"
done

# The raise changes nothing if both builds have the same level.
use new "${nodes[@]}" "${parties[@]}"
eventually tool upgrade check
supported_level="$(tool -o json upgrade check | jq -r .supported_level)"
tool raise-level >/dev/null
eventually has_status ".state == \"green\" and .feature_level == \"$supported_level\""
land "after the upgrade, at level $supported_level"
verify_journal upgraded
