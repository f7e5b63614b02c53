//! Tests the gardener's counts, and the fresh notes for workers.

use redlatch_brain_model::{Extraction, ExtractionOutcome, Extractor};

use super::*;

fn counts(world: &World) -> [Option<u32>; 3] {
    world.ask("bob", json!({ "garden": {} })).unwrap().garden.unwrap().counts().map(|it| it.1)
}

#[test]
fn the_gardener_counts_only_what_every_caller_may_read() {
    let mut world = World::new();
    world.organism.missions = vec![mission("m1", "bob")];
    world.note("ann", "doubles", "src/retry.py:pause");
    world.note("ann", "five tries", "src/retry.py:give_up");
    world.note("ann", "seven", "secret/keys.py");
    world.note("bob", "only for the mission", "src/retry.py:pause");
    assert_eq!(counts(&world), [Some(0), Some(1), Some(0)]);

    world.commit(&[
        ("src/retry.py", &RETRY.replace('2', "3")),
        ("secret/keys.py", "KEY = 8\n"),
        ("plan.md", "# Plan\n"),
    ]);
    world.organism.blocks = vec![Block { name: "app".to_owned(), paths: vec!["src".to_owned()] }];
    assert_eq!(counts(&world), [Some(2), Some(0), Some(1)]);
    world.serve(without_secrets());
    assert_eq!(counts(&world), [Some(1), Some(0), Some(0)]);
    world.organism = OrganismFacts::default();
    assert_eq!(counts(&world)[2], None, "a clone without blocks cannot know their drift");
}

#[test]
fn an_unread_document_or_a_shallow_clone_never_has_zero_broken_citations() {
    struct Crashing;
    impl Extractor for Crashing {
        fn provider(&self, path: &str) -> &'static str {
            InProcessExtractor.provider(path)
        }
        fn extract(&self, _: &str, _: &[u8]) -> std::io::Result<Extraction> {
            Ok(Extraction::empty(ExtractionOutcome::Failed, "it has crashed"))
        }
    }
    let mut world = World::new();
    let (commit, paths) = (world.repository.resolve("HEAD").unwrap(), &PermittedPaths::all());
    let plan =
        IngestPlan { commit, paths, previous: None, extractor: &Crashing, progress: &|_| ControlFlow::Continue(()) };
    world.snapshot = ingest(&world.repository, &plan).unwrap().snapshot;
    assert_eq!(counts(&world)[1], None);

    std::fs::write(world.folder.path().join(".git/shallow"), world.git(&["rev-parse", "HEAD"])).unwrap();
    world.repository = IndexedRepository::open(world.folder.path()).unwrap();
    world.commit(&[("plan.md", "# Plan\n")]);
    assert_eq!(counts(&world)[1], None);
}

#[test]
fn a_worker_gets_only_fresh_notes_on_its_paths_and_those_of_its_task_first() {
    let mut world = World::new();
    world.note("ann", "five tries", "src/retry.py:give_up");
    world.note("ann", "doubles", "src/retry.py:pause");
    world.note("ann", "one page", "src/client.py");
    world.note("ann", "seven", "secret/keys.py");
    world.commit(&[("src/retry.py", &RETRY.replace('2', "3"))]);
    let answer = world.ask("bob", json!({ "fresh_notes": { "paths": ["src"], "task": "give_up" } })).unwrap();
    assert_eq!(states(&answer), [("five tries", RecordState::Fresh), ("one page", RecordState::Fresh)]);
    world.serve(without_secrets());
    assert_eq!(world.ask("bob", json!({ "fresh_notes": {} })).unwrap().records.len(), 2);
}
