#!/bin/sh
# The programs of opentofu.toml. The effector runs them in an empty folder: plan, apply FILE, or check.
set -eu
export TF_IN_AUTOMATION=1 TF_INPUT=0 TF_CLI_ARGS=-no-color

case "$1" in
plan)
    git clone --quiet --depth 1 --no-local --branch "$BRANCH" -- "$REPOSITORY" source
    # A tag with the name of the branch is not protected like the branch.
    git -C source symbolic-ref --quiet HEAD >/dev/null
    echo "Commit $(git -C source rev-parse HEAD) of $BRANCH"
    printf %s "$FOLDER" >folder
    tofu -chdir="source/$FOLDER" init >/dev/null
    if [ ! -e "source/$FOLDER/.terraform/terraform.tfstate" ]; then
        echo "The configuration has no backend, so its state would be lost."
        exit 1
    fi
    tofu -chdir="source/$FOLDER" plan -out="$PWD/plan" >/dev/null
    tofu -chdir="source/$FOLDER" show -json "$PWD/plan" >plan.json
    # The text of a plan hides the programs that its provisioners run.
    jq -r '.configuration | .. | objects | select(.provisioners? | type == "array") | .address as $at | .provisioners[]
        | "RUNS A PROGRAM: \(.type) of \($at): \(.expressions | tojson)"' plan.json
    # This text masks the values that are marked as sensitive.
    tofu -chdir="source/$FOLDER" show "$PWD/plan"
    # Providers are large, and the lock file pins them. Modules stay as they were planned.
    tar --create --file plan.tar --exclude .git --exclude .terraform/providers folder plan source
    ;;
apply)
    tar --extract --file "$2"
    tofu -chdir="source/$(cat folder)" init -get=false -lockfile=readonly >/dev/null
    if tofu -chdir="source/$(cat folder)" apply "$PWD/plan" 2>errors; then
        cat errors
    else
        cat errors
        # OpenTofu says this before it changes anything.
        if [ "$(grep -m 1 . errors)" = "Error: Saved plan is stale" ]; then touch stale; fi
        exit 1
    fi
    ;;
check)
    # After every other failure, only persons can tell what has changed.
    if [ -e stale ]; then exit 3; fi
    exit 1
    ;;
esac
