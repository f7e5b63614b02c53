//! Tests that every change of a stored or delivered chain is detected, and that a signature is
//! valid for one kind of record only.

use redlatch_types::records::*;
use redlatch_types::*;
use redlatch_watch::outbox::{
    ChainFault, ChainOwner, CorruptOutbox, Outbox, OutboxEffect, OutboxPosition, OutboxRecords, verify_chain,
};

use crate::world::*;

fn scope() -> redlatch_types::SignatureScope {
    World::new().scope()
}

fn owner(scope: redlatch_types::SignatureScope) -> ChainOwner {
    ChainOwner { organism_id: scope.organism_id, key: key(SENTINEL).public_key() }
}

/// A chain of `n` entries and its last position.
fn chain(n: u64) -> (ChainOwner, Vec<Envelope>, OutboxPosition) {
    let scope = scope();
    let mut sentinel = Sentinel::new(scope);
    for i in 0..n {
        sentinel.red(request(i, subject(&format!("s{i}"))));
    }
    let entries = sentinel.outbox.entries();
    let envelopes = entries.map(|(_, e)| e.envelope.clone()).collect();
    (owner(scope), envelopes, sentinel.outbox.last_red())
}

#[test]
fn detects_every_edit_deletion_and_repetition_in_a_chain() {
    let (owner, complete, remembered) = chain(20);
    let check = |entries: &[Envelope]| verify_chain(owner, OutboxPosition::ZERO, entries, remembered);
    assert_eq!(check(&complete), Ok(remembered));
    for at in 0..complete.len() {
        let mut without = complete.clone();
        without.remove(at);
        assert!(check(&without).is_err(), "deleted {at}");
        let mut twice = complete.clone();
        twice.insert(at, complete[at].clone());
        assert!(check(&twice).is_err(), "repeated {at}");
        if at > 0 {
            let mut swapped = complete.clone();
            swapped.swap(at - 1, at);
            assert!(check(&swapped).is_err(), "swapped {at}");
        }
        for byte in 0..complete[at].body.0.len() {
            let mut edited = complete.clone();
            edited[at].body.0[byte] ^= 1;
            assert!(check(&edited).is_err(), "edited {at} at {byte}");
        }
        for edit in [
            |e: &mut Envelope| e.signature.0[0] ^= 1,
            |e: &mut Envelope| e.scope.organism_epoch += 1,
            |e: &mut Envelope| e.key = key(AGENT).public_key(),
        ] {
            let mut edited = complete.clone();
            edit(&mut edited[at]);
            assert!(check(&edited).is_err(), "edited {at}");
        }
    }
}

#[test]
fn rejects_a_shortened_or_forged_chain() {
    let (owner, complete, remembered) = chain(20);
    for kept in [0, 1, 17, 19] {
        let found = verify_chain(owner, OutboxPosition::ZERO, &complete[..kept], remembered);
        assert!(matches!(found, Err(ChainFault::Shorter { .. })), "{found:?}");
    }
    let first_gone = verify_chain(owner, OutboxPosition::ZERO, &complete[3..], remembered);
    assert!(matches!(first_gone, Err(ChainFault::Gap { .. })));
    // Another key signs the same REDs as a new chain.
    let forged: Vec<_> = complete
        .iter()
        .map(|e| {
            let record = RedRecord::from_canonical(&e.body.0).unwrap();
            Envelope::sign(e.scope, &key(AGENT), &record)
        })
        .collect();
    let found = verify_chain(owner, OutboxPosition::ZERO, &forged, remembered);
    assert!(matches!(found, Err(ChainFault::Foreign { .. })));
    // The sentinel's key signs another chain of the same length.
    let mut other = Sentinel::new(scope());
    for i in 0..20 {
        other.red(request(100 + i, subject(&format!("s{i}"))));
    }
    let other: Vec<_> = other.outbox.entries().map(|(_, e)| e.envelope.clone()).collect();
    // The first half of one chain with the second half of the other.
    for (head, tail) in [(&complete, &other), (&other, &complete)] {
        let spliced: Vec<_> = head[..10].iter().chain(&tail[10..]).collect();
        let found = verify_chain(owner, OutboxPosition::ZERO, spliced, remembered);
        let number = OutboxEpoch(11);
        assert_eq!(found, Err(ChainFault::Unlinked { number }));
    }
    let found = verify_chain(owner, OutboxPosition::ZERO, &other, remembered);
    assert_eq!(found, Err(ChainFault::Forked { remembered }));
}

#[test]
fn refuses_an_incomplete_stored_outbox() {
    let mut sentinel = Sentinel::new(scope());
    for i in 0..20 {
        sentinel.red(request(i, subject(&format!("s{i}"))));
    }
    let found = sentinel.disk.found();
    let open =
        |found: &OutboxRecords| Outbox::open(writer(sentinel.scope), found, 0, &mut Vec::new()).map(|it| it.last_red());
    assert_eq!(open(&found), Ok(sentinel.outbox.last_red()));
    for at in 0..20 {
        let mut without = found.clone();
        without.entries.remove(at);
        assert!(open(&without).is_err());
        let mut twice = found.clone();
        twice.entries.insert(at, found.entries[at].clone());
        assert!(open(&twice).is_err());
    }
    let stateless = OutboxRecords { state: None, ..found.clone() };
    assert_eq!(open(&stateless), Err(CorruptOutbox::Missing));
    for length in [0, 1, found.state.as_ref().unwrap().len() - 1] {
        let mut cut = found.clone();
        cut.state.as_mut().unwrap().truncate(length);
        assert!(matches!(open(&cut), Err(CorruptOutbox::Unreadable(_))));
    }
}

#[test]
fn a_second_writer_stops_the_first() {
    let mut first = Sentinel::new(scope());
    first.red(request(1, subject("agent")));
    let mut out = Vec::new();
    let second = Outbox::open(writer(first.scope), &first.disk.found(), 0, &mut out).unwrap();
    assert_eq!(second.generation(), first.outbox.generation() + 1);
    let OutboxEffect::Persist(opened) = &out[0] else { panic!("{out:?}") };
    first.disk.write(opened);
    let mut out = Vec::new();
    first.outbox.handle_reds(vec![request(2, subject("other"))], 0, &mut out);
    let OutboxEffect::Persist(late) = &out[0] else { panic!("{out:?}") };
    let stored = first.disk.state.as_ref().map(|s| s.generation);
    assert_ne!(late.expected_generation, stored);
}

#[test]
fn a_signature_is_valid_for_one_kind_of_record() {
    let (_, complete, _) = chain(1);
    let red = &complete[0];
    assert!(red.open::<RedRecord>().is_ok());
    assert!(red.open_leniently::<SentinelVerdict>().is_err());
    assert!(red.open_leniently::<SentinelBeat>().is_err());
    assert!(red.open_leniently::<OutboxAck>().is_err());
    let mut elsewhere = red.clone();
    elsewhere.scope.organism_id = OrganismId(digest("production"));
    assert!(elsewhere.open::<RedRecord>().is_err());
}
