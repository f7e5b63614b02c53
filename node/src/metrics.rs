//! The node's metrics. The doc comments of the name constants become docs/reference/metrics.md.
//!
//! Counters and histograms are updated when something happens. A task in `process` refreshes the gauges regularly.

use std::time::Duration;

use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1::{SubmitResponse, UnlistedBuild};
use redlatch_raft::bumps::BumpCause;
use redlatch_raft::node::{RaftMetrics, RaftRole};
use redlatch_service::diagnostics::{
    Counter, CounterName, Gauge, GaugeName, Histogram, HistogramName, LATENCY_BUCKETS, Registry,
};
use redlatch_types::event::Reply;
use redlatch_types::{Canonical, Refusal};
use tonic::Status;

use crate::disk::DiskSpace;

/// Commands sent to this node: accepted, refused, or the reason why there is no answer. Labels: `outcome`.
const SUBMITS: CounterName = CounterName::new("redlatch_node_submits_total");
/// Refusals of the journal, by code. See docs/reference/refusals.md. Labels: `code`.
const REFUSALS: CounterName = CounterName::new("redlatch_node_refusals_total");
/// Changes of the leader after the first one.
const LEADER_CHANGES: CounterName = CounterName::new("redlatch_raft_leader_changes_total");
/// Times that this node has stopped answering a leader that leaves something out: red_kept, time_kept. See
/// docs/internals/consensus.md#how-a-majority-deposes-a-leader. Labels: `cause`.
const GRIEVANCES: CounterName = CounterName::new("redlatch_raft_grievances_total");
/// Time from the arrival of a command to its answer.
const SUBMIT_SECONDS: HistogramName = HistogramName::new("redlatch_node_submit_seconds");
/// Only on the leader: time from the receipt of a freeze to the group's signature (decided), or to the end of the
/// ballot without one (abstained). Labels: `outcome`.
const DECISION_SECONDS: HistogramName = HistogramName::new("redlatch_node_decision_seconds");
/// Index of the last entry in the log.
const APPENDED: GaugeName = GaugeName::new("redlatch_journal_appended_index");
/// Index of the last applied entry.
const APPLIED: GaugeName = GaugeName::new("redlatch_journal_applied_index");
/// Leaves of the journal.
const LEAVES: GaugeName = GaugeName::new("redlatch_journal_tree_leaves");
/// Leaves under the highest head that three witnesses have cosigned as well.
const WITNESSED: GaugeName = GaugeName::new("redlatch_journal_witnessed_leaves");
/// Leaves under the highest head that a majority has cosigned.
const COSIGNED: GaugeName = GaugeName::new("redlatch_journal_cosigned_leaves");
/// State time, in milliseconds since 1970.
const STATE_TIME: GaugeName = GaugeName::new("redlatch_journal_state_time_milliseconds");
/// Raft term.
const TERM: GaugeName = GaugeName::new("redlatch_raft_term_number");
/// 1 if this node leads.
const IS_LEADER: GaugeName = GaugeName::new("redlatch_raft_is_leader");
/// 1 if this node knows a leader.
const HAS_LEADER: GaugeName = GaugeName::new("redlatch_raft_has_leader");
/// 1 if this node votes and counts.
const IS_VOTER: GaugeName = GaugeName::new("redlatch_raft_is_voter");
/// Nodes of the roster without an address in this node's configuration.
const UNADDRESSED: GaugeName = GaugeName::new("redlatch_raft_unaddressed_nodes_count");
/// Waiting commands: red, safety, client. Labels: `class`.
const WAITING: GaugeName = GaugeName::new("redlatch_raft_waiting_commands");
/// Own clock minus state time at the last tick. Beyond 2000 the node cosigns nothing positive.
const SKEW: GaugeName = GaugeName::new("redlatch_node_clock_skew_milliseconds");
/// Latches that are not terminal.
const LATCHED: GaugeName = GaugeName::new("redlatch_red_latched_count");
/// REDs that this node knows and the journal has not latched.
const HELD: GaugeName = GaugeName::new("redlatch_red_held_count");
/// Times that entries applied by this node have raised the autonomy epoch: stop (of a latch), reset, change, root_act.
/// Labels: `cause`.
const BUMPS: CounterName = CounterName::new("redlatch_autonomy_epoch_bumps_total");
/// Age of the last proof of the stop path, by this node's clock. Beyond 300000 nothing positive is decided. 0 if the
/// path is not tested. See docs/internals/stop-path.md#the-proof-test.
const PROOF_AGE: GaugeName = GaugeName::new("redlatch_stop_path_age_milliseconds");
/// Rollbacks that are not done. Their resources are closed.
const ROLLBACKS: GaugeName = GaugeName::new("redlatch_red_rollbacks_open_count");
/// Autonomy epoch in force.
const EPOCH: GaugeName = GaugeName::new("redlatch_autonomy_epoch_number");
/// Space that the store takes.
const STORE_USED: GaugeName = GaugeName::new("redlatch_store_used_bytes");
/// Space from which on the node accepts only stops.
const STORE_LIMIT: GaugeName = GaugeName::new("redlatch_store_limit_bytes");
/// Leaves that are only in the node's archive folder. See docs/operate/monitoring.md#disk-space.
const MOVED: GaugeName = GaugeName::new("redlatch_journal_moved_leaves");
/// 0 if old leaves cannot be read or moved; 1 otherwise, also without an archive folder.
const ARCHIVE: GaugeName = GaugeName::new("redlatch_archive_is_usable");
/// Grants that need a renewal, also those that have ended. See docs/operate/second-month.md#renew-a-grant.
const GRANTS: GaugeName = GaugeName::new("redlatch_grants_running_out_count");
/// 1 if the build of this node is not in its list; the leader adds such verifiers. See
/// docs/operate/upgrade.md#lists-of-builds.
const BUILDS: GaugeName = GaugeName::new("redlatch_builds_unlisted_count");

/// The node's metrics. Clones share them.
#[derive(Clone)]
pub(crate) struct NodeMetrics {
    registry: Registry,
    accepted: Counter,
    leader_changes: Counter,
    /// Time from the arrival of a command to its answer.
    submit_seconds: Histogram,
    /// Duration of ballots with a decision, and of ballots without one.
    decision_seconds: [Histogram; 2],
    /// The order of the gauges in this array and in the next four must match the patterns in [`NodeMetrics::update`].
    journal: [Gauge; 6],
    raft: [Gauge; 5],
    waiting: [Gauge; 3],
    stops: [Gauge; 6],
    disk: [Gauge; 4],
    grants_running_out: Gauge,
    unlisted_builds: Gauge,
    /// How often this node has stopped answering its leader: because of a RED that the leader does
    /// not latch, and because of state time that stands still.
    grievances: [Counter; 2],
    /// In the order of [`BumpCause::ALL`].
    bumps: [Counter; BumpCause::ALL.len()],
}

/// How a ballot ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BallotEnd {
    /// With a decision.
    Decided,
    /// Without a decision. This is final.
    Abstained,
}

/// Values for the metrics from the applied state and the clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StateValues {
    /// Number of latches that are not terminal.
    pub(crate) latched: usize,
    /// Number of REDs that the journal has not latched yet.
    pub(crate) pending_reds: usize,
    /// Number of effects that a stop orders to be undone, and that are not undone yet.
    pub(crate) rollbacks: usize,
    /// Autonomy epoch.
    pub(crate) epoch: u64,
    /// This node's clock minus state time, in milliseconds.
    pub(crate) skew_ms: i64,
    /// Milliseconds since the last successful test of the stop path, from sentinel to actuator. 0
    /// if the path is not tested.
    pub(crate) proof_age_ms: u64,
    /// Space of the store.
    pub(crate) disk: DiskSpace,
    /// Number of grants whose budget or time is nearly or fully used up.
    pub(crate) grants_running_out: usize,
}

impl NodeMetrics {
    pub(crate) fn new(registry: &Registry) -> NodeMetrics {
        let gauge = |name, help| registry.gauge(name, help, &[]);
        let waiting = |class| registry.gauge(WAITING, "Commands that wait, by class.", &[("class", class)]);
        let decision = |outcome| {
            let help = "From a ballot's beginning to its end, by outcome.";
            registry.histogram(DECISION_SECONDS, help, LATENCY_BUCKETS, &[("outcome", outcome)])
        };
        // Create all counters now, so that they are visible from the start.
        for refusal in Refusal::ALL {
            refusals(registry, *refusal);
        }
        NodeMetrics {
            accepted: registry.counter(SUBMITS, SUBMITS_HELP, &[("outcome", "accepted")]),
            leader_changes: registry.counter(LEADER_CHANGES, "Leaders seen after the first.", &[]),
            submit_seconds: registry.histogram(
                SUBMIT_SECONDS,
                "From a command's arrival to its answer.",
                LATENCY_BUCKETS,
                &[],
            ),
            decision_seconds: [decision("decided"), decision("abstained")],
            grants_running_out: gauge(GRANTS, "Grants that need a renewal."),
            unlisted_builds: gauge(BUILDS, "Parties whose build is not in its list."),
            journal: [
                gauge(APPENDED, "Index of the last entry in the log."),
                gauge(APPLIED, "Index of the last applied entry."),
                gauge(LEAVES, "Leaves of the journal."),
                gauge(COSIGNED, "Leaves under the highest head with a majority."),
                gauge(WITNESSED, "Leaves under the highest witnessed head."),
                gauge(STATE_TIME, "State time, milliseconds since 1970."),
            ],
            raft: [
                gauge(TERM, "Raft term."),
                gauge(IS_LEADER, "Whether this node leads: 0 or 1."),
                gauge(HAS_LEADER, "Whether a leader is known: 0 or 1."),
                gauge(IS_VOTER, "Whether this node votes and counts: 0 or 1."),
                gauge(UNADDRESSED, "Nodes of the roster without an address."),
            ],
            waiting: [waiting("red"), waiting("safety"), waiting("client")],
            stops: [
                gauge(LATCHED, "Latches that are not terminal."),
                gauge(HELD, "REDs that the journal has not latched yet."),
                gauge(ROLLBACKS, "Effects that a stop still has to undo."),
                gauge(EPOCH, "Autonomy epoch in force."),
                gauge(SKEW, "Own clock minus state time at the last tick."),
                gauge(PROOF_AGE, "Age of the last proof of the stop path; 0 if the path is not tested."),
            ],
            disk: disk(registry),
            grievances: grievances(registry),
            bumps: bumps(registry),
            registry: registry.clone(),
        }
    }

    /// Counts an answer to Submit, with its duration.
    pub(crate) fn submitted(&self, answer: &Result<SubmitResponse, Status>, span: Duration) {
        self.submit_seconds.observe_span(span);
        let outcome = match answer {
            Ok(answer) => match Reply::from_canonical(&answer.reply) {
                Ok(Reply::Accepted(_)) => return self.accepted.increment(),
                Ok(Reply::Refused(refusal)) => {
                    refusals(&self.registry, refusal).increment();
                    "refused"
                }
                Err(_) => "invalid",
            },
            Err(status) => NoAnswer::of(status).map_or("other", NoAnswer::word),
        };
        self.registry.counter(SUBMITS, SUBMITS_HELP, &[("outcome", outcome)]).increment();
    }

    /// Counts a ballot that this leader has finished, with its duration.
    pub(crate) fn ballot_ended(&self, end: BallotEnd, span: Duration) {
        let [decided, abstained] = &self.decision_seconds;
        let seconds = match end {
            BallotEnd::Decided => decided,
            BallotEnd::Abstained => abstained,
        };
        seconds.observe_span(span);
    }

    /// Counts a change of leader.
    pub(crate) fn leader_changed(&self) {
        self.leader_changes.increment();
    }

    /// Sets the gauge of unlisted builds. A build counts only if it is certain that its list does not contain it.
    pub(crate) fn builds_compared(&self, unlisted: &[UnlistedBuild]) {
        self.unlisted_builds.set(unlisted.iter().filter(|it| it.is_certain).count());
    }

    /// Updates the gauges.
    pub(crate) fn update(&self, metrics: &RaftMetrics, values: StateValues) {
        let [appended, applied, leaves, cosigned, witnessed, time] = &self.journal;
        appended.set(metrics.last_log_index.unwrap_or(0));
        applied.set(metrics.applied_position.entry.map_or(0, |entry| entry.index));
        leaves.set(metrics.applied_position.size);
        cosigned.set(metrics.cosigned_size);
        witnessed.set(metrics.witnessed_size);
        time.set(metrics.applied_position.state_time_ms);
        let [term, is_leader, has_leader, is_voter, unaddressed] = &self.raft;
        term.set(metrics.term);
        is_leader.set(i64::from(metrics.role == RaftRole::Leader));
        has_leader.set(i64::from(metrics.leader.is_some()));
        is_voter.set(i64::from(metrics.roster_status.is_voter()));
        unaddressed.set(metrics.unreachable.len());
        self.grants_running_out.set(values.grants_running_out);
        let [red, safety, client] = &self.waiting;
        red.set(metrics.queues.red);
        safety.set(metrics.queues.safety);
        client.set(metrics.queues.client);
        let counts = metrics.grievances;
        let grievances = self.grievances.iter().zip([counts.red_kept, counts.time_kept]);
        for (counter, count) in self.bumps.iter().zip(metrics.epoch_bumps).chain(grievances) {
            // Raft reports totals, and a counter can only add.
            counter.add(count.saturating_sub(counter.value()));
        }
        let [latched, pending_reds, rollbacks, epoch, skew, proof_age] = &self.stops;
        proof_age.set(values.proof_age_ms);
        latched.set(values.latched);
        pending_reds.set(values.pending_reds);
        rollbacks.set(values.rollbacks);
        epoch.set(values.epoch);
        skew.set(values.skew_ms);
        let [used, limit, moved, archive_is_usable] = &self.disk;
        used.set(values.disk.used);
        limit.set(values.disk.limit);
        moved.set(metrics.leaves_moved);
        archive_is_usable.set(i64::from(metrics.archive_problem.is_none()));
    }
}

fn disk(registry: &Registry) -> [Gauge; 4] {
    let archive = "Whether old leaves can be read and moved: 0 or 1.";
    [
        (STORE_USED, "Bytes that the store takes."),
        (STORE_LIMIT, "Bytes from which on only stops are accepted."),
        (MOVED, "Leaves that are only in the archive folder."),
        (ARCHIVE, archive),
    ]
    .map(|(name, help)| registry.gauge(name, help, &[]))
}

fn bumps(registry: &Registry) -> [Counter; BumpCause::ALL.len()] {
    BumpCause::ALL.map(|cause| {
        let help = "Times that the autonomy epoch was raised, by cause.";
        registry.counter(BUMPS, help, &[("cause", cause.label())])
    })
}

fn grievances(registry: &Registry) -> [Counter; 2] {
    let help = "Times that this node has stopped answering its leader, by cause.";
    ["red_kept", "time_kept"].map(|cause| registry.counter(GRIEVANCES, help, &[("cause", cause)]))
}

fn refusals(registry: &Registry, refusal: Refusal) -> Counter {
    let labels = [("code", refusal.code())];
    registry.counter(REFUSALS, "Refusals by code.", &labels)
}

const SUBMITS_HELP: &str = "Commands sent to this node, by outcome.";

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn answers_are_counted_by_outcome_and_refusals_by_code() {
        let registry = Registry::new();
        let metrics = NodeMetrics::new(&registry);
        let refused = Ok(SubmitResponse {
            reply: Reply::Refused(Refusal::RedLatched).to_canonical(),
            ..SubmitResponse::default()
        });
        metrics.submitted(&refused, Duration::ZERO);
        metrics.submitted(&Err(NoAnswer::Indeterminate.status("")), Duration::ZERO);
        let text = registry.render();
        for line in [
            "redlatch_node_refusals_total{code=\"red_latched\"} 1",
            "redlatch_node_submits_total{outcome=\"refused\"} 1",
            "redlatch_node_submits_total{outcome=\"indeterminate\"} 1",
        ] {
            assert!(text.contains(line), "{text}");
        }
    }
}
