#!/usr/bin/env bash
# Searches for a command that breaks the journal, with libFuzzer: admit, decide or evolve panics, or a rule in
# raft/core/tests/poison.rs is broken. The pinned compiler is enough, without nightly and cargo-fuzz. The search
# ends after FUZZ_SECONDS. If an input breaks something, the search ends at once with libFuzzer's exit code and
# the name of the file with that input. Pass this file as an argument to repeat the failure.
#
#   deploy/testing/fuzz.sh                           15 minutes
#   FUZZ_SECONDS=3600 deploy/testing/fuzz.sh         an hour
#   FUZZ_JOBS=4 deploy/testing/fuzz.sh               four processes with a common corpus
#   deploy/testing/fuzz.sh .../crash-0123abcd        only this input
#
# Inputs that reached new code stay in $CARGO_TARGET_DIR/fuzz/corpus, and the next run begins with them.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../env.sh"
cd "$REDLATCH_ROOT/raft/core/fuzz"

# A separate folder: all code is compiled again, with coverage counters.
export CARGO_TARGET_DIR="$CARGO_TARGET_DIR/fuzz"
corpus="$CARGO_TARGET_DIR/corpus"
found="$CARGO_TARGET_DIR/found"
mkdir -p "$corpus" "$found"

host="$(rustc -vV | sed -n 's/^host: //p')"
# Because of --target, these flags do not apply to build scripts.
counters="-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 -Cllvm-args=-sanitizer-coverage-inline-8bit-counters"
counters+=" -Cllvm-args=-sanitizer-coverage-pc-table -Cllvm-args=-sanitizer-coverage-trace-compares -Ccodegen-units=1"
RUSTFLAGS="$counters" cargo build --release --locked --target "$host" --bin poison
poison="$CARGO_TARGET_DIR/$host/release/poison"

if [ "$#" -gt 0 ]; then
    exec "$poison" "$@"
fi
FUZZ_SEEDS="$corpus" "$poison" -runs=0 "$corpus" >/dev/null 2>&1
options=("-max_total_time=${FUZZ_SECONDS:-900}" -max_len=16384 -len_control=0 -timeout=10 -print_final_stats=1)
if [ "${FUZZ_JOBS:-1}" -gt 1 ]; then
    options+=("-fork=$FUZZ_JOBS")
fi
"$poison" "${options[@]}" "-artifact_prefix=$found/" "$corpus"
echo "fuzz: no input broke the journal"
