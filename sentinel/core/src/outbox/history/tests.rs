//! Tests that no RED is forgotten when the journal begins a new history.

use std::panic::catch_unwind;

use redlatch_types::records::{JournalRecovery, JournalTreeHead};
use redlatch_types::{NodeId, OrganismId, OutboxEpoch, SignatureScope, SigningKey, StopNumber};

use super::*;
use crate::OutboxHealth;
use crate::outbox::{OtherParties, OutboxWriter};

/// Position of the act that begins the new history.
const ACT: u64 = 10;

fn sentinel() -> SigningKey {
    SigningKey::from_seed([2; 32])
}

fn outbox() -> Outbox {
    let writer = OutboxWriter {
        scope: SignatureScope { organism_id: OrganismId(Digest::ZERO), organism_epoch: 1 },
        key: sentinel(),
        nodes: vec![NodeId(1)],
        others: OtherParties::default(),
    };
    Outbox::first(writer, &mut Vec::new())
}

fn subject(name: &str) -> RedScope {
    RedScope::Subject(name.parse().expect("a name"))
}

/// Raises a RED on this subject.
fn raise(outbox: &mut Outbox, name: &str) {
    let red = RedRequest {
        verdict_id: Digest::of(name.as_bytes()),
        scope: subject(name),
        verbs: vec![NegativeVerb::Revoke],
        rollback_plan: None,
        source: None,
        proposer: None,
        reason: Text::lossy("a test"),
        issued_at: 7,
    };
    outbox.handle_reds(vec![red], 0, &mut Vec::new());
}

/// Completes the stops of all REDs. The outbox then deletes its entries.
fn close_all(outbox: &mut Outbox) {
    for entry in outbox.entries.values_mut() {
        entry.progress = EntryProgress::Closed;
    }
    for red in &mut outbox.state.reds_in_force {
        (red.is_stop_complete, red.stop_number) = (true, Some(StopNumber(red.number.0)));
    }
    outbox.prune();
    outbox.write_and_deliver(0, &mut Vec::new());
}

/// Enters history 1. `known` is the last RED that its act names.
fn enter(outbox: &mut Outbox, known: OutboxPosition) {
    let kept = JournalTreeHead { size: ACT, root: Digest::ZERO };
    let start = HistoryStart {
        recovery: JournalRecovery {
            history: 1,
            kept,
            last_seen: kept,
            last_number: 1_000,
            outbox_epoch: known.number,
            outbox_root: known.hash,
            root_acts: 0,
            earlier_acts: Vec::new(),
            subjects: Vec::new(),
            revoked_keys: Vec::new(),
        },
        sentinel: sentinel().public_key(),
        latch_gaps: Default::default(),
    };
    outbox.enter_history(&start, 0, &mut Vec::new());
    outbox.check();
}

/// Number and scope of each RED that waits for its latch.
fn unlatched(outbox: &Outbox) -> Vec<(u64, RedScope)> {
    let entries = outbox.entries.iter();
    let unlatched = entries.filter(|(_, entry)| entry.progress == EntryProgress::Chained);
    let with_scope = unlatched.filter_map(|(number, _)| {
        let verdict = outbox.verdicts.get(number)?;
        let scope = RedScope::from_kind_and_value(verdict.scope_kind, &verdict.scope_value)?;
        Some((number.0, scope))
    });
    with_scope.collect()
}

#[test]
fn signs_every_red_in_force_again() {
    let mut outbox = outbox();
    raise(&mut outbox, "a");
    raise(&mut outbox, "b");
    close_all(&mut outbox);
    raise(&mut outbox, "c");
    let known = outbox.last_red();
    enter(&mut outbox, known);
    let expected = [(4, subject("a")), (5, subject("b")), (6, subject("c"))];
    assert_eq!(unlatched(&outbox), expected);
    assert_ne!(outbox.health(), OutboxHealth::Damaged);
    // A RED whose stop was not complete keeps its verbs.
    let verbs = |number: u64| outbox.verdicts[&OutboxEpoch(number)].negative_verbs.clone();
    assert!(verbs(4).is_empty());
    assert_eq!(verbs(6), [NegativeVerb::Revoke.number()]);
    // An old stop number does not end them, and their causes still find them.
    let reds_in_force = &outbox.state.reds_in_force;
    assert!(reds_in_force.iter().all(|it| it.stop_number.is_none() && !it.is_stop_complete));
    assert!(reds_in_force[0].is_or_repeats(OutboxEpoch(1)) && reds_in_force[0].is_or_repeats(OutboxEpoch(4)));
    let last_red = outbox.last_red();
    enter(&mut outbox, known);
    assert_eq!(outbox.last_red(), last_red, "a history is entered once");
}

#[test]
fn reds_after_the_known_head_are_delivered_again() {
    let mut outbox = outbox();
    raise(&mut outbox, "a");
    let known = outbox.last_red();
    raise(&mut outbox, "b");
    enter(&mut outbox, known);
    let expected = [(2, subject("b")), (3, subject("a"))];
    assert_eq!(unlatched(&outbox), expected);
    assert_ne!(outbox.health(), OutboxHealth::Damaged);
}

#[test]
fn an_outbox_that_lacks_reds_stops_everything() {
    let mut rolled_back = outbox();
    raise(&mut rolled_back, "a");
    let known = OutboxPosition { number: OutboxEpoch(5), hash: Digest::of(b"later") };
    enter(&mut rolled_back, known);
    assert_eq!(rolled_back.health(), OutboxHealth::Damaged);
    let expected = [(6, subject("a")), (7, RedScope::Everything)];
    assert_eq!(unlatched(&rolled_back), expected);
    // The journal knows none of its REDs, and the outbox has deleted them.
    let mut without_entries = outbox();
    raise(&mut without_entries, "a");
    close_all(&mut without_entries);
    enter(&mut without_entries, OutboxPosition::ZERO);
    assert_eq!(without_entries.health(), OutboxHealth::Damaged);
    let expected = [(2, subject("a")), (3, RedScope::Everything)];
    assert_eq!(unlatched(&without_entries), expected);
}

#[test]
fn leaves_before_the_new_history_end_no_red() {
    let mut outbox = outbox();
    assert!(!outbox.is_before_history(0));
    enter(&mut outbox, OutboxPosition::ZERO);
    assert!(outbox.is_before_history(ACT - 1));
    assert!(!outbox.is_before_history(ACT));
}

#[test]
fn a_red_of_a_replaced_sentinel_stops_everything_if_its_scope_is_lost() {
    let mut outbox = outbox();
    outbox.repeat_former_red(OutboxEpoch(5), None, 0, &mut Vec::new());
    assert_eq!(unlatched(&outbox), [(1, RedScope::Everything)]);
}

#[test]
fn every_planted_bug_is_noticed() {
    for bug in Bug::ALL {
        let test: fn() = match bug {
            Bug::StandingForgotten => signs_every_red_in_force_again,
            Bug::LostRedsIgnored => an_outbox_that_lacks_reds_stops_everything,
            Bug::EarlierLeavesCount => leaves_before_the_new_history_end_no_red,
            Bug::FormerRedsForgotten => a_red_of_a_replaced_sentinel_stops_everything_if_its_scope_is_lost,
        };
        let planted = bug.plant();
        let outcome = catch_unwind(test);
        drop(planted);
        assert!(outcome.is_err(), "{} is not noticed", bug.name());
    }
}
