#!/usr/bin/env bash
# Lints the Ansible collection and its Python. Needs what deploy/testing/interop.sh installs in ANSIBLE_LINT and
# AGENT_CLIENTS.
set -euo pipefail
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
mkdir -p "$work/ansible_collections/redlatch"
cp -r "$(dirname "${BASH_SOURCE[0]}")/../../deploy/ansible" "$work/ansible_collections/redlatch/organism"
cd "$work/ansible_collections/redlatch/organism"
export HOME="$work" ANSIBLE_COLLECTIONS_PATH="$work" PATH="$ANSIBLE_LINT/bin:$PATH" LC_ALL=C.UTF-8

python="$AGENT_CLIENTS/bin/python"
"$python" -m ruff check --quiet --no-cache plugins
"$python" -m ruff format --check --quiet --no-cache --line-length 120 plugins
"$python" -m mypy --strict --no-error-summary --ignore-missing-imports --explicit-package-bases \
    --cache-dir "$AGENT_CLIENTS/mypy-ansible" plugins
ansible-lint --offline --strict --nocolor </dev/null

# The sample inventory passes. With slips, the play names each one before it reaches a host.
sed -e 's/redlatch_people/redlatch_persons/; s/^runners:/runner:/; s/check: make test/check: /; s/10.77.0.50/prometheus/' \
    -e 's/redlatch_organism: acme/redlatch_packages: 1.10/; s/redlatch_forge/redlach_forge/; s/redlatch_url: .*/redlatch_url: ""/' \
    -e '$a verifier: {vars: {ansible_port: 2222}}' inventory.yml >slips.yml
printf '%s\n' '[site]' n1 '[unmanaged]' mail >own.ini
play() { ansible-playbook redlatch.organism.found --check --connection local "$@" </dev/null >log 2>&1 || true; }
said() { grep -qF -- "$1" log || { cat log && echo "ansible: the play does not say '$1'" && exit 1; } >&2; }
play -i inventory.yml -i own.ini --limit guest
said 'exactly one of the group operators'
play -i slips.yml --limit guest
for slip in 'redlatch_persons is unknown' 'group runner is unknown. Did you mean runners?' 'host build has no role' \
    'demo-gate: redlatch_admit.check is empty' 'redlatch_url is empty' 'redlatch_packages was read as the number 1.1' \
    'Did you mean redlatch_forge?' 'group verifier is unknown' 'takes IP addresses'; do
    said "$slip"
done
