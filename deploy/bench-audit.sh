#!/usr/bin/env bash
# Measures `redlatch audit` on a branch of checked landings, beside git's own check of the same clone. Then an
# administrator moves the branch past the gate, and the audit must name that commit.
#
#   deploy/bench-audit.sh [LANDINGS]      default: 200. It measures the `redlatch` in PATH, and needs jq.
set -euo pipefail
wanted="${1:-200}"
work="$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
cd "$work"
export REDLATCH_DIR="$work/organism" XDG_STATE_HOME="$work/state" TIMEFORMAT='%2R s'
export GIT_{AUTHOR,COMMITTER}_NAME=bench GIT_{AUTHOR,COMMITTER}_EMAIL=bench@example.org

fail() { tail "$work"/*.log >&2 && exit 1; }
# await COMMAND...: repeats the command until it succeeds, while the organism runs.
await() { until "$@"; do kill -0 $! && sleep 0.2 || fail; done; }
commit() { echo "$1" >file && git add file && git commit --quiet --message "$1"; }
fetch() { git -C ../auditor fetch --quiet origin '+refs/redlatch/rec*:refs/redlatch/rec*' +main:refs/remotes/origin/main; }
audit() { redlatch -o json audit origin/main --source ../auditor --policy ../organism/trust-policy.txt >../answer 2>../audit.log; }
is_proven() { fetch && audit; }

git init --quiet --initial-branch main project
cd project
commit 0
redlatch dev ../organism --ready-within 600 --repo . --check 'cat file' --exempt '**' >../dev.log 2>&1 &
await grep -qs '^ready' ../dev.log
for number in $(seq "$wanted"); do
    commit "$number"
    redlatch -o json land --wait 600 >../answer 2>../land.log || fail
done
gated="$(jq -r .location.address ../answer)"
git clone --quiet --no-local "$gated" ../auditor
await is_proven
kill $! && wait $!

echo -n "audit of $(jq '.moves | length' ../answer) moves: " && time audit
echo -n "baseline, git fsck: " && time git -C ../auditor fsck --no-progress
echo "size of the clone: $(du -sk ../auditor/.git/objects | cut -f1) KiB"
commit 'past the gate'
git -C "$gated" -c core.hooksPath=/dev/null fetch --quiet "$PWD" main:main
if is_proven || [ "$(jq -r '.unproven[].commit' ../answer)" != "$(git rev-parse HEAD)" ]; then fail; fi
echo "without proof: $(jq -r '.unproven[].summary' ../answer)"
