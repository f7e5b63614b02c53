# A check by the forge's CI. The account `team` stands for a CI that writes statuses.

# ci_status USER COMMIT STATE
ci_status() {
    api "$1" POST "./statuses/$2" "{\"context\":\"ci/push\",\"state\":\"$3\",\"target_url\":\"https://ci.example/$1\"}" >"$work/answer"
}
ci_branches() { git ls-remote "$url" 'refs/heads/redlatch-ci/*'; }
# Waits until the runner has pushed a commit for the CI, and prints that commit.
ci_commit() { await redlatch-ci ci_branches && cut -f1 "$work/answer"; }

only_the_pinned_account_passes_a_check() {
    local config="$REDLATCH_DIR/clients/runner/runner.toml" first second built passed
    kill "$(cat "$REDLATCH_DIR/run/runner.pid")"
    await 'runner stopped' cat "$work/dev.log"
    make_token agent runner read:repository
    cat >>"$config" <<END
[ci.demo]
url = "$url"
forge = "gitea"
token_file = "$work/runner.token"
authority = "$work/ca.pem"
END
    start organism/logs/runner.log env -u REDLATCH_DIR redlatch-runner --config "$config"
    expect 0 in_force decided check e2e --ci gitea --status ci/push --from "$(api team GET user | jq .id)" --path ci --future

    first="$(request by-ci)" second="$(request merged-by-ci)"
    ci_status agent "$(head_of by-ci)" success
    begin_landing 'check e2e' --pr "$first"
    built="$(ci_commit)"
    ci_status team "$built" failure
    ci_status agent "$built" success
    end_landing 3 https://ci.example/team
    # The failure of the first try does not end the second one, but persons decide its pass.
    begin_landing 'check e2e' --pr "$first"
    passed="$(ci_commit)"
    ci_status team "$passed" success
    ci_status agent "$passed" failure
    approve_the_intent_in landing 'it has passed only in try'
    end_landing 0 'check e2e: passed'
    same "$(head_of main)" "$passed" "the commit that has passed lands"

    # A pass of the request's head says nothing about the merge.
    ci_status team "$(head_of merged-by-ci)" success
    begin_landing 'check e2e' --pr "$second"
    built="$(ci_commit)"
    [ "$built" != "$(head_of merged-by-ci)" ] || fail "the CI has not got the merge"
    ci_status team "$built" success
    end_landing 0 'check e2e: passed'
    same "$(head_of main)" "$built" "the merge that has passed lands"
    same "$(ci_branches)" "" "the runner removes its branches"
    expect 0 in_force decided check e2e --remove
}
