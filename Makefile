# Every target only calls a script in deploy/ or a cargo command, so each also runs without make.
SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.PHONY: help install build release test test-long test-all suites interop drills macos demo chaos docs check fix sim explore fuzz bench package ship

ARGS ?=
SEEDS ?=

help: ## shows this list
	@sed -n 's/^\([a-z-]*\):.*## /\1\t/p' Makefile | awk -F '\t' '{ printf "make %-9s %s\n", $$1, $$2 }'

install: ## builds and installs the seven programs, with completion and manual pages (PREFIX=DIR)
	@deploy/prerequisites.sh
	@deploy/programs/install.sh

build: ## builds every binary in the dev profile
	@deploy/prerequisites.sh
	@deploy/programs/build.sh

release: ## builds the binaries that the packages contain, in the release profile
	@deploy/prerequisites.sh
	@deploy/programs/build.sh release

test: ## runs the small tests, and tests on real processes for the main promises and released data
	@deploy/prerequisites.sh --tests
	@deploy/test.sh

test-long: ## runs the other tests on real processes
	@deploy/prerequisites.sh --tests
	@deploy/test.sh long

test-all: ## runs all tests and lints
	@deploy/testing/test-all.sh

suites: ## runs the scripts of tests/suites.txt (ARGS="--changed": only if their inputs have changed; ARGS="SCRIPT...")
	@deploy/prerequisites.sh --interop
	@deploy/testing/interop.sh deploy/testing/suites.sh $(ARGS)

interop: ## runs only the scripts in tests/interop
	@deploy/prerequisites.sh --interop
	@deploy/testing/interop.sh

drills: ## burns and replaces each kind of server, and prints the minutes (ARGS=has_six_servers; DRILLS="e b,c")
	@deploy/prerequisites.sh --interop
	@deploy/testing/interop.sh tests/interop/servers.sh $(ARGS) founds drills survives_a_fire renews passes_an_audit is_monitored

macos: ## type-checks the tool without RocksDB for macOS
	@deploy/macos.sh

demo: ## shows the product's main job on real processes (ARGS="...": options of the demo)
	@deploy/prerequisites.sh --demo
	@deploy/programs/build.sh
	@deploy/programs/demo.sh $(ARGS)

chaos: ## races REDs against landings under faults, and writes a report (ARGS="...": options of the run)
	@deploy/prerequisites.sh --chaos
	@deploy/programs/build.sh
	@. deploy/env.sh; "$$CARGO_TARGET_DIR/debug/redlatch" chaos $(ARGS)

docs: ## generates the reference, and builds the manual as a site with search and checked links (ARGS="--check")
	@deploy/prerequisites.sh
	@deploy/docs.sh $(ARGS)

check: ## checks formatting, lints and dependencies; no file changes (ARGS="STEP...": see deploy/lint/check.sh)
	@deploy/prerequisites.sh
	@deploy/lint/check.sh $(ARGS)

fix: ## formats the code and applies clippy's automatic fixes
	@. deploy/env.sh; cargo fmt --all
	@. deploy/env.sh; for own in fuzz cross; do cargo fmt --manifest-path raft/core/$$own/Cargo.toml; done
	@. deploy/env.sh; cargo clippy --workspace --exclude redlatch-sim --all-targets --fix --allow-dirty --allow-staged

sim: ## runs only the tests in the simulated world (SEEDS="1 2 3")
	@deploy/prerequisites.sh
	@deploy/testing/sim.sh $(SEEDS)

explore: ## tries every order of commands to the journal, up to a bound (minutes; EXPLORE=wide: longer)
	@deploy/testing/explore.sh

fuzz: ## searches for a command that breaks the journal, with libFuzzer (FUZZ_SECONDS, default 900)
	@deploy/prerequisites.sh
	@deploy/testing/fuzz.sh

bench: ## compares redlatch with etcd, and the landing queue with a race (ARGS="...": options of the benchmark)
	@deploy/prerequisites.sh
	@deploy/bench.sh $(ARGS)

package: ## makes Debian packages of the release build (ARGS="...": options of the script)
	@deploy/prerequisites.sh
	@deploy/package.sh $(ARGS)

ship: ## lets the installed redlatch test and promote the packages of HEAD (ARGS="--previous DIR ...")
	@deploy/release.sh $(ARGS)
