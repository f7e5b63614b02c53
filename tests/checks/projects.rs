//! `redlatch dev` on a project with dependencies: the setup and its cache, the trial, and an organism that grows.

use super::*;

/// Installs the file `requirements.txt` as the only dependency.
const SETUP: &str = "mkdir .venv && cp requirements.txt .venv/installed";
const REVIEWER: &str = r#"echo '{"verdict": "APPROVE", "summary": "fine"}'"#;

fn project(folder: &StateFolder) -> Checkout {
    let clone = Checkout::new(folder.path().join("project"), folder.path().join("organism"));
    clone.commit("requirements.txt", "six==1\n");
    clone.commit("code.sh", "true\n");
    clone.commit("code.test", "sh code.sh && cmp requirements.txt .venv/installed\n");
    clone
}

fn dev_command(clone: &Checkout, options: &[&str]) -> Command {
    let mut dev = command(&binary("redlatch"));
    dev.current_dir(&clone.folder).args(["dev", "../organism", "--ready-within", "600"]).args(options);
    dev
}

/// Starts `redlatch dev`, and waits until it is ready and has printed these texts.
pub(super) fn dev(clone: &Checkout, options: &[&str], texts: &[&str]) -> Landing {
    let mut dev = starting_dev(clone, options);
    ["\nready; "].iter().chain(texts).for_each(|it| dev.wait_for(it));
    dev
}

pub(super) fn starting_dev(clone: &Checkout, options: &[&str]) -> Landing {
    let log = clone.folder.with_file_name("dev.log");
    std::fs::write(&log, "").expect("writable");
    Landing(Process::start(&mut dev_command(clone, options), &log))
}

pub(super) fn stop(dev: Landing) {
    dev.0.signal(Signal::TERM);
    dev.assert_exit(0, &["stopped"]);
}

#[test]
fn only_a_landed_head_fills_the_cache_of_a_setup_and_other_dependencies_get_their_own() {
    let folder = StateFolder::new("setup");
    let clone = project(&folder);
    let options = ["--repo", ".", "--check", "sh check.sh", "--setup", SETUP, "--exempt", "**"];
    let first = dev(&clone, &options, &["the hosts that it uses in its trial", "the setup runs first"]);
    let printed = first.0.output();
    let (before_ready, _) = printed.split_once("\nready; ").expect("ready");
    assert!(before_ready.contains("sees only its exit code"), "{printed}");
    let land = |file: &str, text: &str, setup: &str| {
        clone.commit(file, text);
        clone.run("land").assert_exit(0, &[setup]);
    };
    let cached = || std::fs::read_dir(clone.organism.join("clients/runner/state/setups")).map_or(0, Iterator::count);
    land("notes", "1", "the setup ran");
    assert_eq!(cached(), 0);
    land("notes", "2", "setup from the cache");
    land("requirements.txt", "six==2\n", "the setup ran");
    assert_eq!(cached(), 1);
    land("notes", "3", "setup from the cache");
    stop(first);

    clone.run("--deadline 1 land").assert_exit(UNAVAILABLE, &["is not running", "start it with redlatch dev"]);
    // Commit 18f018a7 has not written this file.
    std::fs::remove_file(clone.organism.join("made-for")).expect("removed");
    // The hooks of another installation name that installation's program.
    let hook = clone.organism.join("repositories/demo.git/hooks/pre-receive");
    let installed = std::fs::read_to_string(&hook).expect("a hook");
    let program = binary("redlatch").display().to_string();
    assert!(installed.contains(&program), "{installed}");
    std::fs::write(&hook, installed.replace(&program, "/opt/old/redlatch")).expect("writable");
    let again = dev(&clone, &options, &[]);
    assert_eq!(std::fs::read_to_string(&hook).expect("a hook"), installed);
    clone.commit("code.sh", "false\n");
    clone.run("land").assert_exit(REFUSED, &["setup from the cache", "its base passes", "repair it"]);
    assert_eq!(cached(), 2);

    let mut propose = clone.command("operator", "propose check other --try --command ls");
    Answer::of(&mut propose).assert_exit(0, &["WARNING: the check \"other\" does not test the commit"]);
    let shown = clone.approve();
    assert!(
        shown.contains("check other DOES NOT TEST THE COMMIT") && shown.contains("checkout: an overlay"),
        "{shown}"
    );
    clone.commit("code.sh", "true\n");
    land("notes", "4", "check other: passed");
    stop(again);
}

#[test]
fn dev_propose_and_admit_take_the_commands_from_the_job_that_tests_and_try_them() {
    let folder = StateFolder::new("workflow");
    let clone = project(&folder);
    let workflow = "
on: push
jobs:
  test:
    runs-on: ${{ matrix.os }}
    strategy: {matrix: {os: [windows-latest, ubuntu-latest]}}
    env: {GREETING: good day}
    steps:
      - uses: actions/checkout@v6
      - run: sudo apt-get install figlet
      - run: sh install.sh
      - run: |
          cp code.sh built.sh
          sh run-tests.sh
      - run: ./upload ${{ secrets.TOKEN }}
";
    std::fs::create_dir_all(clone.folder.join(".github/workflows")).expect("writable");
    clone.commit(".github/workflows/ci.yml", workflow);
    clone.commit("install.sh", SETUP);
    clone.commit("run-tests.sh", "sh built.sh && test -e .venv/installed && echo \"${GREETING:?}\"\n");
    let notes = [
        "from the job \"test\" (os=ubuntu-latest) in .github/workflows/ci.yml",
        "what the tests need: sudo apt-get install figlet",
        "export GREETING='good day' && sh install.sh",
        "cp code.sh built.sh && sh run-tests.sh",
    ];
    let running = dev(&clone, &["--repo", "."], &notes);
    clone.commit("notes.md", "1");
    clone.run("land").assert_exit(0, &[]);
    clone.commit("code.sh", "false\n");
    clone.run("land").assert_exit(REFUSED, &["its base passes"]);

    let operator = |line: &str| Answer::of(&mut clone.command("operator", line));
    let tried = [&notes[..], &["trying the check", "Persons decide each change of code"]].concat();
    operator("propose check second").assert_exit(0, &tried);
    operator("propose check third --no-try").assert_exit(0, &["going on without a trial", "--setup-host"]);
    let gated = clone.organism.join("repositories/demo.git");
    let admit = format!("admit web-gate --new gate --repository web={} --for runner", gated.display());
    operator(&admit).assert_exit(0, &tried);
    operator("propose check test --repository web --time-limit 60 --no-try").assert_exit(0, &["without a trial"]);
    stop(running);
}

#[test]
fn the_trial_warns_of_a_useless_check_and_each_option_changes_the_organism_or_is_refused() {
    let folder = StateFolder::new("growing");
    let clone = project(&folder);
    let warns = |text: &str| {
        let status = clone.run("status");
        assert!(
            status.code == Some(0) && status.out.contains(&format!("\nWARNING: the check \"test\" {text}")),
            "{status:#?}"
        );
    };
    let missing = ["WARNING: the check \"test\" fails on main", "Likely cause: a program is missing"];
    let running = dev(&clone, &["--repo", ".", "--check", "no-such-program", "--setup", ""], &missing);
    warns("fails on main");
    clone.commit("notes", "1");
    clone.run("land").assert_exit(REFUSED, &["its base fails too", "fails without your change"]);
    stop(running);

    for device in ["laptop", "phone"] {
        clone.run(&format!("authenticator --person anna --out ../{device}")).assert_exit(0, &[]);
    }
    let options = ["--check", "ls", "--network", "--person-key", "../laptop.key"];
    let running = dev(&clone, &options, &["check, with the network: ls", "does not test the commit", "anna can now"]);
    warns("does not test the commit");
    stop(running);

    let other = Checkout::new(folder.path().join("other"), clone.organism.clone());
    for (options, refusal) in [
        (["--nodes", "5"], "another --nodes"),
        (["--name", "other"], "another --name"),
        (["--runners", "2"], "has no runner-2"),
        (["--repo", other.folder.to_str().expect("plain")], "is made for"),
        (["--worker", "ls"], "needs a reviewer"),
    ] {
        Answer::of(&mut dev_command(&clone, &options)).assert_exit(2, &[refusal]);
    }

    let options = [
        "--check",
        "sh check.sh",
        "--setup",
        SETUP,
        "--exempt",
        "result",
        "--no-network",
        "--worker",
        "echo done >result",
        "--reviewer",
        REVIEWER,
        "--person-key",
        "../laptop.key",
        "--person-key",
        "../phone.key",
    ];
    let running = dev(&clone, &options, &["check, without the network", "sees only its exit code"]);
    assert_eq!(running.0.output().matches("adding the p").count(), 1, "only the phone is new");
    let rules = clone.json("anna", "governance");
    assert_eq!(rules["human_keys"].as_array().expect("a list").iter().filter(|it| it["person"] == "anna").count(), 2);
    warns("does not report a test");
    assert!(clone.run("status").out.contains("redlatch sees only its exit code"));
    let brief = "goal = 'g'\n[[steps]]\nwork = 'w'\n[[steps]]\nphase = 'acceptance'\ncommand = 'sh check.sh'\n";
    std::fs::write(folder.path().join("brief.toml"), brief).expect("writable");
    clone.json("agent", "mission new ../brief.toml");
    clone.json("approver", "mission confirm m1 --yes");
    clone.run("mission watch m1").assert_exit(0, &[]);
    assert_eq!(git(&clone.organism.join("repositories/demo.git"), &["show", "main:result"]), "done");
    clone.json("operator", "red raise --scope everything --reason test");
    eventually("the journal has the stop", STEP_TIMEOUT, || {
        (clone.run("-o json status").json()["state"] == "stopped").then_some(())
    });
    stop(running);

    // `dev` becomes ready although the stand-ins cannot approve.
    clone.run("authenticator --person ben --out ../tablet").assert_exit(0, &[]);
    stop(dev(&clone, &["--person-key", "../tablet.key"], &["adding the person ben; a stop holds that back"]));
}
