# A part of gitea.sh: the relay publishes receipts, and an audit accepts all that the earlier parts have done to main.

receipts=refs/redlatch/receipts
audit() {
    git fetch --quiet origin "+$receipts:$receipts" +main:refs/remotes/origin/main &&
        redlatch audit origin/main --policy "$REDLATCH_DIR/trust-policy.txt" "$@"
}

an_audit_proves_main() {
    await 'each move was decided' audit
    for words in 'test passed on runner' ' in #' 'adopted' 'stop: latch'; do expect 0 "$words" audit; done
    kill_relay
    # On a forge, an agent can write the ref.
    git push --quiet --force origin "origin/main:$receipts"
    expect 1 'README.md: invalid' audit
    start_relay
    await 'each move was decided' audit
}
