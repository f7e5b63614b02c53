#!/usr/bin/env bash
# A sealed key opens after the same boot, and neither after a changed measurement nor with another TPM. The TPM is an swtpm
# of this test. Needs `redlatch`, `jq`, `swtpm`, tpm2-tools and `systemd-creds` in PATH.
set -euo pipefail
shipped="$(realpath "$(dirname "${BASH_SOURCE[0]}")/../../deploy/systemd")"
work="$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
cd "$work"

# No call may reach the TPM of this machine. swtpm also lacks the kernel's resource manager, which ends a caller's sessions.
export TPM2TOOLS_TCTI="swtpm:path=$work/tpm"
mkdir bin
cat >bin/systemd-creds <<END
#!/bin/sh
tpm2_flushcontext --loaded-session && tpm2_flushcontext --transient-object &&
    exec $(command -v systemd-creds) --tpm2-device="$TPM2TOOLS_TCTI" "\$@"
END
chmod +x bin/systemd-creds
PATH="$work/bin:$PATH"

fail() {
    echo "tpm: $*" >&2
    cat answer >&2
    exit 1
}
passes() { "$@" >answer 2>&1 || fail "$* fails"; }
# refused WORDS COMMAND...
refused() {
    if "${@:2}" >answer 2>&1; then fail "${*:2} passes"; fi
    grep -qiE -- "$1" answer || fail "${*:2} does not say '$1'"
}
measure() { tpm2_pcrextend "$1:sha256=$(sha256sum <<<"$2" | cut -c-64)"; }
# boot CHIP KERNEL
boot() {
    if [ -n "${tpm:-}" ]; then tpm2_shutdown --clear && kill "$tpm" && wait "$tpm"; fi
    mkdir -p "$1"
    swtpm socket --tpm2 --tpmstate "dir=$work/$1" --flags not-need-init,startup-clear \
        --server "type=unixio,path=$work/tpm" --ctrl "type=unixio,path=$work/tpm.ctrl" >>swtpm.log 2>&1 &
    tpm=$!
    passes timeout 60 sh -c 'until tpm2_pcrread sha256:4; do sleep 0.1; done'
    measure 7 secure-boot
    measure 4 "$2"
}
# A repeat reads the private keys, and passes only if they are the enrolled ones.
enrol() { redlatch enrol "$1" one --folder "$1" --address 127.0.0.1 --domain here --program bin/systemd-creds; }
key() { redlatch key "$1" --folder "$2" --units units "${@:3}"; }

boot chip kernel-1
for role in node verifier sentinel actuator; do
    passes enrol $role
    cp -a $role/keys $role.plain
    passes key seal $role --pcrs 4+7
    [ "$(find $role/keys -type f ! -name '*.sealed')" = $role/keys/party ] || fail "$role keeps a plain key"
done

boot chip kernel-1
for role in node verifier sentinel actuator; do
    passes enrol $role
    # The drop-in replaces each key of the shipped unit, under the name with which systemd opens it.
    grep '^LoadCredential=.*/keys/' "$shipped/redlatch-$role.service" | while IFS='=:' read -r _ name plain; do
        sealed="$(sed -n "s/^LoadCredentialEncrypted=$name://p" units/redlatch-$role.service.d/sealed.conf)"
        systemd-creds decrypt --name="$name" "$sealed" - | cmp - "$role.plain/${plain##*/}"
    done
done
echo "tpm: the sealed keys open after the same boot"

cp -a node/keys node.sealed
refused 'cannot seal.*PCR' key seal node --pcrs 13
refused 'invalid value' key seal node --pcrs 16
passes redlatch enrol agent one --folder agent
refused 'cannot be sealed' key seal agent --pcrs 7
cp -a sentinel token
printf 'pkcs11:token=a?module-path=%s\nid %064d\npublic-key %s\n' "$work/none.so" 0 \
    "$(redlatch -o json key new --out token/other.key | jq -r .public_key)" | install -m 600 /dev/stdin token/keys/signing.key
refused 'in a token cannot be sealed' key seal token --pcrs 7
# Before an update of the kernel, one party leaves its register out, and another keeps its plain key.
passes key seal sentinel --pcrs 7
passes key unseal actuator
passes key seal actuator --pcrs 4+7 --keep

boot chip kernel-2
refused 'cannot unseal.*policy' enrol node
cat answer
refused 'cannot unseal.*policy' key unseal node
refused 'cannot unseal.*policy' key seal node --pcrs 4+7
passes diff -r node.sealed node/keys
passes enrol sentinel
printf '[keys]\nactuator = "keys/signing.key"\n[tls]\ncertificate = "tls/tls.pem"\n' >actuator/actuator.toml
refused 'cannot unseal.*policy' unshare --map-root-user --net redlatch doctor --folder actuator
passes key unseal actuator
passes diff -r actuator.plain actuator/keys

boot other-chip kernel-1
refused 'cannot unseal' enrol node
echo "tpm: they open neither after a changed measurement nor with another TPM"

boot chip kernel-1
cp -p sentinel.plain/signing.key node/keys/log.key
refused 'another secret' key unseal node
rm node/keys/log.key
passes key unseal node
passes diff -r node.plain node/keys
[ ! -e units/redlatch-node.service.d/sealed.conf ] || fail "the drop-in stays"
