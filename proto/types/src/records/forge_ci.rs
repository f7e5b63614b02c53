//! A named check that the forge's CI runs. A runner reads its result and signs it.

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::Text;
use super::check::{BadCheck, CheckRule};

/// The ids of the account and of the App under which all workflows on github.com write their results. A check may not
/// name them, because any workflow could then write its result.
const ACTIONS_ACCOUNT: u64 = 41_898_282;
const ACTIONS_APP: u64 = 15_368;

/// Which result on a forge counts for a check. The variants are only those kinds of result for which the forge proves
/// who wrote them.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum ForgeCi {
    /// A commit status on Gitea.
    #[n(0)]
    GiteaStatus {
        /// Its name.
        #[n(0)]
        name: Text,
        /// The account that must write it.
        #[n(1)]
        account_id: u64,
    },
    /// A commit status on GitHub.
    #[n(1)]
    GithubStatus {
        /// Its name.
        #[n(0)]
        name: Text,
        /// The account that must write it.
        #[n(1)]
        account_id: u64,
    },
    /// A check run on GitHub.
    #[n(2)]
    GithubCheckRun {
        /// Its name.
        #[n(0)]
        name: Text,
        /// The App that must write it.
        #[n(1)]
        app_id: u64,
    },
    /// The workflow with this file name in `.github/workflows`.
    #[n(3)]
    GithubWorkflow(#[n(0)] Text),
}

impl fmt::Display for ForgeCi {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ForgeCi::GiteaStatus { name, account_id: id } => write!(f, "status {name} from account {id} on Gitea"),
            ForgeCi::GithubStatus { name, account_id: id } => write!(f, "status {name} from account {id} on GitHub"),
            ForgeCi::GithubCheckRun { name, app_id: id } => write!(f, "check run {name} from App {id} on GitHub"),
            ForgeCi::GithubWorkflow(file) => write!(f, "workflow {file} on GitHub"),
        }
    }
}

impl ForgeCi {
    /// The command of every such check. It always fails, so a runner that ignores `ci` and runs the command
    /// cannot pass the check.
    pub const COMMAND: &str = "false # the CI of the forge runs this check";

    /// The folders with the workflows that a push starts. They must be defining paths.
    pub fn workflow_folders(&self) -> &'static [&'static str] {
        match self {
            ForgeCi::GiteaStatus { .. } => &[".forgejo/workflows", ".gitea/workflows", ".github/workflows"],
            ForgeCi::GithubStatus { .. } | ForgeCi::GithubCheckRun { .. } | ForgeCi::GithubWorkflow(_) => {
                &[".github/workflows"]
            }
        }
    }

    /// Checks that this value identifies a CI result, and that `check`, which contains it, is fit to run on the forge.
    pub(super) fn validate(&self, check: &CheckRule) -> Result<(), BadCheck> {
        let has_valid_name = match self {
            ForgeCi::GithubStatus { account_id: ACTIONS_ACCOUNT, .. }
            | ForgeCi::GithubCheckRun { app_id: ACTIONS_APP, .. } => {
                return Err(BadCheck::SharedCi);
            }
            ForgeCi::GiteaStatus { name, account_id: id }
            | ForgeCi::GithubStatus { name, account_id: id }
            | ForgeCi::GithubCheckRun { name, app_id: id } => (1..=200).contains(&name.as_str().len()) && *id != 0,
            ForgeCi::GithubWorkflow(file) => {
                let file = file.as_str();
                file.len() <= 200 && !file.contains('/') && matches!(file.rsplit_once('.'), Some((_, "yml" | "yaml")))
            }
        };
        let is_defining = |folder: &&str| check.defining_paths.iter().any(|it| it.as_str() == *folder);
        let has_setup = check.terms.setup.is_some() || !check.terms.dependency_paths.is_empty();
        let needs_sandbox = has_setup || check.terms.needs_lfs || check.terms.has_hosts();
        if !has_valid_name {
            Err(BadCheck::CiName)
        } else if check.command.as_str() != Self::COMMAND || needs_sandbox {
            Err(BadCheck::CiCommand)
        } else if !self.workflow_folders().iter().all(is_defining) {
            Err(BadCheck::CiPaths)
        } else {
            Ok(())
        }
    }
}
