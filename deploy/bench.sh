#!/usr/bin/env bash
# Measures the binaries that the packages contain, on this machine. `make bench` runs this file.
#
#   deploy/bench.sh [--record | OPTION...]      options go to `redlatch bench`; default: --beside etcd, and then queue
#
# --record compares redlatch with etcd and writes docs/measured/beside-etcd.json. docs/reference/performance.md and README.md show
# these figures, and tests/tidy compares them. Build with `make release` some minutes before, and run nothing else
# meanwhile: the record also has the load before the start.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/env.sh"

if [ "${1:-}" = --record ] && [ $# -gt 1 ]; then
    echo "bench: --record has no other options" >&2
    exit 2
fi
"$(dirname "${BASH_SOURCE[0]}")/build.sh" release
if [ $# -gt 0 ] && [ "$1" != --record ]; then
    exec "$CARGO_TARGET_DIR/release/redlatch" bench "$@"
fi
# A gate refuses a shallow repository.
source=()
if [ "$(git -C "$REDLATCH_ROOT" rev-parse --is-shallow-repository 2>/dev/null)" = false ]; then
    source=(--source "$REDLATCH_ROOT")
fi
# The benchmark measures the disk of the current folder.
cd "$CARGO_TARGET_DIR/release"
if [ $# -eq 0 ]; then
    ./redlatch bench --beside etcd "${source[@]}"
    exec ./redlatch bench queue
fi
record="$REDLATCH_ROOT/docs/measured/beside-etcd.json"
commit="$(git -C "$REDLATCH_ROOT" describe --always --dirty --abbrev=12)"
result="$(./redlatch -o json bench --beside etcd "${source[@]}")"
mkdir -p "$(dirname "$record")"
# One line for each row and each run.
printf '{"commit":"%s","result":%s}\n' "$commit" "$result" | sed 's/\([[,]\){/\1\n  {/g' >"$record.new"
mv "$record.new" "$record"
echo "bench: recorded in ${record#"$REDLATCH_ROOT"/}"
