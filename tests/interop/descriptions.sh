#!/usr/bin/env bash
# Runs the tests that use the test servers for GitHub and GitLab, and compares their calls with the published API
# descriptions. Needs in AGENT_CLIENTS what deploy/testing/interop.sh installs.
#
#   GITHUB_OPENAPI=FILE   api.github.com.json of the npm package @octokit/openapi
#   GITLAB_OPENAPI=FILE   doc/api/openapi/openapi_v2.yaml of GitLab's source. No registry has it, so it is optional.
#   FORGE_CALLS=FILE      the calls of these tests, if they have run with this variable already
set -euo pipefail
python="$AGENT_CLIENTS/bin/python" script="${BASH_SOURCE[0]%.sh}/compare.py"

"$python" -m ruff check --quiet --no-cache "$script"
"$python" -m ruff format --check --quiet --no-cache --line-length 120 "$script"
if [ -z "${FORGE_CALLS:-}" ]; then
    FORGE_CALLS="$(mktemp)"
    export FORGE_CALLS
    trap 'rm -f "$FORGE_CALLS"' EXIT
    cargo test --quiet --workspace --exclude redlatch-sim --test processes -- --test-threads 2 forges:: forge_ci::
fi
"$python" "$script" github "$GITHUB_OPENAPI" "$FORGE_CALLS"
if [ -n "${GITLAB_OPENAPI:-}" ]; then
    "$python" "$script" gitlab "$GITLAB_OPENAPI" "$FORGE_CALLS"
else
    echo "descriptions: GitLab was NOT compared: set GITLAB_OPENAPI"
fi
