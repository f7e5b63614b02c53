//! Adds to a status what only `redlatch dev` needs: its own next steps, and the warnings from the trial of the check.
//!
//! `redlatch dev` tries the check on the repository, and stores the result in the organism's folder.
//! The result is shown only while the constitution still has exactly the check that was tried.

use redlatch_journal::summary::TrialVerdict;

use crate::answer::Problem;
use crate::config::ClientConfig;
use crate::in_force::InForce;
use crate::trial_result::{Trial, WARNING};

impl ClientConfig {
    /// Replaces each next step that names `redlatch doctor`, if `redlatch dev` runs this organism. Its processes have
    /// no hosts of their own, and `dev` does not restart a process that has ended.
    pub(super) fn adapt_to_dev(&self, problems: &mut [Problem]) {
        let folder = self.development_folder().filter(|_| self.is_locked() == Some(true));
        let Some(folder) = folder.and_then(|it| it.canonicalize().ok()) else { return };
        let logs = folder.join("logs");
        for problem in problems.iter_mut().filter(|problem| problem.next.contains("redlatch doctor")) {
            problem.next = format!("Read the logs in {}, then stop redlatch dev and start it again", logs.display());
        }
    }

    /// If the tried check is still in force and has failed in its trial, returns the name of its repository.
    pub(super) fn repository_with_failed_trial(&self, rules: &InForce) -> Option<String> {
        let trial = self.development_folder().and_then(Trial::stored)?;
        let check = rules.constitution.checks.iter().find(|it| trial.is_of(it))?;
        (trial.verdict == TrialVerdict::HeadFails).then(|| check.repository.to_string())
    }

    /// The warnings from the trial of a check that is still in force.
    pub(super) fn trial_warnings(&self, rules: &InForce) -> Vec<String> {
        let is_in_force = |trial: &Trial| rules.constitution.checks.iter().any(|it| trial.is_of(it));
        let Some(trial) = self.development_folder().and_then(Trial::stored).filter(is_in_force) else {
            return Vec::new();
        };
        // The first line of the text states the verdict. Any later line that is a warning has the prefix already.
        let mut lines = trial.text.lines();
        let verdict = lines.next().filter(|_| trial.verdict.is_warning()).map(|it| format!("{WARNING}{it}"));
        verdict.into_iter().chain(lines.filter(|it| it.starts_with(WARNING)).map(str::to_owned)).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use super::*;

    #[test]
    fn names_the_logs_in_place_of_doctor_only_while_dev_runs() {
        let folder = tempfile::tempdir().expect("a folder");
        fs::write(folder.path().join("DEVELOPMENT"), "").expect("writable");
        fs::create_dir(folder.path().join("run")).expect("writable");
        let lock = File::create(folder.path().join("run/dev.lock")).expect("writable");
        let config = ClientConfig { genesis: folder.path().join("genesis.cbor"), ..ClientConfig::default() };
        let usual = ["Start it, or run redlatch doctor on its host", "Let persons amend it"];
        let steps = || {
            let mut problems = usual.map(|it| Problem::unavailable("nothing lands", it));
            config.adapt_to_dev(&mut problems);
            problems.map(|it| it.next)
        };
        assert_eq!(steps(), usual);

        lock.lock().expect("free");
        let [of_process, other] = steps();
        assert!(of_process.ends_with("/logs, then stop redlatch dev and start it again"), "{of_process}");
        assert_eq!(other, usual[1]);
    }
}
