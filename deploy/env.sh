# Sets the target directory, the toolchain and the repository root for every script and Makefile recipe, which
# source this file. It sets CARGO_TARGET_DIR, REDLATCH_ROOT, RUSTC_WRAPPER, RUSTUP_TOOLCHAIN and SOURCE_COMMIT,
# and defines the functions that scripts share. It installs and builds nothing, and keeps the working directory.

REDLATCH_ROOT="$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)"
# Do not export REDLATCH_ROOT: the product's processes read variables with this prefix as settings.

# Cargo's own default. Checkouts must not share the folder: cargo compares only the times of files, so it would take
# another checkout's later build for fresh.
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$REDLATCH_ROOT/target}"

# A wrapper that the caller has chosen, such as sccache, stays.
export RUSTC_WRAPPER="${RUSTC_WRAPPER:-$REDLATCH_ROOT/deploy/compiler/quick-tests}"

# The commit that `--version` prints. In sources without git, the caller may name it.
if [ -e "$REDLATCH_ROOT/.git" ]; then
    SOURCE_COMMIT="$(git -C "$REDLATCH_ROOT" describe --always --dirty --abbrev=12 --exclude='*' 2>/dev/null || true)"
    export SOURCE_COMMIT
fi

# Prints the compiler version that rust-toolchain.toml names.
redlatch_pinned_rust() {
    sed -n 's/^channel = "\(.*\)"$/\1/p' "$REDLATCH_ROOT/rust-toolchain.toml"
}

# rustup finds a pinned version by its name. It would download that version even if an installed `stable` is the same
# version, so this function selects the installed one. It keeps a RUSTUP_TOOLCHAIN that the caller has set.
redlatch_choose_toolchain() {
    if [ -n "${RUSTUP_TOOLCHAIN:-}" ] || ! command -v rustup >/dev/null 2>&1; then
        return 0
    fi
    local pinned names name version
    pinned="$(redlatch_pinned_rust)"
    names="$(cd / && rustup toolchain list 2>/dev/null | awk '{ print $1 }')" || return 0
    for name in $names; do
        case "$name" in
            "$pinned" | "$pinned"-*) return 0 ;;
        esac
    done
    for name in $names; do
        version="$(cd / && RUSTUP_TOOLCHAIN="$name" rustc --version 2>/dev/null | awk '{ print $2 }')" || continue
        if [ "$version" = "$pinned" ]; then
            export RUSTUP_TOOLCHAIN="$name"
            return 0
        fi
    done
}
redlatch_choose_toolchain

# Starts a build in the background, with the lowest priority. Tests on real processes often wait, and the build uses
# that time. Sets the trap EXIT, which stops the build.
redlatch_start_idle() {
    idle_log="$(mktemp)"
    trap redlatch_stop_idle EXIT
    # With job control, the build gets a process group of its own.
    set -m
    nice -n 19 "$@" >"$idle_log" 2>&1 </dev/null &
    idle_job=$!
    set +m
}

# Waits for that build, prints its output, and returns its exit code.
redlatch_finish_idle() {
    local code=0
    wait "$idle_job" || code=$?
    idle_job=""
    cat "$idle_log"
    return "$code"
}

redlatch_stop_idle() {
    if [ -n "${idle_job:-}" ]; then kill -- "-$idle_job" 2>/dev/null || true; fi
    rm -f "${idle_log:-}"
}

# Reports that a check cannot run, and why. With CI set this ends the script, because green must mean checked.
redlatch_not_checked() {
    echo "$1" >&2
    if [ -n "${CI:-}" ]; then
        echo "CI is set, so a check that cannot run fails." >&2
        exit 1
    fi
}

# Installs programs from conda-forge: redlatch_conda PREFIX ARGUMENT...
redlatch_conda() {
    if ! command -v micromamba >/dev/null 2>&1; then
        echo "micromamba is missing: install it from https://mamba.readthedocs.io" >&2
        exit 2
    fi
    micromamba create --quiet --yes --prefix "$1" --channel conda-forge "${@:2}"
}

# Puts a program into PATH. If it is missing, it comes from conda-forge: redlatch_need NAME=VERSION
redlatch_need() {
    local folder="$CARGO_TARGET_DIR/interop/${1/=/-}"
    PATH="$folder/bin:$PATH"
    command -v "${1%=*}" >/dev/null || redlatch_conda "$folder" "$1"
}
