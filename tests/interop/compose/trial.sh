# The steps of the manual. Persons and the agent work outside the containers, and use the published ports.
# compose.sh sets the variables.
# shellcheck shell=bash disable=SC2154

seats=(n1 n2 n3 v1 v2 v3 v4 sentinel actuator)
seat() { compose run --rm "$@"; }
as() { redlatch --config "$work/$1/client.toml" "${@:2}"; }
ask() { as olga -o json "${@:2}" 2>/dev/null | jq -r "$1" || true; }
is_green() { await 'exit 0' eval 'as olga status; echo "exit $?"'; }
# give SERVICE FILE...
give() { install -o "${OWNER%:*}" -m 600 -t "trial/organism/$1/etc" "${@:2}"; }

# browse PERSON LOG [INTENT]: opens the address that a console has printed.
browse() {
    await /start? cat "$2"
    HOME="$work/$1" node person.mts "$(grep -om 1 'http://\S*/start\S*' "$2")" "${@:3}"
}

approve() {
    await frozen ask '.intents[].stage' intent list
    browse anna console.log "$(ask '.intents[] | select(.stage == "frozen").intent' intent list)"
    await true ask 'all(.intents[]; .stage | test("frozen|authorized|prepared") | not)' intent list
}

enrols() {
    local name
    local -A roles=([n]=node [v]=verifier [s]=sentinel [a]=actuator)
    for name in "${seats[@]}" gate runner; do mkdir -p "trial/organism/$name"/{etc,data}; done
    chown -R "$OWNER" trial/organism
    for name in "${seats[@]}"; do passes seat "$name" enrol "${roles[${name:0:1}]}" "$name" --address "$name" --domain "$name"; done
    for name in gate runner; do passes seat "$name" enrol "$name" "$name"; done
    for name in operator/olga person/anna person/ben agent/robin; do
        passes redlatch enrol "${name%/*}" "${name#*/}" --folder "${name#*/}"
    done
    cp "$here/servers/person.mts" . && ln -s "$AGENT_CLIENTS/node_modules" .
    for name in anna ben; do
        redlatch console enrol --person "$name" --out passkeys >"$name.log" 2>&1 &
        browse "$name" "$name.log"
        wait $!
    done
}

founds() {
    local name installing fetching
    start_forge 10.77.0.40 3000 https://10.77.0.40:3000
    api team PUT ./collaborators/reader '{"permission":"read"}'
    passes redlatch found plan trial/organism/*/etc/*.enrol ./*/*.enrol passkeys/*.key --name trial --repository demo
    mkdir root
    passes redlatch found sign founding.toml --root root --one-copy --out bundle --yes
    installing=(install bundle --fingerprint "$(sed -n 's/^fingerprint *//p' answer | tail -n 1)")
    fetching=(--repository "demo=$url" --authority ca.pem --token-file)
    for name in "${seats[@]}" gate runner; do give "$name" bundle ca.pem; done
    for name in n{1..3} sentinel actuator; do passes seat "$name" "${installing[@]}" --listen 0.0.0.0 --no-firewall; done
    for name in v{1..4}; do
        give "$name" reader.token
        passes seat "$name" "${installing[@]}" --listen 0.0.0.0 "${fetching[@]}" reader.token
    done
    for name in olga anna ben robin; do passes redlatch "${installing[@]}" --folder "$name"; done
    eval "$(grep '^export REDLATCH_.*=127' "$here/../../docs/operate/containers.md")"
    passes compose up --detach "${seats[@]}"
    for name in anna ben; do await agreed as "$name" found agree bundle; done
    passes as olga found start bundle

    give runner agent.token
    passes seat runner "${installing[@]}" "${fetching[@]}" agent.token
    give gate relay.token team.token
    passes seat gate "${installing[@]}" --connect "$url" -- --forge gitea --yes --authority ca.pem \
        --token-file relay.token --admin-token-file team.token
    rm trial/organism/gate/etc/team.token
    passes compose up --detach gate runner
    start console.log as anna console --repository "demo=$url"
    for name in "${seats[@]}" gate runner; do await 'exit 0' eval "compose exec $name seat ready; echo exit \$?"; done
    is_green
}

lands() {
    local landing
    # The check passes only in the sandbox, which hides the runner's keys.
    passes as olga propose check test --command 'ls && test ! -e /etc/redlatch' --exempt '**'
    approve
    git clone --quiet "$url" clone
    (cd clone && commit first)
    expect 1 rejected git -C clone push origin HEAD:main
    (cd clone && as robin land --verbose --ref main --wait 600) >landing.log 2>&1 &
    landing=$!
    approve
    wait "$landing" || fail "$(cat landing.log)"
    expect 0 'check test: passed' cat landing.log
    same "$(head_of main)" "$(git -C clone rev-parse HEAD)" 'the branch'
}

stops_and_remembers() {
    passes as olga red raise --scope everything --reason 'a drill'
    await true ask '.latches[0].acknowledged_at != null' red show
    passes compose down
    passes compose up --detach
    await true ask '.latches[0].acknowledged_at != null' red show
    await stopped ask .state status
    passes compose down
}
