//! Tests of the ingest and of the cache, on real repositories.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;

use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use redlatch_brain_model::{Confidence, Extraction, ExtractionOutcome, FILE_BYTES_MAX, LimitKind};

use super::*;
use crate::SnapshotCache;
use crate::testing::{Project, git};

fn after(project: &Project, previous: &Snapshot) -> IngestOutput {
    let paths = PermittedPaths::all();
    ingest(&project.repository, &IngestPlan { previous: Some(previous), ..project.plan(&paths) }).unwrap()
}

fn dependencies<'a>(snapshot: &'a Snapshot, path: &str) -> Vec<&'a str> {
    let links = snapshot.dependencies(snapshot.find(path).unwrap()).unwrap();
    links.iter().map(|it| snapshot.files()[it.file].path.as_str()).collect()
}

#[test]
fn incremental_and_full_ingest_give_the_same_digest_along_random_commits() {
    let rng = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let mut runner = TestRunner::new_with_rng(
        Config { cases: 2, max_shrink_iters: 0, failure_persistence: None, ..Config::default() },
        rng,
    );
    let steps = proptest::collection::vec((0..7_u8, 0..8_u8, 0..8_u8), 25);
    let result = runner.run(&steps, |steps| {
        let project = Project::new();
        project.commit("Begin", &[("README.md", "See `helper_1` in [m1](a/m1.py).")]);
        let mut previous = project.snapshot();
        for (step, one, other) in steps {
            let (path, moved) = (format!("a/m{one}.py"), format!("a/m{other}.py"));
            let text = format!("from .m{other} import helper_{other}\ndef helper_{one}():\n    helper_{other}()\n");
            match step {
                0 => drop(fs::remove_file(project.path().join(&path))),
                1 => drop(fs::rename(project.path().join(&path), project.path().join(moved))),
                // Rewritten history.
                2 => drop(project.git(&["commit", "--quiet", "--amend", "--allow-empty", "--message=Other words"])),
                3 => {
                    let side = project.git(&["commit-tree", "-m", "A side line", "HEAD^{tree}"]);
                    project.git(&["merge", "--quiet", "--no-edit", "--allow-unrelated-histories", &side]);
                }
                _ => project.commit("Write a helper", &[(&path, &text)]),
            }
            project.commit(&format!("Step {step}"), &[]);
            previous = after(&project, &previous).snapshot;
            prop_assert_eq!(previous.digest(), project.snapshot().digest());
        }
        Ok(())
    });
    result.unwrap();
}

#[test]
fn a_later_ingest_parses_only_changed_blobs_and_those_of_another_provider() {
    struct Newer;
    impl Extractor for Newer {
        fn provider(&self, path: &str) -> &'static str {
            if path.ends_with(".py") {
                "python/next"
            } else {
                redlatch_brain_extract::InProcessExtractor.provider(path)
            }
        }
        fn extract(&self, _: &str, _: &[u8]) -> std::io::Result<Extraction> {
            Ok(Extraction::empty(ExtractionOutcome::Failed, "it has crashed"))
        }
    }
    let project = Project::new();
    project.commit("Begin", &[("a.py", "def alpha(): pass"), ("b.rs", "fn b() {}"), ("c.rs", "fn c() {}")]);
    let first = project.snapshot();
    project.commit("Change b", &[("b.rs", "fn beta() {}")]);
    let IngestOutput { snapshot: second, timing } = after(&project, &first);
    assert_eq!(timing.parsed, 1);

    assert!(!second.matches_parsers_of(&Newer));
    let paths = PermittedPaths::all();
    let plan = IngestPlan { previous: Some(&second), extractor: &Newer, ..project.plan(&paths) };
    let IngestOutput { snapshot: third, timing } = ingest(&project.repository, &plan).unwrap();
    assert_eq!((timing.parsed, third.files()[0].outcome), (1, ExtractionOutcome::Failed));
    assert!(third.mentions("alpha").unwrap().is_empty(), "nothing of a failed file enters the graph");
}

#[test]
fn every_entry_has_an_outcome_and_a_reason() {
    let project = Project::new();
    std::os::unix::fs::symlink("/etc/passwd", project.path().join("link.py")).unwrap();
    fs::write(project.path().join(OsStr::from_bytes(b"caf\xe9\n.rs")), "fn brew() {}").unwrap();
    fs::File::create(project.path().join("huge.c")).unwrap().set_len(FILE_BYTES_MAX + 1).unwrap();
    project.commit("Begin", &[("broken.go", "package a\nfunc ("), ("lost.rs", "fn lost() {}"), ("z.rs", "fn z() {}")]);
    project.git(&["update-index", "--add", "--cacheinfo", &format!("160000,{},module", "1".repeat(40))]);
    project.git(&["commit", "--quiet", "--message=Add a submodule"]);
    let lost = project.git(&["rev-parse", "HEAD:lost.rs"]);
    fs::remove_file(project.path().join(".git/objects").join(&lost[..2]).join(&lost[2..])).unwrap();

    let snapshot = project.snapshot();
    let outcomes: Vec<_> = snapshot.files().iter().map(|it| (it.path.as_str(), it.outcome)).collect();
    use ExtractionOutcome::{Degraded, Failed, Ingested, Unsupported};
    let expected = [
        ("broken.go", Degraded),
        ("caf\\xe9\n.rs", Ingested),
        ("huge.c", Unsupported),
        ("link.py", Unsupported),
        ("lost.rs", Failed),
        ("module", Unsupported),
        ("z.rs", Ingested),
    ];
    assert_eq!(outcomes, expected);
    assert!((0..expected.len()).all(|it| !snapshot.extraction(it).unwrap().reason.is_empty()));
    let limits = project.view(&snapshot).answer(Confidence::Verify, "").limits;
    assert_eq!(limits[0].text, "4 files not read: lost.rs, huge.c, link.py and 1 more");
}

#[test]
fn nothing_of_a_forbidden_path_enters_a_snapshot_and_an_empty_list_permits_nothing() {
    let project = Project::new();
    project.commit("Begin", &[("open/a.py", "def visible(): pass")]);
    project.commit("Rotate the walrus", &[("closed/narwhal.py", "def platypus(): pass")]);
    let wide = project.snapshot();
    let paths = PermittedPaths::new(vec!["open".to_owned()], |it| it.starts_with("open/"));
    let narrow =
        ingest(&project.repository, &IngestPlan { previous: Some(&wide), ..project.plan(&paths) }).unwrap().snapshot;
    let has = |snapshot: &Snapshot, word: &str| String::from_utf8_lossy(&snapshot.bytes().unwrap()).contains(word);
    for word in ["walrus", "narwhal", "platypus"] {
        assert!(has(&wide, word) && !has(&narrow, word), "{word}");
    }
    assert!(has(&narrow, "visible"));
    let empty =
        ingest(&project.repository, &project.plan(&PermittedPaths::new(Vec::new(), |_| true))).unwrap().snapshot;
    assert!(empty.files().is_empty());
}

#[test]
fn imports_choose_between_files_that_define_the_same_name() {
    let project = Project::new();
    let files = [
        ("rs/src/main.rs", "use crate::one::open;\nfn main() { open(); }"),
        ("rs/src/one.rs", "pub fn open() {}"),
        ("rs/src/two/mod.rs", "pub fn open() {}"),
        ("py/main.py", "import json\nfrom .one import load\nload()"),
        ("py/one.py", "def load(): pass"),
        ("py/two/json.py", "def load(): pass"),
        ("go/main.go", "package main\nimport \"example.org/go/one\"\nfunc main() { one.Open() }"),
        ("go/one/a.go", "package one\nfunc Open() {}"),
        ("go/two/a.go", "package two\nfunc Open() {}"),
        ("ts/main.ts", "import { open } from './one.js';\nopen();"),
        ("ts/one.ts", "export function open() {}"),
        ("ts/two/index.js", "export function open() {}"),
        ("java/Main.java", "import a.one.File;\nclass Main { File file; }"),
        ("java/a/one/File.java", "package a.one;\nclass File {}"),
        ("java/a/two/File.java", "package a.two;\nclass File {}"),
        ("c/main.c", "#include \"one.h\"\nint main(void) { return one_open(); }"),
        ("c/include/one.h", "int one_open(void);"),
        ("c/one.c", "int one_open(void) { return 0; }"),
    ];
    project.commit("Begin", &files);
    let snapshot = project.snapshot();
    assert_eq!(dependencies(&snapshot, "rs/src/main.rs"), ["rs/src/one.rs"]);
    assert_eq!(dependencies(&snapshot, "py/main.py"), ["py/one.py"]);
    assert_eq!(dependencies(&snapshot, "go/main.go"), ["go/one/a.go"]);
    assert_eq!(dependencies(&snapshot, "ts/main.ts"), ["ts/one.ts"]);
    assert_eq!(dependencies(&snapshot, "java/Main.java"), ["java/a/one/File.java"]);
    assert_eq!(dependencies(&snapshot, "c/main.c"), ["c/include/one.h", "c/one.c"]);
}

#[test]
fn an_import_matches_only_whole_names_of_modules_and_projects() {
    let project = Project::new();
    let files = [
        ("src/user.rs", "use super::supervisor::open;\nfn run() { open(); }"),
        ("src/supervisor.rs", "pub fn open() {}"),
        ("Shop/Usings.cs", "global using New;"),
        ("Shop/Cart.cs", "class Cart { Key key; }"),
        ("ShopOld/Basket.cs", "using Old;\nclass Basket { Key key; }"),
        ("New/Key.cs", "namespace New;\nclass Key {}"),
        ("Old/Key.cs", "namespace Old;\nclass Key {}"),
    ];
    project.commit("Begin", &files);
    let snapshot = project.snapshot();
    assert_eq!(dependencies(&snapshot, "src/user.rs"), ["src/supervisor.rs"]);
    assert_eq!(dependencies(&snapshot, "Shop/Cart.cs"), ["New/Key.cs"]);
    assert_eq!(dependencies(&snapshot, "ShopOld/Basket.cs"), ["Old/Key.cs"]);
}

#[test]
fn a_moved_file_keeps_its_history() {
    let project = Project::new();
    project.commit("Begin", &[]);
    project.commit("Add both", &[("a.py", "x = 1"), ("b.py", "y = 1")]);
    project.git(&["mv", "a.py", "c.py"]);
    project.commit("Move", &[]);
    let snapshot = project.snapshot();
    assert_eq!(snapshot.co_changes(snapshot.find("c.py").unwrap()).unwrap(), [(0, 1)]);
}

#[test]
fn an_empty_repository_and_a_plain_folder_are_named_as_the_cause() {
    assert!(matches!(Project::new().repository.resolve("HEAD"), Err(Error::NoCommit(_))));
    let folder = tempfile::tempdir().unwrap();
    assert!(matches!(IndexedRepository::open(folder.path()), Err(Error::NoRepository { .. })));
}

#[test]
fn a_shallow_clone_is_a_limit_until_it_has_its_history() {
    let (project, folder) = (Project::new(), tempfile::tempdir().unwrap());
    (0..3).for_each(|it| project.commit("Change", &[("a.py", &format!("x = {it}"))]));
    git(
        folder.path(),
        &["clone", "--quiet", "--bare", "--depth=2", &format!("file://{}", project.path().display()), "."],
    );
    let (cache, paths) = (SnapshotCache::new(&folder.path().join("brain")), PermittedPaths::all());
    let get = || cache.get(&IndexedRepository::open(folder.path()).unwrap(), &project.plan(&paths)).unwrap().snapshot;
    assert_eq!(project.view(&get()).answer(Confidence::Verify, "").limits[0].kind, LimitKind::ShallowHistory);
    git(folder.path(), &["fetch", "--quiet", "--unshallow"]);
    assert_eq!(get().digest(), project.snapshot().digest());
}

#[test]
fn a_clone_without_old_trees_is_a_limit_and_no_error() {
    let (project, folder) = (Project::new(), tempfile::tempdir().unwrap());
    (0..3).for_each(|it| project.commit("Change", &[("a.py", &format!("x = {it}"))]));
    git(project.path(), &["config", "uploadpack.allowFilter", "true"]);
    let source = format!("file://{}", project.path().display());
    git(folder.path(), &["clone", "--quiet", "--filter=tree:0", &source, "."]);
    let (cache, paths) = (SnapshotCache::new(&folder.path().join("brain")), PermittedPaths::all());
    let cached = cache.get(&IndexedRepository::open(folder.path()).unwrap(), &project.plan(&paths));
    assert!(cached.unwrap().snapshot.is_shallow());
}

#[test]
fn progress_counts_the_files_and_can_cancel() {
    let (project, paths) = (Project::new(), PermittedPaths::all());
    project.commit("Begin", &[("a.py", ""), ("b.py", "")]);
    let progress = |it: IngestProgress| {
        if (it.done, it.total) == (1, 2) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    let result = ingest(&project.repository, &IngestPlan { progress: &progress, ..project.plan(&paths) });
    assert!(matches!(result, Err(Error::Cancelled)));
}

#[test]
fn the_cache_counts_generations_and_replaces_a_damaged_snapshot() {
    let (project, folder, paths) = (Project::new(), tempfile::tempdir().unwrap(), PermittedPaths::all());
    let cache = SnapshotCache::new(folder.path());
    let get = || cache.get(&project.repository, &project.plan(&paths)).unwrap();
    project.commit("Begin", &[("a.py", "def aardvark(): pass")]);
    assert_eq!((get().generation, get().generation), (1, 1));

    let file = folder.path().join(format!("snapshots/1-{}", get().snapshot.commit()));
    let mut bytes = fs::read(&file).unwrap();
    let at = bytes.windows(8).rposition(|it| it == b"aardvark").unwrap();
    bytes[at] = b'b';
    fs::write(&file, bytes).unwrap();
    assert!(matches!(get().snapshot.extraction(0), Err(Error::Corrupt)));
    project.commit("Add b", &[("b.py", "")]);
    assert_eq!((get().generation, get().snapshot.digest()), (2, project.snapshot().digest()));
    get().snapshot.verify().unwrap();
}

#[test]
fn the_cache_answers_from_memory_if_it_cannot_write() {
    let (project, file, paths) = (Project::new(), tempfile::NamedTempFile::new().unwrap(), PermittedPaths::all());
    project.commit("Begin", &[("a.py", "")]);
    let cached = SnapshotCache::new(file.path()).get(&project.repository, &project.plan(&paths)).unwrap();
    assert!(cached.save_error.is_some() && cached.snapshot.find("a.py").is_some());
}
