#!/usr/bin/env bash
# Type-checks what laptops build for macOS on Apple silicon. It needs no Mac and no SDK, and links and runs nothing.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/env.sh"
cd "$REDLATCH_ROOT"

target=aarch64-apple-darwin
packages=(-p redlatch --no-default-features)

if [ ! -d "$(rustc --print target-libdir --target "$target")" ] && ! rustup target add "$target"; then
    redlatch_not_checked "macos: NOT checked, because 'rustup target add $target' has failed."
    echo "macos: checking the same build for this system"
    cargo check --locked "${packages[@]}"
    exit
fi

# ring's build script compiles C for the target, and a type check needs no objects. Cargo skips the script of a package
# if the configuration has a table for the package's `links` name, which contains ring's version.
ring="$(cargo pkgid --locked ring)"
ring="${ring##*@}"
cargo check --locked --target "$target" --target-dir "$CARGO_TARGET_DIR/macos" \
    --config "target.$target.ring_core_${ring//./_}_.rustc-link-lib=[]" \
    --config "target.$target.rustflags=['-D', 'warnings']" \
    "${packages[@]}"
echo "macos: the type check for $target passed"
