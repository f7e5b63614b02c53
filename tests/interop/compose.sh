#!/usr/bin/env bash
# Builds the image and follows "Try it with Compose" of docs/operate/containers.md, with Debian's podman and runc.
# Needs root, `redlatch` and `gitea` in PATH, and what deploy/prerequisites.sh and deploy/testing/interop.sh install.
set -euo pipefail
here="$(realpath "$(dirname "${BASH_SOURCE[0]}")")"
PATH="$PATH:/usr/sbin"

# The test has its own processes, mounts, network and cgroups, which all end with it.
if [ $$ -ne 1 ]; then
    . "$here/../../deploy/env.sh"
    if [ "$(id -u)" -ne 0 ]; then
        redlatch_not_checked 'compose: NOT checked, because only root can start the containers'
        exit
    fi
    packages=(podman runc netavark aardvark-dns catatonit iptables)
    if [ "$(dpkg --status "${packages[@]}" 2>/dev/null | grep -c 'ok installed$')" != "${#packages[@]}" ]; then
        apt-get update --quiet=2
        DEBIAN_FRONTEND=noninteractive apt-get install --quiet=2 --no-install-recommends -o DPkg::Lock::Timeout=300 "${packages[@]}"
    fi
    redlatch_need docker-compose=5.5.1
    work="$(mktemp -d -p /var/tmp)" CGROUP="redlatch-compose-$$"
    trap 'find /sys/fs/cgroup/{,*/}"$CGROUP" -depth -type d -delete 2>/dev/null || true; rm -rf "$work"' EXIT
    export work CGROUP
    unshare --pid --kill-child --mount-proc --net --ipc "$0" </dev/null
    exit
fi
cd "$work"
export HOME="$work" GIT_CONFIG_NOSYSTEM=1 PATH="$PATH:$AGENT_CLIENTS/node_modules/.bin"
unset {http,https}_proxy {HTTP,HTTPS}_PROXY

fail() {
    echo "compose: $*" >&2
    tail -n 60 "$work/answer" >&2 || true
    compose logs --tail 4 >&2 || true
    exit 1
}
. "$here/shared/forge.sh"
. "$here/compose/engine.sh"
. "$here/compose/trial.sh"

for part in starts_podman builds_the_image enrols founds lands stops_and_remembers; do
    "$part"
    echo "compose: $part ($SECONDS s)"
done
