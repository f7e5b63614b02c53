# What the team has around its server: a repository, a chat, phones, and an agent's host.
# shellcheck shell=bash disable=SC2154 # one-server.sh and its other parts set the variables.

# shellcheck disable=SC2034 # machines.sh reads it.
servers['o']='19 ci'
site=https://ci.example.com

prepare_team() {
    prepare_people
    cat >clone/Makefile <<'END'
test:
	for it in $$(cat secrets); do test ! -r $$it || exit 1; done
	echo 1 test passed
END
    touch clone/secrets approved
    (cd clone && git add . && git commit --quiet -m 'Look for secrets' && git push --quiet 2>"$work/answer")
    head_of main >unaudited
    openssl genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-256 -out privkey.pem
    issue_certificate
}

# Each certificate has the same key, which the phones trust.
issue_certificate() {
    openssl req -x509 -key privkey.pem -days 2 -subj /CN=ci -CA ca.pem -CAkey ca.key -out fullchain.pem \
        -addext subjectAltName=DNS:ci.example.com -addext basicConstraints=CA:FALSE 2>answer
}

# A webhook that writes each message as a line of chat.log.
start_chat() {
    start chat.log node --eval '
        const [key, cert] = ["key", "pem"].map((it) => fs.readFileSync("forge/tls." + it));
        https.createServer({ key, cert }, (request, response) => {
            request.toArray().then((parts) => console.log(parts.join("")), console.error).then(() => response.end());
        }).listen(8443, "10.77.0.40");'
}

# The test reaches no public authority, so its certbot only unpacks a certificate.
install_packages() {
    tar -c --exclude '*brain*' packages | on ci 'tar -xC /tmp && dpkg --install /tmp/packages/* && rm -r /tmp/packages' >answer 2>&1 ||
        fail 'the packages do not install'
    tar -c privkey.pem fullchain.pem | on ci 'cat >issued.tar'
    on ci 'cat >/usr/bin/certbot && chmod +x /usr/bin/certbot' <<'END'
#!/bin/sh -e
mkdir -p /etc/letsencrypt/live/ci.example.com
tar -xf ~/issued.tar -C /etc/letsencrypt/live/ci.example.com
END
}

server() { on ci redlatch server "${@@Q}"; }
operator() { on ci redlatch --config /etc/redlatch/operator/client.toml "${@@Q}"; }
ask() { operator -o json "${@:2}" 2>/dev/null | jq -r "$1" || true; }
sam() { redlatch --config "$work/sam/redlatch/sam/client.toml" "$@"; }
# phone PERSON ACT URL [TEXT]...
phone() { as "$1" node "$work/phone.mts" "$work/fullchain.pem" "${@:2}" || fail "$1 cannot $2 at $3"; }

# printed JOB FILE PATTERN: waits until a background job has written a match, and prints the last one.
printed() {
    until grep -qsP -- "$3" "$2"; do
        kill -0 "$1" 2>/dev/null || grep -qP -- "$3" "$2" || fail "no '$3' in: $(cat "$2")"
        sleep 0.2
    done
    grep -oP -- "$3" "$2" | tail -n 1
}

# Prints the chat's links to intents that no person has approved.
new_links() { grep -F approval.waiting chat.log | jq -r .data.link | grep -vxFf approved || true; }

# approve_next PERSONS [TEXT]...: these persons follow the next link, find the texts, and approve.
approve_next() {
    local link person
    await "$site/intents/" new_links
    link="$(new_links | sed -n 1p)"
    for person in $1; do phone "$person" approve "$link" "${@:2}"; done
    echo "$link" >>approved
}

# approving JOB: Anna approves all that the chat announces, until the background job has succeeded.
approving() {
    local until=$((SECONDS + 1800))
    while kill -0 "$1" 2>/dev/null; do
        [ "$SECONDS" -lt "$until" ] || fail 'a command still waits, and the chat has no link for Anna'
        if [ -n "$(new_links)" ]; then approve_next anna; else sleep 0.5; fi
    done
    wait "$1" || fail 'a command that waited for Anna has failed'
}

audit() {
    git -C auditor fetch --quiet "$url" +refs/heads/main:refs/remotes/origin/main +refs/redlatch/receipts:refs/redlatch/receipts
    redlatch audit origin/main --source auditor --policy trust-policy.txt --since "$(cat unaudited)" "$@"
}

# The auditor has a fresh clone, and the founding's trust policy. Sam's host must follow every recovery to update it.
lands_and_passes_an_audit() {
    lands "$1" &
    approving $!
    sam trust-policy update --policy trust-policy.txt >answer 2>&1 || fail "Sam's host cannot update the trust policy"
    rm -rf auditor && git init --quiet auditor
    await 'yes, each move was decided' audit
    expect 0 'on one server' audit
}
