#!/usr/bin/env bash
# The official MCP clients use the server that `redlatch attach` has configured, and schemathesis tries the REST routes.
# Needs `redlatch`, `redlatch-brain`, `curl`, `openssl` and `node` in PATH, and in AGENT_CLIENTS what
# deploy/testing/interop.sh installs.
set -euo pipefail
scripts="$(realpath "$(dirname "${BASH_SOURCE[0]}")/agents")"
work="$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
export HOME="$work" GIT_CONFIG_NOSYSTEM=1 no_proxy=127.0.0.1 NO_PROXY=127.0.0.1
export PATH="$AGENT_CLIENTS/node_modules/.bin:$PATH"
python="$AGENT_CLIENTS/bin/python"
cd "$work"

# await FILE WORDS: waits until the last background process has printed the words.
await() {
    until grep -qF -- "$2" "$1"; do
        kill -0 $! || { cat "$1" >&2 && exit 1; }
        sleep 0.2
    done
}

"$python" -m ruff check --quiet --no-cache "$scripts"
"$python" -m ruff format --check --quiet --no-cache --line-length 120 "$scripts"
"$python" -m mypy --strict --no-error-summary --cache-dir "$AGENT_CLIENTS/mypy" "$scripts/agent.py"
prettier --check --log-level warn --print-width 120 "$scripts/client.mts"
cp "$scripts"/{client.mts,../shared/tsconfig.json} .
ln -s "$AGENT_CLIENTS/node_modules" .
tsc

git config --global user.name agent
git config --global user.email agent@example.com
git init --quiet -b main project
cd project
echo 'for it in *.test; do echo $it; sh $it || { echo "FAILED $it"; exit 1; }; done' >check.sh
echo true >first.test
git add . && git commit --quiet -m first
cat >../actions.toml <<'END'
[actions.count]
resource = "calls/count"
command = ["wc", "-l", "{text}"]
inputs.text = { file = "text" }
once_within = "1h"
END
redlatch dev ../organism --ready-within 600 --repo . --check 'sh check.sh' --exempt '**' \
    --actions ../actions.toml >../dev.log 2>&1 &
await ../dev.log 'ready; commit'
redlatch --dir ../organism attach claude
until grep -q calls/count <<<"$(redlatch --dir ../organism effect actions)"; do kill -0 $!; done

timeout 600 node ../client.mts
echo "agents: the TypeScript client has called every tool ($SECONDS s)"

# The trial gets a clone without commits, so that it lands nothing.
git init --quiet ../empty
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=door \
    -addext subjectAltName=IP:127.0.0.1 -keyout ../tls.key -out ../tls.pem 2>/dev/null
redlatch --dir ../organism serve --listen 127.0.0.1:0 --token-file ../token --source ../empty --wait 0 --rate 10000 \
    --tls-certificate ../tls.pem --tls-key ../tls.key >../serve.log 2>&1 &
await ../serve.log Ctrl-C
url="$(grep -o 'https://[0-9.:]*' ../serve.log)"
curl --silent --show-error --fail --cacert ../tls.pem --oauth2-bearer "$(cat ../token)" "$url/v1/openapi.json" >../openapi.json
# A stream does not end, so tests/checks/door.rs tries that route.
(cd .. && "$AGENT_CLIENTS/bin/schemathesis" run openapi.json --url "$url" --tls-verify tls.pem --checks all --seed 1 \
    --header "Authorization: Bearer $(cat token)" --exclude-path /v1/events --max-examples 25 --request-timeout 60 \
    --suppress-health-check too_slow >schemathesis.log) || { cat ../schemathesis.log >&2 && exit 1; }
echo "agents: schemathesis has found nothing: $(grep -A1 '^Test cases' ../schemathesis.log | tail -n 1 | xargs) ($SECONDS s)"

timeout 900 "$python" "$scripts/agent.py" "$work/organism"
echo "agents: the Python agent has landed, repaired, finished a mission and stopped ($SECONDS s)"
