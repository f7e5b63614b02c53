//! `redlatch land`: asks to put a commit on a protected branch, and waits for the result. The client library does the
//! landing, and this file turns the options into its request.
//!
//! There are two kinds of output. By default, `summary` and `wording` reduce the progress and the answer to a few plain
//! lines. With `--verbose` or JSON, every step and every field is printed.

mod summary;
mod wording;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use clap::Args;
use redlatch_base::exit::ExitCode;
use redlatch_client::answer::{LandedCommit, Location};
use redlatch_client::lookup::ShortId;
use redlatch_client::{Client, Failure, FailureCause, FailureWithAnswer, Progress, Reporter, land, mission};
use redlatch_terminal::output::{self, Format, progress, waiting};
use redlatch_terminal::{CommonOptions, ExitResult};
use redlatch_types::records::LandingMethod;
use redlatch_types::{EventId, MissionNumber, Name, SubjectId};

use summary::LandingSummary;

const INTERRUPTED: &str = "interrupted, but nothing is cancelled: run the same command again to continue";

/// What to land, and where. `--config` names the configuration of the proposing subject.
#[derive(Args)]
pub(crate) struct LandArguments {
    /// Path or URL of the gated repository. Default: the one in the configuration, or else the clone's remote.
    #[arg(long, value_name = "URL_OR_PATH", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    repo: Option<String>,
    /// The repository's name in the organism. Not needed if --repo tells it, or if the subject may use only one.
    #[arg(long, value_name = "NAME")]
    repository: Option<Name>,
    /// The branch: main, or refs/heads/main. Default: the one that the current branch follows, or else the default branch.
    #[arg(long = "ref", value_name = "REF", value_parser = parse_branch)]
    reference: Option<String>,
    /// The commit to land: an id, a branch, or any other name that git resolves in --source.
    #[arg(long, value_name = "COMMIT", default_value = "HEAD")]
    commit: String,
    /// Land this pull request of the forge: its head, or a merge commit on the branch. With the landing queue,
    /// --rebase and --squash work too.
    #[arg(long = "pr", value_name = "NUMBER", conflicts_with = "commit")]
    pull_request: Option<u64>,
    /// Land a new commit that reverts the landing of this intent, after its rollback has failed. The first digits are
    /// enough.
    #[arg(
        long,
        value_name = "DIGEST",
        conflicts_with_all = ["commit", "pull_request", "reference", "evidence", "intent", "event_id", "mission"]
    )]
    revert: Option<ShortId>,
    /// Local repository that contains the commit.
    #[arg(long, value_name = "PATH", default_value = ".")]
    source: PathBuf,
    /// Evidence for exactly this commit: gate receipts (results that a runner has signed), or in-toto attestations in
    /// DSSE envelopes.
    #[arg(long, value_name = "FILE", num_args = 1..)]
    evidence: Vec<PathBuf>,
    /// Subject name of the git gate that moves the branch. Not needed if the repository has only one gate.
    #[arg(long, value_name = "NAME")]
    executor: Option<SubjectId>,
    /// Land for the current position of this mission, such as m7.
    #[arg(long, value_name = "MISSION", value_parser = mission::parse_number)]
    mission: Option<MissionNumber>,
    /// Number of the mission's current step. Leave it out in a branch of the mission.
    #[arg(long, value_name = "NUMBER", requires = "mission")]
    step: Option<u64>,
    /// Continue with this intent of an earlier attempt. The first digits are enough.
    #[arg(long, value_name = "DIGEST")]
    intent: Option<ShortId>,
    /// How long to wait for the decision, and then for the move of the branch, in seconds. Default: 120, or as long as the intent lives
    /// (one hour) if persons decide.
    #[arg(long, value_name = "SECONDS")]
    wait: Option<u64>,
    /// Event id of an earlier attempt: continue with its intent.
    #[arg(long, value_name = "HEX", conflicts_with = "intent")]
    event_id: Option<EventId>,
    /// Let persons decide if you may not land this alone.
    #[arg(long)]
    ask: bool,
    /// If the branch has moved on, rebase the commit on it, and land the result. Your files and branches stay as they are.
    #[arg(long, conflicts_with_all = ["evidence", "intent", "event_id"])]
    rebase: bool,
    /// If the branch has moved on, land a merge commit. Needs the landing queue.
    #[arg(long, conflicts_with_all = ["evidence", "rebase", "squash"])]
    merge: bool,
    /// Land the change as one new commit on the branch. Needs the landing queue.
    #[arg(long, conflicts_with_all = ["evidence", "rebase"])]
    squash: bool,
    /// Return as soon as the landing queue has the request. It lives for seven days, or as long as --wait.
    #[arg(long, conflicts_with = "intent")]
    detach: bool,
    /// Create the branch even if its name looks like a slip of the default branch, such as origin/main.
    #[arg(long, requires = "reference")]
    new_branch: bool,
    /// Land without this named check; may be repeated. Persons then decide.
    #[arg(long, value_name = "CHECK")]
    waive: Vec<Name>,
}

pub(crate) async fn run(arguments: LandArguments, common: &CommonOptions) -> ExitResult {
    let client = common.client("agent")?;
    let makes_commit = arguments.makes_commit();
    let correct_hint = |failure| if makes_commit { repeat_without_id(failure) } else { failure };
    if common.verbose || common.output == Format::Json {
        let client = client.with_reporter(verbose_reporter(makes_commit));
        return land_with(&client, arguments, common, None).await.map_err(correct_hint);
    }
    // Where a hint suggests one of these commands or options, the id that follows it is shortened.
    let mut commands = vec!["intent show", "queue show", "--intent"];
    if arguments.lands_head() {
        commands.push("check log");
    }
    progress::instruct_on_signal(INTERRUPTED);
    let summary = Arc::new(Mutex::new(LandingSummary::default()));
    let client = client.with_reporter(short_reporter(Arc::clone(&summary)));
    let done = land_with(&client, arguments, common, Some(&*summary)).await;
    done.map_err(|failure| summary::shorten_ids(wording::refusal(correct_hint(failure)), &commands))
}

/// Corrects a failure's hint for `--rebase` and `--revert`. If the landing may still be open, the usual hint says to
/// continue with its id, but these options accept no id. Repeating the command works instead: it makes the same commit
/// again, and finds that commit's intent.
fn repeat_without_id(failure: Failure) -> Failure {
    let may_be_open = match failure.code {
        ExitCode::Indeterminate => true,
        // Without an event id, no request was sent. Keep that hint, which says how to reach the nodes.
        ExitCode::Unavailable => failure.event_id.is_some(),
        _ => false,
    };
    if may_be_open { failure.hint("run the same command again to continue") } else { failure }
}

impl LandArguments {
    /// Whether this command itself creates the commit that lands. If so, it accepts neither `--intent` nor
    /// `--event-id`.
    fn makes_commit(&self) -> bool {
        self.rebase || self.revert.is_some()
    }

    /// Whether the commit to land is the unchanged `HEAD` of the current clone. Only then can a hint give `check log` a
    /// short id, because that command looks a short id up among the logs of `HEAD`.
    fn lands_head(&self) -> bool {
        let is_default_repository = self.repo.is_none() && self.repository.is_none() && self.source == Path::new(".");
        let is_built = self.makes_commit() || self.merge || self.squash || self.pull_request.is_some();
        is_default_repository && self.commit == "HEAD" && !is_built
    }
}

/// Lands the commit, and prints the answer. With a `summary`, prints the short form, and otherwise all fields.
async fn land_with(
    client: &Client,
    arguments: LandArguments,
    common: &CommonOptions,
    summary: Option<&Mutex<LandingSummary>>,
) -> ExitResult {
    let intent = match &arguments.intent {
        Some(typed) => Some(client.find_intent(typed).await?),
        None => None,
    };
    let methods = [
        (arguments.merge, LandingMethod::Merge),
        (arguments.squash, LandingMethod::Squash),
        (arguments.rebase && arguments.pull_request.is_some(), LandingMethod::Rebase),
    ];
    let mut request = land::Land {
        repo: arguments.repo.unwrap_or_default(),
        repository: arguments.repository,
        reference: arguments.reference.unwrap_or_default(),
        commit: arguments.commit,
        pull_request: arguments.pull_request,
        source: arguments.source,
        evidence: arguments.evidence,
        executor: arguments.executor,
        mission: arguments.mission,
        step: arguments.step,
        intent,
        wait: arguments.wait.map(Duration::from_secs),
        event_id: arguments.event_id,
        ask: arguments.ask,
        rebase: arguments.rebase,
        new_branch: arguments.new_branch,
        waive: arguments.waive,
        method: methods.into_iter().find(|(is_chosen, _)| *is_chosen).map(|(_, method)| method),
        is_durable: false,
    };
    if let Some(typed) = &arguments.revert {
        request = client.revert_request(client.find_intent(typed).await?, request).await?;
    }
    if arguments.detach {
        let entry = client.request_landing(&request).await?;
        waiting::hide();
        return crate::queue::print(&entry, common);
    }
    let mut landed = client.land(&request).await;
    waiting::hide();
    // A landing with evidence cannot use `--rebase`, so it needs a different hint when the branch has moved.
    if let Err(FailureWithAnswer { failure, .. }) = &mut landed
        && failure.cause == Some(FailureCause::BranchMoved)
        && !request.evidence.is_empty()
    {
        failure.hint = Some("rebase on the branch, attest the new commit, and run redlatch land again".to_owned());
    }
    if let Some(summary) = summary {
        let answer = landed.map_err(|it| it.failure)?;
        let text = summary.lock().unwrap_or_else(PoisonError::into_inner).answer(&answer);
        return common.print(&answer, |_| common.repeat_dir_in(&text, &["intent show"]));
    }
    let has_landed = landed.is_ok();
    common.print_result(landed, |answer| {
        let mut lines = vec![
            (if has_landed { "landed" } else { "commit" }, answer.new.clone()),
            ("ref", answer.r#ref.clone()),
            ("intent", answer.intent.to_string()),
            ("marker", answer.marker.to_string()),
            ("position", answer.position.to_string()),
            ("outcome", answer.outcome.clone()),
        ];
        if has_landed {
            lines.extend(location_lines(answer));
        }
        output::outcome_lines(&lines)
    })
}

/// The reporter for the short output. It prints only urgent lines at once, and keeps the rest for the final answer. In
/// a terminal, it also shows what the landing is waiting for.
fn short_reporter(summary: Arc<Mutex<LandingSummary>>) -> Reporter {
    Reporter::new(move |step| {
        let mut summary = summary.lock().unwrap_or_else(PoisonError::into_inner);
        summary.add(&step).iter().for_each(|it| output::note(it));
        waiting::show(&summary.waits_for);
    })
}

/// The reporter for `--verbose` and JSON. It shows every step, and how to continue after an interruption.
/// `hides_event_id` is set for `--rebase` and `--revert`, which accept no event id.
fn verbose_reporter(hides_event_id: bool) -> Reporter {
    let full_reporter = output::reporter();
    Reporter::new(move |progress| match progress {
        Progress::EventId(_) if hides_event_id => {}
        Progress::Queued(_) => {
            full_reporter.report(progress);
            full_reporter
                .notice("the request goes on if you interrupt this command, and the same command continues it");
        }
        _ => full_reporter.report(progress),
    })
}

/// The lines that say in which repository the commit has landed, and how to get it into `origin` and into the clone.
fn location_lines(answer: &LandedCommit) -> impl Iterator<Item = (&'static str, String)> {
    let Location { address, is_origin, push_command, pull_command } = &answer.location;
    let created = answer.creates_protected_ref.then(|| format!("{}, which is protected", answer.r#ref));
    let origin = if *is_origin { ", which is origin" } else { "" };
    [
        ("created", created),
        ("now in", Some(format!("{address}{origin}"))),
        ("origin", push_command.as_ref().map(|command| format!("is not updated; to publish the commit: {command}"))),
        ("clone", pull_command.as_ref().map(|command| format!("to update your branch: {command}"))),
    ]
    .into_iter()
    .filter_map(|(label, text)| Some((label, text?)))
}

/// Parses `--ref`. Refuses an empty name, so that an unset variable in a script does not select the default branch.
fn parse_branch(name: &str) -> Result<String, &'static str> {
    if name.is_empty() { Err("name a branch, such as main") } else { Ok(name.to_owned()) }
}
