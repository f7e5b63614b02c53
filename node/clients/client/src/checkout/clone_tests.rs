//! Tests of what a checkout gets besides the bytes of its commit, with real git and `git-lfs`.

use std::os::unix::fs::MetadataExt;
use std::process::Command;

use futures::future::BoxFuture;
use redlatch_base::exit::ProcessError;
use redlatch_kit::id;
use redlatch_types::Digest;
use redlatch_types::records::{GateVerdict, RefProtection, Text};
use tempfile::TempDir;

use super::lfs::LfsError;
use super::*;
use crate::services::attest::isolated::{CheckRun, Workspace};
use crate::services::attest::{Artifacts, Attest, CacheUse, Sandbox, SandboxTask, TaskEnd};

const PROJECT: &str = r"git init -q -b main . && git lfs install --local --skip-repo
    printf '*.bin filter=lfs -text\n*.bat eol=crlf\nother filter=other\n' >.gitattributes
    seq 1000 >model.bin; chmod +x model.bin; echo run >run.bat; echo a >other
    git lfs pointer --file=run.bat >sample; git add -A; git commit -qm first";

/// A repository `source`, and clones beside it.
struct Bench(TempDir);

impl Bench {
    fn new() -> Bench {
        let bench = Bench(tempfile::tempdir().expect("a folder"));
        fs::create_dir(bench.source()).expect("a folder");
        bench.shell(PROJECT);
        bench
    }

    fn source(&self) -> String {
        self.0.path().join("source").display().to_string()
    }

    fn shell(&self, script: &str) {
        let ended = Command::new("/bin/sh")
            .args(["-ec", &format!("git config --global user.name a; git config --global user.email a@b\n{script}")])
            .current_dir(self.source())
            .env("HOME", self.0.path())
            .env_remove("XDG_CONFIG_HOME")
            .output()
            .expect("a shell");
        assert!(ended.status.success(), "{ended:?}");
    }

    fn id(&self, name: &str) -> ObjectId {
        Git::in_folder(Path::new(&self.source())).named_commit(name).expect("a commit").0
    }

    /// A clone of `main`, without files.
    fn fetched(&self) -> (Git, ObjectId) {
        let (work, id) = (tempfile::tempdir_in(&self.0).expect("a folder").keep(), self.id("main"));
        let git = clone_commit(&work, &self.source(), &id, ObjectFormat::Sha1, None, &Reporter::default());
        (git.expect("a clone"), id)
    }

    fn build(&self) -> Result<Git, Failure> {
        let (git, id) = self.fetched();
        check_out(&git, &id, ObjectFormat::Sha1)?;
        convert(&git, &id.to_string())?;
        LfsFiles::of(&git, &id.to_string())?.download(&self.source())?.write_files()?;
        Ok(git)
    }
}

fn read(git: &Git, name: &str) -> String {
    fs::read_to_string(git.folder().join(name)).expect("a file")
}

#[test]
fn a_build_gets_lfs_content_and_line_ends_whatever_the_lfsconfig_says() {
    let bench = Bench::new();
    bench.shell(r#"git init -q --bare ../empty
        printf '[lfs]\nurl = file://%s/empty\nfetchexclude = *\n' "$HOME" >.lfsconfig; git add -A; git commit -qm second"#);
    let git = bench.build().expect("a checkout");
    assert!(read(&git, "model.bin").ends_with("\n1000\n"));
    let file = git.folder().join("model.bin").metadata().expect("a file");
    assert_eq!((file.nlink(), file.mode() & 0o100), (1, 0o100));
    assert_eq!([read(&git, "run.bat"), read(&git, "other")], ["run\r\n", "a\n"]);
    assert!(read(&git, "sample").starts_with("version "), "it lacks the attribute");
    assert_eq!(git.line(&["status", "--short"]).expect("a status"), "");
}

#[test]
fn names_the_file_whose_lfs_content_is_missing_or_wrong() {
    let missing = "the gated repository does not give the Git LFS content of model.bin";
    for (damage, cause) in [
        ("rm -r .git/lfs/objects", missing),
        ("for it in .git/lfs/objects/*/*/*; do seq 1000 | tr 1 2 >$it; done", missing),
        (
            "git show HEAD:model.bin | sed 's/^size .*/size 9999/' >twin.bin; git add -A; git commit -qm twin",
            "the Git LFS content of twin.bin does not match its pointer",
        ),
    ] {
        let bench = Bench::new();
        bench.shell(damage);
        let failure = bench.build().expect_err("a failure");
        let code = if cause.contains("pointer") { ExitCode::Refused } else { ExitCode::Error };
        assert!(failure.text.starts_with(cause) && failure.code == code, "{failure}");
    }
}

/// Runs commands in the checkout itself.
struct Host<'a> {
    bench: &'a Bench,
    disk_bytes_max: u64,
}

impl Sandbox for Host<'_> {
    fn folder(&self) -> &Path {
        self.bench.0.path()
    }

    fn disk_bytes_max(&self) -> u64 {
        self.disk_bytes_max
    }

    fn run<'a>(&'a self, task: SandboxTask<'a>) -> BoxFuture<'a, Result<TaskEnd, Failure>> {
        let ended =
            Command::new("/bin/sh").args(["-c", task.command]).current_dir(task.tree).output().expect("a shell");
        let end = TaskEnd { status: Ok(ended.status), log: ended.stdout, environment: Digest::ZERO };
        Box::pin(async { Ok(end) })
    }
}

#[tokio::test]
async fn a_check_gets_lfs_content_on_request_and_within_its_limit() {
    let bench = Bench::new();
    bench.shell("git tag -am one v1; git tag free");
    let command = Text::lossy("git tag; tail -n 1 model.bin; cat run.bat; false");
    let attest = Attest::of(id("test"), &id("demo"), &bench.source(), "main", &command, 60);
    for (needs_lfs, is_gate, disk_bytes_max, expected) in [
        (false, false, 3_000, "v1\nsize 3893\nrun\n"),
        (true, false, 5_000, "v1\n1000\nrun\n"),
        (false, true, 5_000, "v1\n1000\nrun\r\n"),
        (true, false, 4_000, "but the limit is 4000"),
    ] {
        let host = Host { bench: &bench, disk_bytes_max };
        let mut workspace = Workspace::fetch(&host, &attest).expect("a clone");
        workspace.terms.needs_lfs = needs_lfs;
        workspace.artifacts = is_gate.then(|| Artifacts { folder: bench.source().into(), version: "1".to_owned() });
        workspace.protection = Some(RefProtection {
            repository: id("demo"),
            ref_prefixes: vec![Text::lossy("refs/tags/v")],
            allows_submodules: false,
        });
        let first = workspace.run(None, None, CacheUse::None).await;
        let second = workspace.run_other(&bench.id("main"), CacheUse::None).await;
        for CheckRun { receipt, log, .. } in [first, second].map(|it| it.expect("a result")) {
            let (log, findings) = (String::from_utf8_lossy(&log), receipt.verdict_and_findings.findings);
            assert!(log.contains(expected), "{log}");
            let has_note = findings.iter().any(|it| it.as_str().contains("lacks 1 of the tags"));
            assert_eq!(has_note, log.starts_with("v1"), "{findings:?}");
        }
    }
}

#[tokio::test]
async fn a_kept_checkout_has_exactly_the_files_of_its_next_commit() {
    let (bench, elsewhere) = (Bench::new(), Bench::new());
    bench.shell(
        "mkdir a b c; for it in same edited mode gone a/x b/x c/x; do echo $it >$it; done; git add -A; git commit -qm one
        git checkout -qb next; git rm -qr gone a; ln -s same a; git add -A
        git update-index --add --cacheinfo 160000,$(git rev-parse main),module; git commit -qm two",
    );
    // The log, and the file `same`. It stays open, so that no other file gets its inode.
    let run = async |runner: &Bench, commit: &str, command: &str| {
        let attest = Attest::of(id("test"), &id("demo"), &bench.source(), commit, &Text::lossy(command), 60);
        let host = Host { bench: runner, disk_bytes_max: 1 << 20 };
        let workspace = Workspace::fetch(&host, &attest).expect("a clone");
        let CheckRun { log, .. } = workspace.run(None, None, CacheUse::None).await.expect("a result");
        (String::from_utf8(log).expect("text"), fs::File::open(workspace.git().folder().join("same")).expect("a file"))
    };
    // `model.bin` becomes a sparse file that is too large to read.
    let litter = "echo EDITED >edited; chmod +x mode; mkdir empty module b/.git; touch left module/x; mkfifo b/pipe; \
        mv c d; ln -s d c; git tag left; dd if=/dev/null of=model.bin bs=1048576 seek=1000000 && echo littered";
    let (log, before) = run(&bench, "main", litter).await;
    assert_eq!(log, "littered\n");
    let show = "ls -AFR a b c module; ls -AF; cat edited run.bat; git tag; git rev-parse HEAD; git status --short";
    let (updated, after) = run(&bench, "next", show).await;
    assert!(updated.contains(&bench.id("next").to_string()), "{updated}");
    assert_eq!(updated, run(&elsewhere, "next", show).await.0);
    assert_eq!(before.metadata().expect("a file").ino(), after.metadata().expect("a file").ino());
}

#[test]
fn a_job_begins_with_the_history_that_was_fetched_early() {
    let bench = Bench::new();
    let host = Host { bench: &bench, disk_bytes_max: 1 << 20 };
    let early = bench.id("main");
    crate::runner::fetch_history(&host, &bench.source()).expect("the history");
    bench.shell("git update-ref refs/heads/main $(git commit-tree -m unrelated HEAD^{tree})");
    let attest = Attest::of(id("test"), &id("demo"), &bench.source(), "main", &Text::lossy("ls"), 60);
    let workspace = Workspace::fetch(&host, &attest).expect("a clone");
    assert!(workspace.git().commit(&early, ObjectFormat::Sha1).is_ok());
}

#[test]
fn an_editable_checkout_changes_to_another_commit_or_not_at_all() {
    let bench = Bench::new();
    let (git, base) = bench.fetched();
    check_out(&git, &base, ObjectFormat::Sha1).expect("a checkout");
    make_editable(&git, &bench.source(), &base.to_string()).expect("the content");
    bench.shell("echo new >new.bin; rm other; git add -A; git commit -qm second; mv .git/lfs ../lfs");
    let next = bench.id("main");
    fetch(git.folder(), &bench.source(), &next, &Reporter::default()).expect("a commit");
    make_editable(&git, &bench.source(), &next.to_string()).expect_err("no content");
    assert_eq!(read(&git, "other"), "a\n");

    bench.shell("rm -rf .git/lfs; mv ../lfs .git/lfs");
    make_editable(&git, &bench.source(), &next.to_string()).expect("the content");
    assert_eq!([read(&git, "new.bin"), read(&git, "run.bat")], ["new\n", "run\r\n"]);
    let status = git.line(&["-c", "filter.lfs.process=git-lfs filter-process", "status", "--short"]);
    assert_eq!(status.expect("a status"), "A  new.bin\nD  other");
    assert!(!git.folder().join("other").exists() && read(&git, "model.bin").ends_with("\n1000\n"));
}

#[test]
fn uploads_new_content_and_refuses_a_pointer_without_any() {
    let bench = Bench::new();
    let base = bench.id("main").to_string();
    bench.shell("echo new >new.bin; git add -A; git commit -qm second; rm -r .git/lfs/objects");
    let (git, id) = bench.fetched();
    let added = LfsFiles::of(&git, &id.to_string()).and_then(|it| it.not_in(&base)).expect("a list");
    let refused = added.upload(&bench.source(), &[b"other\n".to_vec()]).expect_err("no content");
    assert!(matches!(refused, LfsError::Missing { .. }) && refused.hint().is_some(), "{refused}");
    added.upload(&bench.source(), &[b"new\n".to_vec(), b"other\n".to_vec()]).expect("an upload");
    bench.shell(r#"[ "$(cat .git/lfs/objects/*/*/*)" = new ]"#);
}

#[test]
fn a_checkout_gets_only_the_protected_tags_of_its_history() {
    let bench = Bench::new();
    bench.shell(
        "git tag v0; git tag -am one v1; git commit -qm second --allow-empty; git tag -am mine free
        git tag -am other v2 $(git commit-tree -p HEAD -m candidate HEAD^{tree}); git tag v3 HEAD^{tree}",
    );
    let (git, id) = bench.fetched();
    let note = tags::add(&git, &bench.source(), &id, |it| it.starts_with("refs/tags/v")).expect("tags");
    assert!(note.is_some_and(|it| it.contains("lacks 1 of the tags")));
    assert_eq!(git.line(&["tag"]).expect("a list"), "v0\nv1");
    assert!(git.line(&["describe", &id.to_string()]).expect("a name").starts_with("v1-1-g"));
    assert!(git.commit(&bench.id("v2"), ObjectFormat::Sha1).is_err());
}

#[tokio::test]
async fn an_outage_before_the_command_is_no_verdict() {
    let bench = Bench::new();
    let host = Host { bench: &bench, disk_bytes_max: 1 << 20 };
    let attest = Attest::of(id("test"), &id("demo"), &bench.source(), "main", &Text::lossy("ls"), 60);
    let workspace = Workspace::fetch(&host, &attest).expect("a clone");
    let run = |code| workspace.run(None, Some(Failure::new(code, "the base is not fetched")), CacheUse::None);
    assert_eq!(run(ExitCode::Unavailable).await.expect_err("no verdict").code, ExitCode::Unavailable);
    let CheckRun { receipt, .. } = run(ExitCode::Usage).await.expect("a verdict");
    assert_eq!(receipt.verdict_and_findings.verdict, GateVerdict::Failed);
}
