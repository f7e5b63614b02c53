#!/usr/bin/env bash
# Installs the seven programs, with completion and manual pages. `make install` runs this file.
#
#   deploy/programs/install.sh [BINARIES]      default: builds them in one run of cargo
#
#   PREFIX    where they go; default: /usr/local for root, ~/.local for other users
#   DESTDIR   a folder that stands for /, to make a package from
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../env.sh"

if [ -z "${PREFIX:-}" ]; then
    if [ "$(id -u)" -eq 0 ]; then PREFIX=/usr/local; else PREFIX="$HOME/.local"; fi
fi
# Not every shell expands the tilde in `make install PREFIX=~/tools`.
case "$PREFIX" in "~" | "~/"*) PREFIX="$HOME${PREFIX:1}" ;; esac
PREFIX="$(realpath --canonicalize-missing --no-symlinks "$PREFIX")"
root="${DESTDIR:-}$PREFIX"

# Find this out before the build, which takes minutes.
umask 022
for folder in "$root/bin" "$root/share"; do
    if ! mkdir -p "$folder" 2>/dev/null || [ ! -w "$folder" ]; then
        echo "install: cannot write to $folder. Choose another folder: make install PREFIX=~/.local" >&2
        exit 2
    fi
done

binaries="${1:-}"
if [ -z "$binaries" ]; then
    "$REDLATCH_ROOT/deploy/programs/build.sh" quick
    binaries="$CARGO_TARGET_DIR/quick"
fi

install -m 755 -t "$root/bin" "$binaries"/redlatch{,-node,-verifier,-sentinel,-actuator,-runner,-brain}
"$binaries/redlatch" manual --out "$root/share/man/man1" 2>&1 | sed '/^next: /d' >&2
for file in bash:bash-completion/completions/redlatch zsh:zsh/site-functions/_redlatch fish:fish/vendor_completions.d/redlatch.fish; do
    "$binaries/redlatch" completion "${file%:*}" | install -D -m 644 /dev/stdin "$root/share/${file#*:}"
done

echo "install: seven programs are in $root/bin, and their manual pages and completion in $root/share"
if [ -z "${DESTDIR:-}" ] && ! [ "$(command -v redlatch)" -ef "$root/bin/redlatch" ]; then
    echo "install: your shell does not find this redlatch first. Add to its profile:"
    printf '  export PATH=%q:"$PATH"\n' "$root/bin"
fi
echo "install: to see it work, run: redlatch demo"
