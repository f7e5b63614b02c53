#!/usr/bin/env bash
# Runs all tests: it builds every binary, runs the ordinary tests (with cargo-nextest if it is installed) and the
# documentation tests, checks the packages, and then runs the simulated world on fixed seeds. `make test` runs this
# file.
set -euo pipefail
here="$(dirname "${BASH_SOURCE[0]}")"
. "$here/env.sh"
cd "$REDLATCH_ROOT"

# redlatch-sim exists only in the simulated world: deploy/sim.sh builds and tests it.
real=(--workspace --exclude redlatch-sim)

# Runs one phase, and prints its time.
phase() {
    local began=$SECONDS
    "${@:2}"
    echo "test: $1 took $((SECONDS - began)) s"
}

# One command for binaries and tests: both then use the same features, and nothing is compiled twice.
phase "the build" cargo build "${real[@]}" --bins --tests --examples
if cargo nextest --version >/dev/null 2>&1; then
    phase "the ordinary tests" cargo nextest run "${real[@]}"
    phase "the documentation tests" cargo test "${real[@]}" --doc --quiet
else
    phase "the ordinary tests" cargo test "${real[@]}"
fi
phase "the packages" "$here/check-packages.sh"
phase "the other implementations" "$here/cross.sh"
phase "the simulated world" "$here/sim.sh"
