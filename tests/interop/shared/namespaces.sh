# The start of a suite that boots servers. The suite runs again in namespaces of its own, in the folder `work`.
# shellcheck shell=bash source=/dev/null disable=SC2154 # The suite sets `here`.

suite="$(basename "$0" .sh)"
if [ "$(id -u)" -ne 0 ]; then
    . "$here/../../deploy/env.sh"
    redlatch_not_checked "$suite: NOT checked, because only root can boot a server"
    exit
fi

# The test has its own processes, mounts and network, which all end with it.
if [ $$ -ne 1 ]; then
    work="$(mktemp -d -p /var/tmp)" CGROUPS=
    trap 'find $CGROUPS -depth -type d -delete; rm -rf "$work"' EXIT
    for it in /sys/fs/cgroup{,/unified,/systemd}; do
        if [ -e "$it/cgroup.procs" ]; then CGROUPS+=" $it/redlatch-test-$$" && mkdir "$it/redlatch-test-$$"; fi
    done
    [ -n "$CGROUPS" ] || { trap - EXIT && rmdir "$work" && echo "$suite: systemd needs cgroups" >&2 && exit 2; }
    export work CGROUPS
    unshare --pid --kill-child --mount-proc --net "$0" "$@" </dev/null
    exit
fi
cd "$work" || exit
export HOME="$work" GIT_CONFIG_NOSYSTEM=1 PATH="$PATH:/usr/sbin:$AGENT_CLIENTS/node_modules/.bin" LC_ALL=C.UTF-8
export ANSIBLE_COLLECTIONS_PATH="$work/tool/usr/share/ansible/collections" ANSIBLE_HOME="$work/.ansible"
export ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3 ANSIBLE_DISPLAY_SKIPPED_HOSTS=false
unset {http,https}_proxy {HTTP,HTTPS}_PROXY

fail() {
    echo "$suite: $*" >&2
    tail -n 60 "$work"/{answer,play.log} >&2 || true
    exit 1
}
. "$here/shared/forge.sh"

# install_person FILE: copies a browser's script into this folder, and checks it.
install_person() {
    prettier --check --log-level warn --print-width 120 "$1"
    cp "$1" "$here/shared/tsconfig.json" . && ln -sf "$AGENT_CLIENTS/node_modules" .
    tsc
}
