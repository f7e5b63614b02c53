#!/usr/bin/env bash
# Runs all tests and lints. Prints the minutes of each step, and ends with the test runners' own closing lines.
#
#   deploy/testing/test-all.sh              `make test-all`
#   deploy/testing/test-all.sh --changed    `.ci/run`: leaves out each suite that has passed with today's inputs (tests/suites.txt)
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../env.sh"
cd "$REDLATCH_ROOT"

# A run from nothing writes about 8 GB. The tests need some more for a while.
needed_gb=10

log="$(mktemp)"
# The tests record their calls to the test servers of forges, for tests/interop/descriptions.sh.
export FORGE_CALLS="$log.calls"
minutes=()

note_minutes() {
    minutes+=("$(awk -v s="$1" -v n="$2" 'BEGIN { printf "%6.1f min  %s", s / 60, n }')")
}

# Runs one named step and notes its wall time.
step() {
    current="$1"
    echo "== $current: ${*:2}"
    local began=$SECONDS
    "${@:2}" 2>&1 | tee -a "$log"
    note_minutes $((SECONDS - began)) "$current"
}

free_gb() {
    df --output=avail --block-size=1G "$CARGO_TARGET_DIR" | tail -n 1 | tr -d ' '
}

# Fails if the disk is too full for the whole run.
make_room() {
    mkdir -p "$CARGO_TARGET_DIR"
    if [ "$(free_gb)" -lt "$needed_gb" ]; then
        # Cargo keeps the outputs of every earlier build, and those of this workspace change most often.
        cargo clean --workspace
    fi
    if [ "$(free_gb)" -lt "$needed_gb" ]; then
        echo "The whole run needs $needed_gb GB, and $(free_gb) GB are free. Free some space, or delete $CARGO_TARGET_DIR." >&2
        return 1
    fi
}

# Tests on real processes often wait, so other builds run beside them. Clippy is late, because it locks the folder in
# which the tests are built.
long_tests_and_lints() {
    redlatch_start_idle bash -ec 'deploy/testing/sim.sh --build; deploy/macos.sh; deploy/lint/check.sh clippy-sim clippy'
    deploy/test.sh long
    echo "== the lints"
    redlatch_finish_idle
}

closing() {
    local status=$?
    note_minutes "$SECONDS" "in all"
    printf '%s\n' "" "== minutes per step" "${minutes[@]}"
    if [ "$status" -ne 0 ]; then
        echo "== failed in step: $current (exit code $status)"
    fi
    echo "== closing lines of the tests"
    grep -E '^ *(Summary|FAIL|TIMEOUT|SIGABRT|SIGSEGV|LEAK-FAIL) |^(test|test result|simulated suite|suites|macos): ' "$log" || true
    rm -f "$log" "$FORGE_CALLS"
}
trap closing EXIT

step prerequisites deploy/prerequisites.sh --interop
step disk make_room
step quick-lints deploy/lint/check.sh fmt scripts dependencies
step test deploy/test.sh
step docs deploy/docs.sh --check
step test-long-and-lints long_tests_and_lints
# The simulator uses every core, so it would starve the real processes of a suite.
step sim deploy/testing/sim.sh
step suites deploy/testing/interop.sh deploy/testing/suites.sh "$@"
