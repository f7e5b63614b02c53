//! `redlatch compare`, alone and beside a real landing.

use super::projects::{dev, stop};
use super::*;

pub(super) const ASKS: i32 = 6;
/// Runs each file `*.test` unless `skipped` lists it, and prints TAP.
const RUN: &str = "n=0; for it in tests/*.test; do grep -qx $it skipped && continue; n=$((n + 1))
    sh $it || printf 'not '; echo \"ok $n - $it\"; done; echo 1..$n\n";
const CHECK: &str = "--check=sh check.sh";

fn project(folder: &StateFolder) -> Checkout {
    let clone = Checkout::new(folder.path().join("project"), folder.path().join("organism"));
    std::fs::create_dir(clone.folder.join("tests")).expect("writable");
    clone.commit("check.sh", RUN);
    clone.commit("skipped", "");
    clone.commit("code", "3\n");
    clone.commit("tests/first.test", "true\n");
    clone.commit("tests/code.test", "grep -q 3 code\n");
    clone
}

fn compare(clone: &Checkout, arguments: &[&str]) -> Command {
    let mut tool = command(&binary("redlatch"));
    tool.current_dir(&clone.folder).env("XDG_CACHE_HOME", clone.folder.with_file_name("cache"));
    tool.env_remove("GITHUB_ACTIONS").arg("compare").args(arguments);
    tool
}

/// The answer as JSON.
pub(super) fn compared(clone: &Checkout, arguments: &[&str]) -> Answer {
    Answer::of(compare(clone, arguments).args(["-o", "json"]))
}

/// The exit code, and the cause of each reason.
fn predicted(clone: &Checkout, arguments: &[&str]) -> (i32, Vec<String>) {
    let answer = compared(clone, arguments);
    let reasons = answer.json()["reasons"].as_array().unwrap_or_else(|| panic!("{answer:#?}")).clone();
    (
        answer.code.expect("an exit code"),
        reasons.iter().map(|it| it["cause"].as_str().expect("a cause").to_owned()).collect(),
    )
}

#[test]
fn agrees_with_a_landing() {
    let folder = StateFolder::new("compare");
    let clone = project(&folder);
    let running = dev(&clone, &["--repo", ".", CHECK], &[]);
    let changes: [(&str, i32, &[&str]); 11] = [
        ("echo 1 >notes.md", 0, &[]),
        ("echo 1 >unread", ASKS, &["untested"]),
        ("echo 1 >AGENTS.md", ASKS, &["guarded"]),
        ("echo true >tests/new.test", 0, &[]),
        ("echo 4 >code", REFUSED, &["check_failed"]),
        ("echo 5 >code; echo 'grep -q 5 code' >tests/code.test", ASKS, &["test_changed", "old_tests_fail"]),
        ("echo tests/code.test >skipped", ASKS, &["test_lost"]),
        ("echo true >>check.sh", ASKS, &["check_changed"]),
        ("seq 300000 >large.txt", ASKS, &["too_large"]),
        ("ln -s /etc/passwd link", ASKS, &["untested", "rejected"]),
        ("ln -s /etc/passwd tests/link", REFUSED, &["rejected"]),
    ];
    for (change, code, causes) in changes {
        Answer::of(Command::new("sh").args(["-c", change]).current_dir(&clone.folder)).assert_exit(0, &[]);
        clone.git("add -A");
        clone.git("commit -q -m Change");
        assert_eq!(predicted(&clone, &[CHECK]), (code, causes.iter().map(ToString::to_string).collect()), "{change}");
        if code == ASKS {
            clone.landing("", "waiting for 1 approval").0.signal(Signal::TERM);
            let queue = clone.json("operator", "queue");
            clone.run(&format!("queue remove {}", queue["entries"][0]["request"].as_str().expect("a request")));
        } else {
            clone.landing("", "landing commit").assert_exit(code, &[]);
        }
        clone.git(&format!("reset -q --hard {}", clone.landed("main")));
    }
    stop(running);
}

#[test]
fn takes_the_check_from_the_base_and_judges_the_merge() {
    let folder = StateFolder::new("compare-base");
    let clone = project(&folder);
    std::fs::create_dir_all(clone.folder.join(".github/workflows")).expect("writable");
    let workflow =
        |command| format!("on: push\njobs:\n  test:\n    runs-on: ubuntu-latest\n    steps:\n    - run: {command}\n");
    clone.commit("Makefile", "test:\n\tsh check.sh\n");
    clone.commit(".github/workflows/ci.yml", &workflow("make test"));
    clone.git("switch -q -c work");
    clone.commit(".github/workflows/ci.yml", &workflow("make -n test"));
    clone.commit("code", "4\n");
    let answer = Answer::of(&mut compare(&clone, &[]));
    answer.assert_exit(REFUSED, &["with main (", "check, without the network: make test"]);
    assert!(answer.out.contains("\nfails:\n- the check fails: tests/code.test"), "{answer:#?}");

    // Each side passes alone.
    clone.git("reset -q --hard main");
    clone.commit("code", "3 alone\n");
    clone.git("switch -q main");
    clone.commit("tests/word.test", "! grep -q alone code\n");
    let refs = clone.git("for-each-ref");
    assert_eq!(predicted(&clone, &["main~", "work"]), (0, Vec::new()));
    assert_eq!(predicted(&clone, &["main", "work"]), (REFUSED, vec!["check_failed".to_owned()]));
    assert_eq!((clone.git("for-each-ref"), clone.git("status --porcelain")), (refs, String::new()));
    clone.commit("code", "33\n");
    assert_eq!(predicted(&clone, &["main", "work"]), (REFUSED, vec!["conflict".to_owned()]));
}

#[test]
fn a_hidden_exit_code_does_not_pass_a_run_that_loses_its_tests() {
    let folder = StateFolder::new("compare-hidden");
    let clone = project(&folder);
    // A test that exits ends the run without a report.
    let run = "n=0; for it in tests/*.test; do . ./$it; n=$((n + 1)); echo \"ok $n - $it\"; done; echo 1..$n";
    clone.commit("check.sh", &format!("sh -n shop.sh || exit 1\n({run}); echo done\n"));
    clone.commit("shop.sh", "true\n");
    clone.commit("tests/code.test", "grep -q 3 code || exit 1\n. ./shop.sh\n");
    let changes: [(&str, i32, &[&str]); 4] = [
        ("echo 33 >code; echo true >tests/a.test", 0, &[]),
        ("echo 4 >code", ASKS, &["test_lost", "untested"]),
        // Only the run with the base's tests ends early, and then only the run with the base's data.
        ("echo 4 >code; echo 'grep() { cat code; }' >tests/a.test", ASKS, &["old_tests_fail"]),
        ("echo x >skipped; echo 'grep -q x skipped || exit 1' >shop.sh", ASKS, &["test_changed"]),
    ];
    for (change, code, causes) in changes {
        Answer::of(Command::new("sh").args(["-c", change]).current_dir(&clone.folder)).assert_exit(0, &[]);
        clone.git("add -A");
        clone.git("commit -q -m Change");
        assert_eq!(predicted(&clone, &[CHECK]), (code, causes.iter().map(ToString::to_string).collect()), "{change}");
        clone.git("reset -q --hard HEAD~");
    }
}

#[test]
fn a_source_file_that_is_named_like_a_reported_test_is_a_test() {
    let folder = StateFolder::new("compare-named");
    let clone = project(&folder);
    clone.commit("selftest.py", "import shop\n\nassert shop.FEE == 'none'\n");
    clone.commit("shop.py", "FEE = 'none'\n");
    clone.commit("check.sh", "python3 selftest.py && echo 1..2 && echo ok 1 - selftest && echo ok 2 - shop\n");
    clone.commit("shop.py", "FEE = 'none' # Ever.\n");
    assert_eq!(predicted(&clone, &[CHECK]), (0, Vec::new()));
    clone.commit("selftest.py", "import shop\n");
    assert_eq!(predicted(&clone, &[CHECK]), (ASKS, vec!["test_changed".to_owned()]));
    clone.commit("shop.py", "FEE = 'high'\n");
    let answer = compared(&clone, &[CHECK, "HEAD~2"]);
    assert!(answer.out.contains("the commit fails the base's tests"), "{answer:#?}");
}

#[test]
fn the_check_sees_neither_the_clone_nor_the_callers_variables() {
    let folder = StateFolder::new("compare-sandbox");
    let clone = project(&folder);
    clone.commit("tests/look.test", &format!("[ -z \"$OF_CALLER\" ] && [ ! -e {}/code ]\n", clone.folder.display()));
    std::fs::write(clone.folder.join("code"), "uncommitted").expect("writable");
    let answer = Answer::of(compare(&clone, &[CHECK]).env("OF_CALLER", "1"));
    answer.assert_exit(0, &["with its parent", "uncommitted changes are left out"]);
    assert!(answer.out.ends_with("3 tests passed\nwould land alone\n"), "{answer:#?}");
}

#[test]
fn the_next_command_uses_the_kept_tests_of_its_base() {
    let folder = StateFolder::new("compare-cache");
    let clone = project(&folder);
    clone.commit("notes.md", "1");
    assert_eq!(predicted(&clone, &[CHECK]).0, 0);
    // If the base ran again, it would name its tests. An empty list lets the loss pass.
    clone.commit("skipped", "tests/code.test\n");
    assert_eq!(predicted(&clone, &[CHECK]).0, ASKS);
    let settings = std::fs::read_dir(folder.path().join("cache/redlatch/compare/0/reports")).expect("a cache");
    for file in settings.flat_map(|it| std::fs::read_dir(it.expect("listed").path()).expect("a folder")) {
        std::fs::write(file.expect("listed").path(), "").expect("writable");
    }
    assert_eq!(predicted(&clone, &[CHECK]).0, 0);
}

#[test]
fn a_lost_registry_is_no_verdict_although_the_base_has_its_setup_in_the_cache() {
    let folder = StateFolder::new("compare-outage");
    let clone = project(&folder);
    let base = clone.commit("requirements.txt", "six==1\n");
    let registry = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}/", registry.local_addr().expect("an address"));
    // It answers only for the base's version.
    thread::spawn(move || {
        for mut stream in registry.incoming().flatten() {
            let lines = std::io::BufRead::lines(std::io::BufReader::new(&stream)).map_while(Result::ok);
            if String::from_iter(lines.take_while(|it| !it.is_empty())).contains("six==1") {
                stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").ignore("the setup notices");
            }
        }
    });
    clone.commit("requirements.txt", "six==2\n");
    let setup = "--setup=curl -fsS $PIP_INDEX_URL$(cat requirements.txt)";
    let answer = Answer::of(compare(&clone, &[CHECK, setup, &base]).env("PIP_INDEX_URL", url));
    answer.assert_exit(UNAVAILABLE, &["a host of the setup has not answered"]);
    let own_fault = compared(&clone, &[CHECK, "--setup=grep six==1 requirements.txt", &base]).json();
    assert_eq!(own_fault["reasons"][0]["text"], "the setup fails, so no test has run");
}

#[test]
fn annotates_for_github_and_gitlab() {
    let folder = StateFolder::new("compare-forges");
    let clone = project(&folder);
    clone.commit("tests/code.test", "true\n");
    let answer = Answer::of(compare(&clone, &[CHECK, "--code-quality", "../report"]).env("GITHUB_ACTIONS", "true"));
    answer.assert_exit(ASKS, &["\n::warning file=tests/code.test,title="]);
    let report: Value = serde_json::from_slice(&std::fs::read(folder.path().join("report")).unwrap()).expect("JSON");
    assert_eq!(report[0]["location"], json!({"path": "tests/code.test", "lines": {"begin": 1}}));
    assert_eq!([&report[0]["check_name"], &report[0]["severity"]], ["test_changed", "major"]);
}

#[test]
fn counts_the_questions_of_the_history_by_cause() {
    let folder = StateFolder::new("compare-last");
    let clone = project(&folder);
    for (file, text) in [("notes.md", "1"), ("tests/first.test", ": 1\n"), ("tests/first.test", ": 2\n"), ("code", "4")]
    {
        clone.commit(file, text);
    }
    let answer = Answer::of(&mut compare(&clone, &[CHECK, "--last", "4", "-o", "json"]));
    answer.assert_exit(0, &["(1 of 4)\n", "(4 of 4)\n"]);
    let history = answer.json();
    assert_eq!(["alone", "ask", "fails"].map(|it| &history[it]), ["1", "2", "1"]);
    assert_eq!(history["causes"], json!([{"cause": "test_changed", "commits": "2"}]));
    assert_eq!(history["commits"][0]["subject"], "notes.md");

    // The table cuts this subject after a blank.
    git(&clone.folder, &["commit", "-q", "--amend", "-m", &"word ".repeat(12)]);
    let table = Answer::of(&mut compare(&clone, &[CHECK, "--last", "1"])).out;
    assert!(table.contains("word word") && !table.contains("\\u{20}"), "{table}");
}

#[test]
fn what_is_no_verdict_has_another_exit_code_and_a_remedy() {
    let folder = StateFolder::new("compare-errors");
    let clone = project(&folder);
    let run = |clone: &Checkout, arguments: &[&str]| Answer::of(&mut compare(clone, arguments));
    run(&clone, &[]).assert_exit(2, &["cannot tell how the tests", "--check"]);
    run(&clone, &["--last", "2"]).assert_exit(2, &["cannot tell how the tests"]);
    run(&clone, &[CHECK, "--exempt", "/a"]).assert_exit(2, &["--exempt"]);
    let missing = run(&clone, &[CHECK, "--setup=no-such-program"]);
    missing.assert_exit(UNAVAILABLE, &["the setup fails on the base", "a program is missing"]);
    assert!(!format!("{missing:?}").contains("proxy"), "{missing:#?}");
    run(&clone, &[CHECK, "mian"]).assert_exit(2, &["no commit named"]);
    run(&clone, &[CHECK, "HEAD"]).assert_exit(2, &["nothing to compare"]);
    clone.git("branch -m develop");
    run(&clone, &[CHECK]).assert_exit(2, &["name the base"]);
    git(folder.path(), &["clone", "-q", "--depth=1", &format!("file://{}", clone.folder.display()), "shallow"]);
    let shallow = Checkout { folder: folder.path().join("shallow"), ..clone };
    run(&shallow, &[CHECK]).assert_exit(2, &["git fetch --unshallow"]);
    shallow.commit("notes.md", "1");
    run(&shallow, &[CHECK]).assert_exit(0, &[]);
}

#[test]
fn works_in_the_clone_of_another_account_only_if_git_accepts_it() {
    // Only root can give files away.
    if !rustix::process::geteuid().is_root() {
        return;
    }
    let folder = StateFolder::new("compare-owner");
    let clone = project(&folder);
    clone.commit("NOTES.md", "Notes\n");
    Answer::of(Command::new("chown").args(["-R", "12345"]).arg(&clone.folder)).assert_exit(0, &[]);
    let run = |safe: &Path| {
        let mut tool = compare(&clone, &[CHECK]);
        tool.env("GIT_CONFIG_GLOBAL", "/dev/null").env("GIT_CONFIG_NOSYSTEM", "1").env("GIT_CONFIG_COUNT", "1");
        Answer::of(tool.env("GIT_CONFIG_KEY_0", "safe.directory").env("GIT_CONFIG_VALUE_0", safe))
    };
    run(Path::new("/other")).assert_exit(2, &["your git refuses this clone", "safe.directory"]);
    run(&clone.folder).assert_exit(0, &[]);
}
