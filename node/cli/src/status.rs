//! `redlatch status`: the nodes side by side, and everything that is stopped.

mod backup;
mod certificates;
mod hints;
mod outages;
mod pins;
mod verifiers;

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use redlatch_link::exit::{Failure, ProcessError};
use redlatch_link::nodes::CallError;
use redlatch_link::world;
use redlatch_proto::v1::{self, ClusterResponse};
use redlatch_types::limits::{HOUR_MS, PROOF_LEVEL, PROOF_TEST_AGE_MS_MAX};
use redlatch_types::records::{OutcomeKind, RosterNode};

use crate::answer::{Decimal, Node, PendingRollback, State, Status};
use crate::client::Client;
use crate::in_force::InForce;
use crate::{Common, Done, output};

/// Nothing is stopped, a majority with a leader answers, and no needed party is known to be down.
const EXIT_GREEN: u8 = 0;
/// No majority answers, there is no leader, or a needed party is known to be down.
const EXIT_ERROR: u8 = 1;
/// Something is latched, frozen or held.
const EXIT_STOPPED: u8 = 2;

const NODE_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) async fn run(common: &Common) -> Done {
    let client = Client::current(common, "operator").await?;
    let deadline = client.left().min(NODE_TIMEOUT);
    let (answers, (parties, party_certificates), verifiers, down) = futures::join!(
        ask_nodes(&client, true),
        pins::ask(&client, deadline),
        verifiers::ask(&client, deadline),
        outages::ask(&client, deadline),
    );
    let mut report = report(&client, &answers)?;
    let own_certificate = [client.certificate()].into_iter();
    let of_nodes = answers.iter().flatten().filter_map(certificates::of_node);
    report.certificates = certificates::judge(
        own_certificate.chain(of_nodes).chain(party_certificates),
        world::now_unix_ms(),
    );
    report.parties = parties;
    report.verifiers = verifiers;
    add_backup_and_hints(&client, &mut report).await;
    let outages = outages::hints(&down, &client.rosters().roster().verifiers, &report);
    if report.state == State::Green && !outages.is_empty() {
        report.state = State::Unavailable;
    }
    report.hints.extend(outages);
    output::print(common.output, &report, text)?;
    Ok(match report.state {
        State::Green => EXIT_GREEN,
        State::Unavailable => EXIT_ERROR,
        State::Stopped => EXIT_STOPPED,
    })
}

/// Adds the age of the last backup, and what operators should do next.
async fn add_backup_and_hints(client: &Client, report: &mut Status) {
    let backup = match client.backup() {
        Some(folder) => backup::last(folder, client.genesis.organism_id()),
        None => Ok(None),
    };
    let backup = backup.unwrap_or_else(|failure| {
        output::note(&format!("the backup cannot be used: {}", failure.text));
        None
    });
    let now_ms = world::now_unix_ms();
    let signed_at_ms = backup.as_ref().map(|it| it.signed_at_ms);
    report.backup_age_ms = signed_at_ms.map(|it| now_ms.saturating_sub(it).into());
    let answers = |voter: &&RosterNode| {
        let mut answering = report.nodes.iter().filter(|it| it.unreachable.is_none());
        answering.any(|it| it.name == voter.name.as_str() && !it.earlier_history)
    };
    let roster = client.rosters().roster();
    let answering = roster.voters().filter(answers).count();
    let mut grounds = Vec::new();
    if report.begun_by.is_some() && answering > 0 {
        let within = client.left().min(NODE_TIMEOUT);
        let governance = client.nodes.governance(within).await.ok();
        let in_force = governance.and_then(|it| InForce::read(&it).ok());
        grounds = in_force.map(|it| it.grounds).unwrap_or_default();
    }
    let situation = hints::Situation {
        voters: roster.voters().count(),
        answering,
        history: report.history.0,
        begun_by: report.begun_by.map(|it| it.0),
        grounds: &grounds,
        folder: client.backup().map(|it| it.display().to_string()),
        backed_up: backup.map(|it| it.checkpoint.origin.history),
    };
    report.hints = situation.hints();
}

/// What the nodes alone report, without digests of their state. Cheap enough to ask every second.
///
/// # Errors
/// [`Failure`] if no node accepts the caller.
pub(crate) async fn of_nodes(client: &Client) -> Result<Status, Failure> {
    let answers = ask_nodes(client, false).await;
    report(client, &answers)
}

/// The answer of each member, in the order of the members. A node reads its whole state for `state_digest`.
async fn ask_nodes(client: &Client, state_digest: bool) -> Vec<Result<ClusterResponse, CallError>> {
    let (nodes, within) = (&client.nodes, client.left().min(NODE_TIMEOUT));
    let request = v1::ClusterRequest {
        state_digest,
        ..v1::ClusterRequest::default()
    };
    let questions = nodes
        .members()
        .map(|it| nodes.shown(&it.name, request.clone(), within));
    join_all(questions).await
}

/// The report about the nodes.
fn report(
    client: &Client,
    answers: &[Result<ClusterResponse, CallError>],
) -> Result<Status, Failure> {
    // If no node accepts the caller, say so instead of reporting the cluster as down.
    let denied = answers.iter().find_map(|answer| match answer {
        Err(error @ (CallError::Denied(_) | CallError::NotTrusted(_))) => Some(error.clone()),
        _ => None,
    });
    if let (Some(error), false) = (denied, answers.iter().any(Result::is_ok)) {
        return Err(error.failure());
    }
    let history = client.history();
    let nodes = client.nodes.members().zip(answers).map(|(member, answer)| {
        let shown = answer.as_ref().ok();
        Node {
            earlier_history: shown.is_some_and(|it| !is_current(it, history)),
            ..node_answer(&member.name, &member.address, answer)
        }
    });
    Ok(judge(client, nodes.collect(), answers))
}

/// Whether a node is in the current history of the journal. Otherwise it has missed a recovery. Such a node may have
/// applied more entries than the others, and shows stops that have ended.
fn is_current(status: &ClusterResponse, history: u64) -> bool {
    // Before the genesis a node has no epoch.
    status.organism_epoch == 0 || status.history >= history
}

fn node_answer(name: &str, address: &str, answer: &Result<ClusterResponse, CallError>) -> Node {
    let (name, address) = (name.to_owned(), address.to_owned());
    let state = answer.as_ref().ok().and_then(|it| it.state_digest.as_ref());
    match answer {
        Err(error) => Node {
            name,
            address,
            unreachable: Some(match error {
                CallError::Unavailable(why) => why.clone(),
                other => other.to_string(),
            }),
            ..Node::default()
        },
        Ok(status) => Node {
            name,
            address,
            unreachable: None,
            earlier_history: false,
            role: status.role.clone(),
            standing: status.standing.clone(),
            membership: status.membership.clone(),
            leader: status.leader.clone(),
            term: status.term.into(),
            last_log: status.last_log.into(),
            applied: status.applied.into(),
            tree_size: status.tree_size.into(),
            cosigned_size: status.cosigned_size.into(),
            witnessed_size: status.witnessed_size.into(),
            witnesses_missing: status.witnesses_missing,
            state_time_ms: status.state_time_ms.into(),
            clock_skew_ms: Decimal(difference(status.clock_ms, status.state_time_ms)),
            clock_fit: status.clock_fit,
            held_reds: status.held_reds.into(),
            degraded: status.degraded.clone(),
            disk: status.disk.clone(),
            build_id: status.build_id.clone(),
            state_digest: state.map_or(String::new(), |it| hex::encode(&it.digest)),
            state_digest_size: state.map_or(0, |it| it.tree_size).into(),
        },
    }
}

fn difference(a: u64, b: u64) -> i64 {
    i64::try_from(i128::from(a) - i128::from(b)).unwrap_or(i64::MAX)
}

fn judge(
    client: &Client,
    nodes: Vec<Node>,
    answers: &[Result<ClusterResponse, CallError>],
) -> Status {
    let history = client.history();
    let answered = || {
        let shown = answers.iter().flatten();
        shown.filter(move |it| is_current(it, history))
    };
    // Use the most up-to-date node.
    let newest = answered().max_by_key(|status| status.applied).cloned();
    let newest = newest.unwrap_or_default();
    let stops: BTreeSet<String> = answered().flat_map(|it| it.stops.clone()).collect();
    let has_held_red = answered().any(|status| status.held_reds > 0);
    let majority = answered().count() > answers.len() / 2;
    let has_leader = answered().any(|status| status.role == "leader");
    // A rollback that is not done keeps its resource closed, even if nothing else is frozen any more.
    let done = OutcomeKind::Done.word();
    let has_open_rollback = newest.rollbacks.iter().any(|it| it.state != done);
    let nothing_stopped = stops.is_empty() && !has_held_red && !has_open_rollback;
    let state = match (nothing_stopped, majority && has_leader) {
        (false, _) => State::Stopped,
        (true, true) => State::Green,
        (true, false) => State::Unavailable,
    };
    let (stop_path_age_ms, stop_path_proven) = stop_path(&newest);
    Status {
        history: history.into(),
        // The act has the first number of the history.
        begun_by: (history > 0).then(|| client.rosters().first_number().into()),
        stop_path_age_ms: stop_path_age_ms.map(Into::into),
        stop_path_proven,
        organism: client.genesis.organism_id().to_string(),
        organism_name: client.genesis.organism_name.to_string(),
        development: newest.development,
        state,
        mode: newest.active_mode,
        autonomy_epoch: newest.autonomy_epoch.into(),
        quorum_key_epoch: newest.quorum_key_epoch.into(),
        roster_epoch: newest.roster_epoch.into(),
        constitution_epoch: newest.constitution_epoch.into(),
        feature_level: newest.feature_level.into(),
        live_intents: newest.live_intents.into(),
        live_transactions: newest.live_transactions.into(),
        stops,
        rollbacks: newest.rollbacks.into_iter().map(pending_rollback).collect(),
        nodes,
        ..Status::default()
    }
}

/// Age of the last successful test of the stop path, and whether it is recent enough for positive decisions. The stop
/// path is the way of a RED from the sentinel to the journal.
fn stop_path(status: &ClusterResponse) -> (Option<u64>, bool) {
    match status.stop_path_proven_at_ms {
        // Without a mode, no node that answers has applied the genesis.
        None => (None, !status.active_mode.is_empty()),
        Some(0) => (None, false),
        Some(proven_at) => {
            let now = status.clock_ms.max(status.state_time_ms);
            let age = now.saturating_sub(proven_at);
            (Some(age), age <= PROOF_TEST_AGE_MS_MAX)
        }
    }
}

fn stop_path_words(report: &Status) -> String {
    let age = report.stop_path_age_ms.map(|age| age.0 / 1_000);
    match (age, report.stop_path_proven) {
        (None, true) => format!("not tested: this needs feature level {PROOF_LEVEL}"),
        (None, false) => "never tested successfully: no positive decisions until then".to_owned(),
        (Some(age), true) => format!("tested successfully {age} s ago"),
        (Some(age), false) => {
            format!("last successful test {age} s ago: no positive decisions until the next one")
        }
    }
}

fn pending_rollback(rollback: v1::Rollback) -> PendingRollback {
    PendingRollback {
        latch: rollback.latch.into(),
        intent: hex::encode(&rollback.intent_digest),
        resource: rollback.resource,
        state: rollback.state,
    }
}

fn text(report: &Status) -> String {
    let mut text = summary(report);
    text.push('\n');
    text.push_str(&nodes_table(&report.nodes));
    text.push('\n');
    text.push_str(&pins::text(&report.parties));
    for hint in &report.hints {
        text.push_str(&format!("hint: {hint}\n"));
    }
    text
}

/// Everything that concerns the whole organism.
fn summary(report: &Status) -> String {
    let kind = if report.development {
        " (development)"
    } else {
        ""
    };
    let history = match report.begun_by {
        None => report.history.to_string(),
        Some(act) => format!("{}, begun by act {act} of the root", report.history),
    };
    let mut pairs = vec![
        (
            "organism",
            format!("{} {}{kind}", report.organism_name, report.organism),
        ),
        ("state", report.state.word().to_owned()),
        ("history", history),
    ];
    pairs.extend(journal_lines(report));
    if let Some(age) = report.backup_age_ms {
        pairs.push(("backup", format!("{} h ago", age.0 / HOUR_MS)));
    }
    let mut text = output::lines(&pairs);
    for stop in &report.stops {
        text.push_str(&format!("stop        {stop}\n"));
    }
    for it in &report.rollbacks {
        let line = format!("{}, for latch {}: {}", it.resource, it.latch, it.state);
        text.push_str(&format!("rollback    {line}\n"));
    }
    text + &verifiers::text(&report.verifiers) + &certificates::text(&report.certificates)
}

/// What only a node that has applied the genesis can tell.
fn journal_lines(report: &Status) -> Vec<(&'static str, String)> {
    if report.mode.is_empty() {
        let why = match report.nodes.iter().all(|it| it.unreachable.is_some()) {
            true => "no node answers",
            false => "no node that answers has applied the genesis",
        };
        return vec![("mode", format!("unknown: {why}"))];
    }
    let mode = format!("{} at epoch {}", report.mode, report.autonomy_epoch);
    let key = match (report.quorum_key_epoch.0, report.history.0) {
        (0, 0) => "none yet".to_owned(),
        (0, _) => "none yet: the verifiers make one".to_owned(),
        (epoch, _) => format!("epoch {epoch}"),
    };
    let rules = format!(
        "constitution {}, roster {}, feature level {}",
        report.constitution_epoch, report.roster_epoch, report.feature_level
    );
    let live = format!(
        "{} intents, {} transactions",
        report.live_intents, report.live_transactions
    );
    vec![
        ("mode", mode),
        ("quorum key", key),
        ("rules", rules),
        ("live", live),
        ("stop path", stop_path_words(report)),
    ]
}

fn nodes_table(nodes: &[Node]) -> String {
    let headings = [
        "NODE",
        "ADDRESS",
        "ROLE",
        "TERM",
        "APPLIED",
        "LEAVES",
        "COSIGNED",
        "WITNESSED",
        "STATE",
        "STATE TIME",
        "CLOCK",
        "NOTE",
    ];
    let rows: Vec<Vec<String>> = nodes.iter().map(row).collect();
    output::table(&headings, &rows)
}

fn row(node: &Node) -> Vec<String> {
    if let Some(why) = &node.unreachable {
        let mut row = vec![
            node.name.clone(),
            node.address.clone(),
            "unreachable".to_owned(),
        ];
        row.extend(std::iter::repeat_n("-".to_owned(), 8));
        row.push(why.clone());
        return row;
    }
    let mut notes = Vec::new();
    if node.earlier_history {
        notes.push("missed a recovery: run redlatch restore on its host".to_owned());
    }
    if !node.clock_fit {
        notes.push("clock_unfit".to_owned());
    }
    if !matches!(node.standing.as_str(), "" | "voter") {
        notes.push(node.standing.clone());
    }
    if !node.membership.is_empty() {
        notes.push(node.membership.clone());
    }
    if node.held_reds.0 > 0 {
        notes.push(format!("{} REDs held", node.held_reds));
    }
    if node.witnesses_missing {
        notes.push("witnesses_missing: receipts for positive decisions wait".to_owned());
    }
    if !node.degraded.is_empty() {
        notes.push(format!("degraded: {}", node.degraded));
    }
    if !node.disk.is_empty() {
        notes.push(node.disk.clone());
    }
    vec![
        node.name.clone(),
        node.address.clone(),
        node.role.clone(),
        node.term.to_string(),
        node.applied.to_string(),
        node.tree_size.to_string(),
        node.cosigned_size.to_string(),
        node.witnessed_size.to_string(),
        state(node),
        output::time(node.state_time_ms.0),
        if node.clock_fit { "fit" } else { "unfit" }.to_owned(),
        notes.join("; "),
    ]
}

/// The first digits of the state digest, and its number of leaves. Only digests of the same size can be compared.
fn state(node: &Node) -> String {
    match node.state_digest.get(..8) {
        Some(digest) => format!("{digest} at {}", node.state_digest_size),
        None => "-".to_owned(),
    }
}
