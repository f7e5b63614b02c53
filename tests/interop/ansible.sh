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
