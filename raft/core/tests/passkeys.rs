//! Passkeys as browsers and authenticators make them. They count from [`APPROVAL_LEVEL`] on. Below
//! that level the journal refuses what earlier builds refuse, so that all builds write the same
//! leaves.

use redlatch_journal::development::{WEBAUTHN_RP_ID, genesis_at};
use redlatch_journal::explain_answer;
use redlatch_journal::webauthn::{AssertionRefused, CredentialKey};
use redlatch_types::event::Acceptance;
use redlatch_types::limits::LATEST_LEVEL;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

/// Position of the flags in authenticator data.
const FLAGS: usize = 32;

/// Parts of authenticator data that count for nothing: reserved flags, and bytes after the fixed
/// part.
const IGNORED: [fn(&mut Vec<u8>); 4] = [
    |data| data[FLAGS] |= 0x02,
    |data| data[FLAGS] |= 0x20,
    |data| {
        data[FLAGS] |= 0x80;
        data.push(0xff);
    },
    |data| data.push(0x00),
];

/// The approval with other authenticator data, signed again.
fn signed_again(approval: &HumanApproval, person: &Person, edit: fn(&mut Vec<u8>)) -> HumanApproval {
    let mut data = approval.authenticator_data.0.clone();
    edit(&mut data);
    let client_data = approval.client_data_json.0.clone();
    let answer = person.authenticator.sign(data, client_data);
    HumanApproval {
        user_presence_flags: answer.authenticator_data[FLAGS],
        authenticator_data: Bytes(answer.authenticator_data),
        signature: Bytes(answer.signature),
        ..approval.clone()
    }
}

/// The person's approval of a new intent.
fn new_approval(world: &mut World, person: &mut Person) -> (IntentDigest, HumanApproval) {
    let intent = world.freeze_revocation("other");
    let challenge = world.challenge(intent, person);
    (intent, world.approve(challenge, person))
}

/// Another key of Bob, of the longest kind: RS256 with 4096 bits.
fn rs256_key() -> EnrolledKey {
    let key = CredentialKey::rs256(&[0xff; 512]).expect("the modulus must be valid");
    EnrolledKey { public_key: Bytes(key.to_cose()), ..human_key("bob", 70) }
}

fn enrol(key: EnrolledKey) -> ActionPayload {
    ActionPayload::KeyChange(Box::new(KeyPayload::Enrol(key)))
}

#[test]
fn ignores_reserved_flags_and_extensions() {
    let mut world = World::new();
    let mut alice = alice();
    for edit in IGNORED {
        let (intent, approval) = new_approval(&mut world, &mut alice);
        let approval = signed_again(&approval, &alice, edit);
        let recorded = world.ok(record(&approval));
        assert_eq!(recorded, Acceptance::ApprovalRecorded(intent));
    }
}

#[test]
fn enrols_rs256_keys() {
    let mut world = World::new();
    world.make_change(enrol(rs256_key()));
    assert!(world.governance().human_keys.contains_key(&rs256_key().id()));

    let mut parties = parties();
    parties.human_keys.push(rs256_key());
    World::before_genesis().ok(seal_genesis(&genesis_at(parties, LATEST_LEVEL)));
}

#[test]
pub(super) fn judges_the_class_of_a_new_key_by_its_backup_flag() {
    use AttestationClass::{Hardware, Platform, Software};
    let mut world = World::new();
    for (class, backup_eligible, fits) in [
        (Hardware, false, true),
        (Hardware, true, false),
        (Platform, false, false),
        (Platform, true, true),
        (Software, false, true),
    ] {
        let key = EnrolledKey { attestation_class: class, backup_eligible, ..human_key("bob", 70) };
        let proposal = world.change(enrol(key));
        let command = world.freeze_command(GOVERNOR, "governor", &proposal);
        let refusal = world.apply(command).reply.err();
        assert_eq!(refusal, (!fits).then_some(Refusal::KernelFloor), "{class}");
    }
}

/// A key from below level 7 may have a class that does not fit its flag.
#[test]
fn tells_people_where_a_key_can_be_by_its_backup_flag() {
    use AttestationClass::{Hardware, Platform, Software};
    for (class, backup_eligible, expected) in [
        (Hardware, false, "device-bound"),
        (Hardware, true, "synced"),
        (Platform, false, "device-bound"),
        (Platform, true, "synced"),
        (Software, false, "file"),
    ] {
        let key = EnrolledKey { attestation_class: class, backup_eligible, ..human_key("bob", 70) };
        assert_eq!(key.location(), expected);
    }
}

#[test]
fn explains_exactly_why_an_assertion_does_not_count() {
    let mut world = World::new();
    let mut alice = alice();
    let (_, earlier) = new_approval(&mut world, &mut alice);
    let (_, later) = new_approval(&mut world, &mut alice);
    let elsewhere = "https://example.org";
    let at_elsewhere = world.approve_at(later.challenge_id, &mut alice, WEBAUTHN_RP_ID, elsewhere);
    let copied = signed_again(&later, &alice, |data| data[FLAGS] |= 0x08);
    let unsigned = HumanApproval { signature: Bytes(Vec::new()), ..later.clone() };
    for (approval, expected) in [
        (&later, None),
        (&at_elsewhere, Some(AssertionRefused::WrongOrigin)),
        (&copied, Some(AssertionRefused::EligibilityChanged)),
        (&unsigned, Some(AssertionRefused::SignatureMalformed)),
    ] {
        let explained = explain_answer(&world.state.authority, approval, None);
        assert_eq!(explained, expected);
    }
    world.ok(record(&later));
    let explained = explain_answer(&world.state.authority, &earlier, None);
    assert_eq!(explained, Some(AssertionRefused::CounterNotGreater));
}
