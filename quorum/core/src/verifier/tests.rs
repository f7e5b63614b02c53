//! Tests from which stores a verifier may start, and that each refusal has a code.

use redlatch_types::in_force::GovernanceInForce;
use redlatch_types::records::{Genesis, RosterVerifier};
use redlatch_types::{Digest, KeyEpoch, OrganismId, Refusal, SigningKey};

use super::*;
use crate::records::BootRecord;
use crate::tally::TallyFault;

/// A genesis from the journal's own builder, with four verifiers.
fn genesis() -> Genesis {
    use redlatch_journal::development::{DevParties, genesis};
    use redlatch_types::records::PinnedParty;
    let key = |n: u8| SigningKey::from_seed([n; 32]).public_key();
    let pinned = |name: &str, n| PinnedParty::new(name.parse().expect("a name"), key(n), Digest::ZERO, Digest::ZERO);
    let verifier = |n: u8| RosterVerifier {
        verifier_id: format!("v{n}").parse().expect("a name"),
        identifier: u16::from(n),
        failure_domain: format!("d{n}").parse().expect("a name"),
        vote_key: key(n),
        witness_key: key(n + 10),
        builds_digest: Digest::ZERO,
        policy_digest: Digest::ZERO,
        admission: None,
    };
    genesis(DevParties {
        organism_name: "test".parse().expect("a name"),
        created_at: 1,
        nonce: Digest::ZERO,
        root: key(50),
        nodes: Vec::new(),
        verifiers: (1..=4).map(verifier).collect(),
        sentinel: pinned("sentinel", 51),
        actuator: pinned("actuator", 52),
        subjects: Vec::new(),
        repository: "repo".parse().expect("a name"),
        human_keys: Vec::new(),
    })
}

fn terms_and_seat() -> (BallotRules, OwnSeat) {
    let rules = BallotRules::of_genesis(&genesis()).expect("four verifiers");
    let seat = OwnSeat::find(&rules, SigningKey::from_seed([1; 32])).expect("a seat");
    (rules, seat)
}

fn start(stored: &StartupState) -> Result<u64, StartFault> {
    let (rules, seat) = terms_and_seat();
    start_under(rules, seat, stored)
}

fn start_under(rules: BallotRules, seat: OwnSeat, stored: &StartupState) -> Result<u64, StartFault> {
    Verifier::start(rules, seat, None, stored).map(|(v, effects)| {
        let [VerifierEffect::Persist(rows)] = &effects[..] else {
            panic!("the only effect of a start must store the boot number");
        };
        assert!(matches!(&rows[..], [Row::Boot(b)] if b.boot_number == v.boot_number()));
        v.boot_number()
    })
}

/// A verifier starts only from a store that has forgotten nothing.
#[test]
fn the_start_table() {
    let (rules, seat) = terms_and_seat();
    let boot = |boot_number, key_epoch| {
        Some(BootRecord {
            organism_id: rules.scope().organism_id,
            verifier_id: seat.verifier_id.clone(),
            boot_number,
            key_epoch: KeyEpoch(key_epoch),
        })
    };
    let rolled_back = |stored, remembered| Err(StartFault::RolledBack { stored, remembered });
    let cases = [
        // boot record, share epoch, boot number that others remember, expected boot number or fault
        (None, 0, None, Ok(1)),
        (None, 1, None, Err(StartFault::KeyWithoutState)),
        (None, 0, Some(1), rolled_back(0, 1)),
        (None, 1, Some(1), rolled_back(0, 1)),
        (boot(1, 0), 0, None, Ok(2)),
        (boot(4, 1), 1, None, Ok(5)),
        (boot(4, 1), 1, Some(4), Ok(5)),
        (boot(4, 1), 1, Some(3), Ok(5)),
        (boot(4, 1), 1, Some(5), rolled_back(4, 5)),
        (boot(4, 0), 1, None, Err(StartFault::StateOlderThanKey)),
        (boot(4, 1), 2, None, Err(StartFault::StateOlderThanKey)),
        (boot(4, 1), 0, None, Err(StartFault::ShareMissing)),
    ];
    for (boot, share_epoch, remembered_boot_number, expected) in cases {
        let stored =
            StartupState { boot, share_epoch: KeyEpoch(share_epoch), remembered_boot_number, was_rolled_back: false };
        assert_eq!(start(&stored), expected, "{stored:?}");
        let proven = StartupState { was_rolled_back: true, ..stored };
        assert_eq!(start(&proven), Err(StartFault::WasRolledBack));
    }
}

#[test]
fn boots_go_on_after_the_numbers_of_a_lost_journal() {
    let mut known = GovernanceInForce::of_genesis(&genesis());
    known.scope.organism_epoch = 1_001;
    let rules = BallotRules::in_force(&known).expect("four verifiers");
    let (_, seat) = terms_and_seat();
    for (boot_number, next) in [(4, 1_001), (1_000, 1_001), (1_001, 1_002)] {
        let boot = BootRecord {
            organism_id: rules.scope().organism_id,
            verifier_id: seat.verifier_id.clone(),
            boot_number,
            key_epoch: KeyEpoch(0),
        };
        let stored = StartupState { boot: Some(boot), ..StartupState::default() };
        assert_eq!(start_under(rules.clone(), seat.clone(), &stored), Ok(next));
    }
}

#[test]
fn refuses_the_store_of_another_organism_or_verifier() {
    let (rules, seat) = terms_and_seat();
    let own = BootRecord {
        organism_id: rules.scope().organism_id,
        verifier_id: seat.verifier_id,
        boot_number: 1,
        key_epoch: KeyEpoch(0),
    };
    let mut other_organism = own.clone();
    other_organism.organism_id = OrganismId(Digest::ZERO);
    let mut other_verifier = own;
    other_verifier.verifier_id = "v2".parse().expect("a name");
    for boot in [other_organism, other_verifier] {
        let stored = StartupState { boot: Some(boot), ..StartupState::default() };
        assert_eq!(start(&stored), Err(StartFault::OtherOwner));
    }
}

#[test]
fn every_refusal_has_a_code() {
    let all = [
        BallotRefusal::WrongVariant,
        BallotRefusal::SelfAuthorization,
        BallotRefusal::Expired,
        BallotRefusal::StaleRoster,
        BallotRefusal::UnknownIntent,
        BallotRefusal::BadSealList,
        BallotRefusal::AlreadySpent,
        BallotRefusal::NotApproved,
        BallotRefusal::SentinelRequired,
        BallotRefusal::BadSignature,
        BallotRefusal::BadPackage,
    ];
    for refused in all {
        assert!(!refused.refusal().code().is_empty(), "{refused}");
    }
    assert_eq!(BallotRefusal::Tally(TallyFault::InsufficientIndependence).refusal(), Refusal::InsufficientIndependence);
}
