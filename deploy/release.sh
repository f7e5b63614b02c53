#!/usr/bin/env bash
# Lets the installed redlatch test and promote the packages of HEAD, by deploy/release/brief.toml. `make ship` runs this
# file. The organism is a temporary development organism, and this script answers for its persons.
#
#   deploy/release.sh --previous DIR [--installed DIR] [--binaries DIR] [--fast] [--out DIR]
#
#   --previous DIR    the packages of the previous release, for the rehearsal
#   --installed DIR   the programs that decide; default: those in PATH
#   --binaries DIR    packages the binaries in DIR; default: builds them as `make release` does
#   --fast            does not compress the packages
#   --out DIR         a new folder for channels, proof and logs; default: releases/VERSION, in the target directory
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/env.sh"
source="$REDLATCH_ROOT"
unset "${!REDLATCH_@}"

usage() {
    echo "release: $*" >&2
    exit 2
}

installed="$(command -v redlatch || true)" out=""
export RELEASE_PREVIOUS="" RELEASE_BINARIES="" RELEASE_FAST=""
while [ "$#" -gt 0 ]; do
    case "$1" in
        --previous) RELEASE_PREVIOUS="$(realpath -m "${2:?--previous needs a folder}")"; shift 2 ;;
        --installed) installed="$(realpath -m "${2:?--installed needs a folder}")/redlatch"; shift 2 ;;
        --binaries) RELEASE_BINARIES="$(realpath -e "${2:?--binaries needs a folder}")"; shift 2 ;;
        --out) out="$(realpath -m "${2:?--out needs a folder}")"; shift 2 ;;
        --fast) RELEASE_FAST=yes; shift ;;
        *) usage "unknown option $1; options: --previous DIR, --installed DIR, --binaries DIR, --fast, --out DIR" ;;
    esac
done
for program in bwrap curl dpkg jq systemd-sysusers; do
    command -v "$program" >/dev/null || usage "$program is missing: install bubblewrap, curl, dpkg, jq and systemd"
done
ls "$RELEASE_PREVIOUS"/redlatch_*.deb >/dev/null 2>&1 || usage "--previous must name a folder with the packages of the previous release"
"$installed" release --help >/dev/null 2>&1 || usage "no installed redlatch has the command release: name its folder with --installed"
if cmp --silent "$installed" "$RELEASE_BINARIES/redlatch"; then usage "a build must not decide about itself: name another one with --installed"; fi
version="$(git -C "$source" describe --always --match 'v*')"
out="${out:-$CARGO_TARGET_DIR/releases/$version}"
[ ! -e "$out" ] || usage "$out exists: name a new folder with --out"

work="$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true; wait; cp "$work"/organism/logs/* "$out/logs" || true; rm -rf "$work"' EXIT
mkdir -p "$out/logs" "$work/actions"
tool() { "$installed" --dir "$work/organism" "$@"; }
as_person() { tool "$@" --yes >>"$out/logs/persons.log" 2>&1 </dev/null || { tail "$out/logs/persons.log" >&2 && false; }; }

git init --quiet -b main "$work/source"
cd "$work/source"
git pull --quiet --tags "$source" HEAD
echo "== building the packages"
deploy/release/build.sh
cp deploy/actions/channels.sh ../actions
sed '/^environment/d; s/\bapp\b/redlatch/' deploy/actions/channels.toml >../actions/channels.toml
jq --null-input --raw-output --arg it "$out/channels" '"environment.CHANNELS = \($it | @json)"' >>../actions/channels.toml
install -m 755 deploy/release/scripted-reviewer.sh "$work"

# The sandbox shows what PATH names.
clones="$CARGO_TARGET_DIR/interop/pinned-clones"
path=/usr/bin:/bin:$CARGO_TARGET_DIR/interop/agents/bin:$clones
if cargo="$(rustup which cargo 2>/dev/null || command -v cargo)"; then
    path="${cargo%/*}:$path"
    cargo fetch --quiet --locked
fi
cp deploy/release/brief.toml "$out"
# lacks GATE THING: the gate loses its command, and so shows as not run.
lacks() {
    echo "== $1 does NOT run, because $2 is missing: see docs/internals/releasing.md"
    sed -i "/^name = \"$1\"$/,/^$/ { /^command/d; /^about/s/\"$/; $2 is missing\"/ }" "$out/brief.toml"
}
# needs GATE PROGRAM...: the sandbox must have these programs.
needs() {
    local program
    for program in "${@:2}"; do
        PATH="$path" command -v "$program" >/dev/null || lacks "$1" "$program"
    done
}
# fetch_clone URL COMMIT: a fetch of a commit that the clone has needs no network.
fetch_clone() {
    local clone="$clones/${1##*/}"
    git init --quiet --bare "$clone"
    GIT_TERMINAL_PROMPT=0 git -C "$clone" fetch --quiet --no-tags "$1" "$2:refs/heads/pinned"
}
while read -r url commit; do
    fetch_clone "$url" "$commit" </dev/null || lacks g6-brain "the clone of ${url##*/}"
done < <(grep -v '^#' deploy/release/clones.txt)
needs g0-static cargo-fmt cargo-clippy
needs g0-tests cargo cc

echo "== the installed build $(sha256sum <"$installed" | cut -c-12) starts an organism"
# No landing happens here, so any check will do. Without a setup, the sandbox shows the crates that cargo has fetched.
PATH="$path" XDG_STATE_HOME="$work/state" "$installed" dev ../organism --ready-within 300 --repository redlatch \
    --repo . --check ls --setup '' --reviewer "$work/scripted-reviewer.sh" --actions ../actions \
    >"$out/logs/dev.log" 2>&1 &
until grep -qs '^ready' "$out/logs/dev.log"; do
    kill -0 $! 2>/dev/null || { cat "$out/logs/dev.log" >&2 && exit 1; }
    sleep 0.2
done

echo "== the brief becomes the evidence rule"
intent="$(tool -o json propose evidence --release "$out/brief.toml" | jq -r .intent)"
as_person approve "$intent"

echo "== redlatch release new $version"
status=0 answered=""
exec {answer}>&1
exec {progress}< <(exec "$installed" --dir ../organism release new "$version" --brief "$out/brief.toml" --out "$out/proof" 2>&1 >&"$answer")
release=$!
while IFS= read -r -u "$progress" line; do
    echo "$line"
    if [[ $line =~ redlatch\ .*(mission\ confirm\ m[0-9]+|approve\ [0-9a-f]{64}) && ${BASH_REMATCH[1]} != "$answered" ]]; then
        answered="${BASH_REMATCH[1]}"
        as_person $answered || { kill "$release" && exit 1; }
    fi
done
wait "$release" || status=$?
tool -o json release show | jq -r '.gates[]? | select(.log_digest) | "\(.name) \(.log_digest)"' | while read -r gate log; do
    tool check log "$log" >"$out/logs/$gate.log" </dev/null
done
[ "$status" -eq 0 ] || { echo "release: the logs are in $out/logs" >&2 && exit "$status"; }

# unsigned GATE 'ARGUMENTS' PROGRAM...: runs a test that starts a runner. No sandbox starts inside another, so the test
# runs here, and the proof does not have its result.
unsigned() {
    local program
    for program in "${@:3}"; do
        PATH="$path" command -v "$program" >/dev/null || { echo "== $1 does NOT run, because $program is missing" && return; }
    done
    echo "== $1 runs outside the sandbox"
    # shellcheck disable=SC2086 # The arguments are several words.
    PATH="$path" XDG_STATE_HOME="$work/state" REDLATCH_ARTIFACTS="$out/proof/files" deploy/release/gate.sh $2 \
        >"$out/logs/$1.log" 2>&1 </dev/null ||
        { echo "release: $1 has failed, so do not publish $out; see $out/logs/$1.log" >&2 && exit 1; }
}
unsigned g2 demo
unsigned g3 'demo --mission'
unsigned g5 'demo --worker'
unsigned g7 'interop console' chromium node openssl schemathesis
unsigned g8-agents 'interop agents' node openssl schemathesis

echo "== redlatch release verify"
cp ../organism/trust-policy.txt "$out"
"$installed" release verify "$out/proof" --policy "$out/trust-policy.txt" | tail -n 4
diff --recursive --brief "$out/proof/files" "$out/channels/stable/"
echo "== publish the SHA-256 of the trust policy: $(sha256sum <"$out/trust-policy.txt" | cut -c-64)"
echo "== $out/channels/stable has the tested files, after $SECONDS s"
