#!/usr/bin/env bash
# The Ansible collection founds, grows, upgrades and repairs an organism on Debian servers: real packages, units, firewalls and ssh.
# Needs root, `redlatch` and `gitea` in PATH, and what deploy/prerequisites.sh and deploy/testing/interop.sh install.
# Arguments choose the parts that run after the servers have booted.
set -euo pipefail
here="$(realpath "$(dirname "${BASH_SOURCE[0]}")")"
. "$here/shared/namespaces.sh"
for file in "$here"/servers/*.sh; do . "$file"; done

install_person "$here/servers/person.mts"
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
