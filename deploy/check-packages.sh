#!/usr/bin/env bash
# Packages the binaries of the dev profile, unpacks the packages into an empty folder, and checks what an installed
# system would have. It checks `make install` in another empty folder. It needs no network. `make suites` runs this file.
#
#   deploy/check-packages.sh [BINARIES [PACKAGES]]      two folders; with the second one, it checks those packages
set -euo pipefail
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd -P)"
. "$here/env.sh"
if ! command -v dpkg-deb >/dev/null 2>&1; then
    redlatch_not_checked "check-packages: NOT checked, because dpkg-deb is missing."
    exit 0
fi

work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
root="$work/root"
units="$root/usr/lib/systemd/system"
binaries="${1:-$CARGO_TARGET_DIR/debug}" packages="${2:-$work}" prefix="$work/a prefix"
[ -n "${2:-}" ] || "$here/package.sh" --fast --binaries "$binaries" --out "$work" >/dev/null
DESTDIR="" PREFIX="$prefix" "$here/programs/install.sh" "$binaries" >/dev/null

fail() {
    echo "check-packages: $*" >&2
    exit 1
}

for package in redlatch redlatch-{node,verifier,sentinel,actuator,runner,brain}; do
    file="$(echo "$packages/${package}"_*.deb)"
    dpkg-deb --extract "$file" "$root"
    dpkg-deb --control "$file" "$work/control"
    # An organism must not start because of an installation, and keys and data outlive a removal.
    if grep -rEn 'systemctl.* (start|restart|enable)|rm |userdel' "$work/control"; then
        fail "a script of $package starts a service or deletes files"
    fi
    [ -x "$root/usr/bin/$package" ] || fail "$package lacks its binary"
    [ -s "$root/usr/share/doc/$package/copyright" ] || fail "$package lacks its licence"
    cat "$work/control/postinst" >> "$work/postinst" || fail "$package creates no account"
    [ "$package" != redlatch ] || grep -q 'disable .*redlatch-firewall.timer' "$work/control/prerm" ||
        fail "a removal leaves the firewall's timer enabled"
    rm -r "$work/control"
    "$prefix/bin/$package" --version >/dev/null || fail "make install lacks $package"
done
[ "$(stat -c %a "$root/etc/redlatch/keys")" = 700 ] || fail "others can list /etc/redlatch/keys"

zgrep -q 'commit' "$root/usr/share/man/man1/redlatch-land.1.gz" || fail "the manual page of land is missing"
completed="$(bash -c '. "$0"; COMP_WORDS=(redlatch mission cl) COMP_CWORD=2; _redlatch redlatch cl mission; echo "${COMPREPLY[@]}"' \
    "$root/usr/share/bash-completion/completions/redlatch")"
[ "$completed" = "claim close" ] || fail "bash completes 'redlatch mission cl' to '$completed'"
for file in man/man1/redlatch-land.1 bash-completion/completions/redlatch zsh/site-functions/_redlatch; do
    [ -s "$prefix/share/$file" ] || fail "make install lacks $file"
done

for package in sentinel actuator; do
    [ "$(dpkg-deb --field "$packages/redlatch-$package"_*.deb Recommends)" = nftables ] || fail "the $package lacks nftables"
done
install -D -m 755 /dev/null "$root/usr/sbin/nft"
[ -s "$units/redlatch-firewall.timer" ] || fail "no package contains the firewall's units"

# Each program and account that a unit names is in the packages.
for unit in "$units"/redlatch-*.service; do
    program="$(sed -n 's/^ExecStart=\([^ ]*\).*/\1/p' "$unit")"
    [ -x "$root$program" ] || fail "$(basename "$unit") starts $program, which no package contains"
    account="$(sed -n 's/^User=//p' "$unit")"
    # The service manager creates some accounts only while the unit runs.
    [ "$account" = git ] || [[ $unit = */redlatch-firewall* ]] || grep -q '^DynamicUser=yes$' "$unit" ||
        { grep -rqs "^u $account " "$root/usr/lib/sysusers.d" && grep -q "sysusers .* $account.conf" "$work/postinst"; } ||
        fail "no package creates $account"
done

# Each page that a unit or an alert names is in the packages.
for page in $(sed -n 's#.*\(Documentation=\|runbook_url: \)##p' "$units"/* "$root"/usr/share/doc/*/examples/alerts.yml); do
    [ -s "$root${page#file://}" ] || fail "no package contains the page $page"
done

# The service manager's own check. It also misses units of the system, which no package of ours contains.
mistakes() {
    local found
    found="$(systemd-analyze verify --man=no --root="$root" redlatch-gate@service.service redlatch-firewall{.timer,{,-boot}.service} \
        redlatch-backup.{service,timer} redlatch-{node,verifier,sentinel,actuator,runner,brain,relay,watcher}.service 2>&1 || true)"
    grep -E ':[0-9]+: |not executable|lacks|more than one' <<< "$found"
}
if systemd-analyze verify --help 2>/dev/null | grep -q -- --root; then
    # `ExecReload` uses it.
    install -m 755 /dev/null "$root/usr/bin/kill"
    if mistakes; then fail "systemd finds mistakes in the units"; fi
    install -D -m 644 -t "$root/etc/systemd/system/redlatch-verifier.service.d" \
        "$root/usr/share/doc/redlatch-verifier/examples/beside-a-node.conf"
    if mistakes; then fail "systemd finds mistakes in beside-a-node.conf"; fi
else
    redlatch_not_checked "check-packages: the units are NOT checked, because systemd-analyze with --root is missing."
fi
echo "check-packages: 7 packages and the installation are complete"
