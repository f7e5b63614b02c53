#!/usr/bin/env bash
# npm, pip, Maven, Gradle and Yarn through the runner's proxy, with only a registry listed that this test serves on loopback.
# Needs `redlatch`, `npm`, `mvn`, `gradle`, `keytool`, `curl` and `openssl` in PATH, and in AGENT_CLIENTS and YARN_BERRY
# what deploy/testing/interop.sh installs.
set -Eeuo pipefail
# The test has its own /etc/hosts, and its own name for the machine.
if [ "${1:-}" != --inside ]; then
    [ "$(id -u)" -eq 0 ] || as_root=--map-root-user
    exec unshare --mount --uts ${as_root:+"$as_root"} "$0" --inside
fi
servers="$(realpath "$(dirname "${BASH_SOURCE[0]}")/hosts/servers.py")"
work="$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
trap 'echo "FAILED in line $LINENO: $BASH_COMMAND" >&2; tail -n 40 "$work"/*.log >&2' ERR
export HOME="$work/home" GIT_{AUTHOR,COMMITTER}_NAME=agent GIT_{AUTHOR,COMMITTER}_EMAIL=agent@example.com GIT_CONFIG_NOSYSTEM=1
export PATH="$YARN_BERRY:$PATH:$AGENT_CLIENTS/bin"
unset {http,https,no}_proxy {HTTP,HTTPS,NO}_PROXY PIP_INDEX_URL PIP_CERT REQUESTS_CA_BUNDLE npm_config_registry
python="$AGENT_CLIENTS/bin/python"
cd "$work"
label="$(printf 'a%.0s' {1..63})"
long_name="$label.$label.$label.${label:0:53}.example"
printf '127.0.0.1 %s\n' localhost "$long_name" >hosts
mount --bind hosts /etc/hosts
hostname build-7

# has LOG WORDS
has() { grep -qsF -- "$2" "$work/$1.log"; }
eventually() {
    local deadline=$((SECONDS + 300))
    until "$@"; do
        [ "$SECONDS" -lt "$deadline" ]
        sleep 0.1
    done
}
await() { eventually has "$@"; }
# The check fails without code.sh. Otherwise that file would count as its script, and persons would decide.
commit() { echo "$1 && touch ran" >code.sh && git add -A && git commit --quiet -m change; }
run() { redlatch --dir ../organism "$@" >../run.log 2>&1; }

"$python" -m ruff check --quiet --no-cache "$servers"
"$python" -m ruff format --check --quiet --no-cache --line-length 120 "$servers"
"$python" -m mypy --strict --no-error-summary --cache-dir "$AGENT_CLIENTS/mypy-hosts" "$servers"

mkdir -p home project package answer-1.dist-info served/simple/answer served/example/answer/1
echo '{"name": "answer", "version": "1.0.0"}' >package/package.json
echo 'console.log("from npm")' >package/index.js
tar -czf served/answer.tgz package
echo 'print("from pip")' >answer.py
printf 'Metadata-Version: 2.1\nName: answer\nVersion: 1\n' >answer-1.dist-info/METADATA
printf 'Wheel-Version: 1.0\nRoot-Is-Purelib: true\n' >answer-1.dist-info/WHEEL
touch answer-1.dist-info/RECORD served/hold
"$python" -m zipfile -c served/simple/answer/answer-1-py3-none-any.whl answer.py answer-1.dist-info
coordinates='<groupId>example</groupId><artifactId>answer</artifactId><version>1</version>'
echo "<project><modelVersion>4.0.0</modelVersion>$coordinates<packaging>pom</packaging></project>" >served/example/answer/1/answer-1.pom
echo 'from gradle' >served/example/answer/1/answer-1.txt
# In a tunnel to an IP address, npm expects a certificate for localhost.
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=registry \
    -addext "subjectAltName=IP:127.0.0.1,DNS:localhost,DNS:$long_name" -keyout tls.key -out project/tls.pem 2>/dev/null
keytool -importcert -noprompt -file project/tls.pem -keystore project/trusted.p12 -storepass public 2>/dev/null
(cd served && exec "$python" "$servers" ../project/tls.pem ../tls.key) >servers.log 2>&1 &
await servers ports
read -r _ port unlisted_port <servers.log
registry="127.0.0.1:$port" mirror="$long_name:$port" unlisted="127.0.0.1:$unlisted_port" get="curl -fsS --cacert tls.pem https:/"

cd project
git init --quiet -b main
echo '{"dependencies": {"answer": "1.0.0"}}' >package.json
cat >package-lock.json <<END
{"lockfileVersion": 3, "packages": {
  "": $(cat package.json), "node_modules/answer": {"version": "1.0.0", "resolved": "https://$registry/answer.tgz"}}}
END
printf '%s\n' "registry=https://$registry" audit=false update-notifier=false fetch-retries=0 \
    "ca=\"$(sed -z 's/\n/\\n/g' tls.pem)\"" >.npmrc
echo "node node_modules/answer && $python .venv/answer.py && sh code.sh && rm ran" >check.sh
mkdir others
echo "<settings><mirrors><mirror><id>m</id><mirrorOf>*</mirrorOf><url>https://$mirror</url></mirror></mirrors></settings>" >others/settings.xml
echo "<project><modelVersion>4.0.0</modelVersion><parent>$coordinates</parent><artifactId>a</artifactId></project>" >others/pom.xml
cat >others/build.gradle <<END
repositories { maven { url = "https://$mirror" } }
configurations { answer }
dependencies { answer "example:answer:1@txt" }
println configurations.answer.singleFile.text
END
echo "{\"dependencies\": {\"answer\": \"https://$mirror/answer.tgz\"}}" >others/package.json
touch others/yarn.lock
cat >others/install.sh <<'END'
set -e
export JAVA_TOOL_OPTIONS="$JAVA_TOOL_OPTIONS -Djavax.net.ssl.trustStore=$PWD/trusted.p12 -Djavax.net.ssl.trustStorePassword=public"
export YARN_HTTPS_CA_FILE_PATH="$PWD/tls.pem" YARN_NODE_LINKER=node-modules
cd others
mvn -B -q -s settings.xml validate
gradle --no-daemon -q help | grep 'from gradle'
yarn.js install --no-immutable
END
commit true
# The setup takes the certificate from a dependency file, so that the runner caches its result.
setup="npm ci && sed -n 's/^ca=//p' .npmrc | xargs printf %b >~/tls.pem && PIP_CONFIG_FILE=/dev/null $python -m pip install"
setup+=" --disable-pip-version-check --cert ~/tls.pem --index-url https://$registry/simple --target .venv answer"

redlatch dev ../organism --ready-within 600 --repo . --check 'sh check.sh' --exempt '**' \
    --setup "$setup" --setup-host "$registry" >../first.log 2>&1 &
await first 'the check "test" '
has first "setup, with access only to $registry"
await first "the setup may not reach the address of $registry"
has first 'Likely cause: a listed host has a private address'
has servers connection && false
await first 'ready; '
kill $! && wait $!
echo "hosts: the proxy refuses a registry on loopback by default ($SECONDS s)"

sed -i 's/^cache = false/cache = true\nprivate_addresses = ["127.0.0.1"]/' ../organism/clients/runner/runner.toml
redlatch dev ../organism --ready-within 600 --host "$registry" --host "$mirror" >../dev.log 2>&1 &
await dev 'ready; '
await dev 'the check "test" '
has dev 'the check "test" does not report a test'
commit "$get/$registry/hold https://$mirror/hold?no"
run land
git -C ../organism/repositories/demo.git cat-file --batch-all-objects --batch >../objects
# The log has the first three texts, and the signed result has the last one.
for text in 'from '{npm,pip} "setup has contacted $registry" "127.0.0.1/$port"; do grep -qaF "$text" ../objects; done
grep -qa "check has contacted .*$mirror" ../objects
echo "hosts: npm and pip install through the proxy ($SECONDS s)"

# After the landing the runner repeats the check, to fill its cache.
await servers 'holding 1'
commit "$get/$unlisted/"
run land && false
has run "the check may not reach $unlisted; to permit a host:"
# A setup cannot connect without the proxy.
run propose check other --try --command ls --setup "$get/$unlisted/ --noproxy '*' || $get/$unlisted/" --setup-host "$registry"
has run "redlatch propose check other --setup-host $registry --setup-host $unlisted"
run propose check learned --try --command ls --setup "$get/$mirror/answer.tgz -o answer.tgz"
has run "the setup has contacted $mirror, and may reach no other host"
run propose check silent --try --command "$get/$unlisted/ 2>/dev/null || java --version >/dev/null" --host "$registry"
has run 'the command prints nothing'
has servers "connection to $unlisted_port" && false
own="$python -m http.server 8123 >/dev/null 2>&1 & curl -fsS --retry 60 --retry-delay 1 --retry-connrefused localhost:8123"
run propose check others --try --no-report --setup 'sh others/install.sh' --setup-host "$mirror" --host "$mirror" \
    --command "$own 0.0.0.0:8123 127.0.0.2:8123 build-7:8123 && node others/node_modules/answer"
has run 'passes on main'
echo "hosts: Maven, Gradle and Yarn install from a host of ${#long_name} characters, and a test reaches its own server ($SECONDS s)"
# Only the trial reads this file again.
sed -i 's/^network = false/network = true/' ../organism/clients/runner/runner.toml
run propose check open --try --command "$get/$unlisted/" --host "$registry"
has servers "connection to $unlisted_port"
echo "hosts: an unlisted server gets a connection only with network = true ($SECONDS s)"

lists() { run "${@:2}" && has run "$1"; }
# person_reads WORDS PROPOSAL...
person_reads() {
    run -o json "${@:2}"
    run approve "$(grep -oP '"intent": ?"\K\w+' ../run.log)" --yes
    grep -q "$1" ../run.log
}
person_reads "setup may reach.*$registry" propose check unused --ref unused --command ls --setup ls --setup-host "$registry" \
    --future --host "$mirror"
# The text wraps the long name.
tr -d '\n >' <../run.log >../joined.log
has joined "commandmayreach:$mirror"
eventually lists unused constitution
person_reads "command may reach.*$registry" block ratify lock --path package-lock.json --check list=ls --host "$registry"
eventually lists package-lock.json block list

commit "$get/$registry/hold # again"
redlatch --dir ../organism land >../land.log 2>&1 &
await servers 'holding 2'
has servers closed && false
run red raise --scope repository:demo --reason drill
await servers 'closed 1'
await servers 'closed 2'
wait $! && false
echo "hosts: a RED closes the connections of a check, and of a run that fills the cache ($SECONDS s)"
