//! The check and the sandbox that `redlatch dev` would give a new organism, for a command that creates none.

use std::path::Path;

use redlatch_client::Failure;
use redlatch_client::git::Git;
use redlatch_types::records::CheckRule;
use toml::Table;

use super::project::ProjectOptions;
use crate::check::survey::ProjectSurvey;

/// The check of a new organism.
pub struct FirstCheck {
    /// The check, with its default paths.
    pub check: CheckRule,
    /// The section `[sandbox]` of its runner.
    pub sandbox: Table,
    /// Sentences that say where the commands come from, and what they leave out.
    pub notes: Vec<String>,
}

impl FirstCheck {
    /// The check for the files of `commit`. `command` and `setup` are the options `--check` and `--setup`. The sandbox
    /// mounts no folder that contains `private`.
    ///
    /// # Errors
    /// [`Failure`] if the files do not tell how the tests run, or if a command is invalid.
    pub fn of(
        clone: &Git,
        commit: &str,
        command: Option<&str>,
        setup: Option<&str>,
        private: &Path,
    ) -> Result<FirstCheck, Failure> {
        let mut survey = ProjectSurvey::of_commit(clone, commit);
        let check = ProjectOptions::with_commands(command, setup).first_check(&mut survey, "demo")?.with_defaults();
        let may_download = false;
        let sandbox = survey.machine(private).sandbox(&check.command, &check.setup, may_download);
        Ok(FirstCheck {
            check: check.record().map_err(Failure::usage)?,
            sandbox: Table::try_from(sandbox)
                .map_err(|error| Failure::usage(format!("a path in PATH is unusable: {error}")))?,
            notes: if command.is_none() { survey.notes() } else { Vec::new() },
        })
    }
}
