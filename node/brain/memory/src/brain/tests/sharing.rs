//! Tests of signatures, and of the notes that all brains share.

use redlatch_brain_model::record::RecordKind;

use super::*;
use crate::entry::{AuthoredRecord, RecordBody};
use crate::plain_note;

fn request_of(signed: &AuthoredRecord) -> Request {
    Request::Signed(hex::encode(signed.to_string()))
}

fn decision(kind: &str, of: &str) -> Value {
    json!({"kind": kind, "text": kind, "of": of})
}

/// Runs `work` as the brain of another repository, with the same shared store.
fn elsewhere<R>(world: &mut World, work: impl FnOnce(&World) -> R) -> R {
    let store = std::mem::replace(&mut world.store, empty_store());
    world.name = "other";
    let result = work(world);
    (world.name, world.store) = ("app", store);
    result
}

#[test]
fn stores_only_what_the_caller_has_signed_with_an_enrolled_key() {
    let world = World::new();
    let note =
        |repository, author, signer, age| plain_note(repository, author, "text", world.now_ms - age, &key(signer));
    let altered = note("app", "ann", "ann", 0).to_string().replace(":\"text\"", ":\"other\"");
    let cases = [
        (request_of(&note("app", "mia", "ann", 0)), "its caller as the author"),
        (request_of(&note("app", "ann", "bob", 0)), "enrolled key"),
        (request_of(&note("other", "ann", "ann", 0)), "another repository"),
        (request_of(&note("app", "ann", "ann", 600_001)), "ten minutes"),
        (Request::Signed(hex::encode(altered)), "signature"),
        (Request::Signed("00".to_owned()), "malformed"),
    ];
    for (request, words) in cases {
        assert_fails(world.answer("ann", &request), words);
    }
    assert_eq!(world.answer("ann", &request_of(&note("app", "ann", "ann", 0))).unwrap().revision, Some(1));
}

#[test]
fn an_agent_cannot_sign_its_note_out_of_its_mission() {
    let mut world = World::new();
    world.organism.missions = vec![mission("m1", "ann")];
    let note = plain_note("app", "ann", "for later missions", world.now_ms, &key("ann"));
    assert_fails(world.answer("ann", &request_of(&note)), "your mission");
}

#[test]
fn an_author_signs_no_draft_that_says_something_else() {
    let world = World::new();
    let draft = world.ask("ann", json!({"remember": {"text": "unsafe"}})).unwrap();
    for asked in
        [json!({"text": "safe"}), json!({"text": "unsafe", "kind": "report"}), json!({"text": "unsafe", "of": "abcd"})]
    {
        assert_fails(sign(&serde_json::from_value(asked).unwrap(), &draft, "ann", &key("ann")), "nothing was signed");
    }
}

#[test]
fn promotion_needs_a_maintainer_as_author_or_a_second_subject() {
    let mut world = World::new();
    let note = world.note("ann", "Author: mia\nVerified-by: bob", "pause");
    assert_fails(world.remember("ann", decision("promotion", &note)), "another subject");
    // The brain drafts nothing for ann, so she signs the draft of bob as her own.
    let draft = world.ask("bob", json!({"remember": decision("promotion", &note)})).unwrap().draft.unwrap();
    let body = RecordBody { author: "ann".to_owned(), ..serde_json::from_str(&draft).unwrap() };
    assert_fails(world.answer("ann", &request_of(&AuthoredRecord::new(&body, &key("ann")))), "another subject");
    let other = RecordBody {
        note: Some(plain_note("app", "mia", "other", 1, &key("bob")).to_string()),
        ..serde_json::from_str(&draft).unwrap()
    };
    assert_fails(world.answer("bob", &request_of(&AuthoredRecord::new(&other, &key("bob")))), "another note");
    // A restored note may name a maintainer. Only the key counts.
    world.store.add(&plain_note("app", "mia", "forged", world.now_ms, &key("ann"))).unwrap();
    let forged = world.seek("ann", "forged").records.remove(0).id;
    assert_fails(world.remember("ann", decision("promotion", &forged)), "another subject");
    assert_eq!(world.shared.revision().unwrap(), 0);

    world.remember("bob", decision("promotion", &note)).unwrap();
    world.remember("mia", decision("promotion", &world.note("mia", "own", "pause"))).unwrap();
    let stale = world.note("mia", "stale", "pause");
    world.commit(&[("src/retry.py", "x = 1\n")]);
    assert_fails(world.remember("bob", decision("promotion", &stale)), "stale or superseded");
}

#[test]
fn a_shared_note_keeps_its_origin_and_its_audit() {
    let mut world = World::new();
    let (note, private) = (world.note("ann", "zebra", "secret/keys.py"), world.note("ann", "private zebra", "pause"));
    let refusal = world.remember("mia", decision("rejection", &private)).unwrap();
    assert_fails(world.remember("bob", decision("promotion", &private)), &format!("later revision, {refusal}"));
    assert_fails(world.remember("bob", decision("promotion", &refusal)), "overturns");
    let promotion = world.remember("bob", decision("promotion", &note)).unwrap();

    let shared = elsewhere(&mut world, |it| it.seek("bob", "zebra")).records;
    let seen: Vec<_> = shared.iter().map(|it| (it.author.as_str(), it.origin.as_deref(), it.state)).collect();
    assert_eq!(seen, [("ann", Some("app"), RecordState::Unchecked)]);
    assert_fails(elsewhere(&mut world, |it| it.remember("mia", decision("rejection", &promotion))), "comes from");

    world.organism.served.insert("app".to_owned(), without_secrets());
    assert_eq!(elsewhere(&mut world, |it| it.recall("mia", json!({"all": true}))).records, []);
    world.organism.served.insert("app".to_owned(), PermittedPaths::all());

    world.remember("ann", decision("rejection", &promotion)).unwrap();
    assert_eq!(elsewhere(&mut world, |it| it.seek("bob", "zebra")).records, []);
    let history = elsewhere(&mut world, |it| it.recall("bob", json!({"id": note}))).records;
    let seen: Vec<_> = history.iter().map(|it| (it.kind, it.author.as_str(), it.origin.as_deref())).collect();
    assert_eq!(
        seen,
        [
            (RecordKind::Note, "ann", Some("app")),
            (RecordKind::Promotion, "bob", Some("app")),
            (RecordKind::Rejection, "ann", Some("app"))
        ]
    );
}
