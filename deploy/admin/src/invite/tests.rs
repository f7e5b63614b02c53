//! Invitations in a folder, and the changes that they lead to.

use redlatch_journal::development::authenticator::SoftAuthenticator;
use redlatch_types::records::{ActionPayload, AdmitPayload, KeyPayload, SubjectPayload, Text};
use redlatch_types::{Canonical, Digest, SigningKey};

use super::*;
use crate::found::{PartyRole, genesis, samples};

const ORIGIN: &str = "https://ops.example";

fn secret_of(link: &str) -> String {
    link.rsplit_once('#').unwrap().1.to_owned()
}

fn create(folder: &Path, role: InvitedRole, name: &str) -> (Invitation, String) {
    let CreatedInvitation { invitation, link } = Invite::new(role, name, folder).create(ORIGIN).unwrap();
    (invitation, secret_of(&link))
}

fn passkey(person: &str, seed: Digest) -> EnrolledKey {
    EnrolledKey {
        app_host_identity: Text::lossy(ORIGIN),
        relying_party: Some(Text::lossy("ops.example")),
        ..SoftAuthenticator::ed_dsa(seed.0, seed.0.to_vec(), 0).enrolled(person.parse().unwrap(), 0).unwrap()
    }
}

#[test]
fn a_link_works_once_in_time_and_only_for_the_invited_party() {
    let folder = tempfile::tempdir().unwrap();
    let store = Invitations::of_console(folder.path());
    let (_, replaced) = create(folder.path(), InvitedRole::Agent, "sam");
    let (invitation, secret) = create(folder.path(), InvitedRole::Agent, "sam");
    let end = invitation.expires_at;
    let keys = |role, name| samples::party(1, role, name).to_json();
    let sam = keys(PartyRole::Agent, "sam");
    for (secret, keys, now, reason) in [
        (&replaced, &sam, 0, "replaced"),
        (&invitation.id, &sam, 0, "replaced"),
        (&secret, &sam, end, "has expired"),
        (&secret, &keys(PartyRole::Operator, "sam"), 0, "no valid keys"),
        (&secret, &keys(PartyRole::Agent, "zoe"), 0, "no valid keys"),
        (&secret, &passkey("sam", Digest::ZERO).to_canonical(), 0, "no valid keys"),
    ] {
        let failure = store.claim(secret, keys, now).unwrap_err();
        assert!(failure.text.contains(reason), "{failure}");
    }
    assert_eq!(store.claim(&secret, &sam, end - 1), Ok(()));
    assert_eq!(store.claim(&secret, &keys(PartyRole::Agent, "sam"), 0), Err(Invitations::already_used()));
    assert_eq!(store.claim(&secret, &sam, end), Ok(()), "a repeat");
    assert!(store.find(&secret, end + 24 * HOUR_MS).is_err());
}

#[test]
fn the_root_can_take_a_passkey_from_a_used_link() {
    let folder = tempfile::tempdir().unwrap();
    let (invitation, secret) = create(folder.path(), InvitedRole::Person, "anna");
    let key = passkey("anna", Digest::ZERO);
    Invitations::of_console(folder.path()).claim(&secret, &key.to_canonical(), 0).unwrap();
    let named_in_the_manual = folder.path().join(format!("invitations/{}.claim", invitation.id));
    assert_eq!(redlatch_client::propose::key_record(&named_in_the_manual), Ok(key));
}

#[test]
fn refuses_an_invitation_without_a_console_a_plain_name_or_an_end() {
    let folder = tempfile::tempdir().unwrap();
    let request = |name, hours| Invite { hours, ..Invite::new(InvitedRole::Person, name, folder.path()) };
    assert!(invite(&request("dora", 1)).unwrap_err().text.contains("cannot find a served console"));
    Invitations::of_console(folder.path()).set_origin(ORIGIN).unwrap();
    assert!(invite(&request("dora", 1)).unwrap().answer.link.starts_with("https://ops.example/join#"));
    for (name, hours) in [("a/b", 1), ("", 1), ("dora", 0), ("dora", u64::MAX)] {
        assert!(invite(&request(name, hours)).is_err(), "{name} {hours}");
    }
}

#[tokio::test]
async fn a_founding_takes_only_confirmed_passkeys_and_keeps_them_for_a_repeat() {
    let folder = tempfile::tempdir().unwrap();
    let store = Invitations::of_console(folder.path());
    let opens_each_link = Reporter::new(move |progress| {
        if let redlatch_client::Progress::Notice(text) = progress
            && text.starts_with("invitation for anna: ")
        {
            store.claim(&secret_of(&text), &passkey("anna", Digest::of(text.as_bytes())).to_canonical(), 0).unwrap();
        }
    });
    let persons: [SubjectId; 1] = ["anna".parse().unwrap()];
    let mut codes = Vec::new();
    let first = first_passkeys(folder.path(), ORIGIN, &persons, &opens_each_link, |_, code| {
        codes.push(code.to_owned());
        Ok(codes.len() == 2)
    });
    let first = first.await.unwrap();
    assert!(first[0].fingerprint() == codes[1] && codes[0] != codes[1]);
    assert_eq!(first_passkeys(folder.path(), ORIGIN, &persons, &opens_each_link, |_, _| Ok(true)).await, Ok(first));
}

fn admitted(change: Result<Option<ActionPayload>, Failure>) -> AdmitPayload {
    let Ok(Some(ActionPayload::SubjectChange(change))) = change else { panic!("{change:?}") };
    let SubjectPayload::Admit(admitted) = *change else { panic!("{change:?}") };
    *admitted
}

#[test]
fn a_new_person_needs_one_change_and_an_enrolled_one_gets_no_second_voice() {
    let folder = tempfile::tempdir().unwrap();
    let [root, key] = [1, 2].map(|it| SigningKey::from_seed([it; 32]).public_key());
    let genesis = genesis::of(&samples::plan(), root, samples::CREATED_AT, Digest::ZERO).unwrap();
    let mut rules = redlatch_client::in_force::InForce::of_genesis(genesis).unwrap();
    let next = |name: &str, rules: &_| {
        let (invitation, _) = create(folder.path(), InvitedRole::Person, name);
        change::of_person(&invitation, &passkey(name, Digest::ZERO), key, rules)
    };
    let dora = admitted(next("dora", &rules));
    assert_eq!(Vec::from_iter(dora.subject.scopes.iter().map(Name::as_str)), ["organism", "shop"]);
    assert_eq!((dora.human_keys.len(), dora.subject.person), (1, None));
    assert!(next("operator", &rules).unwrap_err().text.contains("another party"));
    for named in [&["shop"][..], &["organism", "shop"]] {
        let repositories = named.iter().map(ToString::to_string).collect();
        let invitation = Invitation { repositories, ..create(folder.path(), InvitedRole::Person, "eve").0 };
        let eve = admitted(change::of_person(&invitation, &passkey("eve", Digest::ZERO), key, &rules));
        assert_eq!(Vec::from_iter(eve.subject.scopes.iter().map(Name::as_str)), named);
    }

    let added = passkey("anna", Digest::ZERO);
    assert_eq!(next("anna", &rules), Ok(Some(ActionPayload::KeyChange(Box::new(KeyPayload::Enrol(added.clone()))))));
    rules.human_keys.push(added);
    let client = admitted(next("anna", &rules)).subject;
    assert_eq!([client.subject_id.as_str(), client.person().as_str()], ["anna-phone", "anna"]);
    rules.subjects.push(client);
    assert_eq!(next("anna", &rules), Ok(None));
    assert!(next("anna-phone", &rules).is_err());

    rules.constitution.relying_parties.clear();
    assert!(next("dora", &rules).unwrap_err().text.contains("does not list"));
}
