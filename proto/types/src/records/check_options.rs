//! The options of a named check from feature level 11 on: how the check protects its tests, how often it may be tried,
//! and whether it may run on an overlay of the checkout.
//!
//! Released programs build [`CheckV1`], so it cannot get new members. Each option is therefore an entry of its defining
//! paths, such as `/tries=3`. No valid pattern begins with a slash, so the two cannot be confused. An older runner
//! reads such an entry as an invalid pattern, which matches every path. So persons decide every landing that passes on
//! that runner.

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::{Text, words};
use super::check::CheckV1;

const PROTECTION_KEY: &str = "/protection=";
const TRIES_KEY: &str = "/tries=";
const OVERLAY_ENTRY: &str = "/checkout=overlay";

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
#[non_exhaustive]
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
    /// The options of every check below feature level 11.
    pub const NONE: CheckOptions = CheckOptions::new(TestProtection::Paths, None);

    /// Options with these values, for a check that gets a copy of the checkout.
    pub const fn new(protection: TestProtection, tries: Option<u8>) -> CheckOptions {
        CheckOptions { protection, tries, allows_overlay: false }
    }

    /// The same options, with or without the permission for an overlay.
    #[must_use]
    pub const fn with_overlay(self, allows_overlay: bool) -> CheckOptions {
        CheckOptions { allows_overlay, ..self }
    }

    /// Reads the options from the defining paths of a check. Ignores all other entries.
    pub fn among<'a>(paths: impl IntoIterator<Item = &'a str>) -> CheckOptions {
        let mut options = CheckOptions::NONE;
        for path in paths {
            if let Some(Ok(protection)) = path.strip_prefix(PROTECTION_KEY).map(str::parse) {
                options.protection = protection;
            } else if let Some(Ok(tries)) = path.strip_prefix(TRIES_KEY).map(str::parse) {
                options.tries = Some(tries);
            } else if path == OVERLAY_ENTRY {
                options.allows_overlay = true;
            }
        }
        options
    }

    /// Whether an entry of the defining paths is an option rather than a pattern.
    pub fn is_entry(path: &str) -> bool {
        path.starts_with(PROTECTION_KEY) || path.starts_with(TRIES_KEY) || path == OVERLAY_ENTRY
    }

    /// Returns the entries that store these options at the end of a check's defining paths. A default value has no
    /// entry.
    pub fn entries(self) -> Vec<String> {
        let protection = Some(self.protection).filter(|it| *it != TestProtection::Paths);
        let protection = protection.map(|it| format!("{PROTECTION_KEY}{it}"));
        let tries = self.tries.map(|it| format!("{TRIES_KEY}{it}"));
        let overlay = self.allows_overlay.then(|| OVERLAY_ENTRY.to_owned());
        [protection, tries, overlay].into_iter().flatten().collect()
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

impl CheckV1 {
    /// The check's options.
    pub fn options(&self) -> CheckOptions {
        CheckOptions::among(self.defining_paths.iter().map(Text::as_str))
    }

    /// Whether the check needs feature level 11.
    pub fn is_of_team_level(&self) -> bool {
        self.has_options() || self.terms.has_long_hosts()
    }

    /// Whether the check has an option.
    pub fn has_options(&self) -> bool {
        self.defining_paths.iter().any(|it| CheckOptions::is_entry(it.as_str()))
    }

    /// The defining paths without the options.
    pub fn defining_patterns(&self) -> Vec<Text> {
        self.defining_paths.iter().filter(|it| !CheckOptions::is_entry(it.as_str())).cloned().collect()
    }

    /// Whether runners and verifiers also read source files, manifests and lock files for this check.
    pub fn reads_sources(&self) -> bool {
        self.options().protection >= TestProtection::Scripts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_options_that_it_has_written() {
        assert_eq!(CheckOptions::NONE.entries(), [""; 0]);
        for protection in TestProtection::ALL {
            for (tries, allows_overlay) in [(None, false), (None, true), (Some(3), false), (Some(3), true)] {
                let options = CheckOptions::new(*protection, tries).with_overlay(allows_overlay);
                let entries = options.entries();
                assert!(entries.iter().all(|it| CheckOptions::is_entry(it)));
                assert_eq!(CheckOptions::among(entries.iter().map(String::as_str).chain(["tries=1"])), options);
            }
        }
    }
}
