#!/usr/bin/env bash
# Fails if a library has lost or changed a public item of a release. docs/compatibility.md gives the rules.
#
#   deploy/lint/public-items.sh                  compares with each tests/released/*/public-items.xz
#   deploy/lint/public-items.sh --record FILE    writes that list for a new release
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "${BASH_SOURCE[0]}")/../env.sh"
cd "$REDLATCH_ROOT"

# Packages, features, wrapper and arguments are those of `deploy/lint/check.sh clippy`, so cargo reuses all that clippy
# has checked. With --examples, cargo adds the features that tests need.
cargo clean --quiet --doc
RUSTC_WORKSPACE_WRAPPER="$(rustc --print sysroot)/bin/clippy-driver" \
    CLIPPY_ARGS=-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__ RUSTDOC="$PWD/deploy/compiler/rustdoc-json" \
    cargo doc --no-deps --workspace --exclude redlatch-sim --lib --examples --features redlatch/all-programs

[ "$#" -gt 0 ] || set -- tests/released/*/public-items.xz
python3 deploy/lint/public-items.py "$CARGO_TARGET_DIR/doc" "$@"
