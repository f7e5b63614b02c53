# Founds the organism of tokens.sh. Each party has a folder, and each service has an address and a token.

export HOME="$work" GIT_CONFIG_NOSYSTEM=1 PATH="$PATH:/usr/sbin:$AGENT_CLIENTS/node_modules/.bin"
unset {http,https}_proxy {HTTP,HTTPS}_PROXY
module=/usr/lib/softhsm/libsofthsm2.so
services=(n1 n2 n3 v1 v2 v3 v4 sentinel actuator)
declare -A roles=([n]=node [v]=verifier [s]=sentinel [a]=actuator) numbers pids

fail() {
    echo "tokens: $*" >&2
    tail -n 40 answer >&2
    tail -n 3 ./*/log >&2
    exit 1
}
# expect CODE WORDS COMMAND...
expect() {
    local code=0 output
    output="$("${@:3}" 2>&1)" || code=$?
    echo "$output" >answer
    [[ $code == "$1" && $output == *"$2"* ]] || fail "${*:3}: exit code $code, expected $1 and '$2'"
}
passes() { expect 0 '' "$@"; }
# Repeats a command until it prints these words.
await() {
    local until=$((SECONDS + 180))
    until [[ "$("${@:2}" 2>&1 | tee answer)" == *"$1"* ]]; do
        [ "$SECONDS" -lt "$until" ] || fail "${*:2} never prints '$1'"
        sleep 0.3
    done
}

on() { SOFTHSM2_CONF="$work/$1/softhsm2.conf" "${@:2}"; }
as() { redlatch --config "$work/$1/client.toml" "${@:2}"; }
ask() { as olga -o json "${@:2}" 2>/dev/null | jq -r "$1" || true; }
uri() { echo "pkcs11:token=$1?module-path=$module&pin-source=$work/$1/pin"; }
page() { curl --silent "http://127.0.0.1:90${numbers[$1]}/$2"; }
leader() { ask '.nodes[] | select(.role == "leader").name' status; }
is_green() { await 'exit 0' eval 'as olga status; echo "exit $?"'; }

create_token() {
    mkdir -p "$1"/{tokens,removed}
    echo "directories.tokendir = $work/$1/tokens" >"$1/softhsm2.conf"
    (umask 077 && echo "pin-of-$1" >"$1/pin")
    passes on "$1" softhsm2-util --init-token --free --label "$1" --pin "pin-of-$1" --so-pin officer
}
remove() {
    local name
    for name; do mv "$name"/tokens/* "$name/removed"; done
    for name; do await 'cannot use the token' page "$name" readyz; done
}
insert() {
    local name
    for name; do mv "$name"/removed/* "$name/tokens"; done
    for name; do await 'redlatch_token_faults_count 0' page "$name" metrics; done
}

start() {
    local role="${roles[${1:0:1}]}"
    SOFTHSM2_CONF="$work/$1/softhsm2.conf" "redlatch-$role" --config "$1/$role.toml" \
        --set "listen.diagnostics=127.0.0.1:90${numbers[$1]}" >>"$1/log" 2>&1 &
    pids[$1]=$!
}

# browse PERSON [INTENT]: opens the address that the person's console has printed.
browse() {
    await /start? cat "$1/log"
    HOME="$work/$1" node person.mts "$(grep -om 1 'http://\S*/start\S*' "$1/log")" "${@:2}"
}

enrol_all() {
    local name number=10
    for name in "${services[@]}"; do
        numbers[$name]=$((++number))
        ip address add "10.77.0.$number/32" dev lo
        create_token "$name"
        passes on "$name" redlatch enrol "${roles[${name:0:1}]}" "$name" --folder "$name" --address "10.77.0.$number" \
            --domain "$name" --token "$(uri "$name")"
    done
    for name in operator/olga person/anna person/ben agent/robin runner/ci gate/git; do
        passes redlatch enrol "${name%/*}" "${name#*/}" --folder "${name#*/}"
    done
    cp "$here/servers/person.mts" . && ln -s "$AGENT_CLIENTS/node_modules" .
    for name in anna ben; do
        redlatch console enrol --person $name --out passkeys >$name/log 2>&1 &
        browse $name
        wait $!
        rm $name/log
    done
}

founds() {
    local name install options sign=(on root redlatch found sign founding.toml --root root/keys --out bundle --yes)
    ip link set lo up
    enrol_all
    passes redlatch found plan ./*/*.enrol passkeys/*.key --name acme --repository demo --no-evidence-rule
    create_token root && mkdir root/keys root/second
    expect 2 'no second copy' "${sign[@]}" --token "$(uri root)" --root root/second
    passes "${sign[@]}" --token "$(uri root)" --one-copy
    install=(redlatch install bundle --fingerprint "$(sed -n 's/^fingerprint *//p' answer | tail -n 1)")
    git init --quiet --bare --template= demo.git
    for name in "${services[@]}" olga anna ben robin ci git; do
        options=(--folder "$name" --data "$work/$name/data" --no-firewall)
        [[ $name != v? ]] || options+=(--repository "demo=$work/demo.git")
        passes on "$name" "${install[@]}" "${options[@]}"
    done
    for name in "${services[@]}"; do start "$name"; done
    for name in anna ben; do await agreed as $name found agree bundle; done
    passes as olga found start bundle
    passes "${install[@]}" --folder git --repo "$work/demo.git"
    as anna console >anna/log 2>&1 &
    is_green
}

# Olga proposes, and Anna approves.
decide() {
    passes as olga propose "$@"
    browse anna "$(ask '.intents[] | select(.stage == "frozen").intent' intent list)"
    await true ask 'all(.intents[]; .stage | test("frozen|authorized|prepared") | not)' intent list
}

lets_the_verifiers_decide() {
    local files=(--dataset founding.toml --rollback-plan founding.toml)
    decide grant promote --subject robin --action land --risk low --resource demo:refs/heads/ --mode POLICY_AUTONOMOUS "${files[@]}"
    decide grant promote --replaces robin "${files[@]}"
    decide grant promote --replaces robin "${files[@]}"
    decide mode POLICY_AUTONOMOUS --evidence founding.toml --rollback-plan founding.toml
}

land() {
    [ -d clone ] || git clone --quiet demo.git clone 2>answer
    printf 'test:\n\t@echo tested\n' >clone/Makefile && touch "clone/$1" && git -C clone add .
    git -C clone -c user.name=robin -c user.email=robin@example.com commit --quiet -m "$1"
    passes as ci gate attest --repo clone --commit HEAD --command 'make test' --out "$1.receipt"
    passes as robin land --repo "$work/demo.git" --ref refs/heads/main --source clone --commit HEAD --evidence "$1.receipt"
    expect 0 "$(git -C clone rev-parse HEAD)" git -C demo.git rev-parse main
}
