# Debian servers with systemd as process 1 and sshd, on one bridge. The test's own network has the people's machines,
# the resolver and the forge.

# The end of each server's address, and its names.
declare -A servers=([a]='11 n1 v1' [b]='12 n2 v2' [c]='13 n3 v3' [d]='14 v4' [e]='15 sentinel' [f]='16 actuator'
    [g]='17 build' [h]='18 n4')

create_network() {
    local server end names name
    mount -t tmpfs none /run
    ip link set lo up
    ip link add bridge0 address 02:00:00:00:00:01 up type bridge
    ip address add 10.77.0.50/24 dev bridge0
    ip address add 10.77.0.40/24 dev bridge0
    echo 0 >/proc/sys/net/ipv4/ip_unprivileged_port_start
    printf '%s\n' '127.0.0.1 localhost' '10.77.0.40 git.example.com' >hosts
    for server in "${!servers[@]}"; do
        read -r end names <<<"${servers[$server]}"
        for name in $names; do echo "10.77.0.$end $name.example.com" >>hosts; done
    done
    mount --bind hosts /etc/hosts
    start dns.log dnsmasq --no-daemon --user=root --no-resolv --local=/#/
    ssh-keygen -q -t ed25519 -N '' -f ssh.key
    echo "* $(cat "$DEBIAN_TREE/etc/ssh/ssh_host_ed25519_key.pub")" >known_hosts
    printf '%s\n' "IdentityFile $work/ssh.key" "UserKnownHostsFile $work/known_hosts" 'BatchMode yes' 'ConnectTimeout 30' \
        'KexAlgorithms curve25519-sha256' 'Ciphers aes128-gcm@openssh.com' 'ControlMaster auto' 'ControlPersist 600' \
        'ControlPath /run/ssh-%h' >ssh.config
    export ANSIBLE_SSH_ARGS="-F $work/ssh.config"
}

mount_disk() { mount -t overlay overlay -o "lowerdir=$DEBIAN_TREE,upperdir=$1/changes,workdir=$1/scratch" "$1/top"; }

create_server() {
    local disk="$work/servers/$1"
    local top="$disk/top"
    mkdir -p "$disk"/{changes,scratch,top}
    mount_disk "$disk"
    # A store refuses an overlay.
    cp -a "$top/var/lib" "$disk/lib"
    rm -f "$top"/etc/{machine-id,resolv.conf,apt/sources.list}
    systemd-id128 new >"$top/etc/machine-id"
    echo "$1" >"$top/etc/hostname"
    echo "127.0.0.1 localhost $1" >"$top/etc/hosts"
    echo 'nameserver 10.77.0.40' >"$top/etc/resolv.conf"
    # Each git command would read all public authorities.
    rm "$top"/etc/ssl/certs/*
    cat "$work/ca.pem" >"$top/etc/ssl/certs/ca-certificates.crt"
    cp "$work/ssh.key.pub" "$top/etc/ssh/operator.pub"
    echo 'AuthorizedKeysFile /etc/ssh/operator.pub' >"$top/etc/ssh/sshd_config.d/operator.conf"
    # A container has /proc/sys read-only, and the runner's sandbox needs one folder of it.
    install -m 755 /dev/stdin "$top/etc/rc.local" <<'END'
#!/bin/sh
mount --bind /proc/sys/user /proc/sys/user && mount -o remount,bind,rw /proc/sys/user
END
    install -D -m 644 /dev/stdin "$top/etc/systemd/system/rc-local.service.d/early.conf" \
        <<<$'[Unit]\nBefore=redlatch-runner.service redlatch-runner@r1.service redlatch-runner@r2.service'
}

# Runs a server until its power is cut. Each boot has a new network, so no firewall rule survives in memory.
run_server() {
    local group disk="$work/servers/$1" network="$1$BASHPID" end="${servers[$1]%% *}"
    ip netns add "$network"
    ip link add name "to-$1" up master bridge0 type veth peer name eth0 address "02:00:00:00:00:$end" netns "$network"
    ip -n "$network" -batch - <<<"address add 10.77.0.$end/24 dev eth0"$'\nlink set eth0 up\nlink set lo up'
    for group in $CGROUPS; do mkdir "$group/$network" && echo "$BASHPID" >"$group/$network/cgroup.procs"; done
    echo "$BASHPID" >"$disk/pid"
    SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 exec systemd-nspawn --quiet --boot --directory "$disk/top" --machine "$1" \
        --register=no --keep-unit --network-namespace-path="/run/netns/$network" --resolv-conf=off --timezone=off \
        --capability=CAP_NET_ADMIN --console=pipe --link-journal=no --bind "$disk/lib:/var/lib"
}

# on NAME COMMAND
on() { ssh -F "$work/ssh.config" "$1.example.com" "${@:2}"; }

power_on() {
    local server
    for server; do
        [ -d "$work/servers/$server" ] || create_server "$server"
        start "servers/$server/console.log" run_server "$server"
    done
    for server; do await booted on "${servers[$server]##* }" echo booted; done
}

# The end of process 1 kills every process of a server.
power_off() {
    local server name
    for server; do
        ip link delete "to-$server"
        pkill -KILL --parent "$(cat "$work/servers/$server/pid")"
        for name in ${servers[$server]#* }; do on "$name" -O exit 2>/dev/null || true; done
    done
    for server; do tail --pid "$(cat "$work/servers/$server/pid")" --sleep-interval 0.1 -f /dev/null; done
}

# Exchanges the disks of stopped servers with those in the folder `burnt`. A server without a disk gets an empty one.
swap_disks() {
    local server
    mkdir -p "$work/burnt"
    for server; do
        umount "$work/servers/$server/top"
        mv "$work/servers/$server" "$work/burnt/next"
        if [ -d "$work/burnt/$server" ]; then mv "$work/burnt/$server" "$work/servers" && mount_disk "$work/servers/$server"; fi
        mv "$work/burnt/next" "$work/burnt/$server"
    done
}

# Puts empty servers in the place of these.
burn() {
    power_off "$@"
    rm -rf "${@/#/$work/burnt/}"
    swap_disks "$@"
    power_on "$@"
}
