# Each job calls a make target, so every failure can be repeated without GitHub.
name: CI

on:
  pull_request:
  push:
    branches: [main]
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  make:
    name: make ${{ matrix.target }}
    strategy:
      fail-fast: false
      matrix:
        # A change gets what .ci/run checks, in parallel. The daily run and a manual one get everything.
        target: >-
          ${{ fromJSON((github.event_name == 'pull_request' || github.event_name == 'push')
            && '["test", "test-long", "sim", "suites ARGS=--changed", "docs ARGS=--check", "check", "macos"]'
            || '["test-all", "drills", "drills ARGS=has_six_servers", "check ARGS=advisories"]') }}
    runs-on: ubuntu-latest
    timeout-minutes: 240
    # The tests need Debian's packages, and root for their namespaces and servers.
    container:
      image: rust:1.100.1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # The lints compare with a released commit.
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-nextest
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.target }}
      - name: Keep the records of passed suites
        if: startsWith(matrix.target, 'suites')
        uses: actions/cache@v4
        with:
          path: target/passed
          key: passed-${{ github.run_id }}
          restore-keys: passed-
      - run: make ${{ matrix.target }}
