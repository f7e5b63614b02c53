#!/usr/bin/env bash
# A reviewer for brief.toml that needs no model. It compares the candidate's files with each other and with the commit.
# It runs nothing of the candidate, and judges no code.
set -euo pipefail
files="$REDLATCH_ARTIFACTS" root="$(mktemp -d)"
trap 'rm -rf "$root"' EXIT
findings=()

stated="$(jq -r '.subject[] | "\(.digest.sha256)  \(.name)"' "$files"/provenance* | sort)"
[ "$stated" = "$(cd "$files" && sha256sum -- *.deb previous.tar | sort)" ] || findings+=("the provenance names other artifacts")
grep -qF "$REDLATCH_COMMIT" "$files"/provenance* || findings+=("the provenance names another commit")

listed="$(jq -r '.components[].hashes[].content' "$files/sbom.json" | sort)"
[ "$listed" = "$(sed -n 's/^checksum = "\(.*\)"$/\1/p' Cargo.lock | sort)" ] || findings+=("the SBOM differs from Cargo.lock")

for package in "$files"/*.deb; do
    contents="$(dpkg-deb --contents "$package")"
    if grep -vE '^[-d]rw[-x]([-r]-[-x]){2} root/root ' <<<"$contents"; then
        findings+=("${package##*/} has a link, a set-id file, or a file that others can change")
    fi
    dpkg-deb --extract "$package" "$root"
done
for unit in "$root"/usr/lib/systemd/system/*; do
    cmp "$unit" "deploy/systemd/${unit##*/}" || findings+=("${unit##*/} differs from the commit")
done
if grep -rIlE '^-----BEGIN .*PRIVATE KEY' "$root"; then findings+=("a package contains a private key"); fi

jq --null-input '$ARGS.positional as $findings | {
    verdict: (if $findings == [] then "APPROVE" else "REJECT" end),
    summary: "A script has checked provenance, SBOM, units, file modes and keys. It has read no code.",
    $findings
}' --args "${findings[@]}" >"$REDLATCH_RESULT"
