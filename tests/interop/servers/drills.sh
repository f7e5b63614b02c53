# `make drills`: each kind of server burns during a stream of landings, is replaced, and then returns with its old keys.
# shellcheck shell=bash disable=SC2154 # servers.sh and its other parts set the variables.

# Makes the server d a container on A. Run it before `founds`.
has_six_servers() {
    sed -i 's/v4: {redlatch_domain: d}/v4: {redlatch_domain: a}/' inventory.yml
}

is_six() { grep -q 'v4: {redlatch_domain: a}' inventory.yml; }

# Lands one pull request after the other, while the file `streaming` is empty. After a stop, the agent asks again.
stream() {
    local name number
    while [ -e streaming ] && [ ! -s streaming ]; do
        name="stream-$EPOCHSECONDS"
        number="$(ask_to_land "$name")"
        until api agent GET "./pulls/$number/merge" >/dev/null 2>&1; do
            sleep 10
            if [ "$(ask '.state' status)" = green ] && [ "$(ask '.entries | length' queue)" = 0 ]; then
                api agent POST "./issues/$number/comments" "{\"body\":\"/land $(head_of "$name")\"}" >/dev/null
            fi
        done
    done
}

has_moved_from() { [ "$(head_of main)" = "$1" ] || echo moved; }
next_landing() { await moved has_moved_from "$(head_of main)"; }

# refusals NODE TIME: prints the keys that Olga refuses now, and those that this node has refused since then.
refusals() {
    olga status || true
    on "$1" "journalctl --unit redlatch-node --since @$2 | grep -o 'the key of .*' | sort -u"
}

# The old servers take the addresses of the new ones, and then give them back.
old_servers_return() {
    local server name head survivor=n1 since=$EPOCHSECONDS
    [ "$1" != a ] || survivor=n2
    power_off "$@" && swap_disks "$@" && power_on "$@"
    for server; do
        for name in ${servers[$server]#* } $([ "$server" != d ] || echo demo-gate); do
            await "/$name is not the pinned one" refusals $survivor "$since"
        done
    done
    # Landings rightly go on without one node and one verifier, and with a check that has passed. Otherwise the stream and
    # Anna get time to try.
    if [[ $* != [abcg] ]]; then
        head="$(head_of main)"
        sleep 30
        same "$(head_of main)" "$head" 'the branch while the old servers run'
        await unavailable ask .state status
    fi
    power_off "$@" && swap_disks "$@" && power_on "$@"
}

drill() {
    local began=$SECONDS green
    burn "$@"
    replace "$@"
    green=$SECONDS
    next_landing
    printf 'drill: redlatch_lost=%-9s green after %s minutes, a landing after %s\n' "$(names_of "$@")" \
        "$(minutes $((green - began)))" "$(minutes $((SECONDS - began)))"
    passes_an_audit
    old_servers_return "$@"
    await green ask .state status
    next_landing
}

minutes() { echo "$(($1 / 60)).$(($1 % 60 / 6))"; }

# DRILLS chooses the losses, as in DRILLS='e b,c'.
drills() {
    local losses='b d e f g b,c a' loss
    if is_six; then losses='b e f g b,c a,d'; fi
    touch streaming
    {
        { stream && echo ended; } >stream.log 2>&1 &
        next_landing
        for loss in ${DRILLS:-$losses}; do
            # shellcheck disable=SC2086 # Each server is one argument.
            drill ${loss//,/ }
        done
        echo last >streaming
        await ended cat stream.log
    } &
    BUTTON_TIMEOUT_MS=15000 approving $!
    rm streaming
}
