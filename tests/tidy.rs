//! Tests that enforce rules of the repository which the compiler cannot check.
//!
//! ```text
//!   files of the checkout ──source──▶ lines: raw text, code alone, test or production
//!                                        │
//!   crates     dependencies, pure crates, lints      (from Cargo's output)
//!   circles    the client's folders import each other in no circle
//!   compiler   the groups of RocksDB's files contain each file once
//!   ci         CI tests the checkout's files, and leaves out only suites that have passed with them
//!   scripts    installation and test tiers are complete; a check that cannot run fails in CI
//!   sources    opening comments, words banned in cores, one signature check, nonces
//!   laptops    only the platform module names a system
//!   leftovers  unfinished notes and paths of one machine
//!   commands   every positive command passes the fence
//!   mutants    shipped code has no test hooks and no planted bugs
//!   processes  each process is simulated, and an invariant watches it
//!   documents, readme, invariants, metrics    documents agree with code and tests
//!   system_calls    calls to the operating system stay in their listed files
//!   error_texts     no decision searches the text of an error; listed files classify foreign texts
//!   units      sample units fit the binaries and sample configurations
//!   manifests  so do the container files and Kubernetes manifests
//!   version    programs, changelog and collection name the same release
//! ```
//!
//! Every rule is a function from text to findings. Its module also tests the rule on a bad example,
//! because a rule that cannot fail is useless. The rules read line by line and rely on the format
//! of rustfmt, which is checked first.
//!
//! Prefer `clippy.toml` or `deny.toml` for a new ban. A ban on a call belongs here if tests may make the call, because
//! clippy's bans also apply to tests. A few bans are in both places, because clippy skips the code for macOS.

#[path = "tidy/ci.rs"]
mod ci;
#[path = "tidy/circles.rs"]
mod circles;
#[path = "tidy/commands.rs"]
mod commands;
#[path = "tidy/compiler.rs"]
mod compiler;
#[path = "tidy/crates.rs"]
mod crates;
#[path = "tidy/documents.rs"]
mod documents;
#[path = "tidy/error_texts.rs"]
mod error_texts;
#[path = "tidy/finding.rs"]
mod finding;
#[path = "tidy/invariants.rs"]
mod invariants;
#[path = "tidy/laptops.rs"]
mod laptops;
#[path = "tidy/leftovers.rs"]
mod leftovers;
#[path = "tidy/manifests.rs"]
mod manifests;
#[path = "tidy/metrics.rs"]
mod metrics;
#[path = "tidy/mutants.rs"]
mod mutants;
#[path = "tidy/processes.rs"]
mod processes;
#[path = "tidy/readme.rs"]
mod readme;
#[path = "tidy/scripts.rs"]
mod scripts;
#[path = "tidy/source.rs"]
mod source;
#[path = "tidy/sources.rs"]
mod sources;
#[path = "tidy/system_calls.rs"]
mod system_calls;
#[path = "tidy/units.rs"]
mod units;
#[path = "tidy/version.rs"]
mod version;
