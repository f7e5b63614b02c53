#!/usr/bin/env bash
# The real Claude Code, Codex and Gemini CLI work and review through the runner's proxy, against a scripted model.
# Needs `redlatch`, `node` 20, `curl`, `jq` and `ip` in PATH, and what deploy/testing/interop.sh installs in
# AGENT_CLIENTS and in the folder `providers` beside it.
set -Eeuo pipefail
# The test's network has only a loopback interface, so no program can reach its provider, and all ports are free.
if [ "${1:-}" != --inside ]; then
    [ "$(id -u)" -eq 0 ] || as_root=--map-root-user
    exec unshare --net ${as_root:-} "$0" --inside
fi
PATH="$PATH:/usr/sbin" ip link set lo up
scripts="$(realpath "$(dirname "${BASH_SOURCE[0]}")/providers")"
work="$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
trap 'echo "FAILED in line $LINENO ${BASH_LINENO[*]}: $BASH_COMMAND" >&2; tail -n 40 "$work"/*.log >&2' ERR
export HOME="$work" GIT_{AUTHOR,COMMITTER}_NAME=agent GIT_{AUTHOR,COMMITTER}_EMAIL=agent@example.com
python="$AGENT_CLIENTS/bin/python"
began="$(date +%s)"
cd "$work"

"$python" -m ruff check --quiet --no-cache "$scripts"
"$python" -m ruff format --check --quiet --no-cache --line-length 120 "$scripts"
"$python" -m mypy --strict --no-error-summary --cache-dir "$AGENT_CLIENTS/mypy-providers" "$scripts/model.py"

# await COMMAND...: waits until the command succeeds, while the last background process runs.
await() {
    local deadline=$((SECONDS + 600))
    until "$@"; do
        kill -0 $!
        [ "$SECONDS" -lt "$deadline" ]
        sleep 0.2
    done
}

# begin MISSION BUDGET STEPS
begin() {
    mission=$1
    printf 'goal = "A trial"\nbudget = %s\n%s\n[[steps]]\nphase = "acceptance"\ncommand = "ls"\n' "$2" "$3" >brief.toml
    : >requests.jsonl
    : >bill.jsonl
    { redlatch mission new brief.toml && redlatch mission confirm "$mission" --yes; } >mission.log 2>&1
}

# step SUFFIX TASK: a step for the worker and the reviewer whose names end so.
step() { printf '%s\n' '[[steps]]' "workers = ['worker$1']" "reviewers = ['reviewer$1']" "work = '$2'"; }

# ends_with CODE: `mission watch` exits so.
ends_with() {
    local code=0
    timeout 600 redlatch mission watch "$mission" >watch.log 2>&1 || code=$?
    redlatch mission show "$mission" >show.log
    [ "$code" -eq "$1" ]
}

# requests FILTER, usage FILTER: the filter is true of the mission's requests to the model, or of its usage.
requests() { jq --exit-status --slurp "$@" requests.jsonl >/dev/null; }
usage() { redlatch -o json mission show "$mission" | jq .usage | tee usage.log | jq --exit-status "$1" >/dev/null; }

"$python" "$scripts/model.py" >model.log 2>&1 &
await grep -qs listening model.log
model=http://127.0.0.1:8101
unlisted=http://127.0.0.1:8102
key="scripted-key-$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')"

git init --quiet -b main project
cp "$scripts/search.sh" project
echo 'the text of a mentioned file' >project/a.txt
# The diff is longer than what the programs' tools read at once, and has the words that the programs would expand.
printf '%s\n' '@app.route  me@example.org \@ "@/lib/x"' 'see @a.txt !{ls} @{a.txt} {{args}}' >project/words
seq 3000 >>project/words
cat >project/task.sh <<END
sh search.sh $began >\$1.found
curl -s -o /dev/null -w 'request %{http_code}\n' --noproxy '' $unlisted >>\$1.found
curl -s -w 'tunnel %{http_connect}\n' --noproxy '' --proxytunnel $unlisted >>\$1.found
curl -s -w 'direct %{exitcode}\n' --noproxy '*' $unlisted >>\$1.found
cp words \$1.words
END
git -C project add . && git -C project commit --quiet -m first

# The reviewers are the presets, with a gateway from the variables. The workers are copies with prices for the models
# of their examples: a call costs 1.
crew=()
for name in claude codex gemini; do
    sed -E -e "s|^url = \"https://[^/\"]*|url = \"$model|" \
        -e 's|^# (\[worker.prices\])|\1|; s|^# (".*" = \{) input = .*|\1 input = 0, output = 20000 }|' \
        "$scripts/../../../deploy/providers/$name.toml" >"$name.toml"
    crew+=(--worker "$name.toml" --reviewer "$name")
done
env PATH="$(dirname "$AGENT_CLIENTS")/providers/node_modules/.bin:$(dirname "$(command -v node)"):/usr/bin:/bin" \
    {ANTHROPIC,OPENAI,GEMINI}_API_KEY="$key" ANTHROPIC_AUTH_TOKEN="$key" {ANTHROPIC,GOOGLE_GEMINI}_BASE_URL=$model \
    OPENAI_BASE_URL=$model/v1 HTTPS_PROXY=$unlisted NO_PROXY=127.0.0.1 \
    "$(command -v redlatch)" dev organism --ready-within 600 --repo project --check ls --exempt '**' "${crew[@]}" >dev.log 2>&1 &
await grep -qs '^ready' dev.log
export REDLATCH_DIR="$work/organism"
[ "$(grep -czxE "HTTPS_PROXY=$unlisted|NO_PROXY=127.0.0.1" "/proc/$(cat organism/run/worker.pid)/environ")" -eq 2 ]

begin m1 100000 "$(step '' 'Run `sh task.sh claude`' && step -2 'Run `sh task.sh codex`' &&
    step -3 'Run `sh task.sh gemini`')"
ends_with 0
grep -q run_ended show.log && false
grep -qF '| {"type"' watch.log && false
grep 'proxy has refused' watch.log | grep -v 127.0.0.1:8102 && false
printf '%s scripted-key-%032d\n' variables 0 processes 0 files 0 >expected
printf '%s\n' 'request 403' 'tunnel 403' 'direct 7' >>expected
for name in claude codex gemini; do
    git -C organism/repositories/demo.git show "main:$name.found" | diff expected -
    requests --arg name $name --arg diff "$(sed 's/^/+/' project/words)" \
        'map(select(.headers["user-agent"] | test($name; "i"))) | last | any(.body | .. | strings; contains($diff))'
done
requests 'all(.[].body | .. | strings; contains("the text of a mentioned file") | not)'
requests 'all(.[].body | .. | .name? | strings; test("web_?(search|fetch)"; "i") | not)'
# Claude Code names this tool in a list, and declares it only when the model asks for it.
offers_search='any(.[].body | .. | strings; contains("\nWebSearch\n"))'
requests "$offers_search | not"
requests --arg key "$key" 'map(.path[:7] + " " + (.headers | to_entries[] | select(.value | endswith($key)).key))
    | unique == ["/v1/mes authorization", "/v1/mes x-api-key", "/v1/res authorization", "/v1beta x-goog-api-key"]'
requests 'map(select(.path == "/v1/responses").headers) | all(has("x-openai-internal-codex-responses-lite"))'
usage '.contacted == ["127.0.0.1:8101"] and .refused == ["127.0.0.1:8102"] and (.is_cut | not)'
calls="$(wc -l <requests.jsonl)"
priced="$(grep -vc 'Review the diff: ' requests.jsonl)"
usage "[.input_tokens, .output_tokens, .cost, .reserved | tonumber] == [$calls * 1000, $calls * 50, $priced, 0]"
grep -q "^tokens  *$((calls * 1000)) in, $((calls * 50)) out" show.log
grep -q "^cost of calls  *$priced$" show.log
echo "providers: three programs have worked and reviewed without the key ($SECONDS s)"

touch refuses
begin m2 3000 "$(step '' 'Run `touch claude.tried`' && step -2 'Run `touch codex.tried`')"
ends_with 0
rm refuses
grep -q run_ended show.log && false
jq --slurp 'group_by(.api) | map({api: .[0].api, calls: length, refused: map(select(.output == 0)) | length})' \
    --compact-output bill.jsonl | tee refused.log
# A call without a stream is never refused, so the share can be a little below a half.
jq --exit-status 'length == 2 and all(.refused / .calls >= 0.4)' refused.log >/dev/null
billed="$(jq --slurp --compact-output '[(map(.input) | add), (map(.output) | add),
    (map(select(.review | not).output) | add / 50)]' bill.jsonl)"
usage "[[.input_tokens, .output_tokens, .cost | tonumber], $billed] | transpose | all((.[0] - .[1] | fabs) <= .[1] / 100)"
counted="$(jq --compact-output '[.input_tokens, .output_tokens, .cost | tonumber]' usage.log)"
echo "providers: with half of the calls refused, input, output and cost are $counted of $billed billed ($SECONDS s)"

# A call reserves 2,560 for 128,000 tokens. So this budget covers three calls.
begin m3 2562 "$(step -2 'Run `date >>dates` forever')"
ends_with 3
grep -q 'waits for approver or deputy to answer, because the budget' watch.log
grep -q 'run_ended .* over_budget' show.log
requests 'length == 3'
kept="$(redlatch -o json mission show m3 | grep -oP 'unfinished change of run \w+ is commit \K\w+')"
[ "$(git -C organism/repositories/demo.git show "$kept:dates" | wc -l)" -eq 3 ]
redlatch mission close m3 --outcome cancelled --reason 'too expensive' --yes >mission.log 2>&1
echo "providers: the budget has ended a run, and its change is kept ($SECONDS s)"

begin m4 100000 "$(printf '%s\n' '[[steps]]' "command = 'ls'" "ask = 'Judge the plan'" \
    "panel = ['worker', 'worker-2']" "chair = 'worker-3'")"
await sh -c 'redlatch mission show m4 | grep -q panel_chosen'
usage "(.cost | tonumber) == $(wc -l <requests.jsonl)"
redlatch mission close m4 --outcome cancelled --reason 'only a plan' --yes >mission.log 2>&1
echo "providers: a panel has spent from the budget ($SECONDS s)"

begin m5 100000 "$(step '' 'Think forever' && echo 'fetch_tools = true')"
await test -s stream-opened
[ ! -e stream-closed ]
redlatch red raise --scope mission:m5 --reason trial >red.log 2>&1
raised="$(date +%s.%N)"
await test -s stream-closed
delay="$(jq "(. - $raised) * 1000 | round" stream-closed)"
echo "providers: the stream has ended $delay ms after the RED ($SECONDS s)"
[ "$delay" -lt 2000 ]
requests "length == 1 and $offers_search"

# The unlisted server has had no connection, and would have recorded one.
[ ! -e unlisted ]
curl --silent --noproxy '*' $unlisted || true
[ -s unlisted ]
