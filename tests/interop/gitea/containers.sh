# A runner, a relay and an effector join as in docs/operate/containers.md, through the start script of the image.
seat_script="$(realpath "$(dirname "${BASH_SOURCE[0]}")/../../../deploy/container/seat")"

# seat POD ARGUMENT...: has the account and the folders of a pod, and the programs and the network of this machine.
seat() {
    local pod="$work/pods/$1" system=() path
    mkdir -p "$pod"/{etc,data,tmp}
    for path in /usr /bin /lib /lib64 /etc/{alternatives,ssl}; do system+=(--ro-bind-try "$path" "$path"); done
    bwrap --unshare-user --uid 10001 --gid 10001 --cap-drop ALL "${system[@]}" --dev /dev --bind /proc /proc \
        --ro-bind "$(dirname "$(command -v redlatch)")" /programs --ro-bind "$seat_script" /seat --ro-bind "$work/ca.pem" /ca.pem \
        --bind "$pod/etc" /etc/redlatch --bind "$pod/data" /var/lib/redlatch --bind "$pod/tmp" /tmp --remount-ro / \
        --chdir /etc/redlatch env -i HOME=/var/lib/redlatch PATH=/programs:/usr/local/bin:/usr/bin:/bin bash /seat "${@:2}"
}

# admit_pod ROLE POD OPTION...: sets `installing` to the command that installs the admission.
admit_pod() {
    local files="$work/pods/$2/etc/$2"
    expect 0 "$2.enrol" seat "$2" enrol "$1" "$2"
    expect 2 'no configuration' seat "$2" run
    start "$2.admitting" redlatch --as operator admit "$files.enrol" --out "$files.admission" "${@:3}"
    approve_the_intent_in "$2.admitting" "$2"
    await 'next: send' cat "$work/$2.admitting"
    installing=(seat "$2" install "$2.admission" --fingerprint "$(sed -n 's/^fingerprint *//p' "$work/$2.admitting")")
}

probe() { if seat "$1" alive && seat "$1" ready; then echo 'probes pass'; else tail "$work/$1.log"; fi; }

services_run_as_in_pods() {
    local url="$origin/team/shop.git" installing pod
    # The services have fixed ports, so each run takes a loopback address of its own.
    local address="127.$((1 + $$ / 65536)).$(($$ / 256 % 256)).$(($$ % 256))"
    cd "$work"
    [ "$(json '.grounds | length' --as operator governance)" = 0 ] || await in_force decided reset --cause test
    api team POST user/repos '{"name":"shop","auto_init":true,"private":true}' >answer
    api team PUT repos/team/shop/collaborators/agent '{"permission":"write"}'

    admit_pod runner build --repository demo
    cp agent.token pods/build/etc
    expect 0 runner.toml "${installing[@]}" --repository "demo=$origin/team/demo.git" --token-file agent.token --authority /ca.pem

    admit_pod gate shop-gate --repository "shop=$url" --for agent --for build --protect main --check 'ls && test ! -e /etc/redlatch' \
        --exempt '**'
    cp relay.token pods/shop-gate/etc && cp team.token pods/shop-gate/tmp
    expect 0 gate.toml "${installing[@]}" --connect "$url" -- --forge gitea --yes --authority /ca.pem \
        --token-file relay.token --admin-token-file /tmp/team.token

    admit_pod effector deployer --realm "ops=$address:7810" --for agent
    echo 'actions.account = { about = "Names its account.", resource = "calls/account", command = ["id"] }' >pods/deployer/tmp/id.toml
    expect 0 effector.toml "${installing[@]}" --listen "$address" --action /tmp/id.toml

    sed -i "/^diagnostics/s/127.0.0.1/$address/" pods/*/etc/{runner,gate}.toml
    # A restart of a pod empties /tmp.
    rm -r pods/*/tmp
    for pod in build shop-gate deployer; do
        expect 1 refused seat "$pod" alive
        start "$pod.log" seat "$pod" run
    done
    for pod in build shop-gate deployer; do await 'probes pass' probe "$pod"; done
    git clone --quiet "$url" shop
    cd shop
    commit sound
    await shop-gate json .carriers queue
    start shop.landing redlatch land --verbose --ask --wait 600
    approve_the_intent_in shop.landing shop
    await "$(git rev-parse HEAD)" head_of main
    await 'check test: passed' cat "$work/shop.landing"
    start calling redlatch effect call account
    approve_the_intent_in calling account
    await uid=10001 cat "$work/calling"
    cd ../clone
}
