//! Reads the results of a forge's CI. A runner calls this for a check that relies on that CI.
//!
//! Agents can write results to the forge too. So this code checks, for each result, who has written it and for which
//! commit. It does not rely on the filters in a query, which only keep the answer short.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use futures::future::BoxFuture;
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::file;
use redlatch_client::attest::{CiReader, CiResult};
use redlatch_types::records::ForgeCi;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::api::encoded;
use super::{ApiError, ForgeApi, ForgeConfig, ForgeKind};

/// Where a runner reads the CI of one repository. Only these settings say which host gets the token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct CiConfig {
    /// The URL that git clones.
    url: String,
    /// The kind of forge. Needed unless the host's name reveals it.
    forge: Option<ForgeKind>,
    /// The URL of the API, unless it is the usual one.
    api: Option<String>,
    /// The private file with the runner's own token, or with the key that `token_command` reads. Checks cannot read it.
    pub token_file: PathBuf,
    /// A command for `sh` that prints the token, such as that of a GitHub App. Empty: the token is in the file.
    token_command: String,
    /// The authority that issued the forge's certificate. Empty: those of the system.
    authority: PathBuf,
}

impl CiConfig {
    /// Checks the settings and the private file. It neither runs the command nor calls the forge.
    pub fn open(&self) -> Result<Arc<dyn CiReader>, Failure> {
        let api = ForgeConfig {
            token_file: self.token_file.clone(),
            token_command: self.token_command.clone(),
            authority: self.authority.clone(),
            ..ForgeConfig::of_url(&self.url, self.forge, self.api.as_deref())?
        }
        .open()?;
        if self.token_command.is_empty() {
            api.token()?;
        } else {
            file::read_private(&self.token_file)?;
        }
        Ok(Arc::new(ForgeCiReader(api)))
    }
}

struct ForgeCiReader(Arc<ForgeApi>);

impl fmt::Debug for ForgeCiReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.config.api)
    }
}

impl ForgeCiReader {
    async fn read(&self, source: &ForgeCi, commit: &str, branch: &str) -> Result<Option<CiResult>, ApiError> {
        match (source, self.0.config.kind) {
            (ForgeCi::GiteaStatus { name, account_id: id }, ForgeKind::Gitea)
            | (ForgeCi::GithubStatus { name, account_id: id }, ForgeKind::Github) => {
                self.newest_status(name.as_str(), *id, commit).await
            }
            (ForgeCi::GithubCheckRun { name, app_id: app }, ForgeKind::Github) => {
                let path = format!("commits/{commit}/check-runs?app_id={app}&check_name={}", encoded(name.as_str()));
                // Never accept the App `github-actions`, under which every workflow writes. Compare its name, because
                // on an Enterprise Server it has an id that the journal does not know.
                let is_accepted = |run: &Value| {
                    run["name"] == name.as_str() && run["app"]["id"] == *app && run["app"]["slug"] != "github-actions"
                };
                self.newest_run(&path, "check_runs", commit, is_accepted).await
            }
            (ForgeCi::GithubWorkflow(file), ForgeKind::Github) => {
                let path = format!("actions/runs?head_sha={commit}&event=push&branch={}", encoded(branch));
                let file = format!(".github/workflows/{file}");
                // Accept only runs for a push. A run for a pull request shows the same head, but it tests a merge
                // commit, and uses the workflow files of that merge commit.
                let is_accepted =
                    |run: &Value| run["path"] == file && run["event"] == "push" && run["head_branch"] == branch;
                self.newest_run(&path, "workflow_runs", commit, is_accepted).await
            }
            _ => Err(ApiError::Settings(format!("the check needs the {source}, but `ci` names another forge"))),
        }
    }

    /// The newest commit status with this name that the account has written for the commit.
    async fn newest_status(&self, name: &str, account: u64, commit: &str) -> Result<Option<CiResult>, ApiError> {
        let statuses = self.0.list(&format!("commits/{commit}/statuses")).await?;
        let state = if self.0.config.kind == ForgeKind::Gitea { "status" } else { "state" };
        // A branch can have the commit's id as its name. Only the URL says which commit the forge has looked up.
        let is_accepted = |status: &&Value| {
            status["context"] == name
                && status["creator"]["id"] == account
                && status["creator"]["login"] != super::dialect::WORKFLOW_ACCOUNT
                && text(&status["url"]).ends_with(&format!("/statuses/{commit}"))
        };
        Ok(newest(statuses.iter().filter(is_accepted)).map(|(id, status)| CiResult {
            id,
            conclusion: (status[state] != "pending").then(|| text(&status[state])),
            url: text(&status["target_url"]),
        }))
    }

    /// The newest run for the commit that `is_accepted` accepts. `member` is the JSON member that lists the runs.
    /// GitHub shows a repeated run with the state of its last attempt.
    async fn newest_run(
        &self,
        path: &str,
        member: &str,
        commit: &str,
        is_accepted: impl Fn(&Value) -> bool,
    ) -> Result<Option<CiResult>, ApiError> {
        let answer = self.0.get(&format!("{path}&per_page=100")).await?;
        let runs = answer[member].as_array().filter(|it| answer["total_count"] == it.len());
        let runs = runs.ok_or_else(|| ApiError::Unavailable(format!("has not listed all runs of {commit}")))?;
        Ok(newest(runs.iter().filter(|run| run["head_sha"] == commit && is_accepted(run))).map(|(id, run)| CiResult {
            id,
            conclusion: (run["status"] == "completed").then(|| text(&run["conclusion"])),
            url: text(&run["html_url"]),
        }))
    }
}

fn newest<'a>(items: impl Iterator<Item = &'a Value>) -> Option<(u64, &'a Value)> {
    items.filter_map(|item| Some((item["id"].as_u64()?, item))).max_by_key(|(id, _)| *id)
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

impl CiReader for ForgeCiReader {
    fn newest<'a>(
        &'a self,
        source: &'a ForgeCi,
        commit: &'a str,
        branch: &'a str,
    ) -> BoxFuture<'a, Result<Option<CiResult>, redlatch_client::Failure>> {
        Box::pin(async move {
            let result = match self.read(source, commit, branch).await {
                // The forge does not know the commit. That is normal for a commit that the runner builds to run the old
                // tests, until the runner has pushed it. So report "no result yet", if the repository itself is
                // readable.
                Err(ApiError::Refused { status: 404 | 422, .. }) => self.0.get("").await.map(|_| None),
                result => result,
            };
            result.map_err(|error| {
                let (code, error) = match error {
                    ApiError::Unavailable(_) => (ExitCode::Unavailable, error),
                    ApiError::Unauthorized(_) => (ExitCode::Refused, ApiError::Unauthorized("the runner")),
                    _ => (ExitCode::Refused, error),
                };
                redlatch_client::Failure::new(code, format!("cannot read the forge's CI: {error}"))
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_command_needs_the_file_that_the_sandbox_must_hide() {
        let url = "https://github.com/team/app".to_owned();
        let config = CiConfig { url, token_command: "echo token".to_owned(), ..CiConfig::default() };
        assert!(config.open().is_err());
    }
}
