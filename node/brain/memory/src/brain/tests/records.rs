//! Tests of the records of one repository.

use redlatch_brain_model::record::RecordState::{Expired, Fresh, Open, Settled, Stale, Superseded};
use redlatch_brain_model::{Confidence, LimitKind};

use super::*;
use crate::LocalBrain;

#[test]
fn a_note_goes_stale_when_its_content_changes_and_not_when_it_moves() {
    let mut world = World::new();
    let ids = ["src/retry.py:pause", "src/retry.py:2-3", "src/retry.py"].map(|on| world.note("ann", on, on));
    let now = |world: &World| ids.clone().map(|id| world.record(&id)).map(|it| (it.state, it.anchors[0].to_string()));
    let at = |state, anchor: &str| (state, anchor.to_owned());

    world.commit(&[("src/retry.py", &format!("\u{feff}{}", RETRY.replace('\n', "\r\n")))]);
    assert_eq!(now(&world).map(|it| it.0), [Fresh; 3]);
    world.commit(&[("src/retry.py", &format!("import os\n\n\n{RETRY}"))]);
    assert_eq!(
        now(&world),
        [at(Fresh, "src/retry.py:4-6"), at(Fresh, "src/retry.py:5-6"), at(Stale, "src/retry.py:1-7")]
    );
    world.commit(&[("src/retry.py", &RETRY.replace("** attempt\n", "** attempt\n    unreachable()\n"))]);
    assert_eq!(now(&world).map(|it| it.0), [Stale, Fresh, Stale]);
    world.commit(&[("src/retry.py", &RETRY.replace("= 2", "= 3"))]);
    assert_eq!(now(&world).map(|it| it.0), [Stale; 3]);
    assert!(world.record(&ids[0]).changed[0].starts_with("src/retry.py:pause has changed"));

    world.git(&["mv", "src/retry.py", "src/backoff.py"]);
    world.commit(&[("src/backoff.py", RETRY)]);
    assert_eq!(now(&world)[2], at(Fresh, "src/backoff.py:1-7"));
    assert_eq!(world.ask("bob", json!({"impact": {"target": "src/backoff.py"}})).unwrap().records.len(), 3);
    world.commit(&[("src/backoff.py", &format!("import os\n\n\n{RETRY}"))]);
    assert_eq!(now(&world)[0], at(Fresh, "src/backoff.py:4-6"));
    assert!(world.record(&ids[2]).changed[0].contains("is gone"));
}

#[test]
fn a_later_note_supersedes_the_expected_revision_and_both_remain() {
    let mut world = World::new();
    let first = world.note("ann", "doubles", "pause");
    world.commit(&[("src/retry.py", &RETRY.replace("= 2", "= 3"))]);
    let rival = world.signed("ann", json!({"text": "grows", "of": first})).unwrap();
    let update = world.signed("bob", json!({"text": "triples", "of": first[..6].to_uppercase() + "…"})).unwrap();
    let stored = world.answer("bob", &update).unwrap();
    assert_eq!((stored.revision, stored.records[0].anchors.len()), (Some(2), 1));
    assert_fails(world.answer("ann", &rival), &format!("later revision, {}", stored.records[0].id));

    world.now_ms += 3_600_000;
    assert_eq!(world.answer("bob", &update).unwrap().revision, Some(2), "a repeat changes nothing");
    assert_eq!(states(&world.seek("ann", "pause")), [("triples", Fresh)]);
    assert_eq!(states(&world.recall("ann", json!({"id": first}))), [("doubles", Superseded), ("triples", Fresh)]);
}

#[test]
fn every_query_shows_the_notes_about_its_files_or_words() {
    let world = World::new();
    let text = "The upstream throttles bursts";
    world.note("ann", text, "src/retry.py:give_up");
    world.note("ann", "unrelated", "secret/keys.py");
    let context = |budget| json!({"context": {"anchors": ["src/retry.py"], "budget": budget}});
    let queries = [
        json!({"seek": {"words": "give_up"}}),
        json!({"impact": {"target": "src/retry.py"}}),
        json!({"north": {"task": "change give_up"}}),
        context(1_000),
    ];
    for query in queries {
        assert_eq!(states(&world.ask("bob", query.clone()).unwrap()), [(text, Fresh)], "{query}");
    }
    let by_words = world.seek("bob", "throttled burst");
    assert_eq!((by_words.verdict, by_words.records.len()), (Confidence::Verify, 1));
    assert_eq!(world.seek("bob", "the zebra").records, []);
    let tight = world.ask("bob", context(RETRY.len())).unwrap();
    assert!(tight.records.is_empty() && tight.limits.iter().any(|it| it.kind == LimitKind::Truncated));
}

#[test]
fn records_outside_the_served_paths_are_never_shown() {
    let mut world = World::new();
    let note = world.note("mia", "zebra", "secret/keys.py");
    let report = world.remember("ann", json!({"kind": "report", "text": "zebra", "on": ["secret/keys.py"]})).unwrap();
    for record in [
        json!({"kind": "promotion", "of": note}),
        json!({"kind": "reply", "text": "zebra", "of": report}),
        json!({"kind": "lock", "on": ["secret"]}),
        json!({"kind": "perspective", "query": "impact", "text": "secret/keys.py"}),
    ] {
        world.remember("mia", record).unwrap();
    }
    let late = world.signed("ann", json!({"text": "late", "on": ["secret/keys.py"]})).unwrap();
    assert_eq!(world.recall("mia", json!({"all": true})).records.len(), 6);

    world.serve(without_secrets());
    assert_eq!(world.recall("mia", json!({"all": true})).records, []);
    assert_eq!(world.seek("mia", "zebra").records, []);
    assert_fails(world.ask("mia", json!({"recall": {"id": note}})), "no record");
    assert_fails(world.answer("ann", &late), "outside the served paths");
    assert_fails(world.remember("ann", json!({"kind": "lock", "on": ["secret"]})), "outside the served paths");
}

#[test]
fn only_the_carry_forward_outlives_a_mission() {
    let mut world = World::new();
    world.organism.missions = vec![mission("m1", "ann")];
    let note = world.note("ann", "a guess", "give_up");
    world.remember("ann", json!({"kind": "lock", "text": "busy", "on": ["src"]})).unwrap();
    assert_eq!(states(&world.north("ann")), [("busy", Fresh), ("a guess", Fresh)]);
    assert_eq!(world.north("ann").mission.as_deref(), Some("m1: step 1 of 2"));
    assert_eq!(states(&world.north("bob")), [("busy", Fresh)]);
    assert_fails(world.remember("ann", json!({"kind": "promotion", "of": note})), "cannot be shared");

    let ended = BrainMission {
        ended_at: Some(world.now_ms),
        carry_forward: vec!["jitter matters".to_owned()],
        ..mission("m1", "ann")
    };
    world.organism.missions = vec![ended, mission("m2", "ann")];
    for answer in [world.north("ann"), world.seek("bob", "jitter"), world.recall("ann", json!({}))] {
        assert_eq!(states(&answer), [("jitter matters", Fresh)]);
    }
    assert_fails(world.ask("ann", json!({"recall": {"id": note}})), "no record");
    assert_eq!(world.record(&note).state, Expired, "a maintainer can still read it");
}

#[test]
fn a_report_is_open_until_a_reply_and_is_no_evidence() {
    let world = World::new();
    let id = world.remember("ann", json!({"kind": "report", "text": "wrong pause", "on": ["pause"]})).unwrap();
    assert_eq!(states(&world.recall("bob", json!({"kind": "report"}))), [("wrong pause", Open)]);
    assert_eq!(world.seek("bob", "wrong pause").records, []);
    assert_fails(world.remember("bob", json!({"kind": "promotion", "of": id})), "cannot follow it");
    world.remember("bob", json!({"kind": "reply", "text": "fixed", "of": id})).unwrap();
    assert_eq!(world.recall("bob", json!({})).records, []);
    assert_eq!(states(&world.recall("bob", json!({"id": id}))), [("wrong pause", Settled), ("fixed", Fresh)]);
}

#[test]
fn resuming_a_trail_shows_what_has_changed() {
    let mut world = World::new();
    let first = world.remember("ann", json!({"kind": "trail", "text": "one", "on": ["pause"]})).unwrap();
    let last =
        world.remember("ann", json!({"kind": "trail", "text": "two", "on": ["fetch_page"], "of": first})).unwrap();
    world.commit(&[("src/retry.py", &RETRY.replace("= 2", "= 3"))]);
    assert_eq!(states(&world.recall("ann", json!({"kind": "trail"}))), [("two", Fresh)]);
    assert_eq!(states(&world.recall("ann", json!({"id": last}))), [("one", Stale), ("two", Fresh)]);
}

#[test]
fn a_perspective_answers_at_its_commit_within_the_served_paths() {
    let mut world = World::new();
    let save = |text| world.remember("ann", json!({"kind": "perspective", "text": text})).unwrap();
    let (open, secret, before) = (save("give_up"), save("master_key"), world.seek("ann", "give_up"));
    world.commit(&[("src/retry.py", "x = 1\n")]);
    let saved = world.recall("bob", json!({"id": open}));
    assert_eq!((saved.commit, saved.hits), (before.commit, before.hits));
    assert_eq!(world.recall("bob", json!({"id": secret})).hits[0].anchor.path, "secret/keys.py");
    world.serve(without_secrets());
    assert_eq!(world.recall("bob", json!({"id": secret})).hits, []);
}

#[test]
fn a_lock_warns_until_it_expires_or_its_author_releases_it() {
    let mut world = World::new();
    let lock = |on, minutes| json!({"kind": "lock", "text": on, "on": [on], "minutes": minutes});
    let folder = world.remember("ann", lock("./SRC/", 5)).unwrap();
    world.remember("ann", lock("src/retry.py", 2)).unwrap();
    world.remember("ann", lock("src/re", 5)).unwrap();
    let warnings = |world: &World| {
        let queries = [
            json!({"impact": {"target": "pause"}}),
            json!({"prove": {"target": "src/retry.py"}}),
            json!({"north": {"task": "give_up"}}),
        ];
        queries.map(|it| world.ask("bob", it).unwrap().records.len())
    };
    assert_eq!(warnings(&world), [2; 3]);
    world.now_ms += 120_000;
    assert_eq!(warnings(&world), [1; 3]);
    let release = json!({"kind": "lock", "of": folder, "minutes": 0});
    assert_fails(world.remember("bob", release.clone()), "only its author");
    world.remember("ann", release).unwrap();
    assert_eq!(warnings(&world), [0; 3]);
}

#[test]
fn north_shows_the_blocks_and_the_soul() {
    let mut world = World::new();
    let block = |name: &str| Block { name: name.to_owned(), paths: vec![name.to_owned()] };
    world.organism.blocks = vec![block("src"), block("secret")];
    let soul = |path| json!({"kind": "soul", "on": [path]});
    assert_fails(world.remember("ann", soul("HANDOVER.md")), "only a maintainer");
    world.remember("mia", soul("src/client.py")).unwrap();
    world.remember("mia", soul("HANDOVER.md")).unwrap();
    let answer = world.north("ann");
    let shown = answer.soul.unwrap();
    assert_eq!((shown.anchor.path.as_str(), shown.fresh, shown.missing), ("HANDOVER.md", 1, 1));
    assert_eq!(answer.blocks, ["src"]);

    world.git(&["rm", "--quiet", "HANDOVER.md"]);
    world.commit(&[]);
    let answer = world.north("ann");
    assert_eq!((&answer.soul, states(&answer)), (&None, vec![("", Stale)]));
}

#[test]
fn refuses_records_that_are_malformed_or_over_a_limit() {
    let world = World::new();
    let cases = [
        (json!({"text": " \r\n"}), "needs a text"),
        (json!({"text": "x".repeat(8_193)}), "at most 8192"),
        (json!({"text": "x", "on": vec!["pause"; 33]}), "at most 32"),
        (json!({"text": "x", "on": ["nowhere"]}), "no file or symbol"),
        (json!({"text": "x", "minutes": 1}), "has no minutes"),
        (json!({"text": "x", "of": "a"}), "first 4 digits"),
        (json!({"kind": "reply", "text": "x"}), "needs the id"),
        (json!({"kind": "lock", "on": ["../up"]}), "no path inside"),
        (json!({"kind": "lock", "on": ["src"], "minutes": 1_441}), "at most 1440"),
    ];
    for (record, words) in cases {
        assert_fails(world.remember("ann", record), words);
    }
    assert_eq!(world.store.revision().unwrap(), 0);
}

#[test]
fn a_clone_creates_its_store_with_the_first_record_and_shares_it_between_writers() {
    let world = World::new();
    let folder = world.folder.path().join(".git/brain");
    let ask = |request: Value| {
        LocalBrain::new(&folder)
            .answer(world.view(), Some("ann"), &serde_json::from_value(request).unwrap(), 1)
            .unwrap()
    };
    ask(json!({"seek": {"words": "pause"}}));
    ask(json!({"recall": {}}));
    assert!(!folder.exists());

    let (repository, snapshot) = (&world.repository, &world.snapshot);
    std::thread::scope(|scope| {
        for text in ["a", "b", "c", "d"] {
            let (local, request) = (
                LocalBrain::new(&folder),
                serde_json::from_value(json!({"remember": {"text": text, "on": ["pause"]}})).unwrap(),
            );
            scope.spawn(move || {
                local
                    .answer(
                        View { repository, snapshot, generation: 1, extractor: &InProcessExtractor },
                        None,
                        &request,
                        1,
                    )
                    .unwrap()
            });
        }
    });
    assert_eq!(ask(json!({"seek": {"words": "pause"}})).records.len(), 4);

    std::fs::write(folder.join("records/state.redb"), "damaged").unwrap();
    let answer = ask(json!({"seek": {"words": "pause"}}));
    assert!(!answer.hits.is_empty() && answer.limits.iter().any(|it| it.kind == LimitKind::DegradedPersistence));
}
