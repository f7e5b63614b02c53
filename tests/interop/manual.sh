#!/usr/bin/env bash
# Follows the README's story, the tutorials and the guides, and compares what they show with the real output.
# Needs `redlatch`, `gitea`, `chromium` and `node` in PATH, and in AGENT_CLIENTS what deploy/testing/interop.sh
# installs.
#
#   tests/interop/manual.sh [--show] [PAGE]...      default: all of them, two at a time unless PAGES_AT_ONCE is set
set -euo pipefail
here="$(realpath "$(dirname "${BASH_SOURCE[0]}")")"
cd "$here/../.."
scripts="$here/manual" python="$AGENT_CLIENTS/bin/python"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT

"$python" -m ruff check --quiet --no-cache "$scripts"
"$python" -m ruff format --check --quiet --no-cache --line-length 120 "$scripts"
"$python" -m mypy --strict --no-error-summary --cache-dir "$AGENT_CLIENTS/mypy-manual" "$scripts"
"$python" -B -m unittest discover --quiet --buffer --start-directory "$scripts"

# The command `person` does what a page asks its reader to do in the browser.
cp "$here/servers/person.mts" "$work" && ln -s "$AGENT_CLIENTS/node_modules" "$work"
printf '#!/bin/sh\nexec node %q "$@"\n' "$work/person.mts" | install /dev/stdin "$work/person"
PATH="$work:$scripts:$PATH:$(dirname "$(command -v redlatch)")/examples"

# laptop.md needs a second computer, and one-server.md has a suite of its own.
shopt -s extglob
follow=("$python" -B "$scripts/follow.py")
if [ "${1-}" = --show ]; then follow+=(--show) && shift; fi
[ "$#" -gt 0 ] || set -- README.md docs/start/!(laptop|one-server).md docs/guides/*.md
# A page often waits, so several run at once. Only people.md may use the console's fixed port.
printf '%s\n' "$@" | xargs -P "${PAGES_AT_ONCE:-2}" -n 1 "${follow[@]}"
