//! The tools with which an agent only reads: `status`, `check_log`, `receipt`, `journal` and `autonomy`.

use std::num::NonZeroU8;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use redlatch_client::answer::{Manifest, Problem, ProblemEffect, Queue};
use redlatch_client::checks::CheckedCommit;
use redlatch_client::receipt::LeafOf;
use redlatch_client::red::OwnStop;
use redlatch_client::{ExitCode, Failure, describe};
use redlatch_types::Digest;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::argument_types::{GitName, IdPrefix, NumberString, parse, usage};
use crate::context::ToolContext;
use crate::reply::{Next, Reply, State};

/// How much of a log's end is shown.
const LOG_BYTES_MAX: usize = 16 << 10;
/// How long `status` waits for the nodes.
const STATUS_TIMEOUT: Duration = Duration::from_secs(6);
/// How long `receipt` waits for the signatures that a receipt needs.
const RECEIPT_WAIT: Duration = Duration::from_secs(10);
/// How many events `journal` returns if the agent sets no limit.
const PAGE_DEFAULT: u8 = 20;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Nothing {}

/// What an agent needs for its work, and then the manifest.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Overview {
    /// The branch that `land` uses by default. Null if it is unknown.
    branch: Option<String>,
    /// One line for each check, with its command, or `none`. Null if they are unknown.
    checks: Option<String>,
    /// Null if it is unknown.
    queue: Option<OwnQueue>,
    #[serde(flatten)]
    manifest: Manifest,
}

#[derive(Serialize, JsonSchema)]
struct OwnQueue {
    /// How many landing requests of all agents wait.
    waiting: usize,
    /// Your requests, each with its id and what it waits for.
    yours: Vec<String>,
}

impl Overview {
    fn new(manifest: Manifest, queue: Option<OwnQueue>) -> Overview {
        let [branch, checks] = ["landing_ref", "checks"].map(|name| manifest.fresh(name).map(str::to_owned));
        let mut overview = Overview { branch, checks, queue, manifest };
        // Compute the digest again, because readers check it against the whole overview, not only against the manifest.
        // The digest covers the object with an empty `manifest_sha256`.
        overview.manifest.manifest_sha256.clear();
        overview.manifest.manifest_sha256 = Digest::of(json!(overview).to_string().as_bytes()).to_string();
        overview
    }
}

fn own_queue(queue: &Queue, agent: &str) -> OwnQueue {
    let own = queue.entries.iter().filter(|it| it.agent == agent);
    let yours = own.map(|entry| format!("{:.12}: {}", entry.request, entry.summary)).collect();
    OwnQueue { waiting: queue.entries.len(), yours }
}

/// The operation `status`. Returns the overview, and advice. The advice is about the first of these that applies: a
/// stop, an outage, the agent's mission, or else landing.
pub(crate) async fn status(context: Arc<ToolContext>, _: Nothing) -> Result<Reply<Overview>, Failure> {
    let client = context.client.with_deadline(STATUS_TIMEOUT);
    let (manifest, stop, mission, signer, queue) = futures::join!(
        client.manifest_for_clone(Path::new(".")),
        client.own_stop(),
        super::mission::own(&client),
        client.signer(),
        Box::pin(client.queue())
    );
    let manifest = manifest?;
    let subject = signer.ok().map(|(it, _)| it.subject);
    let queue = queue.ok().zip(subject.as_ref()).map(|(queue, agent)| own_queue(&queue, agent.subject_id.as_str()));
    let scopes = subject.map(|it| it.scopes).unwrap_or_default();
    // A problem without a repository concerns all repositories.
    let concerns_agent = |problem: &Problem| {
        problem.repository.is_empty() || scopes.iter().any(|scope| scope.as_str() == problem.repository)
    };
    let has_open_red = manifest.problems.iter().any(Problem::is_open_red);
    let has_outage =
        manifest.problems.iter().any(|problem| problem.effect == ProblemEffect::Unavailable && concerns_agent(problem));
    let (state, next) = match (stop, mission) {
        (Ok(Some(OwnStop::Covers(_))), _) => (State::Stopped, Next::stopped()),
        (Ok(Some(OwnStop::Pending)), _) => (State::Waiting, Next::pending()),
        (Err(_), _) => (
            State::Unavailable,
            Next::call(
                "Too few of redlatch's servers answer, so nothing can land. Ask again in a minute.",
                "status",
                json!({}),
            ),
        ),
        (Ok(None), _) if has_open_red => (State::Waiting, Next::pending()),
        (Ok(None), _) if has_outage => (
            State::Unavailable,
            Next::call(
                "Your work cannot land now, and `problems` says why. Tell your user, and ask again in a minute.",
                "status",
                json!({}),
            ),
        ),
        (Ok(None), Ok(Some(mission))) => {
            (State::Done, Next::call("You have a mission.", "mission_next", json!({ "mission": mission })))
        }
        (Ok(None), _) => {
            (State::Done, Next::call("No stop covers you. When your work is committed, land it.", "land", json!({})))
        }
    };
    Ok(Reply::new(state, Overview::new(manifest, queue), next))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct WhichLog {
    /// The checked commit. Default: HEAD.
    commit: Option<GitName>,
    /// The id that a refusal prints after `check log`. Default: the commit's last failed check, or else its last one.
    log: Option<IdPrefix>,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Log {
    /// `passed`, `failed` or `nothing_checked`. Null if it is unknown, as for the log of another commit.
    outcome: Option<String>,
    log: String,
    /// Whether the log has more than this end.
    is_cut: bool,
    end: String,
}

/// The operation `check_log`. Returns the end of a check's log.
pub(crate) async fn check_log(context: Arc<ToolContext>, which: WhichLog) -> Result<Reply<Log>, Failure> {
    let commit = CheckedCommit {
        commit: which.commit.map_or("HEAD".to_owned(), |it| it.0),
        repository: None,
        repo: String::new(),
        source: PathBuf::from("."),
    };
    let digest = match which.log {
        Some(typed) => Some(context.client.find_log(&commit, &parse("log", &typed.0)?).await?),
        None => None,
    };
    let (read, checks) =
        futures::join!(context.client.check_log(&commit, digest), Box::pin(context.client.latest_checks(&commit)));
    let tries = checks.map(|it| it.tries).unwrap_or_default();
    let is_running = tries.iter().any(|check_try| matches!(check_try.state.as_str(), "waiting" | "running"));
    let mut read = match read {
        // The commit has no log yet, because its check has not ended.
        Err(failure) if failure.code == ExitCode::Usage && digest.is_none() && is_running => {
            let next = Next::say("The check still runs. Call `wait` with the `landing` in the answer of `land`.");
            return Ok(Reply { next, ..usage("a check has no log until it starts").into() });
        }
        read => read?,
    };
    let outcome =
        tries.into_iter().rfind(|check_try| check_try.log_digest.as_ref() == Some(&read.log_digest)).map(|it| it.state);
    read.log = redlatch_client::logs::without_colours(&read.log);
    let start = read.log.ceil_char_boundary(read.log.len().saturating_sub(LOG_BYTES_MAX));
    let next = match start {
        _ if read.log_digest.is_empty() => {
            Next::say("The check still runs, and this is its output so far. Call `wait`.")
        }
        0 => Next::say("This is the whole log."),
        _ => Next::say(&format!("This is the log's end. `redlatch check log {}` prints all of it.", read.log_digest)),
    };
    let log = Log { outcome, log: read.log_digest, is_cut: start > 0, end: read.log[start..].to_owned() };
    Ok(Reply::new(State::Done, log, next))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct WhichIntent {
    /// The `intent` in the answer of `land`, `wait` or `call`.
    intent: IdPrefix,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Receipt {
    /// One word, such as `undecided` or `done`.
    outcome: String,
    summary: String,
    /// The step that the receipt proves.
    event: String,
    /// The text of a receipt file.
    receipt: String,
}

/// The operation `receipt`. Returns the receipt for the latest step of an intent.
pub(crate) async fn receipt(context: Arc<ToolContext>, which: WhichIntent) -> Result<Reply<Receipt>, Failure> {
    let intent = context.client.find_intent(&parse("intent", &which.intent.0)?).await?;
    let report = context.client.intent(intent).await?;
    let last = &report.leaves.last().ok_or_else(|| usage("the journal has no step of this intent"))?.leaf;
    let proof = context.client.receipt(LeafOf::Position(last.position.0), RECEIPT_WAIT).await?;
    let event = describe::word(&last.event_view);
    let receipt = Receipt { outcome: report.state, summary: report.summary, event, receipt: proof.receipt };
    let next = Next::say("Anyone can save the receipt as a file, and check it with `redlatch receipt verify`.");
    Ok(Reply::new(State::Done, receipt, next))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct WhichPage {
    /// Position of the first event. Default: 20 before the end.
    cursor: Option<NumberString>,
    /// Most events in the answer. Default: 20.
    limit: Option<NonZeroU8>,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Page {
    /// As `redlatch -o json journal tail` prints them.
    events: Vec<serde_json::Map<String, Value>>,
    /// Position of the next event.
    cursor: Option<String>,
}

pub(crate) async fn journal(context: Arc<ToolContext>, which: WhichPage) -> Result<Reply<Page>, Failure> {
    let mut cursor = which.cursor.map(|it| it.value());
    let waits_for_new_leaves = false;
    let mut leaves = context.client.leaves(cursor, waits_for_new_leaves).await?;
    let mut events = Vec::new();
    let limit = which.limit.map_or(PAGE_DEFAULT, NonZeroU8::get);
    while events.len() < limit.into() {
        let Some(leaf) = leaves.next().await? else {
            break;
        };
        cursor = Some(leaf.position.0 + 1);
        events.extend(json!(leaf).as_object().cloned());
    }
    let cursor = cursor.map(|it| it.to_string());
    let next = if events.len() < limit.into() {
        Next::say("The journal ends here.")
    } else {
        Next::call("This call has the next page.", "journal", json!({ "cursor": cursor, "limit": which.limit }))
    };
    Ok(Reply::new(State::Done, Page { events, cursor }, next))
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct OwnAutonomy {
    /// Whether the constitution has an evidence rule.
    is_measured: bool,
    /// Yours, as `redlatch -o json autonomy` prints them.
    standings: Vec<serde_json::Map<String, Value>>,
}

/// The operation `autonomy`. Counts the agent's cases, and returns its track records.
pub(crate) async fn autonomy(context: Arc<ToolContext>, _: Nothing) -> Result<Reply<OwnAutonomy>, Failure> {
    let mut ledger = context
        .ledger
        .try_lock()
        .map_err(|_| Failure::new(ExitCode::Unavailable, "an earlier call is still counting"))?;
    let agent = context.client.for_call().await?.signer().await?.0.subject;
    let report = context.client.autonomy(&mut ledger, None).await?;
    let track_records =
        report.standings.iter().filter(|track_record| track_record.subject == agent.subject_id.as_str());
    let answer = OwnAutonomy {
        is_measured: report.rule.is_some(),
        standings: track_records.filter_map(|it| json!(it).as_object().cloned()).collect(),
    };
    let next = Next::say("Go on with your work. You cannot widen your own permissions.");
    Ok(Reply::new(State::Done, answer, next))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_begins_with_branch_checks_and_queue_and_its_digest_covers_them() {
        let fact = |name, freshness| json!({ "name": name, "freshness": freshness, "value": "main", "source": "" });
        let manifest = json!({ "schema": "", "organism_id": "", "generated_at": "", "present": [],
            "manifest_sha256": "old", "facts": [fact("landing_ref", "fresh"), fact("checks", "stale")] });
        let mut answer = json!(Overview::new(serde_json::from_value(manifest).unwrap(), None));
        let digest = std::mem::replace(&mut answer["manifest_sha256"], json!(""));
        let text = answer.to_string();
        assert!(text.starts_with(r#"{"branch":"main","checks":null,"queue":null,"schema":"#), "{text}");
        assert_eq!(digest, Digest::of(text.as_bytes()).to_string());
    }
}
