# What Olga, the persons and the team do on their machines.

# package FOLDER TIME: each call gives other builds, because a program may end with any bytes.
package() {
    local program
    for program in programs/*; do echo >>"$program"; done
    SOURCE_DATE_EPOCH=$2 GIT_DIR=none "$here/../../deploy/package.sh" --fast --binaries "$work/programs" --out "$work/$1" >answer
}

prepare_people() {
    local program
    mkdir -p programs people media/{a,b}
    for program in redlatch{,-node,-verifier,-sentinel,-actuator,-runner,-brain}; do
        strip -o "programs/$program" "$(command -v $program)"
    done
    package packages 1800000000
    dpkg-deb --extract packages/redlatch_*.deb tool
    cp tool/usr/share/doc/redlatch/examples/inventory.yml .
    # Only Anna runs a console, and an unmapped account would need Ben too.
    sed -i "s/{others: guest}/{others: guest, account: $(api agent GET user | jq .id)=guest}/" inventory.yml
    # The check reads none of the files that the pull requests add.
    sed -i 's/check: make test}/check: make test, exempt: "**"}/' inventory.yml
    # By default, Ansible spends a third of a processor on waiting.
    printf '%s\n' '[defaults]' 'internal_poll_interval = 0.02' >ansible.cfg
    cp agent.token runner.token && cp team.token admin.token
    api team PUT ./collaborators/reader '{"permission":"read"}'
    git clone --quiet "$url" clone
    printf 'test:\n\techo 1 test passed\n' >clone/Makefile
    (cd clone && git add . && git commit --quiet -m tests && git push --quiet 2>"$work/answer")
}

olga() { redlatch --config "$work/redlatch-acme/olga/client.toml" "$@"; }
ask() { olga -o json "${@:2}" 2>/dev/null | jq -r "$1" || true; }
# as PERSON COMMAND...
as() { mkdir -p "$work/$1" && HOME="$work/$1" GIT_CONFIG_GLOBAL="$work/.gitconfig" "${@:2}"; }
play() { ansible-playbook -i inventory.yml "redlatch.organism.$1" "${@:2}" -e redlatch_wait=600 2>&1 | tee play.log; }
said() { grep -qF -- "$1" play.log || fail "the play does not say '$1'"; }
# Prints the parties that a task has changed, in order.
changed_by() { sed -n "/$1/{n;s/^changed: \[\([^]]*\).*/\1/p}" play.log; }
leader_and_term() { ask '.nodes[0] | "\(.leader) \(.term)"' status; }
unchanged() { ! grep -q 'changed=[1-9]' play.log || fail 'the play has changed something'; }

# Types the command that the play has named, on a machine without a network.
visit_the_root() {
    local command
    command="$(sed -n 's/.*"There: \([^"]*\)".*/\1/p' play.log)"
    (cd "$1" && unshare --net sh -c "${command//\/media/$work/media} -o json ${*:2}") 2>answer || fail "the root cannot type: $command"
}

# browse PERSON LOG [INTENT]: opens the address that a console has printed.
browse() {
    await /start? cat "$work/$2"
    as "$1" node "$work/person.mts" "$(grep -om 1 'http://\S*/start\S*' "$work/$2")" "${@:3}"
}

enrol_person() {
    expect 0 fingerprint as "$1" redlatch enrol person "$1" --folder "$1/redlatch"
    as "$1" redlatch console enrol --person "$1" --out "$1/passkeys" >"$1/enrol.log" 2>&1 &
    browse "$1" "$1/enrol.log"
    wait $!
    cp "$1"/redlatch/*.enrol "$1"/passkeys/*.key people
}

# approving JOB: Anna approves all that waits for her, until the background job has succeeded.
approving() {
    local intent approved=
    while kill -0 "$1" 2>/dev/null; do
        for intent in $(ask '.intents[]? | select(.stage == "frozen").intent' intent list); do
            if [[ $approved == *$intent* ]] || browse anna console.log "$intent"; then
                approved+=$intent
            else
                # A drill burns servers while she approves, so there she tries again.
                [ -e streaming ] || fail "Anna cannot approve $intent"
                sleep 5
            fi
        done
        sleep 1
    done
    wait "$1" || fail 'a command that waited for Anna has failed'
}

# Prints the number of a new pull request that has the comment /land.
ask_to_land() {
    local number
    number="$(cd clone && request "$1")"
    api agent POST "./issues/$number/comments" "{\"body\":\"/land $(head_of "$1")\"}" >/dev/null
    echo "$number"
}

lands() {
    local number until=$((SECONDS + 600))
    number="$(ask_to_land "$1")"
    until api agent GET "./pulls/$number/merge" >/dev/null 2>&1; do
        [ "$SECONDS" -lt "$until" ] || fail "$1 has not landed: $(api agent GET "./issues/$number/comments")"
        sleep 1
    done
    same "$(last_merged)" "$(head_of "$1")" 'the branch'
}
