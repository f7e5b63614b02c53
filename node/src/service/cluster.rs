//! Describes a node to people, as `redlatch status` shows it. On request, the answer includes a digest of the
//! applied state, so that people can compare nodes.
//!
//! The answer comes from this node alone and may be stale. It does not say whether a stop covers an
//! intent.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_base::{Role, build_id};
use redlatch_journal::Authority;
use redlatch_model::{gates, view};
use redlatch_proto::v1;
use redlatch_raft::membership::MembershipStep;
use redlatch_raft::node::{RaftMetrics, RaftRole};
use redlatch_store::Engine;
use redlatch_types::NodeId;
use redlatch_types::records::{ActorKind, OrganismKind, RedScope};
use tokio::sync::Mutex;

use super::{NodeContext, access, stalls};

/// Pause after a copy of the state, as a multiple of the time that the copy took. So copying takes
/// at most 1/20 of the time, however often the digest is requested.
const COPY_PAUSE_FACTOR: u32 = 20;

/// The last computed digest of the applied state. A call holds the lock while it computes a new
/// one. So only one copy of the state is made at a time, and no copy is made while the journal does not grow.
#[derive(Clone, Debug, Default)]
pub(crate) struct StateDigestCache(Arc<Mutex<Option<CachedDigest>>>);

#[derive(Clone, Debug)]
struct CachedDigest {
    digest: v1::StateDigest,
    at: Monotonic,
    /// How long the copy of the state took.
    copying: Duration,
}

impl CachedDigest {
    /// Whether to answer with this digest again: it covers the journal's current `size`, or it is
    /// too early for another copy. The answer names the size that the digest covers.
    fn is_usable(&self, size: u64) -> bool {
        self.digest.tree_size == size || self.at.elapsed() < self.copying * COPY_PAUSE_FACTOR
    }
}

/// Answers a Cluster request.
pub(super) async fn cluster<E: Engine>(
    context: &Arc<NodeContext<E>>,
    request: v1::ClusterRequest,
) -> v1::ClusterResponse {
    let state_digest = if request.state_digest { Some(state_digest(context).await) } else { None };
    let scope: Option<RedScope> = request.scope.parse().ok();
    let has_target = |scope| context.raft.read(|state| view::has_target(&state.authority, &scope));
    let party = context.credentials.identity().short();
    let mut own = v1::PartyReport { party, faults: context.routines.faults(), ..v1::PartyReport::default() };
    let mut parties = Vec::new();
    if let Some(clients) = context.parties.get().filter(|_| context.raft.leads()) {
        parties = [clients.party_reports().await, subject_reports(context)].concat();
        own.faults.extend(stalls::faults(context));
    }
    parties.push(own);
    v1::ClusterResponse { state_digest, parties, scope_is_known: scope.map(has_target), ..describe_node(context) }
}

/// The reports of the subjects. Each git gate has one, which says for how long its service has been silent.
fn subject_reports<E: Engine>(context: &NodeContext<E>) -> Vec<v1::PartyReport> {
    let now = Monotonic::now();
    context.raft.read(|state| {
        let mut reports = context.reports.list(now, |party| access::revoked(&state.authority, party).is_none());
        let Some(governance) = &state.authority.governance else {
            return reports;
        };
        // A development organism has no service until its repository exists.
        let if_never_heard = (governance.kind == OrganismKind::Production).then(|| now.since(context.started_at));
        for (name, _) in governance.subjects.iter().filter(|(_, it)| it.actor_kind == ActorKind::Gate) {
            let Some(silence) = context.reports.silence_of_gate(name.as_str(), now).or(if_never_heard) else {
                continue;
            };
            let party = format!("{}/{name}", Role::Gate);
            let silent_ms = u64::try_from(silence.as_millis()).unwrap_or(u64::MAX);
            match reports.iter_mut().find(|it| it.party == party) {
                Some(report) => report.silent_ms = silent_ms,
                None => reports.push(v1::PartyReport { party, silent_ms, ..v1::PartyReport::default() }),
            }
        }
        reports
    })
}

/// Returns the cached digest of the applied state, or computes a new one.
async fn state_digest<E: Engine>(context: &Arc<NodeContext<E>>) -> v1::StateDigest {
    let mut cached = Arc::clone(&context.state_digest_cache.0).lock_owned().await;
    let size = context.raft.read(|state| state.log.frontier.size());
    if let Some(usable) = cached.as_ref().filter(|it| it.is_usable(size)) {
        return usable.digest.clone();
    }
    let context = Arc::clone(context);
    world::blocking(move || {
        let at = Monotonic::now();
        // `read` locks the state, and Raft waits for that lock to apply entries. So only copy the
        // state under the lock.
        let (mut authority, tree_size) =
            context.raft.read(|state| (state.authority.clone(), state.log.frontier.size()));
        let copying = at.elapsed();
        // Leave out the steps of the last entry: a node that restores a snapshot does not have
        // them.
        authority.stepped.clear();
        let digest = v1::StateDigest { digest: authority.digest().0.to_vec(), tree_size };
        *cached = Some(CachedDigest { digest: digest.clone(), at, copying });
        digest
    })
    .await
}

fn describe_node<E: Engine>(context: &NodeContext<E>) -> v1::ClusterResponse {
    let metrics = context.raft.metrics();
    let node_id = metrics.node_id;
    let name = |id: NodeId| context.name_of(id).unwrap_or_default();
    let response = v1::ClusterResponse {
        node: name(node_id),
        node_id: node_id.0,
        role: role(metrics.role).to_owned(),
        leader: metrics.leader.map(name).unwrap_or_default(),
        term: metrics.term,
        last_log: metrics.last_log_index.unwrap_or(0),
        applied: metrics.applied_position.entry.map_or(0, |entry| entry.index),
        tree_size: metrics.applied_position.size,
        cosigned_size: metrics.cosigned_size,
        witnessed_size: metrics.witnessed_size,
        witnesses_missing: context.witnesses_missing.load(Ordering::Relaxed),
        state_time_ms: metrics.applied_position.state_time_ms,
        clock_ms: context.clock.now_ms(),
        clock_fit: context.clock.is_fit(),
        degraded: context
            .raft
            .fork()
            .map(|fork| fork.to_string())
            .or_else(|| context.raft.cosigner().key_fault().map(|it| it.0))
            .unwrap_or_default(),
        held_reds: u64::try_from(context.pending_reds.len()).unwrap_or(u64::MAX),
        build_id: build_id::build_id().to_owned(),
        version: redlatch_base::version::text().to_owned(),
        standing: metrics.roster_status.name().to_owned(),
        membership: metrics
            .step
            .filter(|step| *step != MembershipStep::MatchesRoster)
            .map(|step| step.to_string())
            .unwrap_or_default(),
        certificate: Some(context.credentials.validity().into()),
        witnessed: context.raft.witnessed().map(|head| head.note.to_string()).unwrap_or_default(),
        disk: disk_note(context, &metrics),
        supported_level: context.feature_level,
        allows_quarantine: context.allows_quarantine.load(Ordering::Relaxed),
        leaves_missing: metrics.leaves_missing,
        unlisted_builds: context.unlisted_builds(node_id),
        ..v1::ClusterResponse::default()
    };
    context.raft.read(|state| with_state(response, &state.authority))
}

/// What operators must do about the disk of a node. Also names the nodes for which a restored node waits, because
/// operators can forget to restore a host during a recovery.
fn disk_note<E: Engine>(context: &NodeContext<E>, metrics: &RaftMetrics) -> String {
    let note = context.disk_note(metrics);
    let waits_for = context.raft.unconfirmed_by();
    // A new organism also waits for all nodes, but none of them needs a restore.
    if waits_for.is_empty() || !context.raft.has_begun() {
        return note;
    }
    let names = waits_for.into_iter().filter_map(|id| context.name_of(id));
    let names = names.collect::<Vec<String>>().join(" and ");
    let waits = format!("restored, and waits for {names}: restore and start every node");
    if note.is_empty() { waits } else { format!("{waits}; {note}") }
}

/// Fills in the members of the answer that come from the applied state.
fn with_state(mut response: v1::ClusterResponse, authority: &Authority) -> v1::ClusterResponse {
    let count = |len: usize| u64::try_from(len).unwrap_or(u64::MAX);
    response.stops = view::describe_stops(authority);
    response.rollbacks = view::describe_rollbacks(authority);
    response.drifts = gates::drifts(authority);
    response.unresolved = gates::unresolved(authority);
    response.unsettled = gates::unsettled(authority);
    response.live_intents = count(authority.intents.len());
    response.live_transactions = count(authority.transactions.len());
    if let Some(governance) = &authority.governance {
        response.organism = governance.organism_id.0.0.to_vec();
        response.organism_epoch = governance.organism_epoch;
        response.history = governance.history;
        response.development = governance.kind == OrganismKind::Development;
        response.active_mode = governance.epoch.active_mode.to_string();
        response.autonomy_epoch = governance.epoch.autonomy_epoch.0;
        response.quorum_key_epoch = governance.quorum_key.as_ref().map_or(0, |key| key.epoch.0);
        response.roster_epoch = governance.roster.roster_epoch.0;
        response.constitution_epoch = governance.constitution.constitution_epoch.0;
        response.feature_level = governance.feature_level;
        response.stop_path_proven_at_ms = Some(authority.stop_path_proven_at);
    }
    response
}

fn role(role: RaftRole) -> &'static str {
    match role {
        RaftRole::Learner => "learner",
        RaftRole::Follower => "follower",
        RaftRole::Candidate => "candidate",
        RaftRole::Leader => "leader",
        RaftRole::Stopped => "stopped",
    }
}
