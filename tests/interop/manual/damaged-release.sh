#!/usr/bin/env bash
# Verifies a damaged copy of the release in docs/guides/releases.md.
#
#   damaged-release.sh flip|remove NAME     changes one bit of the first file with this name, or removes that file
#   damaged-release.sh add PATH
set -euo pipefail
copy="$(mktemp -d ../damaged.XXXXXX)"
cp -r ../shop-1.0.0/. "$copy"
flip='import pathlib, sys; p = pathlib.Path(sys.argv[1]); b = bytearray(p.read_bytes()); b[50] ^= 1; p.write_bytes(b)'
case "$1" in
    flip) find "$copy" -name "$2" -exec python3 -c "$flip" {} \; -quit ;;
    remove) find "$copy" -name "$2" -delete -quit ;;
    add) echo added >"$copy/$2" ;;
esac
exec redlatch release verify "$copy" --policy ../organism/trust-policy.txt
