//! `redlatch compare` says what would become of a change in a new organism. It needs only a clone.
//!
//! ```text
//!   BASE ─▶ the check that `dev` would define ─┐
//!   HEAD ─▶ the commit that the queue builds ──┴▶ a runner's job, the verifiers' rules ─▶ Prediction ─▶ text, annotations
//! ```
//!
//! This crate must have no rule of its own, so that it cannot disagree with a landing. It must change neither a ref nor
//! a file of the clone, and must run no command outside the sandbox.

#![forbid(unsafe_code)]

mod annotations;
mod cache;
mod commits;
mod dry_run;
mod local;
mod predict;
mod sandbox;
mod text;
mod verifiers;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal};
use std::path::PathBuf;

use clap::Args;
use clap::builder::{NonEmptyStringValueParser, RangedU64ValueParser};
use redlatch_admin::dev::FirstCheck;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::Access;
use redlatch_client::answer::{Decimal, PredictedOutcome, Prediction, Predictions, ReasonCount};
use redlatch_client::git::ObjectId;
use redlatch_client::{Failure, environment};
use redlatch_terminal::output::{self, waiting};
use redlatch_terminal::{CommonOptions, ExitResult};
use redlatch_types::pattern::Pattern;
use redlatch_types::records::Text;

use crate::commits::{CommitWithParent, NamedBase, UserClone};
use crate::dry_run::DryRunOptions;
pub use crate::local::local_sandbox;
use crate::predict::Predictor;
pub use crate::sandbox::listen_if_asked;

/// The exit code if a person would decide.
const EXIT_ASKS_PERSON: u8 = 6;

/// The arguments of `redlatch compare`.
#[derive(Args)]
pub struct Compare {
    /// The commit on which the change would land. It defines the check. Default: the default branch, or the parent of
    /// HEAD if that branch has HEAD already.
    #[arg(value_name = "BASE")]
    base: Option<String>,
    /// The last commit of the change.
    #[arg(value_name = "HEAD", default_value = "HEAD")]
    head: String,
    /// Compare each of the last commits with its first parent, and count the reasons. BASE then names the newest one.
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["head", "code_quality"])]
    #[arg(value_parser = RangedU64ValueParser::<usize>::new().range(1..=10_000))]
    last: Option<usize>,
    /// The command that runs the tests. Default: the one of the project's CI, or the usual one for its files.
    #[arg(long, value_name = "COMMAND", value_parser = NonEmptyStringValueParser::new())]
    check: Option<String>,
    /// The command that installs the dependencies; '' for none. Default: as for --check.
    #[arg(long, value_name = "COMMAND")]
    setup: Option<String>,
    /// A file or folder that may change without a person although the check does not read it; may be repeated.
    #[arg(long = "exempt", value_name = "PATTERN", value_parser = pattern)]
    exempt_paths: Vec<Text>,
    /// Also write the reasons to this file, as a code quality report for GitLab.
    #[arg(long, value_name = "FILE")]
    code_quality: Option<PathBuf>,
    #[command(flatten)]
    defined: DryRunOptions,
}

impl Compare {
    /// Runs the command, and returns its exit code.
    ///
    /// # Errors
    /// [`Failure`] if there is no verdict.
    pub async fn run(&self, common: &CommonOptions) -> ExitResult {
        let done = match self.last {
            Some(count) => self.compare_history(count, common).await,
            None => self.compare_change(common).await,
        };
        // This exit code says that the change fails, so no other failure may have it.
        done.map_err(|failure| {
            if failure.code == ExitCode::Refused { Failure { code: ExitCode::Error, ..failure } } else { failure }
        })
    }

    async fn compare_change(&self, common: &CommonOptions) -> ExitResult {
        let repository = UserClone::here()?;
        let head = repository.commit(&self.head)?;
        let NamedBase { name, commit: base } = match &self.base {
            Some(name) => NamedBase { name: name.clone(), commit: repository.commit(name)? },
            None => repository.usual_base(&head)?,
        };
        output::note(&format!(
            "comparing {} ({:.12}) with {name} ({:.12})",
            self.head,
            head.to_string(),
            base.to_string()
        ));
        if self.head == "HEAD" && repository.has_uncommitted_changes()? {
            output::note("WARNING: your uncommitted changes are left out");
        }
        let prediction = if let Some(prediction) = self.defined.predict(&repository, &base, &head).await? {
            prediction
        } else {
            let mut predictor = self.predictor(&repository)?;
            let first = self.check_of(&predictor, &base)?;
            waiting::show("running the check");
            predictor.predict(&first, &base, &head).await?
        };
        waiting::hide();
        if environment::text("GITHUB_ACTIONS").as_deref() == Some("true") {
            annotations::of_github(&prediction).iter().for_each(|it| output::note(it));
        }
        if let Some(path) = &self.code_quality {
            output::destination(path)?.write(annotations::of_gitlab(&prediction).as_bytes(), Access::Public)?;
        }
        common.print(&prediction, text::of_prediction)?;
        Ok(match prediction.verdict {
            PredictedOutcome::Alone => 0,
            PredictedOutcome::Ask => EXIT_ASKS_PERSON,
            PredictedOutcome::Fails => ExitCode::Refused as u8,
        })
    }

    async fn compare_history(&self, count: usize, common: &CommonOptions) -> ExitResult {
        let repository = UserClone::here()?;
        let newest = repository.commit(self.base.as_deref().unwrap_or("HEAD"))?;
        let compared = repository.last_commits(&newest, count)?;
        let mut predictor = self.predictor(&repository)?;
        let mut commits = Vec::new();
        for (done, CommitWithParent { parent, commit }) in compared.iter().enumerate() {
            if io::stderr().is_terminal() {
                waiting::show(&text::progress_bar(done, compared.len()));
            } else {
                output::note(&format!("comparing {:.12} ({} of {})", commit.to_string(), done + 1, compared.len()));
            }
            // An old commit may have no tests yet, or dependencies that are gone.
            let failure = match self.check_of(&predictor, parent) {
                Err(failure) => failure,
                Ok(first) => match predictor.predict(&first, parent, commit).await {
                    Err(failure) if failure.code == ExitCode::Unavailable => failure,
                    predicted => {
                        commits.push(predicted?);
                        continue;
                    }
                },
            };
            if commits.is_empty() && *commit == newest {
                return Err(failure);
            }
            let cause = failure.text.lines().next().unwrap_or_default();
            output::note(&format!("leaving out {:.12}: {cause}", commit.to_string()));
        }
        waiting::hide();
        common.print(&count_outcomes(commits), text::of_history)
    }

    fn predictor<'a>(&'a self, repository: &'a UserClone) -> Result<Predictor<'a>, Failure> {
        Predictor::new(repository, self.check.as_deref(), self.setup.as_deref())
    }

    /// The check of `base`, with the exempt paths.
    fn check_of(&self, predictor: &Predictor<'_>, base: &ObjectId) -> Result<FirstCheck, Failure> {
        let mut first = predictor.check_of(base)?;
        first.check.terms.exempt_paths.extend(self.exempt_paths.iter().cloned());
        Ok(first)
    }
}

/// Refuses an invalid pattern, because it would match every path.
fn pattern(typed: &str) -> Result<Text, String> {
    Pattern::new(typed).map_err(|it| it.to_string())?;
    Text::new(typed).map_err(|it| it.to_string())
}

/// Counts the verdicts, and the causes of the questions.
fn count_outcomes(commits: Vec<Prediction>) -> Predictions {
    let with_outcome = |outcome| commits.iter().filter(move |it| it.verdict == outcome);
    let [alone, ask, fails] = [PredictedOutcome::Alone, PredictedOutcome::Ask, PredictedOutcome::Fails]
        .map(|outcome| Decimal(with_outcome(outcome).count() as u64));
    let mut counts = BTreeMap::new();
    for cause in with_outcome(PredictedOutcome::Ask)
        .flat_map(|prediction| BTreeSet::from_iter(prediction.reasons.iter().map(|reason| reason.cause)))
    {
        *counts.entry(cause).or_insert(0) += 1;
    }
    let mut causes =
        Vec::from_iter(counts.into_iter().map(|(cause, count)| ReasonCount { cause, commits: Decimal(count) }));
    causes.sort_by_key(|it| std::cmp::Reverse(it.commits));
    Predictions { commits, alone, ask, fails, causes }
}
