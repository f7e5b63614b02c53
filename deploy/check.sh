#!/usr/bin/env bash
# Checks formatting and lints, for the real and the simulated world. A warning is an error. No file of the
# repository changes.
#
#   deploy/check.sh [fmt|clippy|clippy-sim]...      default: all three
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/env.sh"
cd "$REDLATCH_ROOT"

# An argument of clippy turns warnings into errors. RUSTFLAGS would do that too, but a change of RUSTFLAGS
# recompiles every dependency.
check() {
    case "$1" in
        fmt)
            cargo fmt --all --check
            # These are separate workspaces.
            cargo fmt --check --manifest-path raft/core/fuzz/Cargo.toml
            cargo fmt --check --manifest-path raft/core/cross/Cargo.toml
            ;;
        clippy)
            cargo clippy --workspace --exclude redlatch-sim --all-targets --features redlatch/all-programs -- -D warnings
            ;;
        # redlatch-sim depends on every service crate, so clippy also checks those crates for the simulated world.
        clippy-sim)
            RUSTFLAGS="${RUSTFLAGS:+$RUSTFLAGS }--cfg madsim" \
                cargo clippy --profile sim -p redlatch-sim -p redlatch-store --all-targets -- -D warnings
            ;;
        *)
            echo "check: unknown step $1; steps: fmt, clippy, clippy-sim" >&2
            exit 2
            ;;
    esac
}

steps=("$@")
if [ "${#steps[@]}" -eq 0 ]; then
    steps=(fmt clippy clippy-sim)
fi
for step in "${steps[@]}"; do
    check "$step"
done
