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

# One command for binaries and tests: both then use the same features, and nothing is compiled twice.
cargo build "${real[@]}" --bins --tests
if cargo nextest --version >/dev/null 2>&1; then
    cargo nextest run "${real[@]}"
    cargo test "${real[@]}" --doc --quiet
else
    cargo test "${real[@]}"
fi
"$here/check-packages.sh"
"$here/cross.sh"
"$here/sim.sh"
