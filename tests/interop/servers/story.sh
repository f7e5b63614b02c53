# The life of one organism. Each part continues from the previous one.

refuses_bad_hosts() {
    on sentinel 'printf "#!/bin/sh\nexec faketime -f -1h python3 \"\$@\"" | install /dev/stdin /opt/late-python'
    on actuator mount -t tmpfs -o size=1m none /var/cache
    on build 'mkdir /etc/redlatch && echo other >/etc/redlatch/genesis.cbor'
    on n3 mount --bind /dev/null /etc/resolv.conf
    printf '%s\n' 'sentinel ansible_python_interpreter=/opt/late-python' 'v1 redlatch_domain=b' 'v4 ansible_host=n2.example.com' >faults.ini
    expect 2 'The clock of this host differs' play found -i faults.ini
    said 'less than 1 GiB free in /var/cache' && said 'belongs to another organism' && said 'cannot resolve n1.example.com'
    said 'so they fail together' && said 'may share a server' && unchanged
    on actuator umount /var/cache && on build rm -r /etc/redlatch && on n3 umount /etc/resolv.conf

    expect 0 changed= play found --check --limit olga,n1
    on n1 test ! -e /usr/bin/redlatch && [ ! -e redlatch-acme ] || fail '--check has changed something'
}

# Not in the usual run: servers.sh has_three_servers founds lands_by_a_comment
has_three_servers() {
    power_off d e f
    relay_host=n1 fewest_servers=4
    sed -Ei -e 's/v4\.example/n1.example/' \
        -e 's/ (v1|sentinel): .*/ \1: {ansible_host: n1.example.com, redlatch_domain: a}/' \
        -e 's/ (v2|actuator): .*/ \1: {ansible_host: n2.example.com, redlatch_domain: b}/' \
        -e 's/ (v3|v4): .*/ \1: {ansible_host: n3.example.com, redlatch_domain: c}/' inventory.yml
}

founds() {
    local fingerprint person job
    enrol_person anna && enrol_person ben
    printf '%s redlatch_domain=a\n' n3 v3 v4 >faults.ini
    expect 2 'place them in at least 3' play found -i faults.ini
    expect 0 "servers: at least $(is_six && echo 6 || echo "${fewest_servers:-7}")" play found --limit olga,n3,v3,v4
    fingerprint="$(unshare --net redlatch -o json found sign public/founding.toml --root media/a --root media/b \
        --out public/acme.bundle --yes 2>answer | jq -r '.fingerprint | gsub(" "; "")')"
    grep -qx 'boot_policy = "refuse"' public/founding.toml || fail 'the plan does not refuse unlisted builds'
    expect 2 'the fingerprint is not the one' play found --limit olga -e redlatch_fingerprint=1234

    play found -e "redlatch_fingerprint=$fingerprint" >/dev/null &
    job=$!
    for person in anna ben; do
        until as $person redlatch install public/acme.bundle --folder $person/redlatch --agree --fingerprint "$fingerprint"; do
            kill -0 $job || break
            sleep 2
        done >answer 2>&1
    done
    start console.log as anna redlatch --config anna/redlatch/client.toml console --repository "demo=$url"
    approving $job
    ! grep -rq 'PRIVATE KEY' public || fail 'a private key has travelled'
    on "${relay_host:-v4}" "! grep -rqsF $(cat admin.token) /etc/redlatch /tmp /var/lib/redlatch-gate /var/log/journal ~ --exclude='system*'" ||
        fail "the relay's server has the administrator's token"
    rm admin.token
    same "$(redlatch -o json --config redlatch-acme/olga/client.toml autonomy | jq -r '.rule.runners[]')" build 'who measures'
    same "$(redlatch -o json doctor --folder redlatch-acme/guest | jq -r '[.peers[].name] | join(" ")')" \
        'node/n1 node/n2 node/n3' 'what doctor asks for an agent, which must not reach the sentinel'
}

lands_by_a_comment() {
    lands first &
    approving $!
}

changes_nothing() {
    expect 0 changed=0 play found && unchanged
    expect 0 changed=1 play backup
    expect 0 leaves redlatch snapshot verify backups/acme
}

replaces_a_node() {
    power_on h
    on n2 systemctl disable --quiet --now redlatch-node
    sed -i 's/n2: .*/n4: {redlatch_domain: b, redlatch_admit: {replaces: n2}}/' inventory.yml
    play add --limit olga,n4 >/dev/null &
    approving $!
    await 'n1 n3 n4.' ask '[.nodes[].name] | sort | join(" ") + "."' status
    await 10.77.0.18 on sentinel nft list ruleset
}

upgrades() {
    local upgrade=(play upgrade -e redlatch_packages=newer -e redlatch_release=none) job draft leader
    package newer 1800000001
    expect 2 'No server has changed' "${upgrade[@]}" --limit olga,sentinel,actuator
    draft="$(echo public/builds-*.toml)"
    expect 0 act unshare --net redlatch root sign "$draft" --key media/a/root.key --out "${draft%toml}act" --yes

    # The connection breaks while a package is installed.
    on actuator 'cat >/etc/apt/apt.conf.d/cut' <<<'DPkg::Pre-Invoke {"rm /etc/apt/apt.conf.d/cut; pkill -f [s]shd.*:.root; false";};'
    { ! "${upgrade[@]}" --limit olga,sentinel,actuator >/dev/null; } &
    approving $!
    said UNREACHABLE && said 'The upgrade has stopped at actuator'
    same "$(changed_by 'Restart the process')" '' 'the restarts after a broken connection'

    # The leader is last. An election during the play would excuse another order.
    until [ "${leader:-none}" = "$(leader_and_term)" ]; do
        leader="$(leader_and_term)"
        expect 0 'would restart' "${upgrade[@]}" --check --limit olga,nodes
    done
    same "$(changed_by 'Name the restart' | tail -n 1)" "${leader% *}" 'the last node'

    # The organism is green without one verifier, but a second restart would end that.
    on v3 systemctl stop redlatch-verifier
    expect 2 'To go back' "${upgrade[@]}" --limit olga,v1 -e redlatch_health_wait=2
    unchanged

    # The repeated play continues, while a pull request lands.
    "${upgrade[@]}" --limit '!v1,!v2,!v4,!build' >/dev/null &
    job=$!
    lands during &
    approving $!
    wait $job || fail 'the upgrade has failed'
    same "$(changed_by 'Restart the process' | sed 's/^n.$/node/' | xargs)" \
        'v3 node node node actuator sentinel demo-gate watcher' 'the order'
    said 'another build: verifier/v1, verifier/v2, verifier/v4"'
    expect 0 changed=0 "${upgrade[@]}" --limit olga,n1,sentinel,demo-gate && unchanged
}

returns_after_a_power_cut() {
    power_off "${!servers[@]}"
    ! play upgrade --limit olga,n1 >/dev/null && said UNREACHABLE || fail "the play has missed a dead host"
    power_on "${!servers[@]}"
    await green ask .state status
    expect 0 'policy drop' on sentinel nft list ruleset
    expect 124 TERM on build timeout --verbose 1 bash -c "': </dev/tcp/actuator.example.com/7700'"
    expect 0 stored olga red raise --scope everything --reason 'a drill'
    expect 2 'The organism is stopped' play upgrade --limit olga -e redlatch_release=none
    await true ask '.outbox.open == [] and (.latches[0].acknowledged_at | type) == "string"' red show
}
