#!/usr/bin/env bash
# Runs the Rust tests of the real world, with cargo-nextest if it is installed.
#
#   deploy/test.sh         `make test`: all small tests, the tests on real processes that tests/first-tier.txt lists, and
#                          the documentation tests
#   deploy/test.sh long    `make test-long`: the other tests on real processes
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/env.sh"
cd "$REDLATCH_ROOT"

tier="${1:-first}"
if [ "$tier" != first ] && [ "$tier" != long ]; then
    echo "test: unknown tier $tier; say long, or nothing" >&2
    exit 2
fi

# redlatch-sim exists only in the simulated world: deploy/testing/sim.sh builds and tests it.
real=(--workspace --exclude redlatch-sim)

# Runs the tests that the arguments select. Nextest prints the time of each test on real processes.
run() {
    if cargo nextest --version >/dev/null 2>&1; then
        cargo nextest run --status-level pass "${real[@]}" -- "$@" 2>&1 | sed -u '/^ *PASS /{/::processes /!d}'
    else
        cargo test --tests --no-fail-fast "${real[@]}" -- "$@"
    fi
}

# Runs one phase, and prints its time.
phase() {
    local began=$SECONDS
    "${@:2}"
    echo "test: $1 took $((SECONDS - began)) s"
}

phase "the build" deploy/programs/build.sh tests

# The long tier is whatever the list lacks, so each test is in exactly one tier. The names match as parts in both tiers,
# because nextest ignores --skip after --exact.
all="$(cargo test --quiet "${real[@]}" --test processes -- --list --format terse | sed -n 's/: test$//p' | sort)"
listed="$(grep -Ev '^(#|$)' tests/first-tier.txt | sort)"
unknown="$(comm -13 <(echo "$all") <(echo "$listed"))"
if [ -n "$unknown" ]; then
    echo "test: tests/first-tier.txt lists tests that tests/processes.rs does not have:" $unknown >&2
    exit 1
fi
mapfile -t long < <(comm -23 <(echo "$all") <(echo "$listed"))

if [ "$tier" = long ]; then
    phase "the long tests" run "${long[@]}"
    exit
fi

skipped=()
for name in "${long[@]}"; do skipped+=(--skip "$name"); done
# rustdoc reads one crate after another on one core, so it runs while the other tests wait.
redlatch_start_idle cargo test "${real[@]}" --doc --quiet
phase "the ordinary tests" run "${skipped[@]}"
phase "the rest of the documentation tests" redlatch_finish_idle
