//! Tries a check in the sandbox of a runner on this machine.
//!
//! The check must pass on the default branch, and must fail once the source files are broken. If the check lists no
//! hosts for its setup, the trial also learns which hosts the setup uses.

use std::path::Path;
use std::pin::pin;
use std::process::{Command, Stdio};
use std::time::Duration;

use redlatch_base::config::{self, Sources};
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access, FileError};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::in_force::InForce;
use redlatch_client::propose::{Check, lacks_setup_hosts};
use redlatch_client::trial::{COMMAND, Trial, TrialRequest};
use redlatch_client::{Client, Failure, Reporter, escape};
use redlatch_types::Canonical;
use redlatch_types::records::{CheckRule, RefProtection};
use toml::{Table, Value};

use super::survey::ProjectSurvey;
use crate::found::system::UnixAccount;
use crate::services::binary;

/// The configuration of the first runner of a development organism.
pub(crate) const RUNNER_FILE: &str = "clients/runner/runner.toml";
/// How often a long trial says that it still runs.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);

/// Where a trial runs.
pub(crate) struct TrialEnvironment<'a> {
    /// Path or URL of the repository.
    pub(crate) repo: &'a str,
    pub(crate) protection: RefProtection,
    /// The section `[sandbox]` of a runner.
    pub(crate) sandbox: Table,
    /// A temporary folder for the trial.
    pub(crate) folder: &'a Path,
    /// The account that runs the trial, and gets `folder` for that. `None` for the account of this process.
    pub(crate) account: Option<&'a UnixAccount>,
}

impl TrialEnvironment<'_> {
    /// Tries a check, and reports the progress.
    ///
    /// # Errors
    /// [`Failure`] if no trial can run, for example because the repository does not answer or no sandbox starts.
    pub(crate) async fn run(self, check: &CheckRule, reporter: &Reporter) -> Result<Trial, Failure> {
        let failure_of = |what: &dyn std::fmt::Display| {
            Failure::new(ExitCode::Error, format!("cannot try the check {}: {what}", check.name))
        };
        let program = binary("redlatch-runner").map_err(|it| failure_of(&it.text))?;
        reporter
            .notice("trying the check: it must pass on the default branch, and fail if the source files are broken");
        if let Some(setup) = &check.terms.setup {
            reporter.notice(format!("the setup runs first, and can take minutes: {}", escape::line(setup.as_str())));
        }
        let request = TrialRequest {
            check: check.to_canonical(),
            protection: self.protection.to_canonical(),
            repo: self.repo.to_owned(),
            sandbox: self.sandbox,
            folder: self.folder.to_owned(),
        };
        let path = self.folder.join("request");
        file::create_file(&path, &serde_json::to_vec(&request).map_err(|it| failure_of(&it))?, Access::Private)?;
        let mut runner = tokio::process::Command::from(match self.account {
            Some(account) => {
                account.take_ownership(self.folder)?;
                account.command(program)
            }
            None => Command::new(program),
        });
        runner.arg(COMMAND).arg(path).stdin(Stdio::null()).kill_on_drop(true);
        let started = Monotonic::now();
        let mut running = pin!(runner.output());
        let output = loop {
            match world::timeout(PROGRESS_INTERVAL, &mut running).await {
                Ok(output) => break output.map_err(|it| failure_of(&it))?,
                Err(_) => reporter.notice(format!("the trial has run for {} s", started.elapsed().as_secs())),
            }
        };
        serde_json::from_slice(&output.stdout).map_err(|_| failure_of(&String::from_utf8_lossy(&output.stderr).trim()))
    }
}

/// The path or URL of a repository: from the client's configuration, or else from the rules.
pub(crate) fn address<'a>(client: &'a Client, rules: &'a InForce, repository: &str) -> Option<&'a str> {
    let added = rules.repositories.iter().find(|it| it.name.as_str() == repository);
    client.config().address_of(repository).or(added.map(|it| it.url.as_str()))
}

/// Tries a check on the repository `repo`, as the user of this terminal. Uses the sandbox of the runner in the
/// development organism `organism`. Without such a runner, uses a sandbox with the programs of this terminal.
///
/// # Errors
/// As [`TrialEnvironment::run`].
pub(crate) async fn run_here(
    check: &CheckRule,
    repo: &str,
    protection: RefProtection,
    organism: Option<&Path>,
    reporter: &Reporter,
) -> Result<Trial, Failure> {
    let work = tempfile::tempdir().map_err(FileError::io("create", Path::new("a temporary folder")))?;
    let sandbox = match organism.map(|it| it.join(RUNNER_FILE)).filter(|it| it.exists()) {
        Some(file) => read_sandbox(&file)?,
        None => {
            let has_network = false;
            let sandbox = ProjectSurvey::of(".").sandbox(work.path(), &Check::of(check), has_network, reporter);
            Table::try_from(sandbox).map_err(|error| Failure::usage(format!("a path in PATH is unusable: {error}")))?
        }
    };
    TrialEnvironment { repo, protection, sandbox, folder: work.path(), account: None }.run(check, reporter).await
}

/// Reads the section `[sandbox]` from the configuration file of a runner, worker or reviewer.
pub(crate) fn read_sandbox(file: &Path) -> Result<Table, Failure> {
    let settings: Table = config::load(&Sources::none().file(file))?;
    Ok(sandbox_section(&settings))
}

pub(crate) fn sandbox_section(settings: &Table) -> Table {
    settings.get("sandbox").and_then(Value::as_table).cloned().unwrap_or_default()
}

/// Reports the result of a trial.
pub(crate) fn report(trial: &Trial, reporter: &Reporter) {
    let start = if trial.verdict.is_warning() { "WARNING: " } else { "" };
    reporter.notice(format!("{start}{}", escape::lines(&trial.text)));
}

/// Reports the result of a trial, or why the check binds without one. Returns the trial if it has run.
pub(crate) fn report_outcome(check: &CheckRule, result: Result<Trial, Failure>, reporter: &Reporter) -> Option<Trial> {
    match &result {
        Ok(trial) => report(trial, reporter),
        Err(failure) => reporter.notice(untried_text(check, failure)),
    }
    result.ok()
}

/// One line with the cause of a missing trial, its consequence, and the remedy.
fn untried_text(check: &CheckRule, failure: &Failure) -> String {
    let cause = Vec::from_iter(failure.text.split_whitespace()).join(" ");
    let without_hosts = if lacks_setup_hosts(check) {
        " The setup gets no network, unless you name its hosts with --setup-host."
    } else {
        ""
    };
    format!(
        "going on without a trial: {cause}.{without_hosts} To try the check later, run `redlatch propose check {} \
         --repository {} --try` in a clone, on Linux with redlatch-runner and bubblewrap",
        check.name, check.repository
    )
}
