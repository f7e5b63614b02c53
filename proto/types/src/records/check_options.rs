//! The options of a named check: how the check protects its tests, how often it may be tried, and whether it may run on
//! an overlay of the checkout.

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::words;
use super::check::CheckRule;

words! {
    /// How a check notices that a landing weakens its tests. Each value includes the lower ones.
    TestProtection {
        /// By the defining paths, and by the text of the files in its test paths.
        1 Paths "paths",
        /// Also by the scripts that it starts, by the tests in Rust's source files, and by its lock files.
        2 Scripts "scripts",
        /// Also by the report of the tests that have passed.
        3 Report "report",
    }
}

/// The options of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct CheckOptions {
    /// How the check protects its tests.
    pub protection: TestProtection,
    /// How often the check may run for one tree before persons decide. With `None`, the check is not retried and its
    /// failures are not counted.
    pub tries: Option<u8>,
    /// Whether a runner may give the command an overlay of the checkout in place of a copy.
    pub allows_overlay: bool,
}

impl CheckOptions {
    /// The options of a check that names none.
    pub const NONE: CheckOptions = CheckOptions::new(TestProtection::Paths, None);

    /// Options with these values, for a check that gets a copy of the checkout.
    pub const fn new(protection: TestProtection, tries: Option<u8>) -> CheckOptions {
        CheckOptions { protection, tries, allows_overlay: false }
    }
}

impl TestProtection {
    /// Describes for people what this level protects, besides the defining paths and the test files. Persons decide a
    /// landing that weakens something protected.
    pub fn meaning(self) -> &'static str {
        match self {
            TestProtection::Paths => "only its listed paths are protected",
            TestProtection::Scripts => "the scripts that it starts are protected, but no test report is read",
            TestProtection::Report => {
                "each test in its report must keep passing; without names, its scripts are protected"
            }
        }
    }
}

impl CheckRule {
    /// Whether the check needs feature level 11.
    pub fn needs_team_level(&self) -> bool {
        self.options != CheckOptions::NONE || self.terms.has_long_hosts()
    }

    /// Whether runners and verifiers also read source files, manifests and lock files for this check.
    pub fn reads_sources(&self) -> bool {
        self.options.protection >= TestProtection::Scripts
    }
}
