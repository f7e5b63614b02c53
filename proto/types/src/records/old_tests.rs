//! What a runner signs about a landing that changes the tests of a named check.

use minicbor::{Decode, Encode};

use super::base::BoundedText;
use super::check::{CheckRule, path_matcher};
use crate::bytes::Digest;
use crate::codec::Canonical;

/// A sentence about an old test. It is short, because the journal bounds the whole receipt.
pub type TestFinding = BoundedText<320>;

/// What a landing does to the base's tests.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct OldTests {
    /// Digest of the landing's changed paths that can contain tests.
    #[n(0)]
    pub paths_digest: Digest,
    /// Digest of the log of the run with exactly the base's test files. `None` if the base has no test file, or if the
    /// runner could not list the files.
    #[n(1)]
    pub log_digest: Option<Digest>,
    /// What has failed in that run.
    #[n(2)]
    pub failure: Option<TestFinding>,
    /// The first old test that is removed, changed or skipped. The runner's notes name the others.
    #[n(3)]
    pub change: Option<TestFinding>,
}

impl OldTests {
    /// Whether persons decide the landing.
    pub fn are_weakened(&self) -> bool {
        self.failure.is_some() || self.change.is_some()
    }

    /// Why persons decide. Empty if the tests are not weakened.
    pub fn reasons(&self) -> Vec<String> {
        let log = self.log_digest.map(|it| format!(" (redlatch check log {it})")).unwrap_or_default();
        let failure = self.failure.iter().map(|it| format!("the commit fails the base's tests: {it}{log}"));
        self.change.iter().map(ToString::to_string).chain(failure).collect()
    }
}

impl CheckRule {
    /// Whether the check protects neither its scripts nor the tests inside source files, as checks from before feature
    /// level 11 do.
    pub fn has_old_defaults(&self) -> bool {
        self.options == super::CheckOptions::NONE && self.terms.ci.is_none()
    }

    /// Digest of the changed paths that can have tests, in any order. `None` if there is no such path.
    pub fn changed_tests(&self, changed: &[String]) -> Option<Digest> {
        let is_test_path = path_matcher(&self.terms.test_paths);
        let reads_sources = self.reads_sources() && !self.terms.test_paths.is_empty();
        let is_test = |path: &str| is_test_path(path) || (reads_sources && path.ends_with(".rs"));
        let mut digests = Vec::from_iter(changed.iter().filter(|it| is_test(it)).map(|it| Digest::of(it.as_bytes())));
        digests.sort();
        (!digests.is_empty()).then(|| Digest::of(&digests.to_canonical()))
    }
}
