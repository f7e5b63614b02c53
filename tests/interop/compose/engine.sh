# A podman of the test's own, and the image. No registry is reachable, so the two base images are stand-ins.
# compose.sh sets the variables.
# shellcheck shell=bash disable=SC2154

compose() { docker-compose --host unix:///run/podman.sock --project-directory "$work/trial" "$@"; }
passes() { "$@" >"$work/answer" 2>&1 || fail "$*: exit code $?"; }

starts_podman() {
    local folder
    # The machine's own containers stay out of reach.
    mkdir -p containers trial /var/lib/containers
    mount --bind containers /var/lib/containers
    for folder in /run /dev/shm; do mount -t tmpfs none "$folder"; done
    ip link set lo up
    ip address add 10.77.0.40/32 dev lo
    echo 'nameserver 127.0.0.1' >resolv.conf
    [ ! -e /etc/resolv.conf ] || mount --bind resolv.conf /etc/resolv.conf
    export CONTAINERS_CONF="$work/containers.conf" CONTAINERS_STORAGE_CONF="$work/storage.conf"
    printf '%s\n' '[storage]' 'driver = "overlay"' 'runroot = "/run/containers"' 'graphroot = "/var/lib/containers/storage"' >storage.conf
    cat >containers.conf <<END
[containers]
log_driver = "k8s-file"
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
[network]
network_backend = "netavark"
network_config_dir = "$work/networks"
END
    start podman.log podman system service --time 0 unix:///run/podman.sock
    await OK curl --silent --unix-socket /run/podman.sock http://localhost/_ping
    export OWNER=1000:1000 UNMASK=unmask=ALL
    cp "$here/../../deploy/container/compose.yaml" trial
    compose config --format json | jq '{services: .services | map_values({cgroup_parent: "/\(env.CGROUP)"})}' >override
    mv override trial/compose.override.yaml
}

# The stand-in is a Debian that has git and bubblewrap already. Its `cargo` delivers the programs under test.
builds_the_image() {
    local program
    mkdir -p source/{deploy,programs} stand-in/usr/local/bin
    cp "$here/../../LICENSE" source
    install -D -t source/deploy/container "$here"/../../deploy/container/{Containerfile,seat}
    for program in redlatch{,-node,-verifier,-sentinel,-actuator,-runner,-brain}; do
        strip -o "source/programs/$program" "$(command -v "$program")"
    done
    ln -s /bin/true stand-in/usr/local/bin/apt-get
    install /dev/stdin stand-in/usr/local/bin/cargo <<'END'
#!/bin/sh -e
mkdir -p /target/release
for word; do case "$word" in redlatch*) cp "programs/$word" /target/release ;; esac; done
END
    tar -cf stand-in.tar --exclude={./usr/share/{doc,locale,man},./var/cache} -C "$DEBIAN_TREE" . -C "$work/stand-in" usr/local/bin/{apt-get,cargo}
    passes podman import --change 'ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin' stand-in.tar stand-in
    awk '$1 == "FROM" { print $2 }' source/deploy/container/Containerfile | xargs podman tag stand-in
    passes podman build --pull-never --layers=false --network none --cgroup-parent "/$CGROUP" \
        -f source/deploy/container/Containerfile -t redlatch source
    rm -r source stand-in.tar
}
