#!/usr/bin/env bash
# Measures the binaries that the packages contain, on this machine. `make bench` runs this file.
#
#   deploy/bench.sh                 the median of three runs beside etcd, and then the landing queue
#   deploy/bench.sh --only PART     one run of one part: landings, appends, decisions or red
#   deploy/bench.sh --record        writes the median to docs/measured/beside-etcd.json and docs/measured/beside-etcd.svg
#   deploy/bench.sh OPTION...       other options go to `redlatch bench`
#
# docs/reference/performance.md#recording has the steps before and after --record.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/env.sh"

if [ "${1:-}" = --record ] && [ $# -gt 1 ]; then
    echo "bench: --record has no other options" >&2
    exit 2
fi
"$(dirname "${BASH_SOURCE[0]}")/programs/build.sh" release
if [ $# -gt 0 ] && [ "$1" != --record ] && [ "$1" != --only ]; then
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
    ./redlatch bench --beside etcd --median "${source[@]}"
    exec ./redlatch bench queue
elif [ "$1" = --only ]; then
    exec ./redlatch bench --beside etcd "${source[@]}" "$@"
fi
record="$REDLATCH_ROOT/docs/measured/beside-etcd.json"
commit="$(git -C "$REDLATCH_ROOT" describe --always --dirty --abbrev=12)"
mkdir -p "$(dirname "$record")"
result="$(./redlatch -o json bench --beside etcd --median --chart "${record%.json}.svg" "${source[@]}")"
# One line for each row and each run.
printf '{"commit":"%s","result":%s}\n' "$commit" "$result" | sed 's/\([[,]\){/\1\n  {/g' >"$record.new"
mv "$record.new" "$record"
echo "bench: recorded in ${record#"$REDLATCH_ROOT"/}; next: docs/reference/performance.md#recording"
