//! Asks each node for its status, and combines the answers into one `OrganismStatus`. [`Client::status`] adds the other
//! parties.
//!
//! This module also sends a service's report about itself (its build, certificate and faults) to the nodes. The
//! leader passes these reports on with its status.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use redlatch_base::build_id::build_id;
use redlatch_base::{version, world};
use redlatch_link::nodes::CallError;
use redlatch_proto::v1::{self, ClusterResponse};
use redlatch_types::checkpoint::DeploymentStage;
use redlatch_types::limits::PROOF_TEST_AGE_MS_MAX;

use crate::answer::{
    Decimal, MovedRef, NodeStatusView, OrganismStatus, PendingRollback, RepositoryDrift, UnlistedBuild,
    UnresolvedAction,
};
use crate::client::Client;
use crate::failure::Failure;

pub(crate) const NODE_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause between two reports of a service that reports only its build. The nodes forget a report after a minute.
const BUILD_REPORT_INTERVAL: Duration = Duration::from_secs(20);

/// The nodes' part of a status, and the leader's reports about the other parties.
pub(crate) struct StatusWithReports {
    pub(crate) status: OrganismStatus,
    pub(crate) reports: Vec<v1::PartyReport>,
}

/// Both lists are in the order of the members.
pub(crate) struct NodeAnswers {
    pub(crate) answers: Vec<Result<ClusterResponse, CallError>>,
    pub(crate) quarantined: Vec<bool>,
}

/// The role of a node in quarantine.
const QUARANTINED: &str = "quarantined";

impl NodeStatusView {
    /// Whether the node is in quarantine. It then serves nothing, so it also counts as unreachable.
    pub fn is_quarantined(&self) -> bool {
        self.role == QUARANTINED
    }
}

impl Client {
    /// Sends this service's report to the nodes. Adds the service's certificate, and a fault if the boot policy refuses
    /// its build. If no node accepts the report, it is lost without an error.
    pub async fn send_report(&self, mut report: v1::PartyReport) {
        let certificate = Some(self.credentials().validity().into());
        if let Ok(client) = self.for_call().await {
            let refused =
                report.binary.as_ref().filter(|binary| client.rosters().refuses_service(|| binary.build_id.as_str()));
            report.faults.extend(refused.map(|binary| v1::Fault {
                repository: String::new(),
                text: "runs a build that the boot policy refuses".to_owned(),
                next: format!("Install a listed build, or run redlatch propose builds --service {}", binary.build_id),
                is_blocking: true,
                ..v1::Fault::default()
            }));
            client.nodes.send_report(v1::PartyReport { certificate, ..report }, NODE_TIMEOUT).await;
        }
    }

    /// Reports the running build again and again, while the roster lists the builds of services. Only a service that
    /// sends no other report may call this, because each report replaces the previous one. Never returns.
    pub async fn keep_reporting_build(&self) {
        loop {
            if self.for_call().await.is_ok_and(|client| !client.rosters().roster().builds.services.is_empty()) {
                let binary = v1::Binary { version: version::text().to_owned(), build_id: build_id().to_owned() };
                self.send_report(v1::PartyReport { binary: Some(binary), ..v1::PartyReport::default() }).await;
            }
            world::sleep(BUILD_REPORT_INTERVAL).await;
        }
    }
}

impl OrganismStatus {
    /// The latest state time that a node reports.
    pub fn state_time(&self) -> u64 {
        self.nodes.iter().map(|it| it.state_time_ms.0).max().unwrap_or_default()
    }
}

/// Returns the status as the nodes alone report it, without digests of their state. This is cheap enough to call every
/// second.
///
/// The `state` of the result is not the full verdict of [`Client::status`]. It reflects only whether the nodes know of
/// a stop, and whether a majority with a leader answers.
///
/// # Errors
/// [`Failure`] if no node accepts the caller.
pub async fn of_nodes(client: &Client) -> Result<OrganismStatus, Failure> {
    Ok(with_reports(client).await?.status)
}

/// Like [`of_nodes`], with the leader's reports.
pub(crate) async fn with_reports(client: &Client) -> Result<StatusWithReports, Failure> {
    let with_state_digest = false;
    let NodeAnswers { answers, quarantined } = ask_nodes(client, with_state_digest).await;
    Ok(StatusWithReports {
        status: combine_answers(client, &answers, &quarantined)?,
        reports: reports_of_leader(&answers),
    })
}

/// The parties' reports in the leader's answer, and each node's report about itself. If several nodes claim to lead,
/// uses the one with the latest history and term.
pub(crate) fn reports_of_leader(answers: &[Result<ClusterResponse, CallError>]) -> Vec<v1::PartyReport> {
    let leaders = answers.iter().flatten().filter(|it| it.role == "leader");
    let latest = leaders.max_by_key(|leader| (leader.history, leader.term));
    let followers = answers.iter().flatten().filter(|it| it.role != "leader");
    let own =
        followers.flat_map(|node| node.parties.iter().filter(|report| report.party == format!("node/{}", node.node)));
    latest.into_iter().flat_map(|it| &it.parties).chain(own).cloned().collect()
}

/// Asks all nodes at once.
///
/// `state_digest` also asks for a digest of each node's state. That is costly, because the node must read its whole
/// state.
pub(crate) async fn ask_nodes(client: &Client, state_digest: bool) -> NodeAnswers {
    let nodes = &client.nodes;
    let within = client.left().min(NODE_TIMEOUT);
    let request = v1::ClusterRequest { state_digest, ..v1::ClusterRequest::default() };
    let questions = nodes.members().map(|member| nodes.cluster_or_quarantined(&member.name, request.clone(), within));
    let (answers, quarantined) = join_all(questions).await.into_iter().unzip();
    NodeAnswers { answers, quarantined }
}

/// Builds the nodes' part of a status from the two lists that `ask_nodes` returns.
pub(crate) fn combine_answers(
    client: &Client,
    answers: &[Result<ClusterResponse, CallError>],
    quarantined: &[bool],
) -> Result<OrganismStatus, Failure> {
    // If no node accepts the caller, say so instead of reporting the cluster as down.
    let denied = answers.iter().find_map(|answer| match answer {
        Err(error @ (CallError::Denied(_) | CallError::NotTrusted(_))) => Some(error.clone()),
        _ => None,
    });
    if let Some(error) = denied
        && answers.iter().all(Result::is_err)
    {
        return Err(error.into());
    }
    let history = client.history();
    let nodes = client.nodes.members().zip(answers).zip(quarantined).map(|((member, answer), is_quarantined)| {
        let mut node =
            node_answer(&member.name, moved_address(client, &member.name).unwrap_or(&member.address), answer);
        if *is_quarantined {
            QUARANTINED.clone_into(&mut node.role);
            node.degraded = node.unreachable.clone().unwrap_or_default();
        }
        let shown = answer.as_ref().ok();
        NodeStatusView { earlier_history: shown.is_some_and(|it| !is_current(it, history)), ..node }
    });
    let mut status = organism_status(client, nodes.collect(), answers);
    status.judge_nodes();
    Ok(status)
}

/// Whether a node is in the current history of the journal. Otherwise it has missed a recovery. Such a node may have
/// applied more entries than the others, and shows stops that have ended.
fn is_current(status: &ClusterResponse, history: u64) -> bool {
    // A node has the epoch 0 until it has applied the genesis. Such a node has missed no recovery.
    status.organism_epoch == 0 || status.history >= history
}

/// If an act of the root has replaced parties, returns the address that the roster has for this node. The configuration
/// may still have the node's old address.
fn moved_address<'a>(client: &'a Client, name: &str) -> Option<&'a str> {
    let roster = client.rosters().roster();
    let node = roster.nodes.iter().find(|it| it.name.as_str() == name).filter(|_| roster.replacement().is_some())?;
    Some(node.admission.as_ref()?.address.as_str())
}

fn node_answer(name: &str, address: &str, answer: &Result<ClusterResponse, CallError>) -> NodeStatusView {
    let name = name.to_owned();
    let address = address.to_owned();
    let state = answer.as_ref().ok().and_then(|it| it.state_digest.as_ref());
    match answer {
        Err(error) => NodeStatusView {
            name,
            address,
            unreachable: Some(match error {
                CallError::Unavailable(why) => why.clone(),
                other => other.to_string(),
            }),
            ..NodeStatusView::default()
        },
        Ok(status) => NodeStatusView {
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
            version: status.version.clone(),
            state_digest: state.map_or(String::new(), |it| hex::encode(&it.digest)),
            state_digest_size: state.map_or(0, |it| it.tree_size).into(),
        },
    }
}

/// `a - b` as a signed number.
fn difference(a: u64, b: u64) -> i64 {
    i64::try_from(i128::from(a) - i128::from(b)).unwrap_or(i64::MAX)
}

fn organism_status(
    client: &Client,
    nodes: Vec<NodeStatusView>,
    answers: &[Result<ClusterResponse, CallError>],
) -> OrganismStatus {
    let history = client.history();
    let answered = || {
        let shown = answers.iter().flatten();
        shown.filter(move |it| is_current(it, history))
    };
    // Use the most up-to-date node.
    let newest = answered().max_by_key(|status| status.applied).cloned();
    let newest = newest.unwrap_or_default();
    let stops: BTreeSet<String> = answered().flat_map(|it| it.stops.clone()).collect();
    let last_test = last_stop_path_test(&newest);
    OrganismStatus {
        history: history.into(),
        // The root's act that has begun a history gets that history's first number.
        begun_by: (history > 0).then(|| client.rosters().first_number().into()),
        stop_path_age_ms: last_test.age_ms.map(Into::into),
        stop_path_proven: last_test.is_proven,
        organism: client.genesis.organism_id().to_string(),
        organism_name: client.genesis.organism_name.to_string(),
        development: newest.development,
        one_server: client.rosters().origin().stage == DeploymentStage::OneServer,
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
        drifts: newest.drifts.into_iter().map(drift).collect(),
        unlisted_builds: unlisted_builds(answered()),
        unsettled: newest.unsettled,
        unresolved: newest.unresolved.into_iter().map(unresolved).collect(),
        nodes,
        ..OrganismStatus::default()
    }
}

/// The last successful test that a RED gets from the sentinel to the journal.
struct StopPathTest {
    age_ms: Option<u64>,
    /// Whether the test is recent enough for the journal to permit actions.
    is_proven: bool,
}

fn last_stop_path_test(status: &ClusterResponse) -> StopPathTest {
    match status.stop_path_proven_at_ms {
        // The organism does not test its stop path, so the path counts as proven. The exception is an empty mode, which
        // means that no answering node has applied the genesis.
        None => StopPathTest { age_ms: None, is_proven: !status.active_mode.is_empty() },
        // No test has succeeded yet.
        Some(0) => StopPathTest { age_ms: None, is_proven: false },
        Some(proven_at) => {
            let now = status.clock_ms.max(status.state_time_ms);
            let age = now.saturating_sub(proven_at);
            StopPathTest { age_ms: Some(age), is_proven: age <= PROOF_TEST_AGE_MS_MAX }
        }
    }
}

fn unresolved(action: v1::Unresolved) -> UnresolvedAction {
    UnresolvedAction {
        transaction: action.transaction,
        intent: action.intent,
        action: action.action,
        moves_ref: action.moves_ref,
    }
}

fn drift(drift: v1::Drift) -> RepositoryDrift {
    let moved = drift.moved.map(|moved| MovedRef {
        r#ref: moved.reference,
        from: hex::encode(moved.recorded_head),
        to: hex::encode(moved.head),
    });
    RepositoryDrift { repository: drift.repository, kind: drift.kind, text: drift.text, moved }
}

/// Merges the unlisted builds that the nodes report. Drops duplicates, which occur if two nodes believe that they lead.
fn unlisted_builds<'a>(answers: impl Iterator<Item = &'a ClusterResponse>) -> Vec<UnlistedBuild> {
    let reported = answers.flat_map(|it| it.unlisted_builds.clone());
    Vec::from_iter(BTreeSet::from_iter(reported.map(UnlistedBuild::from)))
}

impl From<v1::UnlistedBuild> for UnlistedBuild {
    fn from(build: v1::UnlistedBuild) -> UnlistedBuild {
        UnlistedBuild { role: build.role, name: build.name, build_id: build.build_id, is_certain: build.is_certain }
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
