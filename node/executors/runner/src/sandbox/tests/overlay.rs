//! Runs commands in overlays of the real sandbox. These tests need bubblewrap 0.11 and Linux 6.6.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use futures::executor::block_on;
use redlatch_client::propose::Check;
use redlatch_client::trial::{self, Trial, TrialVerdict};
use redlatch_types::records::{CheckOptions, CheckRule, RefProtection, TestProtection};

use super::setup::commit;
use super::*;

fn overlay_of(sandbox: &Bubblewrap) -> &Bubblewrap {
    sandbox.overlay().expect("this host must be able to mount an overlay")
}

/// A folder with the checkout `tree`, which has the files `a` and `folder/b`.
fn checkout(sandbox: &Bubblewrap) -> (TempDir, PathBuf) {
    let folder = tempfile::tempdir_in(sandbox.folder()).expect("a folder");
    let tree = folder.path().join("tree");
    commit(&tree, &[("a", "old"), ("folder/b", "old")]);
    (folder, tree)
}

fn task<'a>(tree: &'a Path, command: &'a str, cache: CacheUse) -> SandboxTask<'a> {
    SandboxTask { tree, command, time_limit: Duration::from_secs(600), cache, artifacts: None, build: None }
}

fn log_of(sandbox: &Bubblewrap, task: SandboxTask<'_>) -> String {
    String::from_utf8_lossy(&block_on(sandbox.run(task)).expect("the sandbox must work").log).into_owned()
}

/// Tries a check on a repository whose only source file is `folder/code.sh`.
fn try_check(sandbox: &Bubblewrap, setup: &str, command: &str, allows_overlay: bool) -> Trial {
    let source = tempfile::tempdir().expect("a folder");
    commit(source.path(), &[("folder/code.sh", "echo 1..1; echo ok 1 works")]);
    let check = Check {
        repository: "demo".to_owned(),
        name: "test".to_owned(),
        command: command.to_owned(),
        setup: setup.to_owned(),
        time_limit: 600,
        runners: vec!["runner".to_owned()],
        ..Check::default()
    };
    let options = CheckOptions { allows_overlay, ..CheckOptions::new(TestProtection::Scripts, None) };
    let check = check.with_options(options).record().expect("a valid check");
    let protection =
        RefProtection { repository: check.repository.clone(), ref_prefixes: Vec::new(), allows_submodules: false };
    let repo = source.path().to_string_lossy();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
    let trial = runtime.block_on(trial::run(&check, protection, &repo, sandbox)).expect("a trial");
    assert!(trial.verdict_on(&check).is_ok());
    assert!(trial.verdict_on(&CheckRule { time_limit_seconds: 1, ..check }).is_err());
    trial
}

#[test]
fn a_command_changes_only_its_own_overlay_and_within_the_limit() {
    let (sandbox, _data) = sandbox(|_| {});
    let overlay = overlay_of(&sandbox);
    let (_folder, tree) = checkout(overlay);
    let run = |command| log_of(overlay, task(&tree, command, CacheUse::None));
    assert_eq!(run("stat -f -c %T . && echo new >a && rm -r folder && touch c && ls"), "overlayfs\na\nc\n");
    assert_eq!(run("cat a folder/b && git status --short && ! touch /source/a 2>/dev/null"), "old\nold\n");
    let log = run("head -c 3000000 /dev/zero >c && head -c 3000000 /dev/zero >~/c");
    assert!(log.contains("No space left"), "{log}");
}

#[test]
fn a_kept_file_is_newer_than_the_cache() {
    let (sandbox, _data) = sandbox(|_| {});
    let overlay = overlay_of(&sandbox);
    let (_folder, tree) = checkout(overlay);
    let kept = fs::File::open(tree.join("a")).expect("opened");
    kept.set_modified(std::time::UNIX_EPOCH).expect("a time");
    log_of(overlay, task(&tree, "touch -d @1000 ~/built", CacheUse::Fill(Digest::ZERO)));
    assert_eq!(log_of(overlay, task(&tree, "find a -newer ~/built", CacheUse::Copy(Digest::ZERO))), "a\n");
}

#[test]
fn a_file_of_an_earlier_job_is_as_old_as_a_new_one() {
    let (sandbox, _data) = sandbox(|_| {});
    let overlay = overlay_of(&sandbox);
    let (_folder, tree) = checkout(overlay);
    let times = || log_of(overlay, task(&tree, "stat -c %Y a folder folder/b | uniq", CacheUse::None));
    assert_eq!(times(), "1000000000\n");
    fs::write(tree.join("a"), "new").expect("written");
    assert_eq!(times(), "1000000000\n");
}

#[test]
fn an_overlay_shows_the_reads_of_its_watched_files() {
    let (sandbox, _data) = sandbox(|_| {});
    let overlay = overlay_of(&sandbox);
    let (_folder, tree) = checkout(overlay);
    let hosts = HostAccess::default();
    fs::write(tree.join(OsStr::from_bytes(b"caf\xe9")), "").expect("a name in Latin-1");
    let reads = |command, watched: &[&[u8]]| {
        let watched = Vec::from_iter(watched.iter().map(|it| it.to_vec()));
        let run = overlay.run_observed(task(&tree, command, CacheUse::None), &hosts, None, false, Some(&watched));
        let observed = block_on(run).expect("the sandbox must work").observed;
        Vec::from_iter(observed.reads.expect("the reads").into_keys())
    };
    assert_eq!(reads("cat folder/b", &[b"a", b"caf\xe9", b"folder/b"]), ["folder/b"]);
    assert_eq!(reads("git status && cat folder/b", &[b"a", b"folder/b"]), ["folder/b"]);
    assert_eq!(reads("cat a folder/b", &[]), [""; 0]);
}

#[test]
fn only_a_check_that_allows_an_overlay_gets_one() {
    let (sandbox, _data) = sandbox(|_| {});
    let command = "perl -e 'rename(q(folder), q(moved)) or die $!' && sh moved/code.sh";
    let in_copy = try_check(&sandbox, "", command, false);
    assert!(in_copy.verdict == TrialVerdict::Sound && !in_copy.has_used_overlay(), "{in_copy:?}");
    let in_overlay = try_check(&sandbox, "", command, true);
    assert!(in_overlay.text.contains("cross-device") && in_overlay.has_used_overlay(), "{in_overlay:?}");
    assert_eq!(in_overlay.verdict, TrialVerdict::HeadFails);
}

#[test]
fn a_check_and_its_setup_read_the_linked_history_and_keep_hard_links() {
    // Without the network, the setup would get a proxy, whose socket this test's executable cannot open.
    let (sandbox, _data) = sandbox(|it| it.network = true);
    let setup = "git fsck && [ ! -e .git/objects/info/alternates ] && touch ~/package && ln ~/package installed";
    let command = "git fsck && [ installed -ef ~/package ] && [ -d /history ] && [ ! -w /history ] && sh f*/code.sh";
    let trial = try_check(&sandbox, setup, command, true);
    assert!(trial.verdict == TrialVerdict::Sound && trial.has_used_overlay(), "{trial:?}");
}
