//! The result of a check's trial: whether the check passes on the branch, and fails on broken sources.
//!
//! A runner produces the result. A development organism stores it, and repeats its warnings in its status.

use std::path::Path;

use redlatch_journal::summary::TrialVerdict;
use redlatch_types::limits::COVERAGE_LEVEL;
use redlatch_types::records::CheckRule;
use serde::{Deserialize, Serialize};

use crate::failure::Failure;

/// The file in a development organism that has the last [`Trial`].
pub const FILE: &str = "trial.json";

/// The prefix of a warning in a trial's text. The first line states the verdict, and does not have this prefix.
pub(crate) const WARNING: &str = "WARNING: ";

/// The last line of a trial's text if the command has run in an overlay.
pub(crate) const USED_OVERLAY: &str = "the command has run in an overlay of the checkout, which is faster than a copy";

/// The result of a trial.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trial {
    /// [The digest](Trial::digest_of) of the check, with `setup_hosts`.
    pub check: String,
    /// The hosts that the setup could reach, as a person types them: those that the check has listed, or else those
    /// that the setup of the default branch has contacted.
    #[serde(default)]
    pub setup_hosts: Vec<String>,
    /// Whether the check has passed with broken sources, although it would clear them for a landing.
    #[serde(default)]
    pub cannot_fail: bool,
    /// What the trial has shown.
    #[serde(with = "TrialVerdictJson")]
    pub verdict: TrialVerdict,
    /// The verdict in words, for people. Further lines describe how the tests are protected and give warnings, or show
    /// the end of the log.
    pub text: String,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "TrialVerdict", rename_all = "snake_case")]
enum TrialVerdictJson {
    Sound,
    NoSources,
    HeadFails,
    BrokenPasses,
    NoTests,
}

impl Trial {
    /// Names a check, whatever a trial has found about its ability to fail.
    pub fn digest_of(check: &CheckRule) -> String {
        let mut check = check.clone();
        check.terms.cannot_fail = false;
        check.digest().to_string()
    }

    /// Whether the trial has run exactly this check.
    pub fn is_of(&self, check: &CheckRule) -> bool {
        self.check == Trial::digest_of(check)
    }

    /// The value for the check's term `cannot_fail`. `None` if the trial has not got that far, or if the feature level
    /// lacks that term.
    pub fn cannot_fail_at(&self, feature_level: u64) -> Option<bool> {
        (self.verdict != TrialVerdict::HeadFails && feature_level >= COVERAGE_LEVEL).then_some(self.cannot_fail)
    }

    /// Whether the command has run in an overlay of the checkout.
    pub fn has_used_overlay(&self) -> bool {
        self.text.lines().next_back() == Some(USED_OVERLAY)
    }

    /// The verdict, if the trial has run exactly this check. The check must list the trial's `setup_hosts`.
    ///
    /// # Errors
    /// [`Failure`] if the trial has run a different definition of the check.
    pub fn verdict_on(&self, check: &CheckRule) -> Result<TrialVerdict, Failure> {
        if !self.is_of(check) {
            return Err(Failure::usage("the rules have changed during the trial; repeat the command"));
        }
        Ok(self.verdict)
    }

    /// The last trial in the folder of a development organism.
    pub fn stored(organism: &Path) -> Option<Trial> {
        serde_json::from_slice(&std::fs::read(organism.join(FILE)).ok()?).ok()
    }
}
