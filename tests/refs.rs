//! Everyday git behind the hooks: free refs, tags, submodules, drift, and the removal of unused refs.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use redlatch_base::Ignore;
use redlatch_fakes::git;
use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::organism::{LAND_TIMEOUT_S, Organism};
use redlatch_tests::process::{Answer, command};
use redlatch_tests::{binary, eventually};
use serde_json::json;

const REFUSED: i32 = 3;

/// An organism whose `main` has a commit, and the clone in which it was made.
struct Project {
    organism: Organism,
    clone: PathBuf,
}

impl Project {
    fn new() -> Project {
        let organism = Organism::start("refs");
        organism.land(&organism.commit("first"), LAND_TIMEOUT_S).assert_exit(0, &[]);
        let (clone, bare) = (organism.path("clone"), organism.bare());
        git::run(&bare, &["symbolic-ref", "HEAD", "refs/heads/main"]);
        git::run(&bare, &["clone", "-q", ".", &clone]);
        Project { organism, clone: clone.into() }
    }

    fn git(&self, line: &str) -> Answer {
        Answer::of(git::command(&self.clone).args(line.split(' ')))
    }

    fn run(&self, line: &str) -> Answer {
        let mut tool = command(&binary("redlatch"));
        tool.current_dir(&self.clone).env("REDLATCH_DIR", self.organism.organism_folder());
        Answer::of(tool.args(line.split(' ')))
    }

    /// Lets persons choose the protected refs. The gate asks any majority, so this waits until all nodes have the choice.
    fn protect(&self, words: &[&str]) {
        self.organism.propose_and_approve(&[&["protect"], words].concat());
        let applied = || {
            let status = self.organism.status();
            let nodes = status["nodes"].as_array().expect("a list").iter();
            nodes.map(|it| it["applied"].as_str()?.parse::<u64>().ok()).collect::<Option<Vec<_>>>()
        };
        let decided = eventually("all nodes answer", STEP_TIMEOUT, || applied()?.into_iter().max());
        eventually("all nodes have applied it", STEP_TIMEOUT, || {
            (applied()?.into_iter().min()? >= decided).then_some(())
        });
    }

    fn configure_gate(&self, key: &str, value: toml::Value) {
        let folder = self.organism.organism_folder();
        let file = folder.join("clients/gate/gate.toml");
        let text = std::fs::read_to_string(&file).expect("a file");
        let mut config: toml::Table = text.parse().expect("TOML");
        config.insert(key.to_owned(), value);
        std::fs::write(file, config.to_string()).expect("written");
    }

    fn add_submodule(&self) {
        self.git(&format!("update-index --add --cacheinfo 160000,{},module", "1".repeat(40))).assert_exit(0, &[]);
        self.git("commit -q -m module").assert_exit(0, &[]);
    }

    fn land(&self, options: &str) -> Answer {
        std::fs::remove_file(self.organism.path("receipt"))
            .ignore("what is left does no harm, and may be gone already");
        let evidence = self.organism.path("receipt");
        self.run(&format!(
            "--as runner gate attest --repo . --commit HEAD --command ls --gate-id test --out {evidence}"
        ))
        .assert_exit(0, &[]);
        self.run(&format!("land --verbose --wait 600 --evidence {evidence}{options}"))
    }

    /// Approves the intent that waits for persons, as soon as there is one.
    fn approve(&self) -> Answer {
        let intent = self.organism.waiting_intent();
        self.run(&format!("--as approver approve --yes {intent}"))
    }
}

#[test]
fn persons_choose_the_protected_refs_and_all_others_are_free() {
    let mut project = Project::new();
    project.git("commit -q --allow-empty -m topic").assert_exit(0, &[]);
    project.git("push origin HEAD:refs/heads/topic").assert_exit(1, &["refused"]);
    project.run("--as operator propose protect mian").assert_exit(2, &["would free the default branch"]);
    project.run("--as operator propose protect main relase/").assert_exit(2, &["would guard nothing", "--future"]);
    project.protect(&["main", "refs/tags/v", "--future"]);
    for line in ["HEAD:refs/heads/topic HEAD:refs/tags/mine", "+HEAD~:topic", ":topic :refs/tags/mine"] {
        project.git(&format!("push origin {line}")).assert_exit(0, &[]);
    }
    for line in ["heads/main", "heads/redlatch-fence/1", "tags/main", "tags/v1", "heads/topic HEAD:main"] {
        project.git(&format!("push origin HEAD:refs/{line}")).assert_exit(1, &["refused"]);
    }

    project.git("reset -q --hard HEAD~").assert_exit(0, &[]);
    std::thread::scope(|scope| {
        let landing = scope.spawn(|| project.land(" --ref refs/tags/v1 --ask"));
        project.approve().assert_exit(0, &["refs/tags/v1"]);
        landing.join().expect("no panic").assert_exit(0, &[]);
    });
    assert_eq!(git::run(&project.organism.bare(), &["rev-parse", "v1"]), project.git("rev-parse HEAD").out.trim());
    project.git("commit -q --allow-empty -m later").assert_exit(0, &[]);
    project.git("push origin +HEAD:refs/tags/v1").assert_exit(1, &["tag_refused"]);
    project.land(" --ref refs/tags/v1 --ask").assert_exit(REFUSED, &["a tag never moves"]);

    project.add_submodule();
    project.land("").assert_exit(REFUSED, &["gitlink_refused", "--submodules"]);
    project.protect(&["main", "--submodules"]);
    project.land("").assert_exit(0, &[]);

    ["n1", "n2"].iter().for_each(|it| project.organism.kill(it));
    project.git("push origin HEAD:refs/heads/topic").assert_exit(1, &["every ref counts as protected"]);
}

#[test]
fn a_moved_branch_stops_once_and_persons_adopt_it_after_the_reset() {
    let mut project = Project::new();
    let sentinel = project.organism.address("sentinel", "service");
    let signal = "[[signals]]\nname = \"gate/demo\"\nreporter = \"gate\"\nat_most = 1\nscope = \"action:land\"\n";
    project.organism.reconfigure("sentinel", |it| format!("{it}\n{signal}"));
    project.configure_gate("sentinel", sentinel.to_string().into());

    project.git("commit -q --allow-empty -m by-hand").assert_exit(0, &[]);
    let bare = project.organism.bare();
    git::run(&bare, &["fetch", "-q", &project.clone.display().to_string(), "main:main"]);
    project.land("").assert_exit(REFUSED, &["stale_head", "redlatch propose adopt refs/heads/main"]);

    let watch = project.organism.watch();
    eventually("the move raises a RED", STEP_TIMEOUT, || {
        (project.organism.status()["state"] == "stopped").then_some(())
    });
    project.organism.wait_until_stops_end("after the move");
    assert!(project.run("status").out.contains("DRIFT in demo: refs/heads/main has moved"));
    assert!(watch.metrics().contains("redlatch_gate_moved_refs_count 1"));

    project.organism.propose_and_approve(&["reset", "--cause", "an administrator has pushed"]);
    project.run("--as operator propose adopt").assert_exit(0, &["the adoption adds", "by-hand"]);
    project.approve().assert_exit(0, &[&git::run(&bare, &["rev-parse", "main"])]);
    assert_eq!(project.organism.status()["drifts"], json!([]));
}

#[test]
fn with_only_the_gates_key_one_command_ends_an_emergency_and_the_inbox_asks_for_the_adoption() {
    let project = Project::new();
    let bare = project.organism.bare();
    git::run(&bare, &["config", "core.hooksPath", "/dev/null"]);
    git::run(&bare, &["config", "--unset", "receive.procReceiveRefs"]);
    project.git("commit -q --allow-empty -m hotfix").assert_exit(0, &[]);
    project.git("push -q origin HEAD:main").assert_exit(0, &[]);

    let config = project.organism.organism_folder().join("clients/gate/gate.toml");
    let mut repair = command(&binary("redlatch"));
    repair.arg("--config").arg(config).args(["gate", "repair", "--repo"]).arg(&bare);
    Answer::of(&mut repair).assert_exit(0, &["hotfix", "their inbox"]);
    crate::console::adopt_from_the_inbox(&project.organism, "hotfix");

    project.git("commit -q --allow-empty -m later").assert_exit(0, &[]);
    project.git("push -q origin HEAD:main").assert_exit(1, &[]);
    project.land("").assert_exit(0, &[]);
}

#[test]
fn a_landing_keeps_its_evidence_and_a_ref_for_a_commit_that_nothing_else_keeps() {
    let project = Project::new();
    project.configure_gate("unused_refs_ms", 0.into());
    let (organism, bare) = (&project.organism, project.organism.bare());
    let [(earlier, _), (last, intent)] = ["earlier", "last"].map(|message| {
        project.git(&format!("commit -q --allow-empty -m {message}")).assert_exit(0, &[]);
        let intent = project.land(" -o json").json()["intent"].clone();
        (git::run(&bare, &["rev-parse", "main"]), intent)
    });
    let stored = |kind: &str| {
        let prefix = format!("refs/redlatch/{kind}");
        git::run(&bare, &["for-each-ref", "--format=%(objectname)", &prefix])
    };
    let watch_after_removal = || {
        // The gate removes refs in the order of their names, so this one goes last.
        let unused = format!("evidence/{}", "f".repeat(64));
        git::run(&bare, &["update-ref", &format!("refs/redlatch/{unused}"), &last]);
        let watch = organism.watch();
        eventually("the unused refs are gone", STEP_TIMEOUT, || stored(&unused).is_empty().then_some(()));
        watch
    };
    let evidence = stored("evidence");
    assert!(stored("candidate").contains(&earlier) && !evidence.is_empty());

    let watch = watch_after_removal();
    assert_eq!(stored("candidate"), last);
    assert_eq!(stored("evidence"), evidence);

    // Over ssh, git uses protocol 0, unless the server accepts the variable GIT_PROTOCOL.
    project.git("init -q ../reader").assert_exit(0, &[]);
    let fetch = format!("-C ../reader -c protocol.version=0 fetch {} {earlier}", bare.display());
    project.git(&fetch).assert_exit(0, &[]);

    let scope = format!("intent:{}", intent.as_str().expect("a digest"));
    let raise = ["--deadline", "600", "red", "raise", "--scope", &scope, "--verb", "rollback"];
    organism.tool(&[&raise[..], &["--reason", "it leaks"]].concat()).assert_exit(0, &[]);
    eventually("the rollback is done", STEP_TIMEOUT, || {
        (organism.status()["rollbacks"][0]["state"] == "done").then_some(())
    });
    watch.stop();
    watch_after_removal().stop();
    assert_eq!(git::run(&bare, &["rev-parse", "main"]), earlier);
    assert_eq!(stored("candidate"), last);
    assert_eq!(stored("evidence"), evidence);
}

#[test]
fn a_landing_makes_two_pushes_and_needs_no_setting_for_an_unchanged_submodule() {
    let project = Project::new();
    project.protect(&["--submodules"]);
    project.add_submodule();
    project.land("").assert_exit(0, &[]);
    project.protect(&[]);

    // Git runs this hook once for each push.
    let (hook, pushes) = (project.organism.bare().join("hooks/post-update"), project.organism.path("pushes"));
    std::fs::write(&hook, format!("#!/bin/sh\necho $# >>{pushes}\n")).expect("written");
    std::fs::set_permissions(hook, PermissionsExt::from_mode(0o755)).expect("executable");
    // The default branch does not exist, so the gate must find another one to compare with.
    git::run(&project.organism.bare(), &["symbolic-ref", "HEAD", "refs/heads/master"]);
    project.git("commit -q --allow-empty -m next").assert_exit(0, &[]);
    project.land("").assert_exit(0, &[]);
    assert_eq!(std::fs::read_to_string(pushes).expect("read"), "2\n1\n", "refs in each push");
}
