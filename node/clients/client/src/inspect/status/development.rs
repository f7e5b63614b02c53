//! Adds to a status the warnings from the trial of a development organism's check.
//!
//! `redlatch dev` tries the check on the repository, and stores the result of that *trial* in the organism's folder.
//! The result is shown only while the constitution still has exactly the check that was tried.

use redlatch_journal::summary::TrialVerdict;

use crate::config::ClientConfig;
use crate::in_force::InForce;
use crate::trial_result::{Trial, WARNING};

impl ClientConfig {
    /// If the tried check is still in force and has failed in its trial, returns the name of its repository.
    pub(super) fn repository_with_failed_trial(&self, rules: &InForce) -> Option<String> {
        let trial = self.development_folder().and_then(Trial::stored)?;
        let check = rules.constitution.checks.iter().find(|it| it.digest().to_string() == trial.check)?;
        (trial.verdict == TrialVerdict::HeadFails).then(|| check.repository.to_string())
    }

    /// The warnings from the trial of a check that is still in force.
    pub(super) fn trial_warnings(&self, rules: &InForce) -> Vec<String> {
        let is_in_force =
            |trial: &Trial| rules.constitution.checks.iter().any(|it| it.digest().to_string() == trial.check);
        let Some(trial) = self.development_folder().and_then(Trial::stored).filter(is_in_force) else {
            return Vec::new();
        };
        // The first line of the text states the verdict. Any later line that is a warning has the prefix already.
        let mut lines = trial.text.lines();
        let verdict = lines.next().filter(|_| trial.verdict.is_warning()).map(|it| format!("{WARNING}{it}"));
        verdict.into_iter().chain(lines.filter(|it| it.starts_with(WARNING)).map(str::to_owned)).collect()
    }
}
