#!/usr/bin/env bash
# Measures what a landing and a restart cost the git gate, and `audit --since`: with a thousand receipts, and with many.
#
#   deploy/bench-receipts.sh [RECEIPTS]      default: 1000000. It measures the `redlatch` in PATH, and needs jq.
#
# Real receipts of that number would take days. So the old ones are placeholders, in a commit that the gate's state calls
# verified. A program that read one would fail. The journal really has that many leaves.
set -euo pipefail
many="${1:-1000000}" landings=20 restarts=10
work="$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
cd "$work"
export REDLATCH_DIR="$work/organism" XDG_STATE_HOME="$work/state"
export GIT_{AUTHOR,COMMITTER}_NAME=bench GIT_{AUTHOR,COMMITTER}_EMAIL=bench@example.org
gated="$REDLATCH_DIR/repositories/demo.git" scan="$REDLATCH_DIR/clients/gate/state/receipts.json"

fail() { tail "$work"/*.log >&2 && exit 1; }
await() {
    until "$@"; do
        kill -0 "$dev" || fail
        sleep 0.2
    done
}
commit() { echo "$1" >file && git add file && git commit --quiet --message "$1"; }
leaves() { redlatch -o json status | jq '[.nodes[].tree_size | tonumber] | max'; }
audit() { redlatch audit main --source "$gated" --since main~5 --policy ../organism/trust-policy.txt >../audit.log 2>&1; }
land_one() {
    commit "$RANDOM$RANDOM"
    redlatch land --wait 600 >../land.log 2>&1 || fail
}
receipts() { git -C "$gated" rev-parse refs/redlatch/receipts; }
has_published_since() { [ "$(receipts)" != "$1" ]; }
# An audit that misses a receipt reads all others, so it must not begin too early.
land() {
    local earlier
    earlier="$(receipts)"
    land_one && await has_published_since "$earlier" && await audit
}
start_gate() {
    redlatch gate watch --repo "$gated" >../gate.log 2>&1 &
    gate=$!
}
stop_gate() { kill "$gate" && wait "$gate"; }
# The processor time of the gate and of its ended git processes, in ms.
gate_ms() { awk -v hz="$(getconf CLK_TCK)" '{ print int(($14 + $15 + $16 + $17) * 1000 / hz) }' "/proc/$gate/stat"; }

# add_placeholders FIRST LAST: adds receipts at these positions.
add_placeholders() {
    {
        printf 'commit refs/redlatch/receipts\ncommitter bench <bench@example.org> 0 +0000\ndata 0\nfrom refs/redlatch/receipts^0\n'
        seq "$1" "$2" | awk '{ printf "M 644 inline %d/%03d/%d.tlog-proof\ndata <<END\n%d\nEND\n", $1 / 1e6, $1 / 1e3 % 1e3, $1, $1 }'
    } | git -C "$gated" fast-import --quiet
    jq --arg commit "$(receipts)" '.verified.commit = $commit' "$scan" >../scan
    mv ../scan "$scan"
}

# Lets `bench append` fill the journal at full speed: its branch needs no check, and a clause keeps the verifiers out.
allow_appends() {
    redlatch constitution | sed '/^policy_clauses/d; s#^refs = .*#refs = ["refs/heads/main"]#' >../rules.toml
    cat >>../rules.toml <<END
[[policy_clauses]]
name = "bench"
actions = ["land"]
risks = ["low"]
resources = ["demo:refs/heads/bench"]
required_gates = ["bench"]
runners = [$(redlatch -o json key new --out ../runner.key | jq .public_key)]
END
    redlatch approve --yes "$(redlatch -o json --as operator propose constitution ../rules.toml | jq -r .intent)"
}

measure() {
    local restarts_ms=0 first all begun
    for _ in $(seq "$restarts"); do
        start_gate
        land
        restarts_ms=$((restarts_ms + $(gate_ms)))
        stop_gate
    done
    start_gate
    land
    first="$(gate_ms)"
    for _ in $(seq "$landings"); do land; done
    all="$(gate_ms)" begun="$(date +%s%N)"
    for _ in $(seq "$landings"); do audit; done
    printf '%9d %14d %26d %11d %17d\n' "$1" $(((all - first) / landings)) $((restarts_ms / restarts)) \
        "$(awk '/VmHWM/ { print int($2 / 1024) }' "/proc/$gate/status")" $((($(date +%s%N) - begun) / 1000000 / landings))
    stop_gate
}

git init --quiet --initial-branch main project
cd project
commit 0
redlatch dev ../organism --ready-within 600 --repo . --check 'cat file' --exempt '**' >../dev.log 2>&1 &
dev=$!
await grep -qs '^ready' ../dev.log
allow_appends >../rules.log 2>&1 || fail
while [ "$(leaves)" -le $((many + 1000)) ]; do redlatch bench append --clients 64 --seconds 10 --warmup 0 >../append.log 2>&1 || fail; done
for _ in $(seq 6); do land_one; done
await audit
for _ in $(seq "$landings"); do land; done
kill "$(cat ../organism/run/gate.pid)"
await grep -qs 'gate stopped' ../dev.log

echo ' receipts  landing in ms  restart and landing in ms  peak in MB  audit --since, ms'
add_placeholders 1 1000
measure 1000
add_placeholders 1001 "$many"
measure "$many"
