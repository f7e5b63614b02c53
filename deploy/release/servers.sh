#!/usr/bin/env bash
# Founds a production organism on seven servers with release 1.1.0 or a later one. While pull requests land, today's
# playbook upgrades it, and the operator raises its level. Needs what tests/interop/servers.sh needs.
#
#   deploy/testing/interop.sh deploy/release/servers.sh OLD NEW      two folders with the packages of redlatch
# shellcheck source=/dev/null disable=SC2154 # The files of tests/interop set the variables.
set -euo pipefail
old="$(realpath -e "${1:?name the folder with the older packages}")"
new="$(realpath -e "${2:?name the folder with the newer packages}")"
here="$(realpath "$(dirname "${BASH_SOURCE[0]}")/../../tests/interop")"
. "$here/shared/namespaces.sh"
for file in "$here"/servers/*.sh; do . "$file"; done

# Gives Olga and the persons the tool and the playbooks of these packages.
use_packages() {
    rm -rf tool packages
    cp -r "$1" packages
    dpkg-deb --extract packages/redlatch_*.deb tool
}

start_console() {
    rm -f console.log
    start console.log as anna redlatch --config anna/redlatch/client.toml console --repository "demo=$url"
    console="${groups[-1]}"
}

founds_with_the_old_release() {
    local fingerprint person job
    use_packages "$old"
    cp tool/usr/share/doc/redlatch/examples/inventory.yml .
    # Only Anna runs a console, and an unmapped account would need Ben too.
    sed -i "s/{others: guest}/{others: guest, account: $(api agent GET user | jq .id)=guest}/" inventory.yml
    enrol_person anna && enrol_person ben
    expect 0 'servers: at least 7' play found
    fingerprint="$(unshare --net redlatch -o json found sign public/founding.toml --root media/a --root media/b \
        --out public/acme.bundle --yes 2>answer | jq -r '.fingerprint | gsub(" "; "")')"
    play found -e "redlatch_fingerprint=$fingerprint" >/dev/null &
    job=$!
    for person in anna ben; do
        until as $person redlatch install public/acme.bundle --folder $person/redlatch --agree --fingerprint "$fingerprint"; do
            kill -0 $job || break
            sleep 2
        done >answer 2>&1
    done
    start_console
    approving $job
}

# during_landings COMMAND...: Anna approves, and a pull request lands before and after the command. The command
# must not use `expect`, because the approvals write the same file meanwhile.
during_landings() {
    touch streaming
    {
        { stream && echo ended; } >stream.log 2>&1 &
        next_landing
        "$@"
        next_landing
        echo last >streaming
        await ended cat stream.log
    } &
    BUTTON_TIMEOUT_MS=15000 approving $!
    rm streaming
}

landed() { git -C auditor fetch --quiet "$url" main && git -C auditor rev-list --first-parent --count FETCH_HEAD; }

upgrade_by_playbook() {
    local upgrade=(play upgrade -e redlatch_release=none) draft before
    if "${upgrade[@]}" >/dev/null; then fail 'the play has not waited for the root'; fi
    said 'No server has changed'
    draft="$(echo public/builds-*.toml)"
    unshare --net redlatch root sign "$draft" --key media/a/root.key --out "${draft%toml}act" --yes >signed.log 2>&1 ||
        fail 'the root cannot sign the list of builds'
    before="$(landed)"
    "${upgrade[@]}" >/dev/null || fail 'the upgrade has failed'
    [ "$(landed)" -gt "$before" ] || fail 'nothing has landed during the upgrade'
    echo "servers: $(($(landed) - before)) landings while the play restarted $(changed_by 'Restart the process' | xargs)"
}

upgrades_under_landings() {
    use_packages "$new"
    during_landings upgrade_by_playbook
    kill -- "$console"
    start_console
}

backs_up() {
    rm -rf backups
    play backup >/dev/null || fail 'the backup has failed'
    redlatch snapshot verify backups/acme >verified.log 2>&1 || fail 'the backup does not verify'
}

# The raise changes nothing if both builds have the same level.
raise_level() {
    local level
    olga upgrade check
    level="$(ask .supported_level upgrade check)"
    backs_up
    olga raise-level
    await "$level" ask .feature_level status
    echo "servers: the organism has level $level"
}

raises_the_level_under_landings() {
    during_landings raise_level
    backs_up
    same "$(ask '[.state, (.unlisted_builds | length)] | tostring' status)" '["green",0]' 'the state and the unlisted builds'
}

install_person "$here/servers/person.mts"
create_network
start_forge 10.77.0.40 443 https://git.example.com
power_on a b c d e f g
prepare_people
git init --quiet auditor
PATH="$work/tool/usr/bin:$PATH"
for part in founds_with_the_old_release upgrades_under_landings raises_the_level_under_landings; do
    "$part"
    echo "servers: $part ($SECONDS s)"
done
