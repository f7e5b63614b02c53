//! Guesses from the log of a failed check what the check's environment lacks, so that a failure can suggest a remedy.
//!
//! The file also has the findings by which a runner says that the commit may not be the cause of a failure.

use redlatch_types::records::GateReceipt;

/// The runner's finding if a check fails on the commit, and also fails on the commit's base.
pub(crate) const BASE_FAILS: &str = "its base fails too";
/// The runner's finding if a check's setup fails on the commit and on its base. The command has then not run, for a
/// reason outside the commit.
pub(crate) const SETUP_OUTAGE: &str = "the setup fails on its base too";
/// The runner's finding if a setup fails after its proxy has lost one of the setup's hosts. The base may pass all the
/// same, because its setup comes from the cache.
pub(crate) const SETUP_CUT_OFF: &str = "a host of the setup has not answered";
/// How the runner's finding begins that names the failed tests which are flaky.
pub(crate) const FLAKY: &str = "known as flaky: ";
/// The runner's finding if it has ended a check before the check's time limit.
pub(crate) const ENDED_EARLY: &str = "that is far longer than usual, and no verdict";

/// Pairs of texts to search in a log, in lower case, and the usual cause with its remedy. The first pair that matches
/// is used.
const CAUSES: [(&[&str], &str); 12] = [
    (
        &["`sandbox.setup_network = false`"],
        "runner.toml lets no setup learn its hosts: name them with --setup-host, or delete `sandbox.setup_network`",
    ),
    (
        &["may not reach the address of"],
        "a listed host has a private address: the runner's operator can list it in `sandbox.private_addresses`",
    ),
    (&["to permit a host"], "the proxy has refused a host: the end of the log has the command that proposes it"),
    (
        &["no space left on device", "bytes of memory", "file size limit"],
        "the check needs more room than `[sandbox]` in runner.toml allows",
    ),
    (&["git-lfs.github.com/spec"], "the check reads the pointer of a Git LFS file: ask for its content with --lfs"),
    (
        &[
            "could not resolve host",
            "name resolution",
            "network is unreachable",
            "eai_again",
            " enotfound",
            "unknownhost",
            "unknown host",
            "dial tcp",
            "offline mode",
            "dns error",
        ],
        "a download has failed: a setup needs a registry that this machine reaches, and --setup '' leaves it out; the check itself needs --host or --network",
    ),
    (
        &["pyenv: cannot rehash"],
        "pyenv's folder is read-only for a check: install with python3 -m venv .venv && .venv/bin/pip install …, and run the tests with .venv/bin/python",
    ),
    (&["no tests ran"], "the command finds no tests: name another one with --check"),
    (
        &[
            "no module named",
            "cannot find module",
            "cannot find package",
            "no matching package",
            "missing go.sum entry",
        ],
        "a dependency is missing, because ignored folders such as node_modules and .venv are no part of the commit: install it with --setup, such as \"npm ci\"",
    ),
    (
        &[": not found", "command not found"],
        "a program is missing in the sandbox: install it with --setup, or have it in PATH when you start redlatch",
    ),
    (
        &["externally-managed-environment"],
        "pip needs a virtual environment: begin the setup with python3 -m venv .venv &&",
    ),
    (
        &["read-only file system"],
        "the check writes outside its checkout, its home folder and /tmp; pip needs python3 -m venv .venv in the setup",
    ),
];

/// Whether a receipt has exactly this finding.
pub(crate) fn has_finding(receipt: &GateReceipt, finding: &str) -> bool {
    receipt.verdict_and_findings.findings.iter().any(|it| it.as_str() == finding)
}

/// The finding which says that the setup has failed for a reason outside the commit.
pub(crate) fn setup_outage(receipt: &GateReceipt) -> Option<&'static str> {
    [SETUP_CUT_OFF, SETUP_OUTAGE].into_iter().find(|it| has_finding(receipt, it))
}

/// Returns the likely cause of a failed check, with the remedy. `None` if the log contains none of the known texts.
pub(crate) fn likely_cause(log: &[u8]) -> Option<&'static str> {
    let log = String::from_utf8_lossy(log).to_lowercase();
    let found = CAUSES.iter().find(|(texts, _)| texts.iter().any(|it| log.contains(it)));
    found.map(|(_, cause)| *cause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_the_likely_cause_of_a_failure() {
        for (log, remedy) in [
            ("ModuleNotFoundError: No module named 'six'", "a dependency"),
            ("/bin/sh: 1: jest: not found", "a program"),
            ("pyenv: cannot rehash: ~/.pyenv/shims isn't writable", ".venv/bin/pip"),
            ("npm error code EAI_AGAIN", "--network"),
            ("EAI_AGAIN\nrunner.toml has `sandbox.setup_network = false`", "--setup-host"),
        ] {
            assert!(likely_cause(log.as_bytes()).is_some_and(|it| it.contains(remedy)), "{log}");
        }
        assert_eq!(likely_cause(b"AssertionError: 2 != 3"), None);
    }
}
