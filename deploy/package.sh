#!/usr/bin/env bash
# Makes one Debian package for each process, and one for the command-line tool. `make package` runs this file.
#
#   deploy/package.sh [--binaries DIR] [--out DIR] [--fast]
#
#   --binaries DIR   packages the binaries in DIR; default: builds them as `make release` does
#   --out DIR        default: packages, in the target directory
#   --fast           does not compress, for tests
#
# The same commit, binaries and dpkg always give the same bytes. SOURCE_DATE_EPOCH replaces the time of the commit.
# Installing a package starts nothing. Removing or purging it keeps keys, configurations and data.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/env.sh"
cd "$REDLATCH_ROOT"

binaries="" out="$CARGO_TARGET_DIR/packages" compression=xz
while [ "$#" -gt 0 ]; do
    case "$1" in
        --binaries) binaries="${2:?--binaries needs a folder}"; shift 2 ;;
        --out) out="${2:?--out needs a folder}"; shift 2 ;;
        --fast) compression=none; shift ;;
        *) echo "package: unknown option $1; options: --binaries DIR, --out DIR, --fast" >&2; exit 2 ;;
    esac
done
if ! command -v dpkg-deb >/dev/null 2>&1; then
    echo "package: dpkg-deb is missing. Run this on Debian or Ubuntu, or install the package dpkg." >&2
    exit 2
fi

processes=(node verifier sentinel actuator runner brain)
if [ -z "$binaries" ]; then
    deploy/programs/build.sh release
    binaries="$CARGO_TARGET_DIR/release"
fi
version="$(sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"$/\1/p' Cargo.toml)"
export SOURCE_DATE_EPOCH="${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || stat -c %Y CHANGELOG.md)}"
# A build between two releases is newer than the last release.
if ! git describe --exact-match --match "v$version" >/dev/null 2>&1; then
    version="$version+$(date --utc --date="@$SOURCE_DATE_EPOCH" +%Y%m%d%H%M%S)"
fi
# With several threads, xz may write other bytes.
export DPKG_DEB_THREADS_MAX=1
umask 022
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
mkdir -p "$out" "$work/debian"
printf 'Source: redlatch\n\nPackage: redlatch\nArchitecture: any\n' > "$work/debian/control"

# Prints the packages with the shared libraries that a binary needs.
libraries() {
    if command -v dpkg-shlibdeps >/dev/null 2>&1; then
        (cd "$work" && dpkg-shlibdeps -O "$1" 2>/dev/null) | sed -n 's/^shlibs:Depends=//p'
    else
        echo "libc6 (>= $(getconf GNU_LIBC_VERSION | cut -d' ' -f2)), libgcc-s1, libstdc++6"
    fi
}

# Copies files to a folder of the package: put MODE FOLDER FILE...
put() {
    install -d "$root/$2"
    install -m "$1" -t "$root/$2" "${@:3}"
}

# The maintainer scripts create the accounts and stop removed services: scripts NAME... They never start one.
# Under `dpkg --root` they change only that folder. $more_units names units without an account.
scripts() {
    cat > "$root/DEBIAN/postinst" <<END
#!/bin/sh
set -e
# The tool alone also serves on machines without systemd.
if [ "\$1" = configure ] && command -v systemd-sysusers >/dev/null; then
    systemd-sysusers \${DPKG_ROOT:+--root="\$DPKG_ROOT"} ${*/%/.conf}
    if [ -z "\$DPKG_ROOT" ] && [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
fi
END
    cat > "$root/DEBIAN/prerm" <<END
#!/bin/sh
set -e
if [ "\$1" = remove ] && [ -z "\$DPKG_ROOT" ] && [ -d /run/systemd/system ]; then
    systemctl disable --now ${*/%/.service} ${more_units:-}
    systemctl stop '$1@*' ${more_units:+"'redlatch-console*' 'redlatch-backup*'"}
fi
END
    chmod 755 "$root/DEBIAN/postinst" "$root/DEBIAN/prerm"
}

# Makes one package: package NAME DEPENDENCIES DESCRIPTION. The folder $root already has the files of its own.
package() {
    local needs
    put 755 usr/bin "$binaries/$1"
    put 644 "usr/share/doc/$1" CHANGELOG.md
    install -m 644 LICENSE "$root/usr/share/doc/$1/copyright"
    # The service manager reads the private keys as root. The processes read the other files.
    install -d "$root/etc/redlatch/tls" "$root/var/lib"
    install -d -m 700 "$root/etc/redlatch/keys" "$root/var/lib/redlatch"
    needs="$(libraries "$(realpath "$binaries/$1")")"
    if [ -z "$needs" ]; then
        echo "package: dpkg-shlibdeps cannot say which libraries $binaries/$1 needs" >&2
        exit 1
    fi
    cat > "$root/DEBIAN/control" <<END
Package: $1
Version: $version
Architecture: $(dpkg --print-architecture)
Maintainer: ${DEBFULLNAME:-redlatch} <${DEBEMAIL:-root@localhost}>
Section: admin
Priority: optional
Installed-Size: $(find "$root/usr" -type f -printf '%s\n' | awk '{ kib += int(($1 + 1023) / 1024) } END { print kib }')
Depends: $needs$2
Description: $3
END
    find "$root" -exec touch --no-dereference --date="@$SOURCE_DATE_EPOCH" {} +
    dpkg-deb --root-owner-group -Z"$compression" --build "$root" "$out" >/dev/null
    # The founding plan pins this digest.
    echo "$1 $version: $(sha256sum "$binaries/$1" | cut -d' ' -f1)"
}

begin() {
    root="$work/$1"
    install -d "$root/DEBIAN"
}

begin redlatch
more_units="redlatch-firewall.timer redlatch-firewall-boot.service" scripts redlatch-{relay,effector,watcher}
put 644 usr/lib/systemd/system deploy/systemd/redlatch-{{gate@,relay,effector,watcher,backup}.service,backup.timer}
# Sentinel and actuator share these units, and only one package can own a file.
put 644 usr/lib/systemd/system deploy/systemd/redlatch-firewall*
for name in redlatch-{relay,effector,watcher}; do
    grep "^u $name " deploy/systemd/redlatch.sysusers | install -D -m 644 /dev/stdin "$root/usr/lib/sysusers.d/$name.conf"
done
put 644 usr/share/doc/redlatch/examples/actions deploy/actions/*
put 644 usr/share/doc/redlatch/examples deploy/config/{client,gate}.toml deploy/config/{alerts.yml,grafana.json}
put 644 usr/share/redlatch deploy/systemd/beside-a-watcher.conf
"$binaries/redlatch" manual --out "$root/usr/share/man/man1" 2>/dev/null
gzip -9n "$root"/usr/share/man/man1/*.1
for file in bash:bash-completion/completions/redlatch zsh:zsh/vendor-completions/_redlatch fish:fish/vendor_completions.d/redlatch.fish; do
    "$binaries/redlatch" completion "${file%:*}" | install -D -m 644 /dev/stdin "$root/usr/share/${file#*:}"
done
# Units and alerts name these pages.
put 644 usr/share/doc/redlatch README.md SECURITY.md
cp -r --no-preserve=mode docs "$root/usr/share/doc/redlatch"
# Ansible finds the collection here by itself.
install -d "$root/usr/share/ansible/collections/ansible_collections/redlatch"
cp -r --no-preserve=mode deploy/ansible "$root/usr/share/ansible/collections/ansible_collections/redlatch/organism"
put 644 usr/share/doc/redlatch/examples deploy/ansible/inventory.yml
package redlatch ", git (>= 1:2.36)"$'\nSuggests: ansible-core, certbot' "authority between agents and what cannot be undone: command-line tool and gate"

for process in "${processes[@]}"; do
    name="redlatch-$process" needs=", redlatch (= $version), systemd (>= 250)"
    begin "$name"
    scripts "$name"
    put 644 usr/lib/systemd/system "deploy/systemd/$name.service"
    put 644 "usr/share/doc/$name/examples" deploy/config/"$process".*
    install -d "$root/usr/lib/sysusers.d"
    grep "^u $name " deploy/systemd/redlatch.sysusers > "$root/usr/lib/sysusers.d/$name.conf"
    if [ "$process" = verifier ]; then
        put 644 "usr/share/doc/$name/examples" deploy/systemd/beside-a-node.conf
        needs="$needs, git"
    fi
    if [ "$process" = runner ]; then
        put 644 "usr/share/doc/$name/examples/providers" deploy/providers/*
        needs="$needs, git, bubblewrap (>= 0.8), util-linux"$'\nRecommends: git-lfs, strace'
    fi
    if [ "$process" = sentinel ] || [ "$process" = actuator ]; then
        needs="$needs"$'\nRecommends: nftables'
    fi
    if [ "$process" = brain ]; then
        needs="$needs, git"$'\nSuggests: poppler-utils'
    fi
    package "$name" "$needs" "$process of a redlatch organism"
done
echo "packages: $out"
