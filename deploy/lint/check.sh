#!/usr/bin/env bash
# Checks formatting, lints and dependencies. A warning is an error. No file of the repository changes.
#
#   deploy/lint/check.sh [STEP]...      default: all steps but `advisories`, whose result can change without a commit
#
#   fmt, clippy, clippy-sim    the Rust code, of the real and the simulated world
#   scripts                    shell scripts and GitHub workflows
#   dependencies               licences, bans and sources, by deny.toml
#   advisories                 known vulnerabilities of dependencies
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../env.sh"
cd "$REDLATCH_ROOT"

# Prints the shell scripts that are newer than release 1.0.0. The older ones were written without shellcheck.
new_scripts() {
    { git diff --name-only --find-renames --diff-filter=A 7d751239 && git ls-files --others --exclude-standard; } |
        xargs -r -d '\n' awk 'FNR == 1 && (FILENAME ~ /\.sh$/ || /^#!.*[\/ ](ba)?sh$/) { print FILENAME } { nextfile }'
}

# An argument of clippy turns warnings into errors. RUSTFLAGS would do that too, but a change of RUSTFLAGS
# recompiles every dependency.
check() {
    case "$1" in
        fmt)
            cargo fmt --all --check
            # These are separate workspaces.
            cargo fmt --check --manifest-path raft/core/fuzz/Cargo.toml
            cargo fmt --check --manifest-path raft/core/cross/Cargo.toml
            ;;
        clippy)
            cargo clippy --workspace --exclude redlatch-sim --all-targets --features redlatch/all-programs -- -D warnings
            ;;
        # redlatch-sim depends on every service crate, so clippy also checks those crates for the simulated world.
        clippy-sim)
            RUSTFLAGS="${RUSTFLAGS:+$RUSTFLAGS }--cfg madsim" \
                cargo clippy --profile sim -p redlatch-sim -p redlatch-store --all-targets -- -D warnings
            ;;
        scripts)
            redlatch_need shellcheck=0.11.0
            redlatch_need actionlint=1.7.12
            new_scripts | xargs -d '\n' shellcheck --external-sources --source-path=SCRIPTDIR .ci/run
            actionlint .github/workflows/*.yml
            ;;
        dependencies)
            redlatch_need cargo-deny=0.19.0
            # Its only warnings name second versions of crates, which our dependencies choose.
            cargo-deny --locked check --allow duplicate licenses bans sources
            ;;
        advisories)
            redlatch_need cargo-deny=0.19.0
            cargo-deny --locked check advisories
            ;;
        *)
            echo "check: unknown step $1; steps: ${usual[*]} advisories" >&2
            exit 2
            ;;
    esac
}

usual=(fmt scripts dependencies clippy clippy-sim)
[ "$#" -gt 0 ] || set -- "${usual[@]}"
for step in "$@"; do
    check "$step"
done
