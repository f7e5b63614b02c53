//! What a node waits for before the first entry of a production journal.

use redlatch_base::world::now_unix_ms;
use redlatch_store::SimEngine;
use redlatch_types::founding::parties;

use super::*;
use redlatch_kit::{development_genesis, key, node_key, production_genesis};

const BUNDLE: Digest = Digest([7; 32]);

/// Node n1 with an empty disk, and a genesis that was made this long ago.
fn beginning(mut genesis: Genesis, age_ms: i64, bundle: Option<Digest>) -> NodeFounding<SimEngine> {
    genesis.created_at = now_unix_ms().saturating_add_signed(-age_ms);
    NodeFounding::new(&genesis, bundle, "n1", &key(node_key(1)), WallClock::system())
}

/// The consents of all parties but n1, in the node's own scope.
fn consents(beginning: &NodeFounding<SimEngine>) -> Vec<Envelope> {
    let scope = beginning.agreement.as_ref().expect("a bundle").own_party.scope;
    let parties = parties(&production_genesis()).into_iter();
    let others = parties.filter(|it| it.name != "node/n1");
    let consent = |party: redlatch_types::founding::FoundingParty| {
        let number = (0..=255).find(|n| key(*n).public_key() == party.key);
        let other = ConsentingParty {
            scope,
            party: party.name,
            key: key(number.expect("a key of the test world")),
            bundle_digest: BUNDLE,
        };
        other.sign_consent(party.is_service)
    };
    others.map(consent).collect()
}

#[test]
fn readiness_names_who_has_not_agreed() {
    let beginning = beginning(production_genesis(), 1_000, Some(BUNDLE));
    let waits_for = beginning.waits_for().expect("it waits");
    assert!(waits_for.contains("node/n2 has not agreed"), "{waits_for}");
    assert!(!waits_for.contains("node/n1"), "{waits_for}");
    for consent in consents(&beginning) {
        beginning.receive(&consent.to_canonical()).expect("accepted");
    }
    let waits_for = beginning.waits_for().expect("it waits for the operator");
    assert!(waits_for.contains("redlatch found start"), "{waits_for}");
}

#[test]
fn refuses_a_genesis_from_the_future_and_a_missing_bundle() {
    let early = beginning(production_genesis(), -3_600_000, Some(BUNDLE)).waits_for();
    assert!(early.is_some_and(|it| it.contains("correct the clock")));
    let without = beginning(production_genesis(), 1_000, None).waits_for();
    assert!(without.is_some_and(|it| it.contains("redlatch install")));
}

#[test]
fn a_development_node_waits_for_no_words() {
    assert_eq!(beginning(development_genesis(), 1_000, None).waits_for(), None);
}

/// The disk may have a journal that the node has not read yet.
#[test]
fn a_node_that_has_not_started_calls_no_disk_empty() {
    let beginning = beginning(production_genesis(), 1_000, Some(BUNDLE));
    let refused = beginning.report().expect_err("it has not started");
    assert_eq!(NoAnswer::of(&refused), Some(NoAnswer::NotYet), "{refused}");
}

#[test]
fn a_replacement_with_the_name_of_a_first_node_waits_for_no_words() {
    let own_key = key(node_key(4));
    assert_eq!(
        NodeFounding::<SimEngine>::new(&production_genesis(), None, "n1", &own_key, WallClock::system()).waits_for(),
        None
    );
}
