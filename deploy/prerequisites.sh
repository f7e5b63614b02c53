#!/usr/bin/env bash
# Checks that everything for a build is installed. `make demo`, `make test` and `.ci/run` begin with this script. With
# --demo it also checks for bubblewrap, and with --chaos for the programs that inject faults as well. With --tests it
# checks for these too, and for Chromium, git-lfs, curl, OpenSSH, pytest, npm, pdftotext and systemd-analyze,
# and jq and openssl for `make interop`. With --interop it also checks for Go, Maven, Gradle, RSpec, Ansible, a token
# and a TPM in software, what boots a Debian server, and Node.js 26.
#
# If nothing is missing, it prints nothing and exits with 0. If packages are missing, root installs them with apt-get;
# other users get the command to run, and exit code 2. The script never installs Rust: it names the version to install,
# and exits with 2.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/env.sh"

packages="build-essential git libclang-dev"
needs_tests=false needs_faults=false needs_sandbox=false for_projects=()
if [ "${1:-}" = --interop ]; then
    for_projects=(cmake meson redis-server postgresql ruby ruby-rspec
        python3-venv golang-go default-jdk-headless maven gradle junit4 libsurefire-java libmaven-compiler-plugin-java
        libmaven-resources-plugin-java ansible-core systemd-container mmdebstrap
        softhsm2 opensc swtpm tpm2-tools libtss2-tcti-swtpm0)
    packages="$packages ${for_projects[*]}"
fi
if [ "${1:-}" = --tests ] || [ "${1:-}" = --interop ]; then
    needs_tests=true
    packages="$packages chromium git-lfs curl jq openssl ca-certificates openssh-client openssh-server python3-pytest"
    packages="$packages poppler-utils dnsmasq-base systemd"
    # Debian's npm conflicts with a Node.js from elsewhere, which brings its own.
    [ -x /usr/bin/npm ] || [ -x /usr/local/bin/npm ] || packages="$packages npm"
fi
if [ "$needs_tests" = true ] || [ "${1:-}" = --chaos ]; then
    needs_faults=true
    packages="$packages iproute2 nftables xz-utils libfaketime strace vde-wirefilter vdeplug"
fi
if [ "$needs_faults" = true ] || [ "${1:-}" = --demo ]; then
    needs_sandbox=true
    packages="$packages bubblewrap"
fi
install_line="apt-get install -y $packages"

# The build of RocksDB's bindings loads libclang. The C++ library libclang-cpp is a different library.
has_libclang() {
    local candidate
    for candidate in \
        "${LIBCLANG_PATH:-/nonexistent}" "${LIBCLANG_PATH:-/nonexistent}"/libclang{.so,.so.*,-*.so,-*.so.*} \
        /usr/lib/llvm-*/lib/libclang{.so,.so.*,-*.so,-*.so.*} \
        /usr/lib/*-linux-gnu/libclang{.so,.so.*,-*.so,-*.so.*} \
        /usr/lib64/libclang{.so,.so.*,-*.so,-*.so.*} \
        /usr/lib/libclang{.so,.so.*,-*.so,-*.so.*} \
        /usr/local/lib/libclang{.so,.so.*,-*.so,-*.so.*}; do
        case "$candidate" in
            */libclang-cpp*) ;;
            *) if [ -f "$candidate" ]; then return 0; fi ;;
        esac
    done
    return 1
}

has_chromium() {
    local name
    for name in chromium chromium-browser google-chrome-stable google-chrome; do
        if command -v "$name" >/dev/null 2>&1; then return 0; fi
    done
    return 1
}

missing_packages() {
    local tool
    for tool in g++ make git; do
        command -v "$tool" >/dev/null 2>&1 || echo "$tool"
    done
    has_libclang || echo libclang
    [ "$needs_sandbox" = false ] || command -v bwrap >/dev/null 2>&1 || echo bwrap
    for tool in "${for_projects[@]}"; do
        dpkg-query --show --showformat '${Status}' "$tool" 2>/dev/null | grep -q 'ok installed' || echo "$tool"
    done
    if [ "$needs_tests" = true ]; then
        has_chromium || echo chromium
        /usr/bin/python3 -c 'import pytest' 2>/dev/null || echo pytest
        [ -x /usr/bin/npm ] || [ -x /usr/local/bin/npm ] || echo npm
        for tool in git-lfs curl jq openssl update-ca-certificates ssh sshd pdftotext dnsmasq systemd-analyze; do
            PATH="$PATH:/usr/sbin" command -v "$tool" >/dev/null 2>&1 || echo "$tool"
        done
    fi
    if [ "$needs_faults" = true ]; then
        for tool in ip nft strace wirefilter dpipe vde_plug; do
            PATH="$PATH:/usr/sbin" command -v "$tool" >/dev/null 2>&1 || echo "$tool"
        done
        find /usr/lib* /usr/local/lib -maxdepth 3 -name libfaketimeMT.so.1 2>/dev/null | grep . >/dev/null || echo libfaketime
    fi
}

install_packages() {
    if [ "$(id -u)" -ne 0 ] || ! command -v apt-get >/dev/null 2>&1; then
        echo "$install_line"
        exit 2
    fi
    export DEBIAN_FRONTEND=noninteractive
    if [ "$needs_tests" = true ] && [ ! -x /usr/sbin/sshd ]; then
        echo "prerequisites: the tests need sshd, but no ssh service. To allow one, delete /etc/ssh/sshd_not_to_be_run."
        install -D -m 644 /dev/null /etc/ssh/sshd_not_to_be_run
    fi
    apt-get update
    $install_line
    local still
    still="$(missing_packages)"
    if [ -n "$still" ]; then
        echo "prerequisites: still missing after apt-get:" $still >&2
        exit 2
    fi
}

check_rust() {
    local pinned version
    pinned="$(redlatch_pinned_rust)"
    if ! command -v cargo >/dev/null 2>&1; then
        echo "prerequisites: cargo is missing: install Rust $pinned from https://rustup.rs" >&2
        exit 2
    fi
    # Run cargo in the root of the repository, where rust-toolchain.toml applies.
    if ! version="$(cd "$REDLATCH_ROOT" && cargo --version | awk '{ print $2 }')" || [ -z "$version" ]; then
        echo "prerequisites: cargo does not start: install Rust $pinned (rustup toolchain install $pinned)" >&2
        exit 2
    fi
    if [ "$(printf '%s\n%s\n' "$pinned" "$version" | sort -V | head -n 1)" != "$pinned" ]; then
        echo "prerequisites: cargo $version is too old: install Rust $pinned from https://rustup.rs" >&2
        exit 2
    fi
}

# The suites' scripts are TypeScript, which Node.js runs as it is.
check_node() {
    local version
    version="$(node --print 'parseInt(process.versions.node)')"
    if [ "$version" -lt 26 ]; then
        echo "prerequisites: Node.js $version is too old: install Node.js 26 from https://nodejs.org" >&2
        exit 2
    fi
}

if [ -n "$(missing_packages)" ]; then
    install_packages
fi
check_rust
if [ "${1:-}" = --interop ]; then check_node; fi
if [ "$needs_tests" = true ] && [ "$(id -u)" -eq 0 ]; then
    # As root, sshd needs this folder. Only its service creates it.
    mkdir -p /run/sshd
fi
