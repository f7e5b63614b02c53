//! When a production journal may begin: the words of every seat and every person.

use redlatch_types::founding::{CONSENT_AGE_MS_MAX, ConsentProblem, FoundingConsents, NotAConsent, parties};
use redlatch_types::records::{FoundingConsent, Text};
use redlatch_types::{Digest, Envelope, PublicKey};

use super::world::*;

const BUNDLE: Digest = Digest([7; 32]);

/// The party's word, signed with the key of this number.
fn word(party: &str, signer: u8, change: impl FnOnce(&mut FoundingConsent)) -> Envelope {
    let mut word = FoundingConsent {
        bundle_digest: BUNDLE,
        party: Text::lossy(party),
        is_empty: !party.starts_with("person/"),
        signed_at: START,
    };
    change(&mut word);
    Envelope::sign(production_genesis().scope(), &key(signer), &word)
}

/// Every party of the test organism with the number of its key.
fn signers() -> Vec<(String, u8)> {
    let of = |wanted: PublicKey| (0..=255).find(|n| key(*n).public_key() == wanted);
    let parties = parties(&production_genesis());
    let signers = parties.into_iter().map(|it| (it.name, of(it.key)));
    signers.map(|(name, signer)| (name, signer.expect("a key of the test world"))).collect()
}

#[test]
fn the_beginning_needs_every_seat_and_every_person() {
    let mut words = FoundingConsents::new(&production_genesis(), BUNDLE);
    let signers = signers();
    let persons = signers.iter().filter(|(name, _)| name.starts_with("person/"));
    // Three nodes, four verifiers, sentinel, actuator; alice and bob.
    assert_eq!((signers.len(), persons.count()), (11, 2));
    for (agreed, (name, signer)) in signers.iter().enumerate() {
        assert_eq!(words.missing(START).len(), signers.len() - agreed);
        assert_eq!(words.receive(&word(name, *signer, |_| {}), START), Ok(None));
    }
    assert!(words.missing(START).is_empty());
    let late = words.missing(START + CONSENT_AGE_MS_MAX + 1);
    assert_eq!(late.len(), signers.len());
    assert!(late.iter().all(|it| it.why == ConsentProblem::Expired));
}

#[test]
fn a_word_counts_only_for_this_bundle_an_empty_disk_and_this_day() {
    let (name, signer) = signers().remove(0);
    let objection = |change: fn(&mut FoundingConsent)| {
        let mut words = FoundingConsents::new(&production_genesis(), BUNDLE);
        let received = words.receive(&word(&name, signer, change), START);
        let missing = words.missing(START);
        assert_eq!(missing.iter().any(|it| it.party == name), received != Ok(None));
        received.expect("it is the party's word")
    };
    assert_eq!(objection(|_| {}), None);
    let other_bundle = objection(|it| it.bundle_digest = Digest::ZERO);
    assert_eq!(other_bundle, Some(ConsentProblem::OtherBundle));
    assert_eq!(objection(|it| it.is_empty = false), Some(ConsentProblem::NotEmpty));
    let old = objection(|it| it.signed_at = START - CONSENT_AGE_MS_MAX - 1);
    assert_eq!(old, Some(ConsentProblem::Expired));
    let ahead = objection(|it| it.signed_at = START + 3_600_000);
    assert_eq!(ahead, Some(ConsentProblem::AheadOfClock));
}

#[test]
fn only_the_party_speaks_for_itself() {
    let mut words = FoundingConsents::new(&production_genesis(), BUNDLE);
    let signers = signers();
    let ((name, signer), (_, other)) = (&signers[0], &signers[1]);
    let foreign = words.receive(&word(name, *other, |_| {}), START);
    assert_eq!(foreign, Err(NotAConsent::WrongKey(name.clone())));
    let unknown = words.receive(&word("node/n9", *signer, |_| {}), START);
    assert_eq!(unknown, Err(NotAConsent::UnknownParty("node/n9".into())));
    assert_eq!(words.missing(START).len(), signers.len());
}

#[test]
fn a_seat_can_take_its_word_back() {
    let (name, signer) = signers().remove(0);
    let mut words = FoundingConsents::new(&production_genesis(), BUNDLE);
    let yes = word(&name, signer, |_| {});
    let no = word(&name, signer, |it| {
        it.is_empty = false;
        it.signed_at += 1;
    });
    assert_eq!(words.receive(&yes, START), Ok(None));
    assert_eq!(words.receive(&no, START), Ok(Some(ConsentProblem::NotEmpty)));
    // An earlier word that arrives again changes nothing.
    assert_eq!(words.receive(&yes, START), Ok(None));
    let missing = words.missing(START);
    assert!(missing.iter().any(|it| it.party == name));
}

#[test]
fn a_corrected_clock_replaces_a_word_from_the_future() {
    let (name, signer) = signers().remove(0);
    let mut words = FoundingConsents::new(&production_genesis(), BUNDLE);
    let ahead = word(&name, signer, |it| it.signed_at += 3_600_000);
    let received = words.receive(&ahead, START);
    assert_eq!(received, Ok(Some(ConsentProblem::AheadOfClock)));
    let corrected = words.receive(&word(&name, signer, |_| {}), START);
    assert_eq!(corrected, Ok(None));
    assert!(words.missing(START).iter().all(|it| it.party != name));
}
