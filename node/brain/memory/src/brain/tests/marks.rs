//! Tests of proof marks and `apply`, and that nothing else writes.

use std::path::PathBuf;

use redlatch_brain_model::record::ProofMark;

use super::*;
use crate::receive;

impl World {
    /// The patch that writes these files on top of what is staged. The work tree is clean afterwards.
    fn patch(&self, files: &[(&str, &str)]) -> String {
        write(self.folder.path(), files);
        let patch = self.git(&["diff", "--cached", "--find-renames", "--binary"]);
        self.git(&["reset", "--quiet", "--hard"]);
        self.git(&["prune"]);
        patch
    }

    fn edit(&self) -> String {
        self.patch(&[("src/retry.py", &RETRY.replace("= 2", "= 3"))])
    }

    fn prove(&self, target: &str) -> ProofMark {
        self.ask("ann", json!({"prove": {"target": target}})).unwrap().mark.unwrap()
    }

    fn apply(&self, subject: &str, patch: &str) -> Result<BrainAnswer, Error> {
        self.ask(subject, json!({"apply": {"patch": patch, "message": "Wait longer"}}))
    }
}

/// Every file below a folder, with its bytes.
fn contents(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    for path in std::fs::read_dir(folder).unwrap().map(|it| it.unwrap().path()) {
        match path.is_dir() {
            true => all.extend(contents(&path)),
            false => all.extend([(path.clone(), std::fs::read(path).unwrap())]),
        }
    }
    all
}

#[test]
fn m1_i4_a_mark_is_void_after_a_change_of_target_graph_scope_agent_or_time() {
    type Change = fn(&mut World);
    let changes: [(Change, &str, &str); 9] = [
        (|it| it.commit(&[("src/retry.py", &format!("{RETRY}# end\n"))]), "ann", "the file has changed"),
        (|it| it.generation += 1, "ann", "another commit"),
        (|it| it.paths = without_secrets(), "ann", "other served paths"),
        (|it| it.organism.missions[0].ended_at = Some(1), "ann", "another mission"),
        (|it| it.name = "other", "ann", "another mission"),
        (|_| {}, "bob", "you have no mark"),
        (|it| it.now_ms += 600_000, "ann", "has expired"),
        (|it| it.now_ms -= 1_000, "ann", "has gone back"),
        (|it| it.marks = ProofMarks::default(), "ann", "you have no mark"),
    ];
    let mut world = World::new();
    let patch = world.edit();
    for (change, subject, words) in changes {
        world.organism.missions = vec![mission("m1", "ann")];
        world.prove("src/retry.py:pause");
        change(&mut world);
        assert_fails(world.apply(subject, &patch), words);
    }
    world.prove("src/retry.py");
    world.now_ms += 599_000;
    world.apply("ann", &patch).unwrap();
    assert_fails(world.apply("ann", &patch), "you have no mark");
}

#[test]
fn apply_needs_a_mark_for_every_touched_file_and_a_failure_consumes_none() {
    let mut world = World::new();
    let cache = tempfile::tempdir().unwrap();
    world.git(&["mv", "src/client.py", "src/fetch.py"]);
    world.git(&["rm", "--quiet", "HANDOVER.md"]);
    let patch = world.patch(&[("src/retry.py", "x = 1\n"), ("src/new é.py", "y = 2\n")]);
    let before = (world.git(&["for-each-ref"]), world.git(&["ls-files", "--stage"]));
    for target in ["src/fetch.py", "HANDOVER.md", "./src/retry.py", "src/new é.py", "src/client.py"] {
        // On a clone, each command is another process.
        world.marks = ProofMarks::in_folder(cache.path());
        assert_fails(world.apply("ann", &patch), target.trim_start_matches("./"));
        world.prove(target);
    }
    assert_fails(world.apply("ann", &patch.replace("-    base = 2", "-    base = 9")), "does not fit");
    let preview = world.ask("ann", json!({"apply": {"patch": patch}})).unwrap().candidate.unwrap();
    let changes: Vec<_> = preview.files.iter().map(|it| (it.change.as_str(), it.unproven.is_none())).collect();
    assert_eq!(changes, ["deleted", "deleted", "added", "added", "changed"].map(|it| (it, true)));
    assert_eq!(preview.commit, None);

    world.remember("bob", json!({"kind": "lock", "on": ["src"]})).unwrap();
    let commit = world.apply("ann", &format!("\u{feff}{patch}")).unwrap().candidate.unwrap().commit.unwrap();
    assert_eq!(world.git(&["diff", "--find-renames", "--binary", "HEAD", &commit]), patch);
    assert_eq!(world.git(&["log", "--format=%an %s", &format!("HEAD..{commit}")]), "ann Wait longer\n");
    assert_eq!((world.git(&["for-each-ref"]), world.git(&["ls-files", "--stage"])), before);
    assert_eq!(world.marks.all().unwrap(), []);
}

#[test]
fn the_caller_of_a_service_receives_a_commit_that_it_can_push() {
    let mut world = World::new();
    let (clone, patch) = (tempfile::tempdir().unwrap(), world.edit());
    git(clone.path(), &["clone", "--quiet", "--no-local", world.folder.path().to_str().unwrap(), "."]);
    world.is_remote = true;
    world.prove("src/retry.py");
    let before = contents(world.folder.path());
    let mut answer = world.apply("ann", &patch).unwrap();
    assert!(contents(world.folder.path()) == before);
    receive(&IndexedRepository::open(clone.path()).unwrap(), &mut answer).unwrap();
    let candidate = answer.candidate.unwrap();
    assert_eq!(candidate.pack, None);
    git(clone.path(), &["push", "--quiet", "origin", &format!("{}:refs/heads/next", candidate.commit.unwrap())]);
    assert_eq!(world.git(&["diff", "main", "next"]), patch);
}

#[test]
fn apply_runs_no_hook_filter_or_signing_program() {
    let mut world = World::new();
    world.commit(&[(".gitattributes", "* filter=trap diff=trap\n")]);
    let (patch, trap) = (world.edit(), world.folder.path().join(".git/hooks/post-index-change"));
    let ran = world.folder.path().join("ran");
    std::fs::create_dir_all(trap.parent().unwrap()).unwrap();
    std::fs::write(&trap, format!("#!/bin/sh\ntouch '{}'\n", ran.display())).unwrap();
    std::fs::set_permissions(&trap, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    for name in ["filter.trap.clean", "filter.trap.smudge", "diff.trap.textconv", "core.fsmonitor", "gpg.program"] {
        world.git(&["config", name, trap.to_str().unwrap()]);
    }
    world.git(&["config", "commit.gpgSign", "true"]);
    world.prove("src/retry.py");
    world.apply("ann", &patch).unwrap();
    assert!(!ran.exists());
}

#[test]
fn refuses_patches_and_targets_that_are_malformed_or_not_served() {
    let mut world = World::new();
    world.serve(without_secrets());
    let copy = "diff --git a/secret/keys.py b/src/keys.py\nsimilarity index 100%\ncopy from secret/keys.py\ncopy to src/keys.py\n";
    let escape = "--- /dev/null\n+++ b/src/../.git/config\n@@ -0,0 +1 @@\n+x\n";
    let cases = [
        (copy.to_owned(), "secret/keys.py is outside"),
        (world.patch(&[("secret/keys.py", "")]).replace("return 7", "return 8"), "secret/keys.py is outside"),
        (escape.to_owned(), "invalid path"),
        (world.patch(&[("src/image", "\0\0")]), "is binary"),
        (world.edit().replace('\n', "\r\n"), "CRLF"),
        (String::new(), "does not fit"),
        ("+".repeat((1 << 20) + 1), "at most 1048576"),
    ];
    for (patch, words) in cases {
        assert_fails(world.ask("ann", json!({"apply": {"patch": patch}})), words);
    }
    for (target, words) in [
        ("secret/keys.py", "outside"),
        ("src", "is a folder"),
        ("/etc/passwd", "no path inside"),
        ("src/retry.py:nothing", "no file or symbol"),
    ] {
        assert_fails(world.ask("ann", json!({"prove": {"target": target}})), words);
    }
}

#[test]
fn m1_i9_no_query_changes_refs_objects_or_records_and_no_snapshot_ratifies() {
    let mut world = World::new();
    world.organism.blocks = vec![Block { name: "core".to_owned(), paths: vec!["src/retry.py".to_owned()] }];
    let note = world.note("ann", "zebra", "pause");
    let perspective = world.remember("ann", json!({"kind": "perspective", "text": "pause"})).unwrap();
    world.commit(&[("src/client.py", &format!("{CLIENT}# end\n"))]);
    world.git(&["config", "core.splitIndex", "true"]);
    let requests = [
        json!({"seek": {"words": "pause"}}),
        json!({"impact": {"target": "HEAD~1..HEAD"}}),
        json!({"context": {"anchors": ["pause"]}}),
        json!({"north": {"task": "change pause"}}),
        json!({"documents": {}}),
        json!({"blocks": {}}),
        json!({"recall": {"id": perspective}}),
        json!({"prove": {"target": "src/retry.py"}}),
        json!({"remember": {"kind": "promotion", "of": note}}),
        json!({"apply": {"patch": world.edit()}}),
    ];
    let state = |it: &World| (contents(it.folder.path()), it.store.summary().unwrap(), it.shared.summary().unwrap());
    let before = state(&world);
    for request in requests {
        let request = serde_json::from_value(request).unwrap();
        assert!(!is_write(&request));
        world.answer("bob", &request).unwrap();
        assert!(state(&world) == before, "{request:?}");
    }

    // A snapshot with a changed byte does not open.
    let (cache, mut bytes) = (tempfile::NamedTempFile::new().unwrap(), world.snapshot.bytes().unwrap().into_owned());
    let at = bytes.len() / 2;
    bytes[at] ^= 1;
    std::fs::write(cache.path(), bytes).unwrap();
    assert!(Snapshot::open(cache.path()).and_then(|it| it.verify()).is_err());
    // A valid snapshot of a forged commit names only the journal's blocks, and promotes nothing.
    world.commit(&[("blocks.toml", "[[blocks]]\nname = \"forged\"\npaths = [\"src\"]\nratified = true\n")]);
    world.ask("bob", json!({"blocks": {}})).unwrap();
    assert_eq!(world.north("bob").blocks, ["core"]);
    assert_eq!(world.shared.revision().unwrap(), 0);
}
