#!/usr/bin/env bash
# Writes the files of brief.toml, a candidate's packages and SBOM, to dist/. Run it in a fresh checkout.
#
#   RELEASE_PREVIOUS   folder with the packages of the previous release. The manifest pins them as the way back.
#   RELEASE_BINARIES   if set, --binaries of deploy/package.sh
#   RELEASE_FAST       if set, its --fast
set -euo pipefail
previous="${RELEASE_PREVIOUS:?name the folder with the packages of the previous release}"
unset "${!REDLATCH_@}"
mkdir dist
(cd "$previous" && tar --create --dereference --mtime=@0 --owner=0 --group=0 redlatch*.deb) >dist/previous.tar
deploy/package.sh --out dist ${RELEASE_BINARIES:+--binaries "$RELEASE_BINARIES"} ${RELEASE_FAST:+--fast}

# All crates of Cargo.lock, including those that only tests use.
jq --raw-input --slurp --arg version "$(dpkg-deb --field dist/redlatch_*.deb Version)" '{
    bomFormat: "CycloneDX",
    specVersion: "1.5",
    version: 1,
    metadata: {component: {type: "application", name: "redlatch", $version}},
    components: [
        split("[[package]]")[1:][]
        | [capture("\n(?<key>\\w+) = \"(?<value>[^\"]*)\""; "g")] | from_entries
        | {type: "library", name, version, purl: "pkg:cargo/\(.name)@\(.version | @uri)",
           hashes: [.checksum // empty | {alg: "SHA-256", content: .}]}
    ]
}' Cargo.lock >dist/sbom.json
