#!/usr/bin/env bash
# Shows the product's main job on real processes: three nodes, four verifiers, a sentinel, an actuator and a runner, each
# with its own keys and state, mutual TLS on loopback, and a git repository behind a gate. `redlatch demo` runs
# and checks it all.
#
#   deploy/programs/demo.sh [--strict N | --mission | --worker] [--keep]      `redlatch demo --help` explains the options
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../env.sh"

redlatch="$CARGO_TARGET_DIR/debug/redlatch"
[ -x "$redlatch" ] || {
    echo "demo: $redlatch is missing; build it first: make build" >&2
    exit 2
}
exec "$redlatch" demo "$@"
