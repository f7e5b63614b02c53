#!/usr/bin/env bash
# Tests how the journal checks a person's WebAuthn assertion, against other implementations of an authenticator
# and a relying party (raft/core/cross). These are in a separate workspace, so that no shipped binary depends on
# them. `make suites` runs this file.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../env.sh"
cd "$REDLATCH_ROOT/raft/core/cross"

cargo test --locked --quiet --test webauthn
