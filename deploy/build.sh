#!/usr/bin/env bash
# Builds binaries for the demo, the benchmark, the tests with real processes and the packages.
#
#   deploy/build.sh [product|release] [OPTION]...      options go to cargo
#
#   (nothing)   every binary in the dev profile, with those that only tests run
#   product     the product's binaries except the brain in the dev profile, with unoptimised services, for the demo
#   release     all binaries that the packages contain, in the release profile
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/env.sh"
cd "$REDLATCH_ROOT"

product=(--bins -p redlatch -p redlatch-node -p redlatch-verifier -p redlatch-sentinel -p redlatch-actuator -p redlatch-runner)
case "${1:-}" in
    product)
        # The tests need fast services, and one demo does not. Optimising them takes two minutes of processor time.
        for service in node verifier sentinel actuator runner; do
            product+=(--config "profile.dev.package.redlatch-$service.opt-level=0")
        done
        cargo build "${product[@]}" "${@:2}"
        ;;
    release)
        cargo build --release --locked "${product[@]}" -p redlatch-brain "${@:2}"
        echo "build: the binaries are in $CARGO_TARGET_DIR/release" >&2
        ;;
    # redlatch-sim has binaries only in the simulated world; deploy/sim.sh builds them.
    "" | -*) cargo build --workspace --exclude redlatch-sim --bins --examples "$@" ;;
    *)
        echo "build: unknown selection $1; selections: product, release" >&2
        exit 2
        ;;
esac
