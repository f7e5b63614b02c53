#!/usr/bin/env bash
# Makes cargo build this repository's crates again if another checkout has used the target directory last. Cargo only
# compares the times of files, so it would take that checkout's later builds for fresh. Dependencies stay.
#
#   deploy/own-builds.sh CHECKOUT
set -euo pipefail
last="${CARGO_TARGET_DIR:?}/checkout"

mkdir -p "$CARGO_TARGET_DIR"
if [ -f "$last" ] && [ "$(cat "$last")" != "$1" ]; then
    find "$CARGO_TARGET_DIR" -path '*/.fingerprint/redlatch*' -prune -exec rm -rf {} +
fi
echo "$1" >"$last"
