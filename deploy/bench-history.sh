#!/usr/bin/env bash
# Measures the console's history on an organism of its own, beside one reading of the whole journal.
#
#   deploy/bench-history.sh [ACTIONS]      default: 100000. It measures the `redlatch` in PATH, and needs curl.
set -euo pipefail
wanted="${1:-100000}"
work="$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
cd "$work"
export REDLATCH_DIR="$work/organism" TIMEFORMAT='%2R s'

# await COMMAND...: repeats the command until it succeeds, while the last background process runs.
await() {
    until "$@"; do
        kill -0 $! || { cat ./*.log >&2 && exit 1; }
        sleep 0.05
    done
}

get() { curl --silent --show-error --fail --noproxy '*' --cookie jar --cookie-jar jar --output page "$@"; }
is_complete() { get "$origin/history" && ! grep -q data-reading page; }
actions() { get "$origin/history" && sed -n 's/.*id="found">\([0-9]*\).*/\1/p' page; }

start_console() {
    rm -f console.log
    redlatch console --port 0 >console.log 2>&1 &
    await grep -qs Ctrl-C console.log
    url="$(grep -o 'http://.*/start.*' console.log)"
    origin="${url%/start*}"
    get "$url"
    await is_complete
}

redlatch dev organism --ready-within 600 >dev.log 2>&1 &
await grep -qs '^ready' dev.log
start_console
while [ "$(actions)" -lt "$wanted" ]; do redlatch bench append --clients 64 --seconds 10 >append.log 2>&1; done

kill $! && wait $!
rm -r organism/clients/approver/state/console
echo -n "first start, until the history is complete: " && time start_console
await test -e organism/clients/approver/state/console/history-1.cbor
kill $! && wait $!
echo -n "later start: " && time start_console
echo "actions: $(actions); memory: $(($(ps -o rss= $!) / 1024)) MiB"
for search in '' 'repository=demo&agent=agent&outcome=withdrawn&from=1' 'outcome=undone' 'before=50'; do
    longest="$(for _ in $(seq 20); do get --write-out '%{time_total}\n' "$origin/history?$search"; done | sort -n | tail -n 1)"
    echo "/history?$search, longest of 20: $longest s"
done
echo -n "baseline, redlatch journal tail --from 0: " && time redlatch journal tail --from 0 >/dev/null
