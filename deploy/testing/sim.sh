#!/usr/bin/env bash
# Runs the tests in the simulated world: every scenario on fixed seeds, the planted faults, and the tests of the
# invariants. Then it runs random faults on the given seeds. Each seed runs twice, side by side in two processes, and both
# traces must be equal byte for byte.
#
#   deploy/testing/sim.sh [SEED]...      default: 1 2 3
#   deploy/testing/sim.sh --build        only builds
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../env.sh"
cd "$REDLATCH_ROOT"

seeds=("$@")
if [ "${#seeds[@]}" -eq 0 ]; then
    seeds=(1 2 3)
fi

export RUSTFLAGS="${RUSTFLAGS:+$RUSTFLAGS }--cfg madsim"
began=$SECONDS
# redlatch-raft also has tests in this world, about clusters whose membership changes. redlatch-store tests
# its simulated disk there.
simulated=(-p redlatch-sim -p redlatch-raft -p redlatch-store)
cargo build --profile sim "${simulated[@]}" --bins --tests
echo "simulated suite: built in $((SECONDS - began)) s"
if [ "${1:-}" = --build ]; then exit; fi
began=$SECONDS
if cargo nextest --version >/dev/null 2>&1; then
    # These tests never wait, so more of them than cores would only bring each nearer to its time limit.
    cargo nextest run --test-threads num-cpus --cargo-profile sim "${simulated[@]}"
else
    cargo test --profile sim "${simulated[@]}"
fi
sim="$CARGO_TARGET_DIR/sim/redlatch-sim"
traces="$(mktemp -d)"
trap 'rm -rf "$traces"' EXIT

# Reports a failed seed and keeps its traces.
fail() {
    trap - EXIT
    echo "simulated suite: seed $1: $2 (traces in $traces; to repeat: $sim --seed $1)" >&2
    exit 1
}

for seed in "${seeds[@]}"; do
    # Both runs end before either is judged, so that a failure leaves no process behind.
    declare -A pids=() codes=()
    for run in first second; do
        "$sim" --seed "$seed" --trace "$traces/$seed.$run" >"$traces/$seed.$run.log" 2>&1 &
        pids[$run]=$!
    done
    for run in first second; do
        wait "${pids[$run]}" || codes[$run]=$?
    done
    for run in first second; do
        if [ "${codes[$run]:-0}" -ne 0 ]; then
            tail -n 40 "$traces/$seed.$run.log" >&2
            fail "$seed" "the $run run failed"
        fi
        [ -s "$traces/$seed.$run" ] || fail "$seed" "the $run run wrote no trace"
    done
    cmp "$traces/$seed.first" "$traces/$seed.second" >&2 || fail "$seed" "two runs have different traces"
    echo "simulated suite: seed $seed: two equal traces of $(wc -l <"$traces/$seed.first") lines"
    sed -n 's/^passed: /simulated suite:   /p' "$traces/$seed.first.log"
done
echo "simulated suite: ${#seeds[@]} seeds of random faults twice, all passed, $((SECONDS - began)) s with the tests"
