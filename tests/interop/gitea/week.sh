# shellcheck shell=bash disable=SC2154 # gitea.sh sources this file, and sets its variables.
# A team's week and the sweep behind a relay, each with an organism and a repository of its own.
# WEEK_STEPS and WEEK_SEED choose another run.

a_short_week_breaks_no_promise() {
    # With this seed, persons roll a landing back, another agent copies it, and persons approve the copy.
    local week=(redlatch -o json chaos --week "${WEEK_STEPS:-8}" --seed "${WEEK_SEED:-4803}" --authority "$work/ca.pem"
        --token-file "$work/relay.token" --admin-token-file "$work/team.token")
    expect 2 'is not empty' "${week[@]}" --gitea "$url"
    api team POST user/repos '{"name":"week","private":true}' >"$work/answer"
    "${week[@]}" --gitea "$origin/team/week.git" | tee "$work/answer" || fail "the week has not held"
    same "$(jq '[.landings, .approvals, .refusals] | index("0")' "$work/answer")" null "the count that is zero"
}

# SWEEP_CASE chooses other cases: those whose names contain it. SWEEP_CASES and SWEEP_SEED choose a sample of them.
a_sample_of_the_sweep_breaks_no_promise() {
    local name names=('emptied gate forge/HEAD' 'approval killed-late gate git push 1'
        'approval timed-out runner git config 1')
    if [ -n "${SWEEP_CASE:-}" ]; then names=("$SWEEP_CASE"); fi
    api team POST user/repos '{"name":"sweep","private":true}' >"$work/answer"
    redlatch chaos --sweep ${SWEEP_CASES:+"$SWEEP_CASES"} --seed "${SWEEP_SEED:-1}" "${names[@]/#/--case=}" \
        --authority "$work/ca.pem" --token-file "$work/relay.token" --admin-token-file "$work/team.token" \
        --gitea "$origin/team/sweep.git" 2>&1 | tee "$work/answer" || fail "the sweep has not held"
    for name in "${names[@]}"; do grep -qF "$name" "$work/answer" || fail "the sweep has no case '$name'"; done
}
