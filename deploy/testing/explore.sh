#!/usr/bin/env bash
# Explores the journal exhaustively: it tries every order of the commands that clients can send, up to the full
# bounds of raft/core/tests/explore/scenario.rs. It runs the journal's own decide and evolve, optimised and with
# all assertions. If a rule is broken, it exits with code 101 and lists the steps that lead there.
#
#   deploy/testing/explore.sh                 all scenarios with full bounds
#   EXPLORE=small deploy/testing/explore.sh   the smaller scenarios of the ordinary tests
#   EXPLORE=wide deploy/testing/explore.sh    three intents; this can take very long
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../env.sh"
cd "$REDLATCH_ROOT"

export EXPLORE="${EXPLORE:-full}"
# The sim profile keeps the assertions. With millions of states, a higher optimisation level saves time.
export CARGO_PROFILE_SIM_OPT_LEVEL=3
tests=(
    tests::explore::missions::every_order_of_acts_keeps_the_rules_of_missions
    tests::explore::runs::every_order_of_acts_keeps_the_rules_of_runs_and_blocks
    tests::explore::queue::every_order_of_acts_keeps_the_rules_of_the_queue
    tests::explore::check::every_order_of_every_scenario_keeps_every_rule
)
began=$SECONDS
# If a test had another name, cargo would not run it and succeed.
for test in "${tests[@]}"; do
    cargo test --profile sim -p redlatch-journal --lib -- --list --exact "$test" | grep -x "$test: test" >/dev/null || {
        echo "exploration: the test $test does not exist; correct its name in deploy/testing/explore.sh" >&2
        exit 1
    }
done
echo "exploration: built in $((SECONDS - began)) s"
began=$SECONDS
cargo test --profile sim -p redlatch-journal --lib -- --exact --nocapture --test-threads=1 "${tests[@]}"
echo "exploration: $EXPLORE bounds, no rule broken, $((SECONDS - began)) s"
