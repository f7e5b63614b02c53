# Pull requests that land by comments and labels.

# say USER NUMBER TEXT
say() { api "$1" POST "./issues/$2/comments" "{\"body\":\"$3\"}" >"$work/answer"; }
# Waits until the comments of a pull request have these words.
told() { await "$2" api agent GET "./issues/$1/comments"; }
# Waits until the relay has seen the head of a branch.
invited() { await "${2:-Comment /land}" api agent GET "./commits/$1/status"; }
merged() { await '"merged":true' api agent GET "./pulls/$1"; }
prefer() { api team PATCH . "{\"has_pull_requests\":true,\"default_merge_style\":\"$1\"}" >"$work/answer"; }
# Opens a pull request from a new branch that writes one file, and prints its number.
request_for() {
    git checkout --quiet -B "$1" origin/main && echo "$1" >"$2" && git add . && git commit --quiet -m "$1"
    git push --quiet origin "$1" 2>"$work/answer"
    api agent POST ./pulls "{\"title\":\"${3:-$1}\",\"head\":\"$1\",\"base\":\"main\"}" | jq .number
}

comments_land_requests() {
    local -A pull
    local it
    api team PUT ./collaborators/reader '{"permission":"read"}'
    expect 0 in_force decided forge --account "$(api agent GET user | jq .id)=agent"
    git fetch --quiet
    for it in one two three pushed halted; do pull[$it]="$(request_for "$it" "$it")"; done
    pull[clash]="$(request_for clash one)" pull[faulty]="$(request_for faulty broken)"
    pull[draft]="$(request_for draft draft 'WIP: draft')"
    for it in one two three pushed halted clash faulty; do invited "$it"; done
    invited draft 'A draft does not land'

    for it in one two faulty draft; do say agent "${pull[$it]}" /land; done
    say reader "${pull[three]}" /land
    # Persons decide for an account that is not mapped.
    for it in pushed halted; do say team "${pull[$it]}" /land; done
    merged "${pull[one]}"
    say agent "${pull[clash]}" /land
    merged "${pull[two]}"
    told "${pull[two]}" '(agent), mapped to agent'
    told "${pull[faulty]}" '| broken'
    told "${pull[draft]}" 'is a draft'
    told "${pull[three]}" 'Only an account that may write'
    told "${pull[clash]}" 'conflicts with the branch in one'
    for it in pushed halted; do told "${pull[$it]}" 'waits for persons: approver'; done
    git checkout --quiet pushed && git commit --quiet --allow-empty -m more && git push --quiet origin pushed 2>"$work/answer"
    told "${pull[pushed]}" 'has another head now'

    redlatch --as operator red raise --scope subject:guest --reason test >"$work/answer" 2>&1
    told "${pull[halted]}" 'a stop came first'
    await in_force decided reset --cause test
    same "$(json '.entries | length' queue)" 0 "a reset repeats no comment"
    each_method_lands "${pull[three]}" "${pull[pushed]}" "${pull[halted]}"
    git fetch --quiet
    same "$(git ls-tree --name-only origin/main broken draft halted one pushed three two | xargs)" 'halted one pushed three two' 'the files'
}

each_method_lands() {
    local issue
    prefer squash
    issue="$(api agent POST ./issues '{"title":"missing"}' | jq .number)"
    api agent PATCH "./pulls/$1" "{\"body\":\"Fixes #$issue\"}" >"$work/answer"
    api agent POST "./issues/$1/labels" "{\"labels\":[$(api team POST ./labels '{"name":"land","color":"#cc0000"}' | jq .id)]}" >"$work/answer"
    merged "$1"
    await '"state":"closed"' api agent GET "./issues/$issue"
    prefer rebase
    say agent "$2" "/land $(git rev-parse pushed^)"
    told "$2" "/land $(git rev-parse pushed)"
    say agent "$2" "/land $(git rev-parse pushed)"
    merged "$2"
    git fetch --quiet
    same "$(git log -3 --first-parent --format='%an:%s' origin/main | xargs)" "agent:more agent:pushed agent:three (#$1)" 'squash and rebase'

    prefer merge
    say team "$3" /land
    told "$3" 'waits for persons'
    say agent "$3" /lnad
    told "$3" 'the request stays in the queue'
    api team POST "./pulls/$3/reviews" '{"event":"COMMENT","body":"Wait.\n/land cancel"}' >"$work/answer"
    told "$3" 'The landing is withdrawn'
    told "$3" 'team has cancelled'
    say team "$3" '/land cancel'
    told "$3" 'No request for this pull request'
    # Within the second of a review, the review counts as the later order.
    sleep 1
    say team "$3" /land
    told "$3" 'waits for persons'
    expect 0 'mapped, in the name of' redlatch --as approver approve --yes "$(json '.entries[0].intent' queue)"
    expect 0 'the change is approved' redlatch --as deputy approve --yes "$(json '.entries[0].intent' queue)"
    merged "$3"
    git fetch --quiet
    same "$(git log -1 --format=%s origin/main)" "Merge pull request 'halted' (#$3) from halted into main" 'the merge'
}

reviews_hold_for_a_mission() {
    local number
    review() { api team POST "./pulls/$number/reviews" "{\"event\":\"$1\",\"body\":\"seen\"}" >"$work/answer"; }
    expect 0 in_force decided forge --approvals 1
    commit planned
    expect 3 'open a pull request' redlatch land --wait 600
    printf "goal = 'a file'\n[[steps]]\nland = 'main'\n[[steps]]\ncommand = 'ls planned'\n" >"$work/brief.toml"
    expect 0 m1 redlatch mission new "$work/brief.toml"
    expect 0 m1 redlatch --as approver mission confirm m1 --yes
    begin_landing 'approvals on the forge' --mission m1 --step 1
    await 'Mission m1' api agent GET './pulls?state=open'
    number="$(jq '.[] | select(.head.ref == "redlatch-mission/m1").number' "$work/answer")"
    review REQUEST_CHANGES
    end_landing 3 'team has requested changes'
    expect 3 'team has requested changes' redlatch land --verbose --wait 600 --pr "$number"
    if grep frozen "$work/answer"; then fail "the objection came after the freeze"; fi
    review APPROVED
    expect 0 landed redlatch land --wait 600 --mission m1 --step 1
    merged "$number"
    expect 0 m1 redlatch mission give-up m1 --reason shown
    expect 0 in_force decided forge --approvals 0
}
