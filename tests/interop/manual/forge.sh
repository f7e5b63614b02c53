#!/usr/bin/env bash
# A local Gitea stands for the reader's forge in the guides. `forge.sh serve FOLDER` runs it until Ctrl-C, and saves
# tokens and certificate in that folder. The other functions do what the reader does in a browser, or what a CI does.
set -euo pipefail
state="$HOME/forge.state"

fail() {
    echo "forge: $*" >&2
    tail -n 20 "$work"/{answer,log} >&2 || true
    exit 1
}

serve() {
    # Below the ports that an organism chooses.
    local shared port=$((8000 + $$ % 2000))
    while grep -qs "$(printf ':%04X ' "$port")" /proc/net/tcp{,6}; do port=$((8000 + RANDOM % 2000)); done
    shared="$(realpath "$(dirname "${BASH_SOURCE[0]}")/../shared")" work="$(mktemp -d)"
    cd "$work"
    . "$shared/forge.sh"
    trap stop_all EXIT
    start_forge 127.0.0.1 "$port" "https://127.0.0.1:$port"
    git config --global http.sslCAInfo "$work/ca.pem"
    # The reader begins with an empty repository.
    api team DELETE .
    api team POST user/repos '{"name":"demo","private":true}' >answer
    api team PUT ./collaborators/agent '{"permission":"write"}'
    api team PUT ./collaborators/reader '{"permission":"read"}'
    cp -p ca.pem relay.token "$1" && cp -p team.token "$1/admin.token" && cp -p reader.token "$1/runner.token"
    { declare -p work origin url && declare -f api await; } >"$state"
    echo "repository  $url"
    for user in team relay agent; do api "$user" GET user | jq -r '"account \(.id)   \(.login)"'; done
    read -r
}

# open_request BRANCH: also waits until the relay has seen its head.
open_request() {
    api agent POST ./pulls "{\"title\":\"$1\",\"head\":\"$1\",\"base\":\"main\"}" >"$work/answer"
    status
}
# Prints the relay's invitation for the clone's HEAD.
status() {
    await 'Comment /land' api agent GET "./commits/$(git rev-parse HEAD)/status"
    jq -r '.statuses[] | "\(.context): \(.description)"' "$work/answer"
}
comment() { api agent POST ./issues/1/comments "{\"body\":\"$1\"}" >"$work/answer"; }
# answer TEXT...: prints the relay's comment when it has each text.
answer() {
    for text; do await "$text" api agent GET ./issues/1/comments; done
    jq -r 'map(select(.user.login == "relay"))[-1].body' "$work/answer"
}

# ci STATE: reports on the commit that a runner pushes for the CI.
ci() {
    await redlatch-ci git ls-remote "$url" 'refs/heads/redlatch-ci/*'
    api team POST "./statuses/$(cut -f1 "$work/answer")" \
        "{\"context\":\"ci/push\",\"state\":\"$1\",\"target_url\":\"https://ci.example/run\"}"
}

[ "$1" = serve ] || . "$state"
"$@"
