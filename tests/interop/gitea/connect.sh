# Archives of logs, `gate disconnect`, and `gate connect` beside a team's own rule. It ends the protection.

settings() {
    api team GET ./branch_protections | jq -c 'map(del(.updated_at))'
    api team GET ./tag_protections
    api team GET ./collaborators/relay/permission | jq .permission
    api team GET . | jq .allow_manual_merge
    git ls-remote "$url" 'refs/heads/redlatch-fence/*' 'refs/redlatch/trial/*'
}

the_repository_is_given_back() {
    local admin=(--yes --admin-token-file "$work/administrator.token") logs=() digest before
    local connect=(redlatch gate connect "$url" --forge gitea --authority "$work/ca.pem" --token-file "$work/relay.token")
    for it in {1..10}; do
        digest="$(sha256sum <<<"log $it" | cut -d ' ' -f 1)"
        logs+=("$(git hash-object -w --stdin <<<"log $it"):refs/redlatch/log/$digest")
    done
    git push --quiet --atomic origin "${logs[@]}" 2>"$work/answer"
    # The relay takes the archives in the order of their names.
    digest="$(printf '%s\n' "${logs[@]##*/}" | sort | sed -n 1p)"
    await archived sh -c "git ls-remote --exit-code origin refs/redlatch/log/$digest || echo archived"
    expect 0 'log ' redlatch check log "$digest"

    expect 0 disconnected redlatch gate disconnect "${admin[@]}"
    same "$(settings | xargs)" '[] [] none false' "the settings after disconnect"
    commit given-back && git push --quiet origin HEAD:main 2>"$work/answer"

    api team PUT ./collaborators/relay '{"permission":"read"}'
    api team POST ./branch_protections '{"rule_name":"main","required_approvals":1,"require_signed_commits":true}' >"$work/answer"
    expect 2 'refuse the relay: branch_protections main (require_signed_commits)' "${connect[@]}" "${admin[@]}"
    api team PATCH ./branch_protections/main '{"require_signed_commits":false}' >"$work/answer"
    before="$(settings)"
    # This name shows only in the last test of connect.
    git push --quiet origin HEAD:refs/tags/refs/other 2>"$work/answer"
    expect 1 'as before' "${connect[@]}" "${admin[@]}"
    same "$(settings)" "$before" "the settings after a failed connect"
    git push --quiet origin :refs/tags/refs/other 2>"$work/answer"
    expect 0 'stops counting: branch_protections main (required_approvals)' "${connect[@]}" "${admin[@]}"
    expect 0 'restore  branch_protections main' redlatch gate disconnect "${admin[@]}"
    same "$(settings)" "$before" "the team's own rule"
}
