//! The result of a check's trial. A runner produces it, and the status of a development organism repeats its warnings.

use std::path::Path;

use redlatch_journal::summary::TrialVerdict;
use redlatch_types::records::CheckV1;
use serde::{Deserialize, Serialize};

use crate::failure::Failure;

/// The file in a development organism that has the last [`Trial`].
pub const FILE: &str = "trial.json";

/// How a further line of a trial's text begins if it is a warning.
pub(crate) const WARNING: &str = "WARNING: ";

/// The last line of a trial's text if the command has run in an overlay.
pub(crate) const USED_OVERLAY: &str = "the command has run in an overlay of the checkout, which is faster than a copy";

/// The result of a trial.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trial {
    /// Digest of the check's definition.
    pub check: String,
    /// What the trial has shown.
    #[serde(with = "Verdict")]
    pub verdict: TrialVerdict,
    /// The same for people. Further lines are the protection and warnings, or the end of a log.
    pub text: String,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "TrialVerdict", rename_all = "snake_case")]
enum Verdict {
    Sound,
    NoSources,
    HeadFails,
    BrokenPasses,
    NoTests,
}

impl Trial {
    /// Whether the command has run in an overlay of the checkout.
    pub fn has_used_overlay(&self) -> bool {
        self.text.lines().next_back() == Some(USED_OVERLAY)
    }

    /// The verdict, if the trial has run exactly this check.
    ///
    /// # Errors
    /// [`Failure`] for another check.
    pub fn verdict_on(&self, check: &CheckV1) -> Result<TrialVerdict, Failure> {
        if self.check != check.digest().to_string() {
            return Err(Failure::usage("the rules have changed during the trial; repeat the command"));
        }
        Ok(self.verdict)
    }

    /// The last trial in the folder of a development organism.
    pub fn stored(organism: &Path) -> Option<Trial> {
        serde_json::from_slice(&std::fs::read(organism.join(FILE)).ok()?).ok()
    }
}
