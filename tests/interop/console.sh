#!/usr/bin/env bash
# Chromium visits every page of the console, and axe-core judges each one.
# Needs `redlatch`, `redlatch-brain`, `chromium`, `curl`, `openssl` and `node` in PATH, and in AGENT_CLIENTS what
# deploy/testing/interop.sh installs.
#
#   PICTURES=FOLDER   keeps a picture of each page, in both sizes and colours. The texts are then not hostile.
#   CLONE=FOLDER      first lands the last 110 commits of this Python project, one by one.
set -euo pipefail
here="$(realpath "$(dirname "${BASH_SOURCE[0]}")")"
work="$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
export HOME="$work" GIT_CONFIG_NOSYSTEM=1 REDLATCH_DIR="$work/organism" no_proxy='*'
export PATH="$AGENT_CLIENTS/node_modules/.bin:$PATH"
cd "$work"

# await FILE WORDS: waits until the last background process has printed the words.
await() {
    until grep -qsF -- "$2" "$1"; do
        kill -0 $! || { cat "$1" >&2 && exit 1; }
        sleep 0.2
    done
}

free_port() {
    node -e 'const it = net.createServer().listen(0, "127.0.0.1", () => { console.log(`${it.address().port}`); it.close() })'
}

prettier --check --log-level warn --print-width 120 "$here/console" "$here"/../../node/clients/console/src/assets/*.js
cp "$here"/{console/*.mts,shared/tsconfig.json} .
ln -s "$AGENT_CLIENTS/node_modules" .
tsc

git config --global user.name agent
git config --global user.email agent@example.com
git init --quiet -b main project
cd project
if [ -n "${CLONE:-}" ]; then
    git fetch --quiet "$CLONE" HEAD:refs/later
    git reset --quiet --hard refs/later~110
else
    git commit --quiet --allow-empty -m first
fi
cat >../actions.toml <<'END'
[actions.announce]
about = "Publishes the notes of a release."
resource = "calls/releases"
command = ["pr", "--header", "{title}", "{notes}"]
once_within = "1d"
arguments.title = { type = "text" }
inputs.notes = { file = "notes.md" }

[actions.retry]
about = "Shows what a channel would get."
resource = "releases/retry"
command = ["ls", "{files}"]
END
export CHECK='PYTHONPATH=src python3 -m unittest'
reviewer='echo "{\"verdict\": \"APPROVE\", \"summary\": \"The change is small and tested.\"}"'
redlatch dev ../organism --ready-within 600 --repo . --check "$CHECK" --exempt '**' --actions ../actions.toml \
    --runners 2 --reviewer "$reviewer" >../dev.log 2>&1 &
await ../dev.log 'ready; '
if [ -n "${CLONE:-}" ]; then
    renewal="$(redlatch -o json propose grant renew agent --budget 500 --dataset ../dev.log --rollback-plan ../dev.log)"
    redlatch approve --yes "$(node -p "($renewal).intent")" >/dev/null 2>&1
    # A commit that fails its own tests arrives with its repair.
    for commit in $(git rev-list --first-parent --reverse ..refs/later); do
        redlatch land --commit "$commit" --wait 60 >/dev/null 2>&1 || echo "console: $commit has not landed"
    done
    git reset --quiet --hard refs/later
fi

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=console \
    -addext subjectAltName=IP:127.0.0.1 -keyout ../tls.key -out ../tls.pem 2>/dev/null
shared="127.0.0.1:$(free_port)"
redlatch --as deputy console watch --listen "$shared" --origin "https://$shared" --token-file ../token \
    --tls-certificate ../tls.pem --tls-key ../tls.key >../shared.log 2>&1 &
await ../shared.log Ctrl-C
status() { curl --silent --output /dev/null --write-out '%{http_code}' --cacert ../tls.pem "$@"; }
[ "$(status "https://$shared/history?secret")" = 401 ]
[ "$(status --oauth2-bearer "$(cat ../token)" "https://$shared/history")" = 200 ]
grep -q 'refused GET /history from 127.0.0.1: the token' ../shared.log
status "http://$shared/" >/dev/null && false
timeout 60 sh -c 'until grep -q "refused a connection from 127.0.0.1: TLS" ../shared.log; do sleep 0.1; done'

redlatch console --port 0 >../console.log 2>&1 &
await ../console.log Ctrl-C
timeout 1500 node ../tour.mts "$(grep -o 'http://.*/start.*' ../console.log)" "https://$shared" "$(cat ../token)"
echo "console: axe-core has found no serious fault on any page ($SECONDS s)"
