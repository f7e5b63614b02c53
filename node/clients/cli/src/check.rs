//! `redlatch check`: shows the results and logs of a commit's checks.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use redlatch_client::answer::{CheckTry, CommitChecks};
use redlatch_client::checks::{CheckedCommit, running_time};
use redlatch_client::describe::quote_item;
use redlatch_client::escape;
use redlatch_client::lookup::ShortId;
use redlatch_terminal::{CommonOptions, ExitResult, output};
use redlatch_types::Name;

/// The named checks of a commit.
#[derive(Subcommand)]
pub(crate) enum CheckCommand {
    /// List all tries of the checks of a commit, or of the commit that the queue has built from it.
    Show(CommitOptions),
    /// Print the log of a check.
    Log {
        /// Digest of the log, or its first digits. Default: a running try, the last failed one, or else the last one.
        digest: Option<ShortId>,
        #[command(flatten)]
        of: CommitOptions,
    },
}

/// A commit, and its repository.
#[derive(Args)]
pub(crate) struct CommitOptions {
    /// The commit: its full id, or a name in the current clone.
    #[arg(long, value_name = "COMMIT", default_value = "HEAD")]
    commit: String,
    /// The repository's name in grants. Not needed if the clone tells it, or if the subject may use only one.
    #[arg(long, value_name = "NAME")]
    repository: Option<Name>,
    /// Path or URL of the gated repository. Default: the one in the configuration, or else the clone's remote.
    #[arg(long, value_name = "URL_OR_PATH")]
    repo: Option<String>,
}

impl From<CommitOptions> for CheckedCommit {
    fn from(options: CommitOptions) -> CheckedCommit {
        CheckedCommit {
            commit: options.commit,
            repository: options.repository,
            repo: options.repo.unwrap_or_default(),
            source: PathBuf::from("."),
        }
    }
}

pub(crate) async fn run(command: CheckCommand, common: &CommonOptions) -> ExitResult {
    let client = common.client("agent")?;
    match command {
        CheckCommand::Show(commit) => common.print(&client.latest_checks(&commit.into()).await?, table),
        CheckCommand::Log { digest, of } => {
            let commit = CheckedCommit::from(of);
            let digest = match &digest {
                Some(typed) => Some(client.find_log(&commit, typed).await?),
                None => None,
            };
            let answer = client.check_log(&commit, digest).await?;
            common.print(&answer, |answer| {
                let log = redlatch_client::logs::without_colours(&answer.log);
                log.lines().map(|line| escape::line(&line.replace('\t', "    ")) + "\n").collect()
            })
        }
    }
}

fn table(answer: &CommitChecks) -> String {
    if answer.tries.is_empty() {
        return format!("no check has run on {}; redlatch land requests them\n", answer.commit);
    }
    let row = |check_try: &CheckTry| {
        let runner = check_try.runner.clone().unwrap_or_default();
        let log = check_try.log_digest.clone().unwrap_or_default();
        let findings = Vec::from_iter(check_try.findings.iter().map(|finding| quote_item(finding)));
        let state = check_try
            .running_ms
            .map_or_else(|| check_try.state.clone(), |ms| format!("running for {}", running_time(ms.0)));
        vec![check_try.check.clone(), check_try.number.to_string(), state, runner, log, findings.join("; ")]
    };
    let rows: Vec<Vec<String>> = answer.tries.iter().map(row).collect();
    let cut_note = if answer.is_cut { "the commit has more tries than these\n" } else { "" };
    output::table(&["CHECK", "TRY", "STATE", "RUNNER", "LOG", "FINDINGS"], &rows) + cut_note
}
