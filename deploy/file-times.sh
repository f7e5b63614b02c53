#!/usr/bin/env bash
# Lets a fresh clone reuse the crates that the last run of `.ci/run` has built. Cargo compares the times of files, and a
# clone gives every file a new time. Works on the repository in the current folder.
#
#   deploy/file-times.sh record     at the end of a run: stores the content id and the time of each file
#   deploy/file-times.sh restore    at the start: gives unchanged files their stored time, and all others the current one
#
# `restore` changes nothing if anything has built since, or if the builds are those of another checkout than the stored one.
# The clone may be in any place, because no program contains the path of its checkout.
set -euo pipefail
stored="${CARGO_TARGET_DIR:?}/file-times"
# own-builds.sh keeps the builds only for the checkout that this file names.
owner="$CARGO_TARGET_DIR/checkout"

# Prints the content id and the path of each file, and the names in each folder with its path. A build script can watch
# a folder, whose time changes with its names.
contents() {
    local paths
    paths="$(git ls-files --cached --others --exclude-standard | while read -r path; do [ ! -f "$path" ] || echo "$path"; done)"
    paste <(git hash-object --no-filters --stdin-paths <<< "$paths") <(echo "$paths")
    awk '{ for (path = $0; match(path, "/[^/]*$") && !seen[path]++; path = folder) {
             folder = substr(path, 1, RSTART - 1)
             names[folder] = names[folder] substr(path, RSTART)
         } }
         END { for (folder in names) print names[folder] "\t" folder }' <<< "$paths"
}

# relocate OLD NEW: makes cargo watch the files of the new clone. Its lists of sources have an absolute path for each file
# outside a package, after four bytes with the length. The time of a list is the time of its build.
relocate() {
    local list
    find "$CARGO_TARGET_DIR" -path '*/.fingerprint/redlatch*/dep-*' ! -name '*.new' | while read -r list; do
        OLD="$1/" NEW="$2/" perl -0777 -pe \
            's/(....)\Q$ENV{OLD}\E/pack("V", unpack("V", $1) - length($ENV{OLD}) + length($ENV{NEW})) . $ENV{NEW}/gse' \
            "$list" > "$list.new"
        touch --reference="$list" "$list.new"
        mv "$list.new" "$list"
    done
}

case "${1:-}" in
    record)
        files="$(contents)"
        { pwd -P; paste <(cut -f2 <<< "$files" | xargs -d '\n' stat -c %.9Y) <(echo "$files"); } > "$stored"
        ;;
    restore)
        if [ ! -f "$stored" ] || [ "$(head -n 1 "$stored")" != "$(cat "$owner" 2>/dev/null)" ] ||
            [ -n "$(find "$CARGO_TARGET_DIR" -path '*/.fingerprint/*' -newer "$stored" -print -quit)" ]; then
            echo "file-times: none are stored for this build"
            exit 0
        fi
        contents | awk -F '\t' 'NR == FNR { time[$2, $3] = "@" $1; next } { print (($1, $2) in time ? time[$1, $2] : "now") "\t" $2 }' "$stored" - |
            while IFS=$'\t' read -r time path; do touch --date="$time" "$path"; done
        # After an interruption, no checkout may use the builds.
        echo none > "$owner"
        relocate "$(head -n 1 "$stored")" "$(pwd -P)"
        pwd -P > "$owner"
        ;;
    *)
        echo "file-times: say record or restore" >&2
        exit 2
        ;;
esac
