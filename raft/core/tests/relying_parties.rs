//! A constitution lists relying parties, and each approval key counts for one of them only.

use redlatch_journal::admit::SignedApproval;
use redlatch_journal::check_approval;
use redlatch_journal::development::{BROWSER_ORIGIN, WEBAUTHN_ORIGIN, WEBAUTHN_RP_ID};
use redlatch_types::limits::LATEST_LEVEL;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

/// Number of the credential that Bob has made in a browser.
const BROWSER: u8 = 70;

/// Bob's key for the relying party of browsers.
fn browser_key() -> EnrolledKey {
    EnrolledKey { relying_party: Some(Text::lossy(WEBAUTHN_RP_ID)), ..human_key("bob", BROWSER) }
}

fn key_change(payload: KeyPayload) -> ActionPayload {
    ActionPayload::KeyChange(Box::new(payload))
}

fn relying_party(rp_id: &str, origins: &[&str]) -> PasskeySite {
    PasskeySite { rp_id: Text::lossy(rp_id), origins: origins.iter().map(|it| Text::lossy(it)).collect() }
}

#[test]
fn judges_an_assertion_by_the_relying_party_of_its_key() {
    let mut world = World::new();
    world.make_change(key_change(KeyPayload::Enrol(browser_key())));
    let digest = world.freeze_revocation("other");
    let challenge = world.challenge(digest, &bob());
    let browser = || Person { name: "bob", client_key: BROWSER, authenticator: authenticator(BROWSER) };
    let accepted = Ok((digest, id("bob")));
    let refused = Err(Refusal::BadAssertion);
    for (mut person, rp_id, origin, expected) in [
        (browser(), WEBAUTHN_RP_ID, BROWSER_ORIGIN, &accepted),
        (browser(), WEBAUTHN_RP_ID, WEBAUTHN_ORIGIN, &refused),
        (browser(), "elsewhere.test", BROWSER_ORIGIN, &refused),
        (browser(), WEBAUTHN_RP_ID, "http://localhost:7481", &refused),
        (bob(), WEBAUTHN_RP_ID, WEBAUTHN_ORIGIN, &accepted),
        (bob(), WEBAUTHN_RP_ID, BROWSER_ORIGIN, &refused),
    ] {
        let approval = world.approve_at(challenge, &mut person, rp_id, origin);
        let approval = SignedApproval::check(approval).expect("the signature must be valid");
        let checked = check_approval(&world.state.authority, &approval).map(|it| (it.intent, it.person));
        assert_eq!(checked, *expected, "{rp_id} at {origin}");
    }
}

#[test]
fn removes_a_relying_party_only_if_enough_persons_have_keys_for_the_others() {
    let mut world = World::new();
    let without_first = |world: &World| world.amendment(|c| c.webauthn_origins.clear());
    let without_listed = |world: &World| world.amendment(|c| c.relying_parties.clear());
    let change = without_first(&world);
    assert_eq!(world.refused_change(change), Refusal::KernelFloor);
    world.make_change(key_change(KeyPayload::Enrol(browser_key())));
    // The first relying party keeps its name, because its keys name none.
    let renamed = world.amendment(|c| c.webauthn_rp_id = Text::lossy("elsewhere.test"));
    assert_eq!(world.refused_change(renamed), Refusal::KernelFloor);
    let change = without_first(&world);
    world.make_change(change);
    let change = without_listed(&world);
    assert_eq!(world.refused_change(change), Refusal::KernelFloor);
    let change = key_change(KeyPayload::Revoke(browser_key().id()));
    assert_eq!(world.refused_change(change), Refusal::KernelFloor);
    // The key would belong to a relying party without origins.
    let change = key_change(KeyPayload::Enrol(human_key("alice", 71)));
    assert_eq!(world.refused_change(change), Refusal::KernelFloor);
}

#[test]
fn an_amendment_adds_sound_relying_parties_only() {
    let mut world = World::new();
    let listed = relying_party("localhost", &["https://localhost"]);
    let unsound = [
        relying_party("ops.test", &[]),
        relying_party("ops.test", &["http://ops.test"]),
        relying_party("ops.test", &["https://elsewhere.test"]),
        relying_party("https://ops.test", &["https://ops.test"]),
        listed,
    ];
    for party in unsound {
        let change = world.amendment(|c| c.relying_parties.push(party.clone()));
        let refusal = world.refused_change(change);
        assert_eq!(refusal, Refusal::KernelFloor, "{party:?}");
    }
    let origin = Text::lossy("http://elsewhere.test");
    let change = world.amendment(|c| c.webauthn_origins.push(origin));
    assert_eq!(world.refused_change(change), Refusal::KernelFloor);
    let sound = relying_party("ops.test", &["https://ops.test", "https://console.ops.test:8443"]);
    let change = world.amendment(|c| c.relying_parties.push(sound.clone()));
    world.make_change(change);
    assert!(world.governance().constitution.relying_parties.contains(&sound));
    let unlisted = EnrolledKey { relying_party: Some(Text::lossy("elsewhere.test")), ..browser_key() };
    let change = key_change(KeyPayload::Enrol(unlisted));
    assert_eq!(world.refused_change(change), Refusal::KernelFloor);
}

/// Each person runs the console on their own computer, also in production.
#[test]
fn a_production_organism_can_list_the_address_of_the_console() {
    let with_origin = |origin: &str| {
        let mut genesis = production_genesis();
        let origins = &mut genesis.constitution.webauthn_origins;
        origins.push(Text::lossy(origin));
        for receipt in &mut genesis.activations {
            receipt.target_constitution_digest = genesis.constitution.digest();
        }
        seal_genesis(&genesis)
    };
    let refusal = World::before_genesis().refused(with_origin("http://localhost"));
    assert_eq!(refusal, Refusal::BadGenesis);
    World::before_genesis().ok(with_origin(BROWSER_ORIGIN));
}

#[test]
fn a_development_genesis_lists_the_browser_as_a_relying_party() {
    let record = development_genesis();
    let browser = relying_party(WEBAUTHN_RP_ID, &[BROWSER_ORIGIN]);
    assert_eq!(record.constitution.relying_parties, [browser]);
    World::before_genesis().ok(seal_genesis(&record));
}

const SERVED_SITE: &str = "ci.test";
const SERVED_ORIGIN: &str = "https://ci.test";

/// A world in which Bob also has a passkey of a served console.
fn world_with_phone() -> World {
    let mut world = World::new();
    let change = world.amendment(|c| c.relying_parties.push(relying_party(SERVED_SITE, &[SERVED_ORIGIN])));
    world.make_change(change);
    let key = EnrolledKey { relying_party: Some(Text::lossy(SERVED_SITE)), ..browser_key() };
    world.make_change(key_change(KeyPayload::Enrol(key)));
    world
}

fn approve_on_phone(world: &mut World, digest: IntentDigest) -> Result<(), Refusal> {
    let challenge = world.challenge(digest, &bob());
    let mut phone = Person { name: "bob", client_key: BROWSER, authenticator: authenticator(BROWSER) };
    let approval = world.approve_at(challenge, &mut phone, SERVED_SITE, SERVED_ORIGIN);
    check_approval(&world.state.authority, &SignedApproval::check(approval).expect("a valid signature")).map(drop)
}

#[test]
fn a_served_passkey_decides_a_landing_and_no_change_of_the_organism() {
    let mut world = world_with_phone();
    let proposal = ActionProposal {
        applicable_grant_id: None,
        asks_persons: Some(true),
        ..world.proposal("agent", MAIN, NO_COMMIT, 1)
    };
    world.make_change(revoke(&world, "agent"));
    let command = world.freeze_command(AGENT, "agent", &proposal);
    let landing = world.freeze(command);
    assert_eq!(approve_on_phone(&mut world, landing), Ok(()));
    let change = world.freeze_revocation("other");
    assert_eq!(approve_on_phone(&mut world, change), Err(Refusal::ApproverExcluded));
}

#[test]
fn a_served_passkey_decides_only_landings_and_calls_by_default() {
    let Genesis { constitution, kernel, .. } = development_genesis();
    let site = Some(Text::lossy(SERVED_SITE));
    let key = EnrolledKey { relying_party: site, scopes: ActionClass::ALL.to_vec(), ..browser_key() };
    let mut classes = key.scopes.clone();
    classes.retain(|it| constitution.lets_decide(&key, *it, &kernel, LATEST_LEVEL));
    assert_eq!(classes, [ActionClass::Land, ActionClass::ExternalEffect]);
}

#[test]
fn a_served_passkey_resets_only_if_the_root_allows_it() {
    for (is_allowed, expected) in [(false, Err(Refusal::ApproverExcluded)), (true, Ok(()))] {
        let mut world = world_with_phone();
        let mut act = next_root_act(&world);
        act.kernel.set_allowance(RootAllowance::ServedPasskeys, is_allowed);
        world.ok(sealed_root_act(&world, &act, ROOT));
        let digest = world.freeze_change(reset(&[1]));
        assert_eq!(approve_on_phone(&mut world, digest), expected);
    }
}

#[test]
fn refuses_to_leave_only_served_passkeys_that_cannot_govern() {
    let mut world = world_with_phone();
    let change = world.amendment(|c| c.webauthn_origins.clear());
    assert_eq!(world.refused_change(change), Refusal::KernelFloor);
}

#[test]
fn a_founding_allows_served_passkeys_only_if_too_few_persons_have_others() {
    let phone = EnrolledKey { relying_party: Some(Text::lossy(SERVED_SITE)), ..human_key("alice", 71) };
    let keys = [browser_key(), phone];
    assert_eq!([1, 2].map(|it| redlatch_journal::founding::needs_served_passkeys(&keys, it)), [false, true]);
}
