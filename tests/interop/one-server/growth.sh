# The organism moves to three servers, and its runners to a fourth machine.
# shellcheck shell=bash disable=SC2154 # one-server.sh and its other parts set the variables.

# reaches SERVER ACCOUNT NAME PORT
reaches() { on "$1" "runuser -u $2 -- timeout 3 bash -c ': >/dev/tcp/$3.example.com/$4'" 2>/dev/null; }

# Each firewall restricts its own party, and the landing has shown that the neighbours still work.
has_firewalls() {
    await reached eval 'reaches ci redlatch-sentinel-sentinel n3 7700 && echo reached'
    ! reaches n3 redlatch-node-n3 n3 7700 || fail "the actuator's neighbour reaches the RED line"
    ! reaches build root n3 7701 || fail 'a runner reaches the hold line'
    ! reaches ci redlatch-sentinel-sentinel git 443 || fail 'the sentinel reaches the forge'
}

track_record() { ask '[.standings[] | .cases, .pending | tonumber] | add // 0' autonomy "$1"; }

tier_of() { ask '.standings[].tier // empty' autonomy "$1"; }

# Follows docs/operate/one-server.md for r1. The growth moves r2.
moves_a_runner() {
    power_on g
    expect 0 "ready: $site" server found --runners elsewhere
    ! grep -q 'relay is silent' answer || fail 'the command has not waited for the relay'
    tar -c runner.token packages/redlatch{,-runner}_* | on build 'tar -x && dpkg --install packages/*' >answer 2>&1 ||
        fail 'the packages do not install'
    expect 0 fingerprint on build redlatch enrol runner r1 --folder /etc/redlatch/runner@r1
    on build cat /etc/redlatch/runner@r1/r1.enrol | on ci 'cat >r1.enrol'
    operator -o json admit r1.enrol --replaces r1 >admitted.json 2>play.log &
    approving $!
    on ci cat r1.admission | on build 'cat >r1.admission'
    expect 0 runner@r1 on build redlatch install r1.admission --repository "demo=$url" --token-file runner.token \
        --fingerprint "$(jq -r '.fingerprint | gsub(" "; "")' admitted.json)"
    on build timeout 300 systemctl enable --quiet --now redlatch-runner@r1 || fail 'the moved runner does not start'
    lands elsewhere &
    approving $!
}

grows() {
    local draft fingerprint cases
    expect 0 intent operator -o json propose grant promote --subject robin --action land --risk low \
        --resource demo:refs/heads/ --mode POLICY_AUTONOMOUS
    approve_next anna
    await A1 tier_of robin
    cases="$(track_record robin)"
    [ "$cases" -gt 0 ] || fail 'Robin has no track record'
    power_on b c
    cp "$ANSIBLE_COLLECTIONS_PATH/ansible_collections/redlatch/organism/three-servers.yml" inventory.yml
    printf '%s redlatch_domain=b\n' n3 v3 actuator >faults.ini
    expect 2 'need three failure domains' play grow -i faults.ini && unchanged

    { ! play grow >/dev/null; } &
    approving $!
    said 'The root must replace actuator, n2, n3, v2, v3, v4'
    expect 0 stored operator red raise --scope subject:guest --reason 'during the growth'
    draft=(public/replacement/recovery-*.toml)
    fingerprint="$(unshare --net redlatch -o json root sign "${draft[0]}" --key media/a/root.key --out "${draft[0]%toml}act" \
        --yes 2>answer | jq -r '.fingerprint | gsub(" "; "")')"
    play grow -e "redlatch_fingerprint=$fingerprint" >/dev/null &
    approving $!
    grep -q 'This reset ends: .*latch' play.log || fail 'the RED from the time of the halt is lost'
    ! grep -rqF -e 'PRIVATE KEY' -f relay.token public || fail 'a secret has travelled'

    same "$(on ci 'cd /etc/redlatch && echo *@*')" 'node@n1 sentinel@sentinel verifier@v1' 'the keys on the first server'
    same "$(on n2 'ps -eo user:40' | grep ^redlatch | sort -u | xargs)" \
        'redlatch-node-n2 redlatch-verifier-v2 redlatch-verifier-v4' 'the accounts on B'
    expect 0 'n2.example.com runs node/n2, verifier/v2, verifier/v4' olga status --verbose
    grep -q n2.example.com:7401 answer || fail 'status shows the old address of n2'
    ! grep -q 'one server' answer || fail 'status still says "one server"'
    expect 3 'has grown' server found
    same "$(track_record robin)" "$cases" "Robin's track record"
    await A1 tier_of robin
    lands_and_passes_an_audit grown
    same "$(audit -o json | jq '[.moves[] | select(.one_server | not)] | length')" 1 'the moves on separate servers'
    olga receipt get --marker 1 >old.tlog-proof
    expect 0 'one server, whose administrator' redlatch receipt verify --policy trust-policy.txt old.tlog-proof
    has_firewalls
}

# The parties of the first server have certificates that outlast the new ones.
renews_after_the_growth() {
    local later=$((700 * 86400))
    on ci tar -cC /etc/redlatch/server/authority ca.key ca.pem | tar -xC media/a
    expect 2 'No server has changed' play renew -e redlatch_days=730
    visit_the_root public/renewal >/dev/null
    play renew -e redlatch_days=730 >/dev/null &
    approving $!
    on n2 "find /etc/redlatch -name tls.pem | xargs -n 1 openssl x509 -noout -checkend $later -in" >answer ||
        fail 'n2 has an old certificate'
    on ci sed -i /^backup-command/d /etc/redlatch/server/server.toml
    expect 0 'set backup-command in /etc/redlatch/server/server.toml' server backup
}
