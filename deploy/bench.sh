#!/usr/bin/env bash
# Measures the binaries that the packages contain, on this machine. `make bench` runs this file.
#
#   deploy/bench.sh                 every part, each with the median of three runs
#   deploy/bench.sh --only PART     one run of one part; `redlatch bench --help` lists the parts
#   deploy/bench.sh --record        writes the median to docs/measured/beside-etcd.json and docs/measured/beside-etcd.svg
#   deploy/bench.sh OPTION...       other options go to `redlatch bench`
#
# Two options may come before these:
#
#   --earlier FOLDER|COMMIT         compares processor time and memory with these programs; builds a commit once
#   --programs FOLDER               measures the programs in this folder, with the benchmark of this checkout
#
# docs/reference/performance.md#recording has the steps before and after --record.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/env.sh"

# Builds the programs of a commit into a folder.
build_commit() {
    local commit="$1" folder="$2" script=deploy/programs/build.sh
    # Outside the checkout, cargo does not read today's settings.
    mkdir "$work/source"
    git -C "$REDLATCH_ROOT" archive "$commit" | tar -x -C "$work/source"
    [ -e "$work/source/$script" ] || script=deploy/build.sh
    env -u RUSTC_WRAPPER CARGO_TARGET_DIR="$work/target" SOURCE_COMMIT="${commit::12}" "$work/source/$script" release
    mkdir -p "$work/built" "$(dirname "$folder")"
    cp "$work"/target/release/redlatch{,-node,-verifier,-sentinel,-actuator,-runner} "$work/built"
    mv "$work/built" "$folder"
}

earlier="" programs=""
while [ "${1:-}" = --earlier ] || [ "${1:-}" = --programs ]; do
    case "$1" in
        --earlier) earlier="${2:?name a folder or a commit}" ;;
        --programs) programs="$(realpath -e "${2:?name a folder}")" ;;
    esac
    shift 2
done
if [ "${1:-}" = --record ] && { [ $# -gt 1 ] || [ -n "$programs" ]; }; then
    echo "bench: --record has no other options, except for --earlier before it" >&2
    exit 2
fi
work="$(mktemp -d "${TMPDIR:-/var/tmp}/redlatch-bench.XXXXXX")"
trap 'rm -rf "$work"' EXIT

beside=(bench --beside etcd)
if [ -d "$earlier" ]; then
    beside+=(--earlier "$(realpath "$earlier")")
elif [ -n "$earlier" ]; then
    if ! commit="$(git -C "$REDLATCH_ROOT" rev-parse --verify --quiet "$earlier^{commit}")"; then
        echo "bench: $earlier is neither a folder nor a commit" >&2
        exit 2
    fi
    folder="$CARGO_TARGET_DIR/earlier/$commit"
    [ -d "$folder" ] || build_commit "$commit" "$folder"
    beside+=(--earlier "$(realpath "$folder")")
fi

"$(dirname "${BASH_SOURCE[0]}")/programs/build.sh" release
tool="$(realpath "$CARGO_TARGET_DIR/release/redlatch")"
if [ -n "$programs" ]; then
    # The benchmark measures the programs that are beside it.
    ln -s "$programs"/redlatch{,-node,-verifier,-sentinel,-actuator,-runner} "$work"
    cp "$tool" "$work/benchmark"
    tool="$work/benchmark"
fi
if [ $# -gt 0 ] && [ "$1" != --record ] && [ "$1" != --only ]; then
    "$tool" bench "${beside[@]:3}" "$@"
    exit
fi
# A gate refuses a shallow repository.
if [ "$(git -C "$REDLATCH_ROOT" rev-parse --is-shallow-repository 2>/dev/null)" = false ]; then
    beside+=(--source "$REDLATCH_ROOT")
fi
# The benchmark measures the disk of the current folder.
cd "$CARGO_TARGET_DIR/release"
if [ $# -eq 0 ]; then
    "$tool" "${beside[@]}" --median
    exit
elif [ "$1" = --only ]; then
    "$tool" "${beside[@]}" "$@"
    exit
fi
record="$REDLATCH_ROOT/docs/measured/beside-etcd.json"
mkdir -p "$(dirname "$record")"
# After a failed part or an interruption, the answer still has the finished parts.
code=0
trap : INT
result="$("$tool" -o json "${beside[@]}" --median --chart "${record%.json}.svg")" || code=$?
if [[ "$result" != *'"rows":['* ]]; then
    echo "bench: no part has finished, so the record stays as it was" >&2
    exit $((code ? code : 1))
fi
# One line for each row and each run.
printf '{"commit":"%s","result":%s}\n' "${SOURCE_COMMIT:-unknown}" "$result" | sed 's/\([[,]\){/\1\n  {/g' >"$record.new"
mv "$record.new" "$record"
echo "bench: recorded in ${record#"$REDLATCH_ROOT"/}; next: docs/reference/performance.md#recording"
[ "$code" = 0 ] || echo "bench: the record lacks the parts that did not finish" >&2
exit "$code"
