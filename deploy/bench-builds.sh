#!/usr/bin/env bash
# Compares two builds of the services while 16 clients ask for decisions. Prints the decisions per second, and the
# processor time that one process of each service needs for a decision.
#
#   deploy/bench-builds.sh FIRST SECOND      two folders with binaries; the `redlatch` in PATH is the client for both
set -euo pipefail
first="${1:?name two folders with binaries}" second="${2:?name two folders with binaries}"
work="$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
export REDLATCH_DIR="$work/organism"
# `dev` starts the services that are beside it.
cp "$(command -v redlatch)" "$work"

# Prints the mean processor time so far of the nodes, the verifiers, the sentinel and the actuator, in milliseconds.
processor_times() {
    for names in 'n?' 'v?' sentinel actuator; do
        for file in "$REDLATCH_DIR"/run/$names.pid; do cat "/proc/$(cat "$file")/stat"; done |
            awk '{ ticks += $14 + $15 } END { printf "%f ", ticks * 10 / NR }'
    done
}

echo "decisions/s  node ms  verifier ms  sentinel ms  actuator ms  build"
# If the machine steadily becomes slower, this order favours neither build.
for build in "$first" "$second" "$second" "$first"; do
    rm -rf "$REDLATCH_DIR" "$work/dev.log"
    ln -sf "$(realpath "$build")"/redlatch-{node,verifier,sentinel,actuator} "$work"
    "$work/redlatch" dev "$REDLATCH_DIR" >"$work/dev.log" 2>&1 &
    until grep -qs '^ready' "$work/dev.log"; do
        kill -0 $! || { cat "$work/dev.log" >&2 && exit 1; }
        sleep 0.1
    done
    before="$(processor_times)"
    result="$(redlatch -o json bench decide --seconds 8 --warmup 0)"
    jq -r 'if .errors == {} then "\(.decisions) \(.decisions_per_second)" else error(.errors | tostring) end' <<<"$result" |
        awk -v times="$before $(processor_times)" -v build="$build" '{
            split(times, ms); for (i = 1; i <= 4; i++) ms[i] = (ms[i + 4] - ms[i]) / $1
            printf "%11.1f %8.2f %12.2f %12.2f %12.2f  %s\n", $2, ms[1], ms[2], ms[3], ms[4], build }'
    kill $! && wait $!
done
