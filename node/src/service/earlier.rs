//! Writes notes on the history of a commit, for the persons who must decide its landing. `progress` adds them to its
//! answer.
//!
//! The notes say how the commit's checks and earlier intents have ended. Without them, an agent could ask persons to
//! approve a commit and hide that it has failed, or that verifiers or other persons have rejected it. If the landing
//! repeats refused work, a note also says why that work was refused.

use std::collections::BTreeMap;

use redlatch_journal::IndexKey;
use redlatch_journal::authority::IntentStage;
use redlatch_store::{Engine, StorageFault};
use redlatch_types::event::Event;
use redlatch_types::records::{
    AuthorityVariant, DeclineRelation, EarlierDecline, PositiveTransaction, RedRecord, RedVerdict, Text, VoteVerdict,
    Withdrawal,
};
use redlatch_types::{Canonical, Digest, IntentDigest, Name};
use tonic::Status;

use super::NodeContext;
use super::checks::{self, LatestItems};
use crate::answer;

/// Most intents of one commit that are read.
const INTENTS_MAX: usize = 32;

/// Returns one note for each check of the commit, for each of its earlier intents without a decision, and for refused
/// work that it repeats. Empty unless the intent is a landing that waits for persons.
pub(super) fn notes<E: Engine>(context: &NodeContext<E>, intent: &IntentDigest) -> Result<Vec<String>, Status> {
    let landing = context.raft.read(|state| {
        let live = state.authority.intents.get(intent)?;
        let is_for_persons = live.intent.required_authority_variant == AuthorityVariant::Human
            && live.intent.approved_review().is_none();
        let land = live.intent.payload.land()?;
        (is_for_persons && live.stage == IntentStage::Frozen)
            .then(|| (land.candidate_digest(), live.intent.declined.clone()))
    });
    let Some((candidate, refused)) = landing else {
        return Ok(Vec::new());
    };
    let notes = || {
        let mut notes = candidate_notes(context, candidate, intent)?;
        if let Some(refused) = refused
            && let Some(reason) = reason_of(context, &refused)?
        {
            notes.push(Text::lossy(&format!("earlier: the refused work was {reason}")).to_string());
        }
        Ok(notes)
    };
    notes().map_err(|fault| answer::storage_status(&fault))
}

/// Says who has refused the work that a landing repeats, and why. `None` if another note already says so, or if the
/// reason is unknown.
fn reason_of<E: Engine>(context: &NodeContext<E>, refused: &EarlierDecline) -> Result<Option<String>, StorageFault> {
    let Some(intent) = refused.decliner.as_ref().map(|it| it.intent_digest) else {
        return Ok(None);
    };
    match refused.relation {
        DeclineRelation::Removed => {
            let Some(Event::Queue { record: change, .. }) = find_event(context, &IndexKey::RequestEnded(intent.0))?
            else {
                return Ok(None);
            };
            let last_remark = change.end().and_then(|end| end.remarks.last());
            Ok(last_remark.map(|(person, reason)| format!("removed by {person}: {reason}")))
        }
        DeclineRelation::Undone => Ok(reason_of_rollback(context, intent)?.map(|it| format!("undone by a stop: {it}"))),
        DeclineRelation::NotUndone => Ok(reason_of_rollback(context, intent)?.map(|it| format!("stopped: {it}"))),
        DeclineRelation::Tree | DeclineRelation::Ancestor | DeclineRelation::Lines => {
            why_undecided(context, intent, AuthorityVariant::Human)
        }
        _ => Ok(None),
    }
}

/// The reason of the RED that has ordered the rollback of an intent.
fn reason_of_rollback<E: Engine>(context: &NodeContext<E>, intent: IntentDigest) -> Result<Option<Text>, StorageFault> {
    let Some(Event::Authorized { authorization: decision }) = find_event(context, &IndexKey::Authorized(intent))?
    else {
        return Ok(None);
    };
    let landing = PositiveTransaction::id_of(&decision.capability_id);
    let Some(Event::RollbackOrdered { order }) = find_event(context, &IndexKey::Rollback(landing))? else {
        return Ok(None);
    };
    let Some(Event::RedLatched { envelope: red, .. }) = find_event(context, &IndexKey::Latch(order.latch_epoch))?
    else {
        return Ok(None);
    };
    let record = RedRecord::from_canonical(&red.body.0).ok();
    Ok(record.and_then(|record| RedVerdict::from_canonical(&record.red_verdict.0).ok()).map(|it| it.reason))
}

/// The event that the journal's index has under this key.
fn find_event<E: Engine>(context: &NodeContext<E>, key: &IndexKey) -> Result<Option<Event>, StorageFault> {
    event_at(context, context.raft.find(&key.to_bytes())?)
}

/// The notes on a commit's checks, and on its intents other than `current_intent`.
fn candidate_notes<E: Engine>(
    context: &NodeContext<E>,
    candidate: Digest,
    current_intent: &IntentDigest,
) -> Result<Vec<String>, StorageFault> {
    let key = |byte| IndexKey::Candidate { candidate, intent: IntentDigest(Digest([byte; 32])) }.to_bytes();
    let LatestItems { items: freezes, is_cut } = checks::latest_positions(context, key, INTENTS_MAX)?;
    let mut notes = check_notes(context, candidate)?;
    if is_cut {
        notes.push(format!("earlier: this commit has more intents, and only the latest {INTENTS_MAX} are listed"));
    }
    for position in freezes {
        if let Some(Event::Frozen { digest, intent, .. }) = event_at(context, Some(position))?
            && digest != *current_intent
            && let Some(end) = why_undecided(context, digest, intent.required_authority_variant)?
        {
            let short = &digest.to_string()[..12];
            let variant = intent.required_authority_variant;
            notes.push(
                Text::lossy(&format!("earlier: intent {short} for this commit, to be decided by {variant}: {end}"))
                    .to_string(),
            );
        }
    }
    Ok(notes)
}

/// One line for each named check of a commit: its last result, and how many tries have failed.
fn check_notes<E: Engine>(context: &NodeContext<E>, candidate: Digest) -> Result<Vec<String>, StorageFault> {
    let LatestItems { items: results, is_cut } = checks::results(context, candidate)?;
    let last: BTreeMap<_, _> = results.iter().map(|result| (&result.receipt.gate_id, result)).collect();
    let latest = if is_cut { "the latest " } else { "" };
    let note = |(name, last): (&Name, &checks::CheckAttemptResult)| {
        let tries = || results.iter().filter(|it| it.receipt.gate_id == *name);
        let failed = tries().filter(|result| result.receipt.check(&candidate).is_err()).count();
        let found = &last.receipt.verdict_and_findings;
        format!(
            "check {name}: {} on {}; {failed} of {latest}{} tries failed; redlatch check log {}",
            found.verdict,
            last.runner,
            tries().count(),
            found.log_digest
        )
    };
    Ok(last.into_iter().map(note).collect())
}

/// Says why an intent has no decision: who has rejected, declined or withdrawn it, or that it is not approved.
///
/// `None` if the intent was decided, or if a change of the organism has voided it before anyone objected.
fn why_undecided<E: Engine>(
    context: &NodeContext<E>,
    intent: IntentDigest,
    variant: AuthorityVariant,
) -> Result<Option<String>, StorageFault> {
    let find = |key: IndexKey| context.raft.find(&key.to_bytes());
    if find(IndexKey::Authorized(intent))?.is_some() {
        return Ok(None);
    }
    // Only the leader of the ballot remembers votes that have led to no decision.
    let votes = context.progress.of(&intent).map(|it| it.votes).unwrap_or_default();
    let rejecting = votes.iter().filter(|vote| vote.verdict == VoteVerdict::Reject.word());
    let mut parts: Vec<String> = rejecting.map(|vote| format!("rejected by {}", vote.verifier)).collect();
    if variant == AuthorityVariant::AgentQuorum && votes.is_empty() {
        parts.push("this node knows no votes, so verifiers may have rejected it".to_owned());
    }
    let decline = |byte| IndexKey::Decline { intent, person: Digest([byte; 32]) }.to_bytes();
    for position in context.raft.find_between(&decline(0), &decline(0xff), usize::MAX)? {
        if let Some(Event::DeclineRecorded { person, decline: recorded, .. }) = event_at(context, Some(position))? {
            parts.push(format!("declined by {person}: {}", recorded.reason));
        }
    }
    match event_at(context, find(IndexKey::Ended(intent))?)? {
        Some(Event::Declined { person, reason, .. }) => {
            // The decline that has ended the intent may already be in the list. Show it once, at the end.
            let last = format!("declined by {person}: {reason}");
            parts.retain(|it| *it != last);
            parts.push(last);
        }
        Some(Event::Withdrawn { origination: origin, .. }) => {
            let reason = Withdrawal::from_canonical(&origin.payload.0).map(|it| it.reason.to_string());
            parts.push(format!("withdrawn; its proposer wrote: {}", reason.unwrap_or_default()));
        }
        Some(Event::Queue { record: change, .. }) => {
            if let Some(end) = change.end() {
                let cause = end.cause.word().replace('_', " ");
                parts.extend(end.remarks.iter().map(|(author, remark)| format!("{cause} by {author}: {remark}")));
            }
        }
        Some(_) => {}
        None => parts.push("not approved".to_owned()),
    }
    Ok((!parts.is_empty()).then(|| parts.join(", ")))
}

fn event_at<E: Engine>(context: &NodeContext<E>, position: Option<u64>) -> Result<Option<Event>, StorageFault> {
    let leaf = position.map(|it| context.raft.leaf(it)).transpose()?.flatten();
    Ok(leaf.and_then(|it| Event::from_canonical(&it).ok()))
}
