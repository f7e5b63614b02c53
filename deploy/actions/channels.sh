#!/bin/sh
# The programs of channels.toml: promote or check, then FILES CHANNEL VERSION MANIFEST.
set -eu
files="$2" channel="$3" candidate="$4-$5"
umask 022

case "$CHANNELS" in
/*) ;;
*)
    echo "CHANNELS must be an absolute path."
    exit 3
    ;;
esac

case "$1" in
promote)
    mkdir -p "$CHANNELS"
    cd "$CHANNELS"
    if [ ! -d "$candidate" ]; then
        mkdir -p ".$candidate"
        install -m 644 "$files"/* ".$candidate"
        sync ".$candidate"/* ".$candidate"
        mv -T ".$candidate" "$candidate"
    fi
    # Stable shares the folder of canary, which may have changed since.
    diff -rq "$files" "$candidate"
    ln -sfn "$candidate" ".$channel"
    mv -T ".$channel" "$channel"
    sync .
    echo "$channel is $candidate"
    ;;
check)
    [ "$(readlink "$CHANNELS/$channel")" = "$candidate" ] || exit 3
    diff -rq "$files" "$CHANNELS/$channel/"
    ;;
esac
