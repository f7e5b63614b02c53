//! Collects the sentinel's outbox, the journal's latches and the actuator's HOLD, for `redlatch red show`.
//!
//! Each of the three is fetched independently of the others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::transport::{self, NotTrusted, TransportFailure};
use redlatch_base::world::{self, Monotonic};
use redlatch_proto::v1;
use redlatch_proto::v1::hold_line_client::HoldLineClient;
use redlatch_types::event::{Event, StopCause};
use redlatch_types::records::{
    EffectOutcome, OutcomeKind, PermitBeat, RedRecord, RedScope, RedVerdict, ResetPayload, RollbackOrder,
};
use redlatch_types::time::rfc3339;
use redlatch_types::{Canonical, Envelope, IntentDigest, LatchNumber, SubjectId, TransactionId};
use tonic::Status;

use super::{failure_of_status, sentinel};
use crate::answer::{
    Decimal, HoldView, LatchView, OutboxEntry, OutboxReport, RedCauseView, RollbackView, SourceReply, StopReport,
};
use crate::client::{Client, random};
use crate::failure::Failure;
use crate::in_force::InForce;
use crate::tail::{Tail, TailPoll};

const COMPLETION_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Client {
    /// The sentinel's outbox, the latches in the journal, and what the actuator holds.
    ///
    /// # Errors
    /// [`Failure`] if no party accepts the caller. If a party does not answer, that is no error: the result says so in
    /// that party's part.
    pub async fn stops(&self) -> Result<StopReport, Failure> {
        let client = &self.for_call().await?;
        // Each part gets the full deadline, so a party that does not answer does not hide the answers of the others.
        let (outbox, latches, hold, status) =
            tokio::join!(outbox(client), latches(client), hold(client), crate::node_status::of_nodes(client));
        // If all parts fail and one of them refuses the caller, report the refusal.
        let failures = [outbox.as_ref().err(), latches.as_ref().err(), hold.as_ref().err()];
        let refused = |failure: &&Failure| failure.code == ExitCode::Refused;
        if failures.iter().all(Option::is_some)
            && let Some(failure) = failures.into_iter().flatten().find(refused)
        {
            return Err(failure.clone());
        }
        Ok(StopReport {
            outbox: source_reply(outbox),
            latches: source_reply(latches),
            hold: source_reply(hold),
            open: status.as_ref().map(crate::answer::OrganismStatus::open_lines).unwrap_or_default(),
            unsettled: status.map(|it| it.unsettled).unwrap_or_default(),
        })
    }
}

/// Waits until the stops that `reset` names are complete. Before that, the sentinel would refuse the reset after
/// persons have approved it. Does not wait if the sentinel does not show its outbox to this caller.
pub(crate) async fn until_complete(client: &Client, in_force: &InForce, reset: &ResetPayload) -> Result<(), Failure> {
    let named = in_force.stops.iter().filter(|it| reset.grounds.contains(&it.number));
    let latches = BTreeSet::from_iter(named.filter_map(|stop| match stop.cause {
        StopCause::Latch(number) => Some(number.0),
        _ => None,
    }));
    let is_open = |entry: &OutboxEntry| entry.latch.is_some_and(|latch| latches.contains(&latch.0));
    let begun = Monotonic::now();
    while outbox(client).await.is_ok_and(|it| it.open.iter().any(is_open)) {
        if begun.elapsed() >= client.deadline() {
            return Err(Failure::new(ExitCode::Unavailable, "unavailable: the stop is not complete yet")
                .hint("redlatch red show says what it waits for; then run this command again"));
        }
        world::sleep(COMPLETION_POLL_INTERVAL).await;
        client.restart_deadline();
    }
    Ok(())
}

/// Keeps either the party's answer or the text of the failure.
pub fn source_reply<T>(part: Result<T, Failure>) -> SourceReply<T> {
    match part {
        Ok(part) => SourceReply::Seen(part),
        Err(failure) => SourceReply::Silent { error: failure.text },
    }
}

/// The sentinel's outbox.
///
/// # Errors
/// [`Failure`] if the sentinel does not answer, or does not accept the caller.
pub async fn outbox(client: &Client) -> Result<OutboxReport, Failure> {
    let mut sentinel = sentinel(client)?;
    let call = sentinel.outbox(v1::OutboxRequest {});
    let answer = match world::timeout(client.deadline(), call).await {
        Ok(Ok(answer)) => answer.into_inner(),
        Ok(Err(status)) => return Err(failure_of_answer(&status)),
        Err(late) => return Err(late_failure(&late)),
    };
    Ok(OutboxReport {
        head: answer.head.into(),
        health: answer.health,
        open: answer.entries.iter().map(entry).collect(),
        raised_for: answer.causes.into_iter().map(cause).collect(),
    })
}

fn cause(cause: v1::Cause) -> RedCauseView {
    RedCauseView { name: cause.name, outbox_epoch: cause.outbox_epoch.into() }
}

/// Converts a gRPC status from the sentinel or the actuator into a failure.
///
/// If this client does not trust the party's certificate, the failure is an error and not a refusal, because the party
/// has not refused the caller.
fn failure_of_answer(status: &Status) -> Failure {
    let failure = failure_of_status(status);
    match transport::classify_failure(status) {
        TransportFailure::NotTrusted(NotTrusted::TheirCertificate { .. }) => {
            Failure { code: ExitCode::Error, ..failure }
        }
        _ => failure,
    }
}

fn late_failure(late: &world::DeadlinePassed) -> Failure {
    Failure::new(ExitCode::Unavailable, late.to_string())
}

/// The verdict in a signed outbox entry, if this build can read it.
pub fn verdict_of(envelope: &Envelope) -> Option<RedVerdict> {
    let record = RedRecord::from_canonical(&envelope.body.0).ok()?;
    RedVerdict::from_canonical(&record.red_verdict.0).ok()
}

/// Converts an outbox entry. An entry that cannot be read stops everything, so it is shown with that scope.
fn entry(entry: &v1::OutboxEntry) -> OutboxEntry {
    let envelope = Envelope::from_canonical(&entry.entry).ok();
    let verdict = envelope.as_ref().and_then(verdict_of);
    let record =
        envelope.and_then(|signed| RedRecord::from_canonical(&signed.body.0).ok()).filter(|_| verdict.is_some());
    let scope =
        verdict.as_ref().and_then(|verdict| RedScope::from_kind_and_value(verdict.scope_kind, &verdict.scope_value));
    OutboxEntry {
        outbox_epoch: record.map(|it| Decimal(it.outbox_epoch.0)),
        scope: scope.unwrap_or(RedScope::Everything).to_string(),
        ordered_by: entry.ordered_by.clone(),
        ordered_at: entry.ordered_by.as_ref().and(verdict.as_ref()).map(|it| rfc3339(it.issued_at)),
        reason: verdict.map_or_else(String::new, |it| it.reason.to_string()),
        progress: entry.progress.clone(),
        latch: entry.latch.map(Decimal),
    }
}

/// Collects the latches and their rollbacks, while the journal is read from its start.
#[derive(Default)]
struct LatchCollector {
    /// All subjects so far. The officer who has ordered a RED is looked up among them.
    subjects: BTreeSet<SubjectId>,
    latches: BTreeMap<LatchNumber, LatchView>,
    /// For each rollback: the number of its latch, and its index in that latch's list of rollbacks.
    rollbacks: BTreeMap<TransactionId, (LatchNumber, usize)>,
    /// The rollbacks of landings that have moved an existing branch. If such a rollback fails, `redlatch land --revert`
    /// can undo the landing.
    revertible: BTreeSet<TransactionId>,
    /// A later landing can close a failed rollback. This maps such a landing to the intent that should have been rolled
    /// back.
    closed_by_intent: BTreeMap<IntentDigest, IntentDigest>,
    /// The same, from the landing's COMMIT on, because its outcome names only its transaction.
    closed_by_transaction: BTreeMap<TransactionId, IntentDigest>,
}

/// All latches, as a node reports them. Reads the whole journal.
///
/// # Errors
/// [`Failure`] if no node answers.
pub async fn latches(client: &Client) -> Result<Vec<LatchView>, Failure> {
    let mut journal = LatchCollector::default();
    let mut leaves = Tail::until_end(&client.nodes, 0);
    loop {
        // Each leaf gets the full deadline, however many leaves there are.
        let until = Monotonic::now().plus(client.deadline());
        match leaves.poll(until).await? {
            TailPoll::Leaf(leaf) => {
                if let Ok(event) = Event::from_canonical(&leaf.leaf) {
                    journal.apply(leaf.position, &event);
                }
            }
            TailPoll::NoNewLeaf => return Ok(journal.latches.into_values().collect()),
            TailPoll::Unreachable(error) => return Err(error.into()),
        }
    }
}

impl LatchCollector {
    fn apply(&mut self, position: u64, event: &Event) {
        let at = Decimal(position);
        match event {
            Event::Bootstrapped { genesis, .. } => {
                self.subjects.extend(genesis.subjects.iter().map(|it| it.subject_id.clone()))
            }
            Event::SubjectChanged { subject } => self.subjects.extend([subject.subject_id.clone()]),
            Event::RedLatched { receipt, stop, envelope, .. } => {
                let verdict = verdict_of(envelope);
                let officer = verdict.as_ref().and_then(|red| self.subjects.iter().find(|it| red.is_ordered_by(it)));
                let latch = LatchView {
                    ordered_by: officer.map(ToString::to_string),
                    ordered_at: officer.and(verdict.as_ref()).map(|it| rfc3339(it.issued_at)),
                    latch: receipt.latch_epoch.0.into(),
                    outbox_epoch: receipt.sentinel_outbox_epoch.0.into(),
                    scopes: stop.scopes.iter().map(ToString::to_string).collect(),
                    reason: verdict.map_or_else(String::new, |it| it.reason.to_string()),
                    latched_at: at,
                    terminal_at: None,
                    acknowledged_at: None,
                    rollbacks: Vec::new(),
                };
                self.latches.insert(receipt.latch_epoch, latch);
            }
            // These two events record the end of a stop. They always follow its latch, so the lookup finds the latch.
            Event::SafetyTerminal { latch: number, .. } => {
                if let Some(latch) = self.latches.get_mut(number) {
                    latch.terminal_at = Some(at);
                }
            }
            Event::OutboxAcknowledged { latch: number, .. } => {
                if let Some(latch) = self.latches.get_mut(number) {
                    latch.acknowledged_at = Some(at);
                }
            }
            Event::Frozen { digest, intent, .. } => {
                let undone = intent.declined.as_ref().and_then(|it| it.closed_rollback());
                self.closed_by_intent.extend(undone.map(|it| (*digest, it)));
            }
            Event::Committed { marker } => {
                let undone = self.closed_by_intent.remove(&marker.intent_digest);
                self.closed_by_transaction.extend(undone.map(|it| (marker.transaction_id, it)));
            }
            Event::RollbackOrdered { order } => self.add_rollback(at, order),
            Event::EffectReported { transaction_id: id, outcome, envelope, .. } => {
                let report = EffectOutcome::from_canonical(&envelope.body.0);
                let detail = report.map_or_else(|_| String::new(), |it| it.detail.to_string());
                self.set_rollback_outcome(at, id, *outcome, detail);
            }
            Event::EffectResolved { transaction_id: id, outcome, .. } => {
                self.set_rollback_outcome(at, id, *outcome, "reported by people".to_owned());
            }
            _ => {}
        }
    }

    fn add_rollback(&mut self, at: Decimal, order: &RollbackOrder) {
        let Some(latch) = self.latches.get_mut(&order.latch_epoch) else {
            return;
        };
        let location = (order.latch_epoch, latch.rollbacks.len());
        self.rollbacks.insert(order.transaction_id, location);
        if order.resource.git_ref().is_some() && !order.old.0.is_empty() {
            self.revertible.insert(order.transaction_id);
        }
        latch.rollbacks.push(RollbackView {
            transaction: order.transaction_id.to_string(),
            intent: order.intent_digest.to_string(),
            resource: order.resource.to_string(),
            state: "ordered".to_owned(),
            detail: String::new(),
            ordered_at: at,
            answered_at: None,
            revert_command: None,
        });
    }

    /// Records the outcome of transaction `id`, if that is a rollback or a landing that closes a failed rollback.
    fn set_rollback_outcome(&mut self, at: Decimal, id: &TransactionId, outcome: OutcomeKind, detail: String) {
        let location = self.rollbacks.get(id);
        let rollback = location.and_then(|(latch, n)| self.latches.get_mut(latch)?.rollbacks.get_mut(*n));
        if let Some(rollback) = rollback {
            rollback.state = outcome.to_string();
            rollback.detail = detail;
            rollback.answered_at = Some(at);
            let needs_revert = outcome != OutcomeKind::Done && self.revertible.contains(id);
            rollback.revert_command = needs_revert.then(|| format!("redlatch land --revert {}", rollback.intent));
        }
        // Once a landing has closed a failed rollback, do not advise the revert any more.
        if outcome == OutcomeKind::Done
            && let Some(undone) = self.closed_by_transaction.get(id).map(ToString::to_string)
        {
            let rollbacks = self.latches.values_mut().flat_map(|it| &mut it.rollbacks);
            rollbacks.filter(|it| it.intent == undone).for_each(|it| it.revert_command = None);
        }
    }
}

/// What the actuator holds. Checks that the answer is signed by the actuator and contains the nonce of this request.
///
/// # Errors
/// [`Failure`] if the actuator does not answer, does not accept the caller, or signs something else.
pub async fn hold(client: &Client) -> Result<HoldView, Failure> {
    let link = client.hold_line()?;
    let mut line = HoldLineClient::with_interceptor(link.channel(), link.interceptor());
    let nonce = random();
    let request = v1::PermitRequest { nonce: nonce.0.to_vec() };
    let answer = match world::timeout(client.deadline(), line.permit(request)).await {
        Ok(Ok(answer)) => answer.into_inner(),
        Ok(Err(status)) => return Err(failure_of_answer(&status)),
        Err(late) => return Err(late_failure(&late)),
    };
    let beat = Envelope::from_canonical(&answer.permit_beat).ok();
    let beat = beat.filter(|beat| beat.key == client.rosters().roster().actuator.key);
    let beat = beat.and_then(|beat| beat.open::<PermitBeat>().ok());
    let beat = beat.map(|signed| signed.record().clone());
    let beat = beat.filter(|beat| beat.nonce == nonce).ok_or_else(|| {
        let text = "the answer was not signed by the pinned actuator for this request";
        Failure::new(ExitCode::Error, text)
    })?;
    Ok(HoldView {
        held: beat.held.iter().map(ToString::to_string).collect(),
        sentinel: beat.sentinel.word().to_owned(),
        seen_outbox_epoch: beat.seen_outbox_epoch.0.into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_party_with_a_foreign_certificate_has_not_refused_the_caller() {
        let reason = NotTrusted::TheirCertificate { peer: "sentinel".to_owned(), reason: "unknown issuer".to_owned() };
        let status = Status::from_error(Box::new(reason));
        assert_eq!(failure_of_answer(&status).code, ExitCode::Error);
    }
}
