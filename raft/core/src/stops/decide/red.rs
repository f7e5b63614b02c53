//! LatchRed: every correctly signed RED of this organism is latched. Each latch also creates a stop, which stays in
//! force until persons reset it.
//!
//! Each RED is a numbered entry in the sentinel's outbox, and its root hash chains it to the previous entry. Only a
//! wrong key and a wrong organism are refused. An exact repeat gets the first outcome. Every other RED is latched. If
//! its position in the chain is in doubt, its scope is everything. That applies to a gap or fork in the chain, an entry
//! that this build cannot read, and an earlier organism epoch.

use redlatch_types::event::{Acceptance, Event, RedArrival, StopCause, StopInForce};
use redlatch_types::limits::RED_EARLY_MAX;
use redlatch_types::mandate::{Mandate, mandate};
use redlatch_types::records::{Intent, OutboxAck, RedLatchReceipt, RedRecord, RedScope};
use redlatch_types::{Digest, LatchNumber, OutboxEpoch, Refusal, Signed, StopNumber};

use crate::admit::RedEntry;
use crate::authority::{Authority, Governance, Latch, LatchState};
use crate::decide::check_signer;
use crate::evolve::evolve;
use crate::guard::{Decision, governance};
use crate::planted::Bug;

/// Latches the REDs in order, all at once.
pub(crate) fn latch(state: &Authority, reds: &[RedEntry]) -> Decision {
    let governance = governance(state)?;
    for red in reds {
        let envelope = red.signed.envelope();
        if envelope.scope.organism_id != governance.organism_id {
            return Err(Refusal::WrongOrganism);
        }
        if envelope.key != governance.roster.sentinel.key {
            return Err(Refusal::Unauthorized);
        }
    }
    // Judge each RED in a copy of the state to which the earlier REDs have been applied. The copy has no intents. A RED
    // changes no intent, so `source_of` can read them from the original state.
    let mut after = state.without_actions();
    let mut events = Vec::new();
    let mut numbers = Vec::new();
    for red in reds {
        let governance = after.governance.as_ref().ok_or(Refusal::NoGenesis)?;
        let source = red.entry.as_ref().and_then(|entry| source_of(state, entry));
        let LatchOutcome { event, number } = latch_one(&after, governance, red, source);
        if let Some(event) = event {
            evolve(&mut after, &event);
            events.push(event);
        }
        numbers.extend(number);
    }
    Ok((events, Acceptance::Latched(numbers)))
}

struct LatchOutcome {
    /// `None` for an exact repeat, or if the state cannot remember another RED that is out of order.
    event: Option<Event>,
    /// The number of the RED's latch, if that is known.
    number: Option<LatchNumber>,
}

/// The intent that triggered a RED, if the state still has it.
fn source_of<'a>(state: &'a Authority, entry: &RedRecord) -> Option<&'a Intent> {
    let tracked = state.intents.get(&entry.source_intent_digest?)?;
    Some(&tracked.intent)
}

/// Latches one RED. `source` is the intent that triggered it.
fn latch_one(state: &Authority, governance: &Governance, red: &RedEntry, source: Option<&Intent>) -> LatchOutcome {
    let body = red.signed.envelope().digest();
    let Some(entry) = &red.entry else {
        // This build cannot read the entry, so the state remembers the RED by the digest of its body.
        let repeated = state.outbox.broken.contains(&body) || Bug::UnreadableRedIgnored.planted();
        return if repeated || state.outbox.broken.len() >= RED_EARLY_MAX {
            LatchOutcome { event: None, number: None }
        } else {
            new_latch(state, governance, red, source, RedArrival::Unreadable)
        };
    };
    // The root alone identifies an entry: `admit` has checked that the root's hash includes the entry's number.
    let known_latch = latches_of_current_sentinel(state)
        .find(|l| l.receipt.sentinel_outbox_root_digest == entry.signed_outbox_root_digest);
    let known_latch = known_latch.map(|l| l.receipt.latch_epoch);
    let no_event = LatchOutcome { event: None, number: known_latch };
    match chain_position(state, entry) {
        ChainPosition::Repeat => no_event,
        ChainPosition::NowInOrder => {
            let chained =
                Event::RedChained { outbox_epoch: entry.outbox_epoch, outbox_root: entry.signed_outbox_root_digest };
            LatchOutcome { event: Some(chained), number: known_latch }
        }
        ChainPosition::Broken if state.outbox.broken.contains(&body) => no_event,
        // The state remembers no more broken or early REDs. Those REDs already stop everything, so one
        // more changes nothing.
        ChainPosition::Broken if state.outbox.broken.len() >= RED_EARLY_MAX => no_event,
        ChainPosition::Early if state.outbox.early.len() >= RED_EARLY_MAX => no_event,
        ChainPosition::Broken => new_latch(state, governance, red, source, RedArrival::Broken),
        ChainPosition::Early => new_latch(state, governance, red, source, RedArrival::Early),
        ChainPosition::Next => new_latch(state, governance, red, source, RedArrival::Next),
    }
}

/// Where an entry belongs in the sentinel's chain.
enum ChainPosition {
    /// The entry is latched already.
    Repeat,
    /// The entry follows the last one in order.
    Next,
    /// The entry was latched early. Its predecessors are latched now.
    NowInOrder,
    /// A predecessor of the entry is missing.
    Early,
    /// The entry contradicts the chain.
    Broken,
}

/// The latches of the current sentinel. An earlier sentinel used the same entry numbers.
fn latches_of_current_sentinel(state: &Authority) -> impl Iterator<Item = &Latch> {
    let before = state.outbox.begins_after;
    let latches = state.latches.values();
    latches.filter(move |l| l.receipt.latch_epoch > before)
}

/// Compares an entry with the last one that was latched in order.
fn chain_position(state: &Authority, entry: &RedRecord) -> ChainPosition {
    let outbox = &state.outbox;
    let number = entry.outbox_epoch;
    let early = outbox.early.get(&number);
    // `next` saturates, so the highest number would otherwise follow itself.
    if number == outbox.number.next() && number != outbox.number {
        let follows = entry.previous_outbox_root_digest == outbox.root.unwrap_or(Digest::ZERO);
        return match early {
            _ if !follows => ChainPosition::Broken,
            Some(root) if *root != entry.signed_outbox_root_digest => ChainPosition::Broken,
            Some(_) => ChainPosition::NowInOrder,
            None => ChainPosition::Next,
        };
    }
    if number > outbox.number {
        return match early {
            Some(root) if *root == entry.signed_outbox_root_digest => ChainPosition::Repeat,
            Some(_) => ChainPosition::Broken,
            None => ChainPosition::Early,
        };
    }
    // The entry's number has been latched in order already, so the entry is either a repeat or a fork. For the last
    // such number, compare the entry with the stored root. For an older number, compare it with the latch of that
    // number. If that latch has left the state, the entry counts as a repeat.
    let is_last_in_order = number == outbox.number;
    if is_last_in_order {
        let same = outbox.root == Some(entry.signed_outbox_root_digest);
        return if same && !Bug::RedLatchedAgain.planted() { ChainPosition::Repeat } else { ChainPosition::Broken };
    }
    let latch_of_number = latches_of_current_sentinel(state).find(|l| l.receipt.sentinel_outbox_epoch == number);
    match latch_of_number {
        Some(l) if l.receipt.sentinel_outbox_root_digest != entry.signed_outbox_root_digest => ChainPosition::Broken,
        // The outbox numbers its entries from 1.
        _ if number == OutboxEpoch(0) => ChainPosition::Broken,
        _ => ChainPosition::Repeat,
    }
}

/// Builds the event of a new latch, with its mandate, stop and receipt.
fn new_latch(
    state: &Authority,
    governance: &Governance,
    red: &RedEntry,
    source: Option<&Intent>,
    chain_position: RedArrival,
) -> LatchOutcome {
    let entry = red.entry.as_ref();
    let number = state.issued.latch.next();
    let envelope = red.signed.envelope();
    let current_epoch = envelope.scope.organism_epoch == governance.organism_epoch;
    let mandate = match entry {
        Some(entry) if (chain_position == RedArrival::Next && current_epoch) || Bug::GapStopsItsScopeOnly.planted() => {
            mandate(&entry.red_verdict, source).at_level(governance.feature_level)
        }
        _ => Mandate::everything(),
    };
    let receipt = RedLatchReceipt {
        latch_epoch: number,
        sentinel_outbox_epoch: entry.map_or(OutboxEpoch(0), |e| e.outbox_epoch),
        sentinel_outbox_root_digest: entry.map_or(Digest::ZERO, |e| e.signed_outbox_root_digest),
        red_verdict_digest: entry.map_or(envelope.digest(), |e| e.red_verdict_digest()),
        source_intent_digest: entry.and_then(|e| e.source_intent_digest),
        mandate,
        latched_at: state.clock.state_time,
        tick: state.clock.tick,
        constitution_epoch: governance.constitution.constitution_epoch,
        autonomy_epoch: governance.epoch.autonomy_epoch,
    };
    let stop = stop_of_latch(state, &receipt, chain_position);
    let event =
        Event::RedLatched { receipt: Box::new(receipt), arrival: chain_position, stop, envelope: envelope.clone() };
    LatchOutcome { event: Some(event), number: Some(number) }
}

fn stop_of_latch(state: &Authority, receipt: &RedLatchReceipt, chain_position: RedArrival) -> StopInForce {
    let number: StopNumber = state.issued.stop.next();
    let (scopes, cause) = match chain_position {
        RedArrival::Next => (receipt.mandate.scopes.clone(), StopCause::Latch(receipt.latch_epoch)),
        RedArrival::Early => (vec![RedScope::Everything], StopCause::ChainGap(receipt.sentinel_outbox_epoch)),
        RedArrival::Broken | RedArrival::Unreadable => {
            (vec![RedScope::Everything], StopCause::ChainBreak(receipt.sentinel_outbox_epoch))
        }
    };
    StopInForce { number, scopes, cause }
}

/// Records the sentinel's acknowledgement that a stop is complete. The latch then leaves the state, but its stop
/// stays until a reset.
pub(crate) fn acknowledge(state: &Authority, ack: &Signed<OutboxAck>) -> Decision {
    let governance = governance(state)?;
    check_signer(governance, ack, &governance.roster.sentinel.key)?;
    let record = ack.record();
    let accepted = Acceptance::OutboxAcknowledged(record.latch);
    let Some(latch) = state.latches.get(&record.latch) else {
        // The latch is acknowledged already, or an act of the root has removed it. Both count as a repeat.
        let was_issued = record.latch.0 >= 1 && record.latch <= state.issued.latch;
        return if was_issued { Ok((Vec::new(), accepted)) } else { Err(Refusal::WrongState) };
    };
    let is_terminal = matches!(latch.state, LatchState::Terminal(_));
    let closes = (is_terminal || Bug::ClosedBeforeItsEnd.planted())
        && latch.receipt.sentinel_outbox_epoch == record.outbox_epoch
        && record.sentinel_key == governance.roster.sentinel.key;
    if !closes {
        return Err(Refusal::WrongState);
    }
    Ok((vec![Event::OutboxAcknowledged { latch: record.latch, envelope: ack.envelope().clone() }], accepted))
}
