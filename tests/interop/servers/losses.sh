# Servers burn with their keys, and certificates end. The playbooks `replace` and `renew` repair both.
# shellcheck shell=bash disable=SC2154 # servers.sh and its other parts set the variables.

# Prints the names by which the inventory knows these servers.
names_of() {
    local server
    for server; do echo "${servers[$server]##* }"; done | paste -sd,
}

# Runs the playbook `replace` for these empty servers. Anna must be approving.
replace() {
    local words=(play replace -e "redlatch_lost=$(names_of "$@")") fingerprint
    if [[ " $* " == *' d '* ]]; then cp team.token admin.token; fi
    if [ "$*" != g ]; then
        expect 2 'The root must replace' "${words[@]}"
        fingerprint="$(visit_the_root public/replacement --yes | jq -r '.fingerprint | gsub(" "; "")')"
        words+=(-e "redlatch_fingerprint=$fingerprint")
    fi
    expect 0 changed= "${words[@]}"
    rm -f admin.token
    ! grep -rq 'PRIVATE KEY' public || fail 'a private key has travelled'
    expect 0 'policy drop' on sentinel nft list ruleset
    expect 0 'policy drop' on actuator nft list ruleset
}

audit() {
    git -C auditor fetch --quiet origin +refs/heads/main:refs/remotes/origin/main +refs/redlatch/receipts:refs/redlatch/receipts
    redlatch audit origin/main --source auditor --repository demo --policy redlatch-acme/olga/trust-policy.txt \
        --since "$(git -C auditor rev-list --first-parent --reverse origin/main | sed -n 2p)"
}

# A fresh clone proves every commit after the two with which the repository began.
passes_an_audit() {
    rm -rf auditor && git init --quiet auditor && git -C auditor remote add origin "$url"
    await 'yes, each move was decided' audit
}

# Two nodes, two verifiers, relay, watcher and sentinel burn while a RED is in force.
survives_a_fire() {
    local history
    history="$(ask .history status)"
    expect 0 stored olga red raise --scope subject:guest --reason 'before the fire'
    await true ask '.outbox.open == []' red show
    burn b c d e
    mkdir -p other && touch other/redlatch_0.0.1_all.deb
    expect 2 'n1 still has its keys' play replace -e redlatch_lost=n1,n9,v4 -e redlatch_packages=other \
        --limit olga,n1,v4,demo-gate,sentinel
    said 'no party named n9' && said 'sentinel is missing on its host too' && said 'needs admin.token again'
    said 'The other servers have version' && unchanged
    replace b c d e &
    approving $!
    grep -q 'This reset ends: .*latch' play.log || fail 'the RED is lost, or the persons do not hear of it'
    same "$(ask .history status)" $((history + 1)) 'the history'
}

# Prints the process id of each service that a landing needs.
processes() {
    local name
    for name in n1 n3 v4 sentinel actuator build; do
        on $name systemctl show --property=MainPID redlatch-{node,verifier,sentinel,actuator,runner,relay}
    done
}

renews() {
    local before name later=$((700 * 86400))
    before="$(processes)"
    expect 2 'No server has changed' play renew -e redlatch_days=730
    visit_the_root public/renewal >/dev/null
    play renew -e redlatch_days=730 >/dev/null &
    approving $!
    said 'person-anna.pem to anna'
    expect 0 anna as anna redlatch certificate install public/certificates/person-anna.pem --folder anna/redlatch
    same "$(processes)" "$before" 'the processes after a renewal'
    for name in n1 n3 v4 sentinel actuator build; do
        on $name "find /etc/redlatch -name tls.pem | xargs -n 1 openssl x509 -noout -checkend $later -in" >answer ||
            fail "$name has an old certificate"
    done
    # The running processes report these ends.
    await '[]' ask "[.certificates[] | select(.holder | test(\"anna|ben\") | not)
        | select((.expires_at_ms | tonumber) < (now + $later) * 1000).holder] | tostring" status
    lands renewed &
    approving $!
}
