//! Joins the leaves that an audit has verified into the moves of a branch: its landings, adoptions and rollbacks.
//!
//! A landing or an adoption needs four leaves: its freeze (which stores the intent), its decision, its COMMIT and the
//! outcome `done`. A COMMIT alone proves no move, because a stop may have prevented the effect. A rollback needs two
//! leaves: the stop's rollback order, and its outcome.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::checkpoint::Origin;
use redlatch_types::event::{AuthorizationRecord, DecisionBasis, Event};
use redlatch_types::records::{
    ActionPayload, CommitMarker, EffectOutcome, GitRef, Intent, LandPayload, NoteKind, OrganismClass, OutcomeKind,
    QueueChange, QuorumDecision, RollbackOrder, RollbackPlan, VoteVerdict,
};
use redlatch_types::time::rfc3339;
use redlatch_types::{Bytes, Canonical, Digest, IntentDigest, Name, TransactionId};

use super::compare::{BranchMove, MoveKind};
use crate::answer::{AuditedCheck, AuditedMove, Decimal};

/// The final outcome of a transaction.
struct FinalOutcome {
    position: u64,
    is_done: bool,
    /// The head of the ref, as the outcome reports it.
    head: Bytes,
    /// The digest of the claim or the rollback order that a gate's report refers to. `None` if the outcome is not a
    /// gate's report.
    refers_to: Option<Digest>,
}

/// The proven leaves of a repository. The keys of `markers` and `orders` are positions in the journal.
#[derive(Default)]
pub(super) struct ProvenLeaves {
    intents: BTreeMap<IntentDigest, Box<Intent>>,
    decisions: BTreeMap<IntentDigest, Box<AuthorizationRecord>>,
    markers: BTreeMap<u64, Box<CommitMarker>>,
    orders: BTreeMap<u64, Box<RollbackOrder>>,
    outcomes: BTreeMap<TransactionId, FinalOutcome>,
    checks: BTreeMap<Digest, AuditedCheck>,
    /// For the id of each landing request, the evidence that the agent itself has attached.
    requests: BTreeMap<Digest, Vec<Digest>>,
}

/// The move that a landing or an adoption asks for.
pub(super) fn move_of(intent: &Intent) -> Option<&LandPayload> {
    match &intent.payload {
        ActionPayload::AdoptHead(moved) => Some(moved),
        other => other.land(),
    }
}

impl ProvenLeaves {
    pub(super) fn add(&mut self, position: u64, event: Event) {
        let mut add_outcome = |id, kind, head, refers_to| {
            // A later outcome replaces an earlier one, because a failed rollback can succeed later. Only `done` is
            // final.
            let was_done = self.outcomes.get(&id).is_some_and(|it| it.is_done);
            if kind != OutcomeKind::OutcomeUnknown && !was_done {
                self.outcomes
                    .insert(id, FinalOutcome { position, is_done: kind == OutcomeKind::Done, head, refers_to });
            }
        };
        match event {
            Event::EffectReported { transaction_id: id, outcome: kind, observed_head: head, envelope: signed } => {
                let report = EffectOutcome::from_canonical(&signed.body.0);
                add_outcome(id, kind, head, Some(report.map_or(Digest::ZERO, |it| it.claim_digest)));
            }
            Event::EffectResolved { transaction_id: id, outcome: kind, observed_head: head } => {
                add_outcome(id, kind, head, None)
            }
            // An adoption has no executor, so its activation is its outcome.
            Event::Activated { transaction_id: id, .. } => add_outcome(id, OutcomeKind::Done, Bytes::default(), None),
            // The receipt of a freeze has only the signatures of nodes, and none of witnesses. So compute the intent's
            // digest here: the intent then counts only if a witnessed COMMIT names that digest.
            Event::Frozen { intent, .. } => drop(self.intents.insert(intent.digest(), intent)),
            Event::Authorized { authorization: it } => drop(self.decisions.insert(it.capability.intent(), it)),
            Event::Committed { marker } => drop(self.markers.insert(position, marker)),
            Event::RollbackOrdered { order } => drop(self.orders.insert(position, order)),
            Event::CheckReported { runner, receipt, envelope: signed } => {
                let check = AuditedCheck {
                    name: receipt.gate_id.to_string(),
                    state: receipt.verdict_and_findings.verdict.to_string(),
                    runner: Some(runner.to_string()),
                    command: Some(receipt.command.to_string()),
                    ..AuditedCheck::default()
                };
                self.checks.insert(signed.evidence_digest(), check);
            }
            Event::Queue { record: event, .. } => {
                if let QueueChange::Requested(request) = event.change {
                    self.requests.insert(event.request_id, request.evidence);
                }
            }
            _ => {}
        }
    }

    pub(super) fn repositories(&self) -> BTreeSet<Name> {
        self.intents.values().filter_map(|intent| Some(move_of(intent)?.resource.repository.clone())).collect()
    }

    /// The moves of a branch, in the order of their outcomes.
    ///
    /// The journal keeps a version of the branch, which each outcome raises by one. Each landing names the version that
    /// it expects. If the receipts account for fewer outcomes than that, the landing gets a problem. This reveals
    /// hidden moves even if they end at the commit where they began.
    pub(super) fn moves(&self, branch: &GitRef, origin: &Origin) -> Vec<BranchMove> {
        let orders = self.orders.iter().filter(|(_, order)| order.resource.git_ref() == Some(branch));
        let mut moves: BTreeMap<u64, BranchMove> =
            orders.map(|(position, order)| self.rollback_move(*position, order, origin)).collect();
        let done_rollback_positions =
            Vec::from_iter(moves.iter().filter(|(_, it)| it.kind != MoveKind::OpenRollback).map(|(at, _)| *at));
        // The number of outcomes so far, not counting rollbacks. It includes the outcomes that were reported as
        // missing, so that each gap is reported once.
        let mut counted = 0;
        // Maps an intent whose rollback has failed to the later landing that has closed that rollback.
        let mut closers = BTreeMap::new();
        for (position, marker) in &self.markers {
            let Some(intent) = self.intents.get(&marker.intent_digest) else { continue };
            let Some(land) = move_of(intent).filter(|it| it.resource == *branch) else { continue };
            let Some(decision) = self.decisions.get(&marker.intent_digest) else { continue };
            let Some(outcome) = self.outcomes.get(&marker.transaction_id) else { continue };
            if outcome.is_done {
                let mut moved = self.decided_move(marker, intent, land, decision);
                moved.view.one_server = origin.class_at(*position) == OrganismClass::OneServer;
                let earlier_rollbacks = done_rollback_positions.partition_point(|it| it < position) as u64;
                let version = counted + earlier_rollbacks;
                let missing = intent.expected_store_version.saturating_sub(version);
                if moved.kind != MoveKind::Adoption && missing > 0 {
                    moved.problems.push(format!(
                        "receipts are missing for {missing} of the changes before marker {}",
                        marker.marker
                    ));
                    counted += missing;
                }
                moves.insert(outcome.position, moved);
                let closed = intent.declined.as_ref().and_then(|it| it.closed_rollback());
                closers.extend(closed.map(|undone| (undone.to_string(), marker.intent_digest.to_string())));
            }
            counted += 1;
        }
        for order in moves.values_mut().filter(|it| it.kind == MoveKind::OpenRollback) {
            order.view.closed_by = closers.remove(&order.view.intent);
        }
        moves.into_values().collect()
    }

    /// Returns the move for the rollback order at `position`, and the position by which that move is sorted. That is
    /// the position of the outcome, or of the order itself if the rollback is not done.
    fn rollback_move(&self, position: u64, order: &RollbackOrder, origin: &Origin) -> (u64, BranchMove) {
        let one_server = origin.class_at(position) == OrganismClass::OneServer;
        // The receipt of an order has only the signatures of nodes, but that of an outcome is witnessed. So a gate's
        // report counts only if it names the digest of this order.
        let is_done = |outcome: &&FinalOutcome| {
            outcome.is_done && outcome.refers_to.is_none_or(|refers_to| refers_to == order.digest())
        };
        let (position, kind, head) = match self.outcomes.get(&order.transaction_id).filter(is_done) {
            None => (position, MoveKind::OpenRollback, &order.old),
            Some(outcome) if order.plan == RollbackPlan::Revert && outcome.head != order.old => {
                (outcome.position, MoveKind::Revert { restored: hex::encode(&order.old.0) }, &outcome.head)
            }
            Some(outcome) => (outcome.position, MoveKind::MoveBack, &order.old),
        };
        // `order.old` and `order.new` describe the undone landing, so the rollback starts at `order.new`.
        let view = AuditedMove {
            old: hex::encode(&order.new.0),
            new: hex::encode(&head.0),
            marker: order.marker.0.into(),
            one_server,
            intent: order.intent_digest.to_string(),
            decided_by: "stop".to_owned(),
            deciders: vec![format!("latch {}", order.latch_epoch)],
            ..AuditedMove::default()
        };
        (position, BranchMove { kind, view, problems: Vec::new() })
    }

    /// Returns the move for a landing or an adoption that is done.
    fn decided_move(
        &self,
        marker: &CommitMarker,
        intent: &Intent,
        land: &LandPayload,
        decision: &AuthorizationRecord,
    ) -> BranchMove {
        let request = intent.request.as_ref();
        let AuditedDeciders { authority, approvers, dissenters } = deciders(decision);
        let other_evidence = Vec::from_iter(intent.evidence.iter().filter(|it| !self.checks.contains_key(it)));
        // A landing from the queue needs the receipt of its request. Any evidence that the agent has not attached to
        // that request must be a check's result, which needs a receipt too.
        let missing = match request.map(|it| self.requests.get(&it.request_id)) {
            Some(None) => Some("its request"),
            Some(Some(attached)) if other_evidence.iter().any(|it| !attached.contains(it)) => Some("a check"),
            _ => None,
        };
        let view = AuditedMove {
            old: hex::encode(&land.old.0),
            new: hex::encode(&land.new.0),
            marker: marker.marker.0.into(),
            intent: marker.intent_digest.to_string(),
            committed_at: Some(rfc3339(marker.committed_at)),
            proposer: Some(intent.proposer_subject_id.to_string()),
            asker: request.and_then(|it| it.asker.as_ref()).map(ToString::to_string),
            pull_request: intent.pull_request.as_ref().map(|it| it.number.into()),
            decided_by: authority.to_owned(),
            deciders: approvers,
            dissenters,
            owners: intent.needed_owners().iter().map(ToString::to_string).collect(),
            review: intent.approved_review().map(|it| it.intent_digest.to_string()),
            confirmations: Decimal(decision.confirmations.len() as u64),
            checks: self.checks_of(intent),
            other_evidence: texts(other_evidence),
            ..AuditedMove::default()
        };
        let base = hex::encode(&land.base_commit(intent.base.as_ref()).0);
        let kind = if intent.payload.land().is_some() { MoveKind::Landing { base } } else { MoveKind::Adoption };
        let problem = missing.map(|part| format!("marker {} lacks the receipt of {part}", marker.marker));
        BranchMove { kind, view, problems: Vec::from_iter(problem) }
    }

    fn checks_of(&self, intent: &Intent) -> Vec<AuditedCheck> {
        let failed_tries = |check: &str| {
            let notes = intent
                .notes()
                .into_iter()
                .filter(|(name, note)| name.as_str() == check && note.kind == NoteKind::FailedTry);
            notes.filter_map(|(_, it)| Some(it.log?.to_string())).collect()
        };
        let reported = intent.evidence.iter().filter_map(|it| self.checks.get(it)).map(|check| AuditedCheck {
            redefined: intent.redefined_checks.iter().any(|it| it.as_str() == check.name),
            weakened: intent.has_note(&check.name, NoteKind::Weakened),
            failed_tries: failed_tries(&check.name),
            ..check.clone()
        });
        let waived = |name| AuditedCheck { name, state: "waived".to_owned(), ..AuditedCheck::default() };
        reported.chain(texts(&intent.waived_checks).into_iter().map(waived)).collect()
    }
}

struct AuditedDeciders {
    authority: &'static str,
    /// For a policy, its clauses.
    approvers: Vec<String>,
    /// The verifiers that have voted without approving.
    dissenters: Vec<String>,
}

fn deciders(decision: &AuthorizationRecord) -> AuditedDeciders {
    let without_dissent = |authority, approvers| AuditedDeciders { authority, approvers, dissenters: Vec::new() };
    match &decision.basis {
        DecisionBasis::Human { decision: human, .. } => without_dissent("persons", texts(&human.approvers)),
        DecisionBasis::Policy { decision: policy, .. } => without_dissent("policy", texts(&policy.matched_clauses)),
        DecisionBasis::Quorum(quorum) => {
            let signed = QuorumDecision::from_canonical(&quorum.decision.body.0);
            let votes = || signed.iter().flat_map(|it| &it.signed_votes_dissents);
            AuditedDeciders {
                authority: "verifiers",
                approvers: texts(
                    votes().filter(|vote| vote.verdict == VoteVerdict::Approve).map(|vote| &vote.verifier_id),
                ),
                dissenters: texts(
                    votes().filter(|vote| vote.verdict != VoteVerdict::Approve).map(|vote| &vote.verifier_id),
                ),
            }
        }
    }
}

fn texts(items: impl IntoIterator<Item = impl ToString>) -> Vec<String> {
    items.into_iter().map(|it| it.to_string()).collect()
}
