#!/usr/bin/env bash
# A table of faults, with a real Prometheus and the shipped alerts. A landing is the judge: it passes despite the fault, or
# else `status` leaves green and an alert fires within two minutes. Needs `redlatch` and `prometheus` in PATH.
#
#   tests/interop/faults.sh [all]      `all` also lets each other party hang, and ends with a RED in place of a moved branch
set -euo pipefail
deploy="$(realpath "$(dirname "${BASH_SOURCE[0]}")/../../deploy")"
if ! command -v prometheus >/dev/null; then
    # shellcheck source=/dev/null
    . "$deploy/env.sh"
    redlatch_not_checked 'faults: NOT checked, because prometheus is missing'
    exit
fi
work="$(mktemp -d)" hung=()
trap 'resume; jobs -p | xargs -r kill 2>/dev/null || true; wait; rm -rf "$work"' EXIT
cd "$work"
unset REDLATCH_CONFIG {http,https}_proxy {HTTP,HTTPS}_PROXY
export HOME="$work" REDLATCH_DIR="$work/organism" GIT_{AUTHOR,COMMITTER}_{NAME=dev,EMAIL=dev@example.org}
repository="$REDLATCH_DIR/repositories/demo.git"
declare -A pids

fail() {
    echo "faults: $*" >&2
    { tail -n 15 ./*.log; firing; redlatch --as operator status; } >&2 || true
    exit 1
}
await() {
    local until=$((SECONDS + 600))
    until "$@"; do
        [ "$SECONDS" -lt "$until" ] || fail "$* never succeeds"
        sleep 1
    done
}
free_port() { python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])'; }
query() { curl --silent --get "$prometheus/api/v1/query" --data-urlencode "query=$1" | jq -c '.data.result[].metric'; }
finds() { [ -n "$(query "$1")" ]; }
firing() { query 'ALERTS{alertstate="firing"}' | jq -r .alertname | sort -u | xargs; }
fires() { [[ $(firing) =~ Redlatch($1) ]]; }
state() { redlatch --as operator -o json status 2>/dev/null | jq -r .state || true; }
# No alert of an earlier fault may count for the next one.
is_quiet() { finds 'sum(redlatch_health_problems_count{effect!="degraded"}) == 0 unless on () ALERTS{alertname=~"Redlatch(Unavailable|Stopped|PartyDown)"}'; }

start_organism() {
    local pid config address dev watcher targets=
    git init --quiet --initial-branch main clone
    echo first >clone/file && git -C clone add . && git -C clone commit --quiet -m first
    redlatch dev organism --ready-within 600 --repo clone --check ls --exempt '**' >dev.log 2>&1 &
    dev=$!
    await grep -qs ^ready dev.log
    for pid in $(pgrep --parent $dev); do
        config="$(tr '\0' '\n' <"/proc/$pid/cmdline" | grep '\.toml$')" || continue
        config="$(env -C "/proc/$pid/cwd" realpath "$config")"
        pids[$(basename "$(dirname "$config")")]=$pid
        address="$(sed -n 's/^diagnostics = //p' "$config")"
        targets+="${address:+$address, }"
    done
    # As on a server, the watcher is an agent without its signing key.
    watcher="$(free_port)"
    REDLATCH_SIGNING_KEY="$work/absent" REDLATCH_BACKUP="$work/backup" \
        redlatch --as agent console watch --listen "127.0.0.1:$watcher" --origin "http://localhost:$watcher" >watcher.log 2>&1 &
    pids[watcher]=$!
    printf '%s\n' "rule_files: ['$deploy/config/alerts.yml']" \
        "scrape_configs: [{job_name: redlatch, scrape_interval: 10s, static_configs: [{targets: [$targets 'localhost:$watcher']}]}]" >prometheus.yml
    prometheus="127.0.0.1:$(free_port)"
    prometheus --config.file prometheus.yml --storage.tsdb.path series --web.listen-address "$prometheus" >prometheus.log 2>&1 &
}

# A process that hangs is harder to notice than a dead one, because its ports stay open.
hang() {
    local name
    for name; do hung+=("${pids[$name]}"); done
    kill -STOP "${hung[@]}"
}
resume() {
    [ "${#hung[@]}" -eq 0 ] || kill -CONT "${hung[@]}"
    hung=()
}
hide_repository() { mv "$repository" hidden.git; }
move_branch() { git -C "$repository" -c core.hooksPath=/dev/null update-ref refs/heads/main main~; }
raise_red() { redlatch --as operator red raise --scope everything --reason 'a drill' >red.log 2>&1; }

has_landed() { git -C "$repository" cat-file -e "main:$change" 2>/dev/null; }
has_ended() { ! kill -0 "$landing" 2>/dev/null; }
is_reported() { fires 'Unavailable|Stopped' && [[ $(state) =~ unavailable|stopped ]]; }
is_judged() { has_landed || is_reported; }

# row lands|pages|either FAULT...: causes a fault in a healthy organism, and asks for a landing.
row() {
    local began seconds outcome=lands
    await is_quiet
    change="change-$((++rows))"
    git -C clone fetch --quiet "$repository" main && git -C clone reset --quiet --hard FETCH_HEAD
    echo "$change" >"clone/$change" && git -C clone add . && git -C clone commit --quiet -m "$change"
    began=$SECONDS
    "${@:2}"
    env -C clone redlatch land >land.log 2>&1 &
    landing=$!
    if [ "$1" = lands ]; then await has_landed; else await is_judged; fi
    seconds=$((SECONDS - began))
    has_landed || outcome=pages
    [[ $1 = either || $1 = "$outcome" ]] || fail "${*:2}: the landing has passed"
    [[ $outcome = lands || $seconds -le 120 ]] || fail "${*:2}: the alert took $seconds seconds"
    echo "faults: ${*:2}: $outcome after $seconds s; firing: $(firing)"
}
repair() {
    resume
    [ ! -e hidden.git ] || mv hidden.git "$repository"
    await has_ended
}

rows=0
start_organism
redlatch --as agent snapshot save --read-only backup >backup.log 2>&1 || fail 'a reader cannot save the journal'
await finds redlatch_health_backup_age_milliseconds

row lands hang n3 v4
await finds 'count(ALERTS{alertname="RedlatchPartyDown", alertstate="firing", name=~"n3|v4"}) == 2'
await fires MetricsMissing
await finds 'max_over_time(redlatch_health_problems_count{effect="unavailable"}[20s]) == 0'
repair
row pages hang n1 n2
! finds 'ALERTS{alertname="RedlatchRepositoryDrifts"}' || fail 'an outage of the nodes looks like a drift'
repair
row pages hide_repository
repair
if [ "${1:-}" = all ]; then
    for names in 'v1 v2' sentinel actuator runner; do
        # shellcheck disable=SC2086
        row pages hang $names
        repair
    done
    # Without a queue, the agent pushes by itself.
    row either hang gate
    repair
    row lands hang watcher
    await fires WatcherDown
    repair
    row pages raise_red
else
    row pages move_branch
fi
