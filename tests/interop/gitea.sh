#!/usr/bin/env bash
# A relay protects a private repository on a real Gitea, from `redlatch dev` to a rollback.
# Needs `redlatch`, `gitea`, `bwrap`, `curl`, `jq` and `openssl` in PATH.
# Arguments choose the parts that run after the start.
set -euo pipefail
for file in "${BASH_SOURCE[0]%.sh}"/*.sh; do . "$file"; done
shared="$(realpath "$(dirname "${BASH_SOURCE[0]}")/shared")"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cd "$work"
export HOME="$work" GIT_CONFIG_NOSYSTEM=1 REDLATCH_DIR="$work/organism" no_proxy=127.0.0.1 NO_PROXY=127.0.0.1

fail() {
    echo "gitea: $*" >&2
    tail -n 20 "$work"/{answer,landing,relay.log,organism/logs/gate.log} >&2 || true
    exit 1
}

. "$shared/forge.sh"
json() { redlatch -o json "${@:2}" 2>/dev/null | jq -r "$1" || true; }
decided() { redlatch -o json --as approver approve --yes "$(json .intent --as operator propose "$@")"; }

trap stop_all EXIT

hooks_refuse_the_forge() {
    local repository="$work/forge/repositories/team/demo.git"
    redlatch init --dev other >answer 2>&1
    cp -r "$repository" before
    expect 2 'gate connect' redlatch --dir other gate install --repo "$repository"
    diff -r before "$repository" || fail "gate install changed the repository of the forge"
    # Earlier releases advised this.
    rm before/hooks/{pre-receive,proc-receive,post-receive}
    for command in install check; do expect 2 'Gitea or Forgejo manages' redlatch --dir other gate "$command" --repo before; done
}

only_the_relay_moves_main() {
    start dev.log redlatch dev organism --ready-within 600 --repo "$url" --check 'ls && test ! -e broken' --exempt '**' --protect main --relay \
        --token-file relay.token --authority ca.pem -- --admin-token-file administrator.token --forge gitea --yes
    await 'organism land' cat dev.log
    git clone --quiet "$url" clone
    cd clone
    same "$(request first)" 1 "the number of the request"
    expect 1 'protected branch' git push origin first:main
    for user in agent team; do expect 22 'allowed' api "$user" POST ./pulls/1/merge '{"Do":"merge"}'; done
    expect 0 'pushes atomically' redlatch gate check
}

requests_land() {
    local number
    number="$(request second)"
    # Git would take these names for main.
    for name in heads/refs/heads/main tags/refs/heads/main tags/main; do expect 1 protected git push origin "HEAD:refs/$name"; done
    expect 0 'check "test" passed' redlatch land --wait 600 --pr 1
    same "$(head_of main)" "$(head_of first)" "the head of a request lands unchanged"
    expect 0 landed redlatch land --wait 600 --pr "$number"
    git fetch --quiet
    same "$(git rev-parse origin/main^1 origin/main^2)" "$(git rev-parse first second)" "the parents of the merge"
    for it in 1 "$number"; do
        await '"merged":true' api agent GET "./pulls/$it"
        await 'redlatch receipt get' api agent GET "./issues/$it/comments"
        same "$(api agent GET "./issues/$it/comments" | jq length)" 1 "one comment"
    done
    await '"description":"Landed."' api agent GET ./commits/first/status
    expect 3 "merged already" redlatch land --wait 600 --pr 1

    api agent POST ./forks '{}' >"$work/answer"
    commit forked && git push --quiet "$origin/agent/demo.git" forked
    number="$(api agent POST ./pulls '{"title":"fork","head":"agent:forked","base":"main"}' | jq .number)"
    expect 0 landed redlatch land --wait 600 --pr "$number"
    await '"merged":true' api agent GET "./pulls/$number"
}

requests_are_refused() {
    local number before
    before="$(head_of main)" number="$(request broken)"
    api agent POST "./statuses/$(head_of broken)" '{"state":"success","context":"redlatch"}' >"$work/answer"
    expect 3 'has failed' redlatch land --wait 600 --pr "$number"
    await 'A check has failed' api agent GET "./issues/$number/comments"

    kill "$(cat "$REDLATCH_DIR/run/gate.pid")"
    await 'gate stopped' cat "$work/dev.log"
    for change in 'is closed' 'has another head'; do
        number="$(request "${change// /-}")"
        begin_landing committed --pr "$number"
        case "$change" in
        'is closed') api agent PATCH "./pulls/$number" '{"state":"closed"}' >"$work/answer" ;;
        *) git commit --quiet --amend -m other && git push --quiet --force origin HEAD && await "$(git rev-parse HEAD)" api agent GET "./pulls/$number" ;;
        esac
        start_relay
        end_landing 3 "$change"
        await "$change" api agent GET "./issues/$number/comments"
        kill_relay
    done
    same "$(head_of main)" "$before" "a refused request moves nothing"

    # An agent gives up waiting and tries again. That continues its intent, unless it chooses a new event id. The request
    # shows the attempt that lands.
    number="$(request retried)"
    begin_landing 'waiting for the relay' --pr "$number"
    kill -- "${groups[-1]}"
    rm "$work/landing"
    start repeated land --pr "$number"
    await 'continuing your open intent' cat "$work/repeated"
    begin_landing frozen --pr "$number" --event-id "$(openssl rand -hex 32)"
    start_relay
    end_landing 3 refused
    await 'ends with 0' cat "$work/repeated"
    await '"merged":true' api agent GET "./pulls/$number"
    kill_relay
}

land() { redlatch land --verbose --wait 600 "$@" && echo 'ends with 0' || echo "ends with $?"; }
# Starts a landing, and waits until it prints these words.
begin_landing() {
    start landing land "${@:2}"
    await "$1" cat "$work/landing"
}
end_landing() {
    await 'ends with' cat "$work/landing"
    expect 0 "ends with $1" cat "$work/landing"
    expect 0 "$2" cat "$work/landing"
    rm "$work/landing"
}
# Starts a relay whose git kills it once at a step of a landing, if one is named.
start_relay() {
    echo "${1:-}" >"$work/step"
    PATH="$work/tools:$PATH" start relay.log sh -c "echo \$\$ >$work/relay.pid; exec redlatch gate relay"
    relay="${groups[-1]}"
}
kill_relay() {
    kill -KILL -- "$relay" 2>/dev/null || true
}
install_git() {
    install -D /dev/stdin "$work/tools/git" <<END
#!/bin/sh
relay="\$(cat $work/relay.pid)" step="\$(cat $work/step)"
die() { kill -KILL "\$relay" && echo killed >$work/step; }
case "\$step: \$* " in
'fetch:'*' fetch '* | 'claim:'*' commit-tree '* | 'send:'*' push '*refs/heads/main*) die; exit 1 ;;
'report:'*' push '*refs/heads/main*) $(command -v git) "\$@"; die; exit 1 ;;
'late:'*' push '*refs/heads/main*)
    setsid sh -c 'while [ ! -e $work/arrive ] && [ -d $work ]; do sleep 0.1; done; "\$@"; echo ended' - $(command -v git) "\$@" >$work/late 2>&1 &
    die; exit 1 ;;
esac
exec $(command -v git) "\$@"
END
}
let_the_late_push_arrive() {
    touch "$work/arrive"
    await ended cat "$work/late"
    expect 0 'stale info' cat "$work/late"
    rm "$work/arrive"
}

a_killed_relay_finishes() {
    for step in fetch claim send report late; do
        commit "$step"
        begin_landing committed
        start_relay "$step"
        await killed cat "$work/step"
        start_relay
        end_landing 0 landed
        same "$(head_of main)" "$(git rev-parse HEAD)" "after a kill at the step $step"
        kill_relay
    done
    let_the_late_push_arrive
    start_relay
}

drift_is_noticed_and_adopted() {
    local rule='./branch_protections/main%2A%2A'
    api team PATCH "$rule" '{"enable_push":true,"enable_push_whitelist":false}' >"$work/answer"
    commit by-hand && git push --quiet origin HEAD:main
    await 'DRIFT in demo: refs/heads/main has moved' redlatch status
    commit after-drift
    expect 3 'propose adopt' redlatch land --wait 600
    expect 0 'the adoption adds' redlatch --as operator propose adopt
    expect 0 in_force decided adopt
    api team DELETE "$rule"
    kill -HUP "$(cat "$work/relay.pid")"
    await 'does not protect refs/heads/main' redlatch status
    same "$(redlatch status | cut -c1-4 | sed -n 1p)" OPEN "the first line of status"
    commit hotfix && git push --quiet origin HEAD:main
    expect 0 'hotfix' redlatch gate repair --admin-token-file "$work/team.token"
    expect 0 in_force redlatch -o json --as approver approve --yes "$(grep -Eo '[0-9a-f]{64}' "$work/answer" | tail -n 1)"
    commit after-repair
    expect 1 'protected branch' git push origin HEAD:main
    kill -HUP "$(cat "$work/relay.pid")"
    await true json '[.drifts[].kind] == ["unknown"]' status
    expect 0 landed redlatch land --wait 600
}

a_red_stops_and_undoes() {
    local number intent landed
    number="$(request undone)"
    intent="$(json .intent land --wait 600 --pr "$number")" landed="$(head_of main)"
    kill_relay
    commit underway
    begin_landing committed
    start_relay late
    await killed cat "$work/step"
    redlatch --as operator red raise --scope subject:agent --reason test >"$work/answer" 2>&1
    await 'unsettled push: refs/heads/main' redlatch --as operator red show
    start_relay
    end_landing 3 'has not moved'
    let_the_late_push_arrive
    expect 3 refused redlatch land --wait 600 --pr "$(request stopped)"
    same "$(head_of main)" "$landed" "after a RED"

    redlatch --as operator --deadline 600 red raise --scope "intent:$intent" --verb rollback --reason test >"$work/answer" 2>&1
    await 'A stop has undone this landing' api agent GET "./issues/$number/comments"
    git fetch --quiet
    same "$(git rev-parse origin/main^ 'origin/main^{tree}')" "$(git rev-parse "$landed" "$landed^^{tree}")" "the revert"
    expect 0 in_force decided reset --cause test
    # The sentinel hears of the reset a moment later.
    await in_force decided grant restore --dataset README.md --rollback-plan README.md
    commit last
    expect 0 landed redlatch land --wait 600

    kill_relay
    number="$(request unclaimed)"
    begin_landing committed --pr "$number"
    redlatch --as operator red raise --scope subject:agent --reason test >"$work/answer" 2>&1
    end_landing 3 'has not landed'
    start_relay
    await 'Not landed: a stop came first' api agent GET "./issues/$number/comments"
    await '"state":"failure"' api agent GET ./commits/unclaimed/status
}

# Below the ports that an organism chooses.
forge_port=$((8000 + $$ % 2000))
start_forge 127.0.0.1 "$forge_port" "https://127.0.0.1:$forge_port"
install_git
parts=(
    a_short_week_breaks_no_promise
    a_sample_of_the_sweep_breaks_no_promise
    a_rehearsal_leaves_nothing
    requests_land
    comments_land_requests
    reviews_hold_for_a_mission
    only_the_pinned_account_passes_a_check
    requests_are_refused
    a_killed_relay_finishes
    drift_is_noticed_and_adopted
    a_red_stops_and_undoes
    an_audit_proves_main
    a_second_repository_joins
    the_repository_is_given_back
    services_run_as_in_pods
)
touch relay.log
for part in hooks_refuse_the_forge only_the_relay_moves_main "${@:-${parts[@]}}"; do
    "$part"
    echo "gitea: $part ($SECONDS s)"
done
if grep -rlF -f "$work/team.token" -f "$work/administrator.token" -f "$work/relay.token" "$work"/{organism,dev.log,relay.log}; then fail "a token was stored"; fi
