#!/usr/bin/env bash
# The shipped definitions run with real OpenTofu, a real npm registry and a real MCP server.
# Needs `redlatch`, `tofu`, `npm`, `curl` and `jq` in PATH, and in AGENT_CLIENTS what deploy/testing/interop.sh
# installs.
set -euo pipefail
shipped="$(realpath "$(dirname "${BASH_SOURCE[0]}")/../../deploy/actions")"
work="$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
export HOME="$work" GIT_CONFIG_NOSYSTEM=1 REDLATCH_DIR="$work/organism" no_proxy=127.0.0.1 NO_PROXY=127.0.0.1
export PATH="$AGENT_CLIENTS/node_modules/.bin:$PATH"
cd "$work"

fail() {
    echo "calls: $*" >&2
    tail -n 40 "$work"/{answer,shown,dev.log,organism/logs/effector.log} >&2 || true
    exit 1
}
# Repeats a command until it prints these words.
await() {
    local until=$((SECONDS + 600))
    until grep -qF -- "$1" <<<"$("${@:2}" 2>&1 | tee "$work/answer")"; do
        [ "$SECONDS" -lt "$until" ] || fail "${*:2} never prints '$1'"
        sleep 0.2
    done
}
has() { grep -qF -- "$2" "$work/$1" || fail "$1 lacks '$2'"; }
# call STATE WORD...: a person approves the call, which must end in this state. Sets `intent`.
call() {
    await '"undecided"' redlatch -o json effect call --wait 0 "${@:2}"
    intent="$(grep '^{' "$work/answer" | jq -r .intent)"
    redlatch approve "$intent" --yes >"$work/shown" 2>&1 || fail "${*:2} is not approved"
    redlatch -o json effect wait "$intent" --wait 600 >"$work/answer" 2>/dev/null || true
    [ "$(jq -r .state "$work/answer")" = "$1" ] || fail "${*:2} is not $1"
}

port="$(node -e 'const it = net.createServer().listen(0, "127.0.0.1", () => { console.log(`${it.address().port}`); it.close() })')"
registry="http://127.0.0.1:$port/"
cat >verdaccio.yaml <<END
storage: $work/storage
auth: { htpasswd: { file: $work/htpasswd } }
packages: { "**": { access: \$all, publish: \$authenticated } }
END
verdaccio --config verdaccio.yaml --listen "127.0.0.1:$port" >verdaccio.log 2>&1 &
await '{}' curl --silent "$registry-/ping"

git config --global user.name agent
git config --global user.email agent@example.com
git init --quiet -b main project
cat >project/main.tf <<END
terraform {
  backend "local" { path = "$work/state" }
}
variable "password" { sensitive = true }
resource "terraform_data" "database" { input = sensitive("a secret of the plan") }
resource "terraform_data" "server" {
  input = var.password
  provisioner "local-exec" { command = "echo applied >>$work/applied" }
}
END
git -C project add . && git -C project commit --quiet -m first
cp -r "$shipped" actions
mkdir site
sed -i "s|https://git.example.com/infra.git|$work/organism/repositories/demo.git|; s|^credentials = .*|credentials = ['TF_VAR_password']|" actions/opentofu.toml
sed -i "s|https://registry.example.com/|$registry|" actions/npm.toml
sed -i "s|/srv/site|$work/site|" actions/mcp.toml
redlatch dev organism --ready-within 600 --repo project --check 'echo ok' --exempt '**' --actions actions >dev.log 2>&1 &
await 'ready; commit' cat dev.log
credentials=organism/clients/effector/credentials
(umask 077 && echo the-password-of-the-operator >"$credentials/TF_VAR_password" &&
    curl --silent --fail --request PUT --json '{"name":"ops","password":"the-login"}' "$registry-/user/org.couchdb.user:ops" | jq -r .token >"$credentials/NPM_TOKEN")
redlatch effect serve --check >answer 2>&1 || fail "the definitions are refused"
await ops:calls/site redlatch effect actions

call done plan
plan="$intent"
call done apply --arg plan="$plan"
has shown "RUNS A PROGRAM: local-exec of terraform_data.server"
has shown "2 to add"
! grep -qE 'secret of the plan|password-of-the' shown answer || fail "a secret is shown"
! redlatch effect call apply --arg plan="$plan" >answer 2>&1 || fail "a repeat is accepted"
has answer "repeated_call"
call failed apply --arg plan="$plan" --again
has shown "asks for a second run"
has answer "Saved plan is stale"
[ "$(cat applied)" = applied ] || fail "the plan was not applied exactly once"
echo "calls: OpenTofu has applied an approved plan, once ($SECONDS s)"

# pack MANIFEST: makes app.tgz.
pack() {
    rm -rf package && mkdir package && echo "$1" >package/package.json
    mv "$(npm pack --silent --offline ./package)" app.tgz
}
pack '{"name":"app","version":"1.0.0","scripts":{"publish":"touch '"$work"'/script-ran"}}'
call done publish --arg version=1.0.0 --arg tag=next --input package=app.tgz
[ "$(curl --silent "${registry}app" | jq -r '."dist-tags".next')" = 1.0.0 ] && [ ! -e script-ran ] || fail "app is not published as approved"
# The registry refuses the same tarball, and the check finds it there.
call done publish --arg version=1.0.0 --arg tag=next --input package=app.tgz --again
has answer "its check has found the effect"
for manifest in '"name":"other","version":"2.0.0"' '"name":"app","version":"3.0.0"' \
    '"name":"app","version":"2.0.0","publishConfig":{"registry":"'"$registry"'elsewhere/"}'; do
    pack "{$manifest}"
    call failed publish --arg version=2.0.0 --input package=app.tgz
    has answer "The tarball must be app 2.0.0"
done
# GNU tar ends at the empty block, and npm reads the manifest after it.
for name in app other; do
    echo "{\"name\":\"$name\",\"version\":\"2.0.0\"}" >package/package.json
    tar --create --format ustar --file "$name.tar" package/package.json
done
{ head -c 1536 app.tar && cat other.tar; } | gzip >app.tgz
call failed publish --arg version=2.0.0 --input package=app.tgz
echo "calls: npm has published only the defined package ($SECONDS s)"

printf 'two\nlines\n' >page
call done write-file --arg path="$work/site/page" --input content=page
cmp page site/page
call outcome_unknown write-file --arg path="$work/outside" --input content=page
[ ! -e outside ] || fail "the tool has written outside its folder"
sed -i 's/schema = "./schema = "x/' actions/mcp.toml
! redlatch effect serve --check >answer 2>&1 || fail "another schema is accepted"
has answer "not the pinned one"
echo "calls: a guarded MCP tool has written a file ($SECONDS s)"
