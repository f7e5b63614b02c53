//! Names the CI result that decides a check, if a forge's CI runs the check in place of a command.
//!
//! `Ci` is the form that people write. This module converts it to and from the constitution's record, `ForgeCi`.

use redlatch_types::records::{ForgeCi, Text};
use serde::{Deserialize, Serialize};

/// Names one result of a forge's CI: a workflow, a status or a check run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ci {
    /// `github` or `gitea`.
    pub forge: String,
    /// `workflow`, `status` or `check_run`.
    pub kind: String,
    /// The name of the workflow's file, of the status, or of the check run.
    pub name: String,
    /// The id of the account that writes the status, or of the App that writes the check run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<u64>,
}

impl Ci {
    pub(super) fn of(record: &ForgeCi) -> Ci {
        let (forge, kind, name, from) = match record {
            ForgeCi::GiteaStatus { name, account_id: id } => ("gitea", "status", name, Some(*id)),
            ForgeCi::GithubStatus { name, account_id: id } => ("github", "status", name, Some(*id)),
            ForgeCi::GithubCheckRun { name, app_id: id } => ("github", "check_run", name, Some(*id)),
            ForgeCi::GithubWorkflow(name) => ("github", "workflow", name, None),
        };
        Ci { forge: forge.to_owned(), kind: kind.to_owned(), name: name.to_string(), from }
    }

    pub(super) fn record(&self) -> Result<ForgeCi, String> {
        let name = Text::new(&self.name).map_err(|it| it.to_string())?;
        let record = match (self.forge.as_str(), self.kind.as_str(), self.from) {
            ("gitea", "status", Some(id)) => Ok(ForgeCi::GiteaStatus { name, account_id: id }),
            ("github", "status", Some(id)) => Ok(ForgeCi::GithubStatus { name, account_id: id }),
            ("github", "check_run", Some(id)) => Ok(ForgeCi::GithubCheckRun { name, app_id: id }),
            ("github", "workflow", None) => Ok(ForgeCi::GithubWorkflow(name)),
            ("gitea", ..) => Err("a status of Gitea's Actions proves no workflow: pin the account of a separate CI"),
            ("gitlab", ..) => Err("a status on GitLab proves no pipeline's definition: give the check a command"),
            _ => Err("name a workflow on github, or a status or check run with the id of its writer"),
        };
        record.map_err(str::to_owned)
    }

    /// The defining paths that are always added to a check with this CI result: the folders of workflows and actions.
    pub(super) fn paths(&self) -> Vec<String> {
        let folders = self.record().map(|it| it.workflow_folders()).unwrap_or_default();
        folders.iter().chain(&[".github/actions"]).map(ToString::to_string).collect()
    }
}
