# The life of an organism on one server. Each part continues from the previous one.
# shellcheck shell=bash disable=SC2154 # one-server.sh and its other parts set the variables.

# This is the only command between the installed packages and the first landing.
founds() {
    local job keyboard person link
    install_packages
    on ci systemd-run --quiet --unit busy --socket-property ListenStream=127.0.0.1:7531 true
    expect 2 'cannot use port 7531' server found
    on ci systemctl stop busy.socket
    rm -f keyboard && mkfifo keyboard
    server found --name ci.example.com --repository "$url" --forge gitea --person anna --person ben --exempt '**' \
        --agent "robin=$(api agent GET user | jq .id)" --notify https://git.example.com:8443/ \
        >media/a/root.key 2>play.log <keyboard &
    job=$!
    exec {keyboard}>keyboard
    { cat relay.token admin.token && echo found; } >&"$keyboard"
    for person in anna ben; do
        link="$(printed $job play.log "invitation for $person: \K\S+")"
        phone $person join "$link" >&"$keyboard"
    done
    echo saved >&"$keyboard"
    exec {keyboard}>&-
    wait $job || fail 'the founding has failed'
    said "ready: $site"
    chmod 600 media/a/root.key
}

# No agent has the account that asks, so both persons must approve. The check fails if it can read a listed secret.
lands_from_phones() {
    local number
    on ci "grep -rlsF -D skip -e 'PRIVATE KEY-----' -f - /etc/redlatch /etc/letsencrypt /var/lib/redlatch* /run/credentials;
        find /etc/redlatch -name '*.key' -o -name '*.secret'" <relay.token | sort -u >clone/secrets
    expect 0 anna.key cat clone/secrets
    number="$(cd clone && request first)"
    api team POST "./issues/$number/comments" "{\"body\":\"/land $(head_of first)\"}" >/dev/null
    approve_next 'anna ben' 'one server' /etc/redlatch/server/relay.token
    await "$(head_of first)" last_merged
    await '"merged":true' api agent GET "./pulls/$number"
    expect 0 '(one server)' operator status
    on ci cat /etc/redlatch/operator/trust-policy.txt >trust-policy.txt
}

# readable_by ACCOUNT: prints the secrets that this account can read.
readable_by() {
    on ci "runuser -u $1 -- sh -c 'while read -r it; do test ! -r \$it || echo \$it; done'" <clone/secrets
}

# Searches all that the server has written for the root key, as text and as bytes, and for the administrator's token.
has_stored_no_root_key() {
    python3 - servers/o/{changes,lib} <<'END' || fail 'the server has stored a secret that it must forget'
import base64, pathlib, sys

text = pathlib.Path("media/a/root.key").read_bytes().splitlines()[1]
seed = base64.b64decode(text)[16:48]
secrets = [text, seed, seed.hex().encode(), pathlib.Path("team.token").read_bytes().strip()]
for path in (it for top in sys.argv[1:] for it in pathlib.Path(top).rglob("*")):
    try:
        content = path.read_bytes() if not path.is_symlink() and path.is_file() else b""
    except FileNotFoundError:
        continue
    assert not any(it in content for it in secrets), path
END
}

hides_its_keys() {
    on ci useradd robin
    same "$(readable_by root)" "$(cat clone/secrets)" 'what root can read'
    same "$(readable_by robin)" '' "what an agent's account can read"
    same "$(readable_by redlatch-runner-r1 | grep -v 'runner.r1')" '' 'what a runner can read of other parties'
    same "$(on ci "ps -eo user:40,comm" | awk '$1 != "root" && $2 ~ /^redlatch/ && !seen[$1]++' | wc -l)" 14 'the accounts of services'
    has_stored_no_root_key
}

invites() {
    local link job code
    link="$(on ci redlatch -o json invite agent sam 2>answer | jq -r .link)"
    SSL_CERT_FILE="$work/ca.pem" as sam redlatch join "$link" >play.log 2>&1 &
    job=$!
    code="$(printed $job play.log 'code of agent/sam: \K\w{4}( \w{4}){5}')"
    approve_next ben "$code"
    wait $job || fail 'Sam has not joined'
    ! SSL_CERT_FILE="$work/ca.pem" as second redlatch join "$link" >play.log 2>&1 || fail 'a link has worked twice'
    said 'already used'

    code="$(phone cleo join "$(on ci redlatch -o json invite person cleo 2>answer | jq -r .link)")"
    approve_next anna "$code"
    await in_force operator -o json intent show "$(basename "$(tail -n 1 approved)")"
}

backup_warning() { operator status 2>&1 | grep 'no backup has left' || echo 'no warning'; }

runs_again() {
    await 'no backup has left' backup_warning
    # shellcheck disable=SC2016 # The server expands it.
    expect 0 "ready: $site" server found --backup-command 'cp -rT "$1" /mnt/backup'
    ! grep -q 'PRIVATE KEY' answer || fail 'the repeat has handed out a key'
    await 'no warning' backup_warning
}

console_run() { on ci systemctl show --value --property InvocationID redlatch-console; }
served_serial() { openssl s_client -connect ci.example.com:443 </dev/null 2>/dev/null | openssl x509 -noout -serial; }

# The file changes, and no program tells the console.
serves_a_renewed_certificate() {
    local run
    run="$(console_run)"
    expect 0 enabled on ci systemctl is-enabled redlatch-console-renew.timer
    on ci systemctl start redlatch-console-renew
    same "$(console_run)" "$run" "the console's run, with the same certificate"
    issue_certificate
    on ci 'cat >renewed.pem && mv renewed.pem /etc/letsencrypt/live/ci.example.com/fullchain.pem' <fullchain.pem
    on ci systemctl start redlatch-console-renew
    await "$(openssl x509 -in fullchain.pem -noout -serial)" served_serial
}

# Follows docs/runbook/emergency-fix.md.
ends_an_emergency() {
    on ci systemctl stop redlatch-relay
    api team DELETE './branch_protections/main%2A%2A'
    (cd clone && commit hotfix && git push --quiet origin HEAD:main 2>"$work/answer")
    on ci systemctl start redlatch-relay
    await 'OPEN  ' operator status
    server repair <admin.token >play.log 2>&1 &
    approving $!
    said hotfix && said "ready: $site"
    (cd clone && commit late && expect 1 'protected branch' git push origin HEAD:main)
    await green ask .state status
}

# Before the second upgrade is approved, the server reboots with its packages.
upgrades() {
    local builds
    for builds in 2 3; do
        rm -r packages && package packages "180000000$builds"
        install_packages
        if [ "$builds" = 3 ]; then
            power_off o && power_on o
            await 'UNLISTED BUILD' operator status
        fi
        server found >play.log 2>&1 &
        approving $!
        said 'approve the new builds' && said "ready: $site"
        same "$(ask '[.node_builds, .verifier_builds | length] | tostring' upgrade check)" "[$builds,$builds]" 'the lists of builds'
        same "$(ask '.unlisted_builds | length' status)" 0 'the unlisted builds'
    done
}

reboots_while_stopped() {
    expect 2 'backup of this server has these keys' on ci redlatch key seal --pcrs 7 --folder /etc/redlatch/sentinel@sentinel
    phone cleo stop "$site" 'a drill'
    await true ask '.outbox.open == [] and (.latches[0].acknowledged_at | type) == "string"' red show
    power_off o && power_on o
    await 'a drill' operator red show
    await true ask .stop_path_proven status
    phone ben reset "$site/stops" 'the drill is over'
    approve_next anna 'the drill is over'
    await green ask .state status
    on ci systemctl start redlatch-backup-copy
    lands_and_passes_an_audit rebooted
}

# The backup lacks the last landing.
is_restored() {
    on ci tar -cC /mnt backup >backup.tar
    ! grep -qaF -e 'PRIVATE KEY' -f relay.token backup.tar || fail 'the backup has a readable secret'
    expect 0 removed server remove --keep-protection --yes
    same "$(on ci 'pgrep -l redlatch; find /etc/redlatch /etc/systemd -path "*redlatch*" ! -type d')" '' 'what the removal leaves'
    burn o
    install_packages
    on ci tar -x <backup.tar
    { cat media/a/root.key relay.token && echo sign && cat admin.token; } | server restore backup >play.log 2>&1 &
    approving $!
    said "ready: $site"
    has_stored_no_root_key
    lands_and_passes_an_audit restored
}
