#!/usr/bin/env bash
# The Ansible collection founds, grows, upgrades and repairs an organism on Debian servers: real packages, units, firewalls and ssh.
# Needs root, `redlatch` and `gitea` in PATH, and what deploy/prerequisites.sh and deploy/testing/interop.sh install.
# Arguments choose the parts that run after the servers have booted.
set -euo pipefail
here="$(realpath "$(dirname "${BASH_SOURCE[0]}")")"
if [ "$(id -u)" -ne 0 ]; then
    . "$here/../../deploy/env.sh"
    redlatch_not_checked 'servers: NOT checked, because only root can boot a server'
    exit
fi

# The test has its own processes, mounts and network, which all end with it.
if [ $$ -ne 1 ]; then
    work="$(mktemp -d -p /var/tmp)" CGROUPS=
    trap 'find $CGROUPS -depth -type d -delete; rm -rf "$work"' EXIT
    for it in /sys/fs/cgroup{,/unified,/systemd}; do
        if [ -e "$it/cgroup.procs" ]; then CGROUPS+=" $it/redlatch-test-$$" && mkdir "$it/redlatch-test-$$"; fi
    done
    [ -n "$CGROUPS" ] || { trap - EXIT && rmdir "$work" && echo 'servers: systemd needs cgroups' >&2 && exit 2; }
    export work CGROUPS
    unshare --pid --kill-child --mount-proc --net "$0" "$@" </dev/null
    exit
fi
cd "$work"
export HOME="$work" GIT_CONFIG_NOSYSTEM=1 PATH="$PATH:/usr/sbin:$AGENT_CLIENTS/node_modules/.bin" LC_ALL=C.UTF-8
export ANSIBLE_COLLECTIONS_PATH="$work/tool/usr/share/ansible/collections" ANSIBLE_HOME="$work/.ansible"
export ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3 ANSIBLE_DISPLAY_SKIPPED_HOSTS=false
unset {http,https}_proxy {HTTP,HTTPS}_PROXY

fail() {
    echo "servers: $*" >&2
    tail -n 60 "$work"/{answer,play.log} >&2 || true
    exit 1
}
. "$here/shared/forge.sh"
for file in "$here"/servers/*.sh; do . "$file"; done

prettier --check --log-level warn --print-width 120 "$here/servers"
cp "$here/servers/person.mts" . && ln -s "$AGENT_CLIENTS/node_modules" .
tsc --strict --noUnusedLocals --skipLibCheck --module nodenext --target es2022 --types node person.mts

create_network
start_forge 10.77.0.40 443 https://git.example.com
power_on a b c d e f g
on build grep -qw memory /sys/fs/cgroup/cgroup.controllers ||
    echo "servers: without the controllers of cgroup v2, NOT tried: the units' weights, and a job's limits of memory, processor and tasks"
prepare_people
parts=(refuses_bad_hosts founds lands_by_a_comment is_monitored changes_nothing replaces_a_node upgrades
    returns_after_a_power_cut)
for part in "${@:-${parts[@]}}"; do
    "$part"
    echo "servers: $part ($SECONDS s)"
done
