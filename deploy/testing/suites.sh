#!/usr/bin/env bash
# Runs test scripts from one queue, prints the time of each, and records each pass with a digest of the script's inputs.
# tests/suites.txt lists scripts and inputs. Start this script through deploy/testing/interop.sh, which provides outside
# programs.
#
#   deploy/testing/suites.sh [--changed] [SCRIPT]...      default: the listed scripts, and all others in tests/interop
#
#   --changed    leaves out, and names, each script whose inputs are those of its last recorded pass
set -euo pipefail
shopt -s inherit_errexit
. "$(dirname "${BASH_SOURCE[0]}")/../env.sh"
cd "$REDLATCH_ROOT"

only_changed=false
if [ "${1:-}" = --changed ]; then
    only_changed=true
    shift
fi

records="$CARGO_TARGET_DIR/passed"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
mkdir -p "$records"
touch "$work/results"

# Prints a digest of a script, of its folder, of the versions of outside programs, and of its listed inputs. Prints
# nothing if it lists no inputs.
digest() {
    local inputs
    mapfile -t inputs < <(awk -v script="$1" '/^[^ #]/ { own = $1 == script } own && /^ / { for (i = 1; i <= NF; i++) print $i }' tests/suites.txt)
    [ "${#inputs[@]}" -gt 0 ] || return 0
    local list=(git ls-files -z --cached --others --exclude-standard)
    if ! "${list[@]}" --error-unmatch -- "${inputs[@]}" >/dev/null; then
        echo "suites: an input of $1 does not exist. Correct its path in tests/suites.txt." >&2
        return 1
    fi
    # For a file that is deleted but still in git's index, the error message counts as its content.
    "${list[@]}" -- "$1" "${1%.sh}" deploy/{testing/interop,prerequisites}.sh "${inputs[@]}" | LC_ALL=C sort -z |
        { xargs -0 sha256sum 2>&1 || true; } | sha256sum | cut -c-64
}

# run SCRIPT DIGEST: runs one script, and then prints its output in one piece.
run() {
    local log="$work/${1//\//-}" record="$records/${1//\//-}" began=$SECONDS result=passed
    rm -f "$record"
    "$1" >"$log" 2>&1 || result=failed
    if [ "$result" = passed ] && grep -q 'NOT checked' "$log"; then result="was NOT checked"; fi
    if [ "$result" = passed ]; then echo "$2" >"$record"; fi
    echo "suites: $1 $result after $((SECONDS - began)) s" | tee -a "$work/results" >>"$log"
    cat "$log"
}

mapfile -t known < <({ grep '^[^ #]' tests/suites.txt && printf '%s\n' tests/interop/*.sh; } | awk '!seen[$0]++')
[ "$#" -gt 0 ] || set -- "${known[@]}"
for script in "$@"; do
    if [[ " ${known[*]} " != *" $script "* ]]; then
        echo "suites: unknown script $script; scripts: ${known[*]}" >&2
        exit 2
    fi
done

# Pairs of script and digest, in the order of the list.
queue=()
for script in "${known[@]}"; do
    [[ " $* " = *" $script "* ]] || continue
    today="$(digest "$script")"
    if $only_changed && [ -n "$today" ] && [ "$today" = "$(cat "$records/${script//\//-}" 2>/dev/null)" ]; then
        echo "suites: $script is not run: its inputs have not changed since its last pass"
    else
        queue+=("$script" "$today")
    fi
done

# The scripts often wait, so three run at a time.
export -f run
export work records
if [ "${#queue[@]}" -gt 0 ]; then
    printf '%s\0' "${queue[@]}" | xargs -0 -P 3 -n 2 bash -c 'run "$@"' run
fi
passed="$(grep -c ' passed after ' "$work/results" || true)"
unchecked="$(grep -c ' NOT checked after ' "$work/results" || true)"
failed=$((${#queue[@]} / 2 - passed - unchecked))
[ "$unchecked" -eq 0 ] || echo "suites: $unchecked NOT checked"
echo "suites: $passed passed, $failed failed"
[ "$failed" -eq 0 ]
