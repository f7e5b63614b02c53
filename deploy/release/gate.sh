#!/usr/bin/env bash
# The gates of brief.toml. `static` and `tests` build the commit. The others put the packages of $REDLATCH_ARTIFACTS into
# a temporary folder, and run only their programs, on a development organism of their own. `demo` and `interop` start
# a runner, whose sandbox cannot start inside another, so deploy/release.sh runs these two itself.
#
#   deploy/release/gate.sh baseline | static | tests | truth | demo [OPTION] | chaos | brain | interop TEST | units | rehearsal
set -Eeuo pipefail
candidate="${REDLATCH_ARTIFACTS:?name the folder with the files of the candidate}"
toolchains="$PATH"
. "$(dirname "${BASH_SOURCE[0]}")/organism.sh"

# The folder has no database of the system's packages, so dpkg cannot check dependencies.
in_root() {
    mkdir -p "$root"/var/lib/dpkg/{info,updates}
    dpkg --root="$root" --log=/dev/null --force-not-root,depends,script-chrootless,unsafe-io "$@" >dpkg.log 2>&1 ||
        { cat dpkg.log && false; }
}

unpack() {
    in_root --unpack "$1"/*.deb
    echo "packages $(dpkg-deb --field "$1"/redlatch_*.deb Version)"
}

# `gate attest` needs a sandbox, which cannot start inside the runner's. `chaos --observe` lands an empty commit without
# one. Its verdict on so short a run is `incomplete`, so only the branch counts.
land_once() {
    local before
    before="$(git -C "$repo" for-each-ref refs/heads/main)"
    tool chaos --observe --repo "$repo" --branch main --minutes 0 --out "$(mktemp -d)/report" || true
    [ "$(git -C "$repo" for-each-ref refs/heads/main)" != "$before" ]
}
land() {
    eventually land_once
    echo "landed $1"
}

await_installed_build() {
    eventually has_status "[.nodes[].build_id] | unique == [\"$(sha256sum <"$root/usr/bin/redlatch-node" | cut -c-64)\"]"
}

gate_baseline() {
    # systemd-sysusers would create these files for root alone.
    mkdir -p "$root/etc"
    touch "$root"/etc/{shadow,gshadow}
    in_root --install "$candidate"/*.deb
    for it in node verifier sentinel actuator runner brain; do
        grep "^redlatch-$it:" "$root/etc/passwd"
        "redlatch-$it" --version
    done
    redlatch receipt verify --policy "$source"/tests/frozen/receipt-production.{policy,tlog-proof}
    tar --extract --file "$source/tests/released/7760cd70/missions.tar.gz"
    redlatch snapshot verify backup
}

unpack_previous() {
    mkdir previous
    tar --extract --directory previous --file "$candidate/previous.tar"
    unpack previous
}

with_cargo() {
    # Only their owner can read some files of unpacked crates, and the sandbox may be another user. So cargo unpacks again.
    mkdir -p cargo/registry
    ln -s "${CARGO_HOME:?name the folder in which cargo has fetched the crates}"/registry/{cache,index} cargo/registry
    PATH="$toolchains" CARGO_HOME="$work/cargo" CARGO_NET_OFFLINE=true "$@"
}

# Clippy links nothing, so RocksDB need not be compiled.
gate_static() { ROCKSDB_LIB_DIR="$work" with_cargo "$source/deploy/lint/check.sh" fmt clippy clippy-sim; }

# The other tests start sandboxes of their own, and the programs of all tests do not fit on the sandbox's disk.
gate_tests() {
    with_cargo env --chdir="$source" RUSTC_WRAPPER="$source/deploy/compiler/quick-tests" \
        cargo test --locked --quiet --no-fail-fast --package=redlatch-{types,journal,ballot,watch}
}

# The runner's PATH must name the folder with the clones of clones.txt, because the sandbox shows only such folders.
gate_brain() {
    local folder url commit clones=()
    folder="$(tr : '\n' <<<"$toolchains" | grep '/pinned-clones$')"
    while read -r url commit; do
        # Git refuses a clone of another user, and the sandbox may be one.
        cp -r "$folder/${url##*/}" .
        clones+=("${url##*/}@$commit")
    done < <(grep -v '^#' "$source/deploy/release/clones.txt")
    unpack_previous
    redlatch -o json brain bench "${clones[@]}" >previous.json
    unpack "$candidate"
    redlatch -o json brain bench "${clones[@]}" --against previous.json >brain.json
    jq -r '.gates[] | "\(.measure): \(.measured); target: \(.target); met: \(.met)"' brain.json
    jq '[.gates[] | select(.target == "no significant loss")]' brain.json >losses.json
    holds 'length > 0 and all(.met)' losses.json
}

# Runs a test of tests/interop. PATH must lead to the clients that deploy/testing/interop.sh installs.
gate_interop() {
    unpack "$candidate"
    local program
    program="$(PATH="$toolchains" command -v schemathesis)"
    # The tests write caches beside the clients, and a toolchain is read-only.
    mkdir clients
    ln -s "${program%/bin/*}"/{bin,node_modules} clients
    # Debian's script that starts Chromium needs a folder of /etc that the sandbox hides.
    AGENT_CLIENTS="$work/clients" PATH="/usr/lib/chromium:$PATH" "$source/tests/interop/$1.sh"
}

gate_units() {
    unpack "$candidate"
    CI=true "$source/deploy/check-packages.sh" "$root/usr/bin" "$candidate"
}

gate_truth() {
    unpack "$candidate"
    found
    await_installed_build
    land once
    land twice
    tool -o json manifest >manifest.json
    digest="$(jq --compact-output --join-output '.manifest_sha256 = ""' manifest.json | sha256sum | cut -c-64)"
    holds ".manifest_sha256 == \"$digest\"" manifest.json
    has_status '.drifts == []'
    git -C "$repo" -c core.hooksPath=/dev/null update-ref refs/heads/main main~1
    redlatch --dir "$organism" gate watch --repo "$repo" >"$organism/logs/gate" 2>&1 &
    eventually has_status '[.drifts[].kind] == ["moved"]'
    jq -r '.drifts[].text' status.json
}

gate_demo() {
    unpack "$candidate"
    redlatch demo "$@"
}

landings() { grep -c ' landed$' "$organism/logs/chaos" || true; }
has_more_landings() { [ "$(landings)" -gt "$1" ]; }
# Each of the two branches may have a landing that was decided earlier.
await_landing() { eventually has_more_landings $(($(landings) + 2)) && echo "landed $1"; }

# have_held REPORT PROMISES: no promise is broken, and these were tested.
have_held() { holds ".promises | all(.state != \"broken\") and $2 - map(select(.state == \"held\").name) == []" "$1/report.json"; }

# `redlatch chaos` cannot make its hosts in the sandbox. So it observes, and this script injects the faults.
gate_chaos() {
    unpack "$candidate"
    found
    touch "$organism/logs/chaos"
    local observe=(redlatch --dir "$organism" chaos --observe --repo "$repo")
    "${observe[@]}" --branch a --branch b --minutes 60 --out faults 2>>"$organism/logs/chaos" &
    local observer=$! leader
    await_landing "without a fault"
    eventually has_status '[.nodes[] | select(.role == "leader")] | length == 1'
    leader="nodes/$(jq -r '.nodes[] | select(.role == "leader").name' status.json)/node"
    kill -STOP "${pids[$leader]}"
    await_landing "while the leader was paused"
    kill -CONT "${pids[$leader]}"
    stop KILL "${parties[0]}"
    await_landing "without a verifier"
    stop KILL "${nodes[@]}" "${parties[@]:1}"
    start "${nodes[@]}" "${parties[@]}"
    await_landing "after all processes were killed"
    # The run ends with its last fault, however slow the machine is. Its verdict is then `incomplete`.
    kill -TERM "$observer"
    wait "$observer" || true
    have_held faults '["nothing_lost", "used_once", "moves_have_markers", "statuses_fresh"]'
    "${observe[@]}" --branch c --minutes 0 --out red --red-by "$organism/clients/operator/client.toml"
    have_held red '["nothing_after_latch"]'
}

# Moves one process after the other to the packages in a folder.
roll_to() {
    unpack "$1"
    restart "${nodes[@]::2}"
    land "with both builds"
    restart "${nodes[@]:2}" "${parties[@]}"
    await_installed_build
}

gate_rehearsal() {
    unpack_previous
    found
    land "before the upgrade"
    roll_to "$candidate"
    land "after the upgrade"
    roll_to previous
    land "after going back"
    verify_journal by-previous
    roll_to "$candidate"
    eventually tool -o json upgrade check
    level="$(jq -r .supported_level last-try)"
    jq -r '"raising the level from \(.feature_level) to \(.supported_level)"' last-try
    tool raise-level
    eventually has_status ".feature_level == \"$level\""
    land "at level $level"
    verify_journal by-candidate
}

"gate_${1:?name a gate}" "${@:2}"
