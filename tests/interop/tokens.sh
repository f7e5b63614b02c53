#!/usr/bin/env bash
# A production organism whose root and services have their keys in SoftHSM2 lands, stops and resets, while tokens are
# removed or hang. Needs `redlatch` in PATH, and what deploy/prerequisites.sh and deploy/testing/interop.sh install.
set -euo pipefail
here="$(realpath "$(dirname "${BASH_SOURCE[0]}")")"

# The test has its own processes and network, which all end with it.
if [ $$ -ne 1 ]; then
    work="$(mktemp -d)" as_root=()
    trap 'rm -rf "$work"' EXIT
    [ "$(id -u)" -eq 0 ] || as_root=(--map-root-user)
    work="$work" unshare "${as_root[@]}" --pid --kill-child --mount-proc --net "$0" </dev/null
    exit
fi
cd "$work"
. "$here/tokens/organism.sh"

keeps_private_keys_in_the_tokens() {
    local name
    for name in root "${services[@]}"; do
        on "$name" pkcs11-tool --module "$module" --token-label "$name" --login --pin "$(<"$name/pin")" \
            --list-objects --type privkey >answer
        [ "$(grep -c 'always sensitive, never extractable, local' answer)" = "$(ls "$name"/keys/*.key | grep -vc ca.key)" ] ||
            fail "the token of $name lacks a key that cannot be exported"
    done
    grep -rl 'PRIVATE KEY' root "${services[@]}" | grep -vE '/(tls|ca)\.key$' >answer && fail 'private keys are in files'
    grep -vE '^(pkcs11:|id |public-key )' root/keys/root.key {n?,v?,sentinel,actuator}/keys/*.key >answer && fail 'no reference'
    expect 2 'cannot keep its key' redlatch enrol agent other --folder other --token "$(uri root)"
}

lands_while_tokens_are_removed_during_the_ballot() {
    local leader landing cast
    cast="$(page v1 metrics | sed -n 's/^redlatch_verifier_ballots_cast_total //p')"
    leader="$(leader)"
    # Two verifiers cannot decide, so the ballot stays open after their votes.
    kill -STOP "${pids[v3]}" "${pids[v4]}"
    land second &
    landing=$!
    await "ballots_cast_total $((cast + 1))" page v1 metrics
    remove v1 "$leader"
    kill -CONT "${pids[v3]}" "${pids[v4]}"
    wait "$landing"
    await "degraded: cannot use the token pkcs11:token=$leader" as olga status
    await 'redlatch_token_faults_count 1' page v1 metrics
    insert v1 "$leader"
}

stops_while_tokens_fail() {
    local hanging
    remove sentinel
    expect 5 'RED 1 is stored' as olga red raise --scope everything --reason drill
    await silent ask .hold.sentinel red show
    kill -KILL "${pids[sentinel]}" && wait "${pids[sentinel]}" 2>/dev/null || true
    start sentinel
    await unsigned as olga red show
    # SoftHSM2 locks its files, so another holder of these locks makes its calls hang.
    python3 -c 'import fcntl, signal, sys
files = [open(it, "r+") for it in sys.argv[1:]]
for it in files: fcntl.lockf(it, fcntl.LOCK_EX)
signal.pause()' n?/tokens/*/generation &
    hanging=$!
    for name in n1 n2 n3; do await 'it does not answer' page $name readyz; done
    insert sentinel
    await 'redlatch_red_latched_count 1' page n1 metrics
    kill "$hanging"
    await true ask '.latches[0].acknowledged_at != null' red show
    decide reset --cause drill
}

the_root_acts_only_with_its_token() {
    local sign=(on root redlatch root sign act.toml --key root/keys/root.key --out act.signed --yes) successor
    successor="$(on root redlatch -o json key new --out root/keys/next.key --token "$(uri root)" | jq -r .public_key)"
    passes as olga root draft --out act.toml --reason successor --root-key "$successor"
    mv root/tokens/* root/removed
    expect 4 'it is not connected' "${sign[@]}"
    mv root/removed/* root/tokens
    cp -a root/keys/root.key root/pin .
    echo wrong >root/pin
    expect 4 'has refused the PIN' "${sign[@]}"
    mv pin root
    sed -i "s/^public-key .*/public-key $successor/" root/keys/root.key
    expect 4 'is not valid for the Ed25519 key' "${sign[@]}"
    mv root.key root/keys
    passes "${sign[@]}"
    passes as olga root bring act.signed
}

for part in founds lets_the_verifiers_decide 'land first' \
    lands_while_tokens_are_removed_during_the_ballot stops_while_tokens_fail is_green \
    the_root_acts_only_with_its_token keeps_private_keys_in_the_tokens; do
    $part
    echo "tokens: $part ($SECONDS s)"
done
