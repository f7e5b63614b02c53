//! `gate rehearse` on test servers for GitHub and GitLab. It needs no organism.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use redlatch_fakes::git::{run as git, script};
use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::forge::opened::Opened;
use redlatch_tests::forge::{ADMIN_TOKEN, Forge, RELAY_ID};
use redlatch_tests::process::{Answer, Process, command};
use redlatch_tests::{binary, eventually};
use redlatch_types::records::FENCES;
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

const ERROR: i32 = 1;
const USAGE: i32 = 2;
const REFUSED: i32 = 3;
const UNAVAILABLE: i32 = 4;

/// Holds the second push of the pull request's branch, until the test removes the file `held`.
const HOLDING_HOOK: &str = "#!/bin/sh
grep -q '^0*[1-9a-f].*/topic$' || exit 0
touch held
while [ -e held ]; do sleep 0.1; done
";

/// A repository with one commit, on a test server.
struct Scratch {
    folder: TempDir,
    forge: Forge,
    login: String,
}

impl Scratch {
    fn new(is_gitlab: bool) -> Scratch {
        let folder = tempfile::tempdir().expect("a folder");
        script(
            folder.path(),
            "git init -q -b main work; cd work; save README.md scratch; cd ..; echo ssh-ed25519 AAAA relay >key.pub
             git clone -q --bare -c receive.advertisePushOptions=true work team/demo.git",
        );
        for (name, token) in [("admin", ADMIN_TOKEN), ("token", "secret-of-the-relay")] {
            let file = folder.path().join(name);
            std::fs::write(&file, token).expect("written");
            std::fs::set_permissions(file, PermissionsExt::from_mode(0o600)).expect("private");
        }
        let forge = Forge::start(is_gitlab, &folder.path().join("team/demo.git"), "secret-of-the-relay");
        forge.stored().opened = Some(Opened::default());
        let login = if is_gitlab { "gitlab --ssh-key key".to_owned() } else { format!("github --app-id {RELAY_ID}") };
        Scratch { folder, forge, login }
    }

    fn bare(&self) -> PathBuf {
        self.folder.path().join("team/demo.git")
    }

    fn git(&self, line: &str) -> String {
        git(&self.bare(), &Vec::from_iter(line.split(' ')))
    }

    fn command(&self, options: &str) -> Command {
        let Scratch { folder, forge, login } = self;
        let line = format!(
            "gate rehearse file://{} --api {} --admin-token-file admin --token-file token --forge {login}{options}",
            self.bare().display(),
            forge.api
        );
        let mut tool = command(&binary("redlatch"));
        tool.current_dir(folder).env("XDG_STATE_HOME", folder.path()).args(line.split(' '));
        tool
    }

    fn run(&self, options: &str) -> Answer {
        let answer = Answer::of(&mut self.command(options));
        assert!(!format!("{answer:?}").contains("secret-"), "{answer:#?}");
        answer
    }

    /// All that a rehearsal must leave as it was.
    fn footprint(&self) -> Value {
        let refs = self.git("for-each-ref refs/heads refs/tags refs/redlatch");
        let logs = std::fs::read_dir(self.folder.path().join("redlatch/rehearsals")).map_or(0, Iterator::count);
        let stored = self.forge.stored();
        let lists = ["rulesets", "deploy_keys", "protected_branches", "protected_tags"].map(|it| stored.all(it));
        let opened = stored.opened.as_ref().expect("it is set");
        json!([refs, logs, lists, stored.role, opened.labels, opened.is_open, opened.is_issue_open])
    }

    #[track_caller]
    fn assert_leaves_nothing(&self, options: &str, code: i32, words: &[&str]) -> Answer {
        let before = self.footprint();
        let answer = self.run(options);
        answer.assert_exit(code, words);
        assert_eq!(self.footprint(), before);
        answer
    }

    /// Starts a rehearsal, and calls `act` while the forge holds a push to the open pull request.
    fn interrupt(&self, act: impl FnOnce(&mut Process)) -> Process {
        let hook = self.bare().join("hooks/post-receive");
        std::fs::write(&hook, HOLDING_HOOK).expect("written");
        std::fs::set_permissions(&hook, PermissionsExt::from_mode(0o755)).expect("executable");
        let mut running = Process::start(&mut self.command(" --yes"), &self.folder.path().join("log"));
        let held = self.bare().join("held");
        eventually("the forge holds the push", STEP_TIMEOUT, || held.exists().then_some(()));
        act(&mut running);
        for file in [hook, held] {
            std::fs::remove_file(file).expect("removed");
        }
        running
    }
}

/// The names of the assumptions with this result.
fn names(answer: &Answer, result: &str) -> String {
    let json = answer.json();
    let rows = json["assumptions"].as_array().expect("a list").iter().filter(|it| it["result"] == result);
    Vec::from_iter(rows.filter_map(|it| it["name"].as_str())).join(" ")
}

#[test]
fn a_rehearsal_on_github_names_each_broken_assumption_and_leaves_nothing() {
    let scratch = Scratch::new(false);
    let passed = scratch.assert_leaves_nothing(" -o json", 0, &[]);
    assert_eq!(["limited", "skipped"].map(|it| names(&passed, it)), ["", ""], "{passed:#?}");
    assert_eq!(passed.json()["cleaned_up"], true);

    scratch.forge.stored().settings.forbids_workflows = true;
    scratch.forge.stored().opened.as_mut().expect("it is set").hides_edits = true;
    let failed = scratch.assert_leaves_nothing(" -o json", ERROR, &["cannot rely on this forge"]);
    assert_eq!(["fails", "skipped"].map(|it| names(&failed, it)), ["rewrite edit", "deletion administrator"]);
    assert!(failed.out.contains("permission Workflows"), "{failed:#?}");
}

#[test]
fn a_rehearsal_asks_about_a_repository_in_use_and_never_touches_a_relay() {
    let scratch = Scratch::new(false);
    scratch.git("tag v1 main");
    scratch.assert_leaves_nothing("", USAGE, &["does not look like a scratch repository", "2 branches", "--yes"]);
    scratch.git("tag -d v1");
    script(
        scratch.folder.path(),
        "cd work; save a 1; save b 2; save c 3; git -C ../team/demo.git fetch -q $PWD main:main",
    );
    scratch.assert_leaves_nothing("", USAGE, &["more than 3 commits"]);

    scratch.git("branch redlatch-fence/0123 main");
    scratch.assert_leaves_nothing(" --yes", REFUSED, &["redlatch-fence/0123"]);
    scratch.git("branch -D redlatch-fence/0123");
    let ruleset = json!({ "id": 800, "name": "redlatch branch: no one", "source_type": "Repository" });
    scratch.forge.stored().lists.insert("rulesets".to_owned(), vec![ruleset]);
    scratch.assert_leaves_nothing(" --yes", REFUSED, &["redlatch branch: no one"]);
    scratch.forge.stored().lists.clear();
    scratch.git("update-ref -d refs/heads/main");
    scratch.assert_leaves_nothing(" --yes", USAGE, &["is empty"]);
    assert_eq!(scratch.forge.stored().calls.iter().find(|it| it["method"] != "GET"), None);
}

#[test]
fn a_rehearsal_on_gitlab_cleans_up_after_a_signal_and_after_a_killed_run() {
    let scratch = Scratch::new(true);
    scratch.git("tag v1 main");
    let before = scratch.footprint();
    let mut running = scratch.interrupt(|it| it.signal(Signal::TERM));
    assert_eq!(running.wait("the rehearsal").code(), Some(UNAVAILABLE), "{}", running.output());
    assert_eq!(scratch.footprint(), before);

    scratch.interrupt(|running| {
        scratch.run(" --yes").assert_exit(UNAVAILABLE, &["another rehearsal runs"]);
        running.kill();
    });
    scratch.run("").assert_exit(USAGE, &["has not cleaned up", "remove   protected_branches"]);
    let fence = format!("{FENCES}of-a-relay");
    scratch.git(&format!("update-ref {fence} main"));
    scratch.run(" --yes").assert_exit(REFUSED, &[&fence, "nothing was tried"]);
    scratch.git(&format!("update-ref -d {fence}"));
    scratch.forge.stored().lost_answer = Some("DELETE");
    scratch.run(" --yes").assert_exit(ERROR, &["cannot clean up", "again to finish"]);
    let passed = scratch.run(" --yes");
    passed.assert_exit(0, &[]);
    assert_eq!(scratch.footprint(), before);
    let lines = Vec::from_iter(passed.out.lines().map(|it| Vec::from_iter(it.split_whitespace()).join(" ")));
    for line in
        ["holds an approval counts", "limited the relay can read its rules", "skipped an administrator cannot push"]
    {
        assert!(lines.iter().any(|it| it.contains(line)), "{passed:#?}");
    }
}
