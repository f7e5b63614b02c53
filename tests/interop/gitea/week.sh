# shellcheck shell=bash disable=SC2154 # gitea.sh sources this file, and sets its variables.
# A team's week behind a relay, with an organism and a repository of its own. WEEK_STEPS and WEEK_SEED choose another run.

a_short_week_breaks_no_promise() {
    # With this seed, persons roll a landing back, another agent copies it, and persons approve the copy.
    local week=(redlatch -o json chaos --week "${WEEK_STEPS:-8}" --seed "${WEEK_SEED:-4803}" --authority "$work/ca.pem"
        --token-file "$work/relay.token" --admin-token-file "$work/team.token")
    expect 2 'is not empty' "${week[@]}" --gitea "$url"
    api team POST user/repos '{"name":"week","private":true}' >"$work/answer"
    "${week[@]}" --gitea "$origin/team/week.git" | tee "$work/answer" || fail "the week has not held"
    same "$(jq '[.landings, .approvals, .refusals] | index("0")' "$work/answer")" null "the count that is zero"
}
