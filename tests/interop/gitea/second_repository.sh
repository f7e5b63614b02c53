# A second repository joins with three commands and one decision. This part runs late, because most others name no
# repository.

a_second_repository_joins() {
    local url="$origin/team/web.git" folder="$REDLATCH_DIR/clients/web-gate" before
    local admit=(redlatch -o json --as operator admit "$folder/web-gate.enrol" --repository "web=$url" --for agent --protect main)
    local rules=(--for runner --check 'ls && test ! -e broken' --exempt '**' --approve-changes)
    cd "$work"
    api team POST user/repos '{"name":"web","auto_init":true,"private":true}' >answer
    api team PUT repos/team/web/collaborators/agent '{"permission":"write"}'
    serve_all_gates

    expect 0 web-gate.enrol redlatch enrol gate web-gate --folder "$folder"
    expect 2 'has no runner' "${admit[@]}" --check ls
    start admitting "${admit[@]}" "${rules[@]}"
    approve_the_intent_in admitting
    await '"fingerprint"' cat admitting
    expect 2 'has other rules' "${admit[@]}" --for runner --check ls
    local install=(redlatch install web-gate.admission --folder "$folder" --data "$work/web-state"
        --fingerprint "$("${admit[@]}" "${rules[@]}" 2>answer | jq -r .fingerprint)"
        --connect "$url" -- --forge gitea --yes --authority ca.pem --token-file relay.token)
    expect 2 'gate connect has failed' "${install[@]}" --admin-token-file agent.token
    expect 0 'finds this git gate' "${install[@]}" --admin-token-file team.token

    git clone --quiet "$url" web
    cd web
    before="$(head_of main)"
    commit broken
    expect 0 'new branch' git push origin broken
    expect 1 'protected branch' git push origin broken:main
    await web-gate json .carriers queue
    expect 3 'has failed' redlatch land --ask --wait 600
    same "$(head_of main)" "$before" "a failed check moves nothing"
    commit sound
    start landing land --ask
    approve_the_intent_in landing
    end_landing 0 'check test: passed'
    same "$(head_of main)" "$(git rev-parse HEAD)" "the first landing"
    await 'each move was decided' audit --repository web
    cd ../clone
}

# Starts the relay as its unit does. Ends the earlier relay, and a stop that an earlier part has left.
serve_all_gates() {
    grep -q 'gate stopped' dev.log || kill "$(cat "$REDLATCH_DIR/run/gate.pid")"
    await 'gate stopped' cat dev.log
    [ -z "${relay:-}" ] || kill_relay
    start relay.log redlatch gate relay --folder "$REDLATCH_DIR/clients"
    [ "$(json '.grounds | length' --as operator governance)" = 0 ] || await in_force decided reset --cause test
}

approve_the_intent_in() {
    await 'approve ' cat "$work/$1"
    expect 0 "${2:-web}" redlatch --as approver approve --yes "$(grep -oP -m1 'approve \K[0-9a-f]{8,}' "$work/$1")"
}
