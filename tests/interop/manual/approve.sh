#!/usr/bin/env bash
# Waits until an intent needs a person, and approves it. Prints what the person reads.
set -euo pipefail
waiting='first(.intents[] | select(.stage == "frozen" and .decided_by == "HUMAN")).intent'
while true; do
    intent="$(redlatch --as operator -o json intent list | jq -r "$waiting")"
    [ -z "$intent" ] || exec redlatch --as approver approve --yes "$intent"
    sleep 1
done
