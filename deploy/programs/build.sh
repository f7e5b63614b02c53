#!/usr/bin/env bash
# Builds binaries for the demo, the benchmark, the tests with real processes, the installation and the packages.
#
#   deploy/programs/build.sh [tests|quick|release] [OPTION]...      options go to cargo
#
#   (nothing)   every binary in the dev profile, with those that only tests run
#   tests       every binary and every test program in the dev profile
#   quick       the seven programs in the profile of `make install`
#   release     the seven programs in the profile of the packages
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../env.sh"
cd "$REDLATCH_ROOT"

# Cargo chooses features by the selected packages, and adds those of the tests if an example or a test is among the
# targets. All dev builds select the same, so nothing is compiled twice. deploy/testing/sim.sh builds redlatch-sim.
dev=(--workspace --exclude redlatch-sim --examples)
seven=(--locked --bins --package=redlatch{,-node,-verifier,-sentinel,-actuator,-runner,-brain})

case "${1:-}" in
    tests) cargo build "${dev[@]}" --bins --tests "${@:2}" ;;
    quick | release)
        cargo build --profile "$1" "${seven[@]}" "${@:2}"
        echo "build: the binaries are in $CARGO_TARGET_DIR/$1" >&2
        ;;
    "" | -*) cargo build "${dev[@]}" --bins "$@" ;;
    *)
        echo "build: unknown selection $1; selections: tests, quick, release" >&2
        exit 2
        ;;
esac
