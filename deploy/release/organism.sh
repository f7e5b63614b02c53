# A development organism in a temporary folder, for gate.sh and mixed.sh. Each process starts with the program that is
# in $root/usr/bin at that moment. The processes and the folder end with the script.

# The processes would read these variables as settings.
unset "${!REDLATCH_@}"
source="$PWD" work="$(mktemp -d)"
root="$work/root" organism="$work/organism" repo="$work/organism/repositories/demo.git"
export HOME="$work" TMPDIR="$work" PATH="$root/usr/bin:/usr/bin:/bin:/usr/sbin:/sbin"
nodes=(nodes/n{1,2,3}/node)
parties=(verifiers/v{1,2,3,4}/verifier actuator/actuator sentinel/sentinel)
declare -A pids
trap 'echo "FAILED in line $LINENO: $BASH_COMMAND" >&2' ERR
trap '{ kill -KILL $(jobs -p) || true; wait; } 2>/dev/null; rm -rf "$work"' EXIT
cd "$work"

tool() { redlatch --dir "$organism" "$@"; }

# holds CONDITION FILE: the JSON in the file meets a condition of jq.
holds() { [ "$(jq "$1" "$2")" = true ] || { echo "not $1: $(cat "$2")" >&2 && false; }; }

eventually() {
    local end=$((SECONDS + 120))
    until "$@" >last-try 2>&1; do
        if [ "$SECONDS" -gt "$end" ]; then
            tail -n 10 "$organism"/logs/* last-try
            return 1
        fi
        sleep 0.2
    done
}

start() {
    local it
    for it in "$@"; do
        "redlatch-${it##*/}" --config "$organism/$it.toml" >>"$organism/logs/${it//\//-}" 2>&1 &
        pids[$it]=$!
    done
}

# stop SIGNAL PROCESS...
stop() {
    local it
    for it in "${@:2}"; do kill "-$1" "${pids[$it]}"; done
    for it in "${@:2}"; do wait "${pids[$it]}" || [ "$1" = KILL ]; done 2>/dev/null
}

await_ready() {
    local it address
    for it in "$@"; do
        address="$(sed -n 's/^diagnostics = "\(.*\)"$/\1/p' "$organism/$it.toml")"
        eventually curl --silent --fail-with-body --max-time 5 --noproxy '*' "http://$address/readyz"
    done
}

found() {
    redlatch init --dev "$organism" >/dev/null
    start "${nodes[@]}" "${parties[@]}"
    await_ready "${nodes[@]}" "${parties[@]}"
    git config --global user.name agent
    git config --global user.email agent@example.com
    git init --quiet --bare -b main "$repo"
    git init --quiet -b main clone
    tool gate install --repo "$repo" >/dev/null
}

has_status() {
    tool -o json status >status.json || true
    holds "$1" status.json
}

# Decides every leaf again.
verify_journal() {
    tool snapshot save "$1" >/dev/null
    redlatch -o json snapshot verify "$1" | jq -r '"verified \(.leaves) leaves"'
}

restart() {
    local it
    for it in "$@"; do
        "redlatch-${it##*/}" --config "$organism/$it.toml" config check >/dev/null
        stop TERM "$it"
        start "$it"
        await_ready "$it"
    done
}
