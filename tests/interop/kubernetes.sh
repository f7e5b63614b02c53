#!/usr/bin/env bash
# Validates the manifests strictly against the schemas of Kubernetes, for each role. No cluster runs.
# Needs in KUBERNETES_VALIDATE what deploy/testing/interop.sh installs.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../deploy/kubernetes"

fail() { echo "kubernetes: $*" >&2 && exit 1; }
# render FILE ROLE: runs the `sed` command from the top of the file.
render() {
    local command
    command="$(grep -oP '^# +\Ksed .*(?= \| kubectl apply)' "$1" || echo "cat $1")"
    image=registry.example/redlatch:1 role="$2" name=first bash -euc "$command"
    echo ---
}
# Prints the problems of its input. For an unknown kind the validator warns and exits with 0, so all output counts.
problems() { "$KUBERNETES_VALIDATE/bin/kubernetes-validate" --strict --quiet -k "$1" - 2>&1 || echo "exit code $?"; }

all="$(for file in *.yaml; do render "$file" relay; done && render service.yaml runner && render service.yaml effector)"
if grep -E '^[^#]*\b(IMAGE|ROLE|NAME|SEAT|ZONE)\b' <<<"$all"; then fail "a placeholder is left"; fi
if grep -P '^ *#(?!(relay|runner|effector): )\w' <<<"$all"; then fail "a line is for an unknown role"; fi
for version in 1.33 1.37; do
    found="$(problems "$version" <<<"$all")"
    [ -z "$found" ] || fail "$found"
    echo "kubernetes: $(grep -c '^kind:' <<<"$all") objects are valid in $version"
done

# Each file and each role with fields of its own has one of these words.
for word in nodeSelector policyTypes procMount terminationGracePeriodSeconds PodDisruptionBudget; do
    found="$(problems 1.37 <<<"${all//$word/${word}x}")"
    [[ "$found" = *"${word}x"* ]] || fail "the misspelt ${word}x is accepted"
    echo "kubernetes: the misspelt ${word}x is refused"
done
