//! The limits of earned autonomy, measured by real runners: too few cases, a delayed mode, a used canary, a tolerated
//! error and a restoration. docs/guides/autonomy.md follows one promotion and one demotion.

use redlatch_journal::evidence::Ledger;

use super::*;

/// Two cases without an error have a bound of 77.6%. Four actions have 75.1% with one error, and 90.2% with two.
const RULE: &str = "evidence --cases 2 --error-bound 80 --reversal-window 0 --canary 1";
const PROMOTE: &str = "grant promote --replaces agent";
const HIGHER_MODE: &str = "mode POLICY_AUTONOMOUS";

/// Ends `redlatch dev` also if the test fails. A kill would leave its processes running.
struct Dev(Landing);

impl Drop for Dev {
    fn drop(&mut self) {
        let Landing(process) = &mut self.0;
        if process.ended().is_none() {
            process.signal(Signal::TERM);
            process.wait("the organism stops");
        }
    }
}

fn propose(clone: &Checkout, change: &str) -> Answer {
    Answer::of(&mut clone.command("operator", &format!("propose {change}")))
}

/// Proposes and approves a change. Returns what the person has read.
#[track_caller]
fn decide(clone: &Checkout, change: &str) -> String {
    propose(clone, change).assert_exit(0, &[]);
    clone.approve()
}

/// Checks some members of the agent's standing.
#[track_caller]
fn assert_standing(clone: &Checkout, expected: &Value) {
    let found = &clone.json("agent", "autonomy agent")["standings"][0];
    for (name, value) in expected.as_object().expect("an object") {
        assert_eq!(found[name], *value, "{name} of {found:#}");
    }
}

/// Lands HEAD with the approval of a person.
#[track_caller]
fn land_by_persons(clone: &Checkout, words: &[&str]) {
    let landing = clone.landing("", "0 of 1 persons approve");
    clone.approve();
    landing.assert_exit(0, words);
}

#[test]
fn an_agent_earns_a3_from_its_cases_and_loses_it_after_reverts() {
    let folder = StateFolder::new("autonomy");
    let clone = Checkout::new(folder.path().join("project"), folder.path().join("organism"));
    let mut dev = command(&binary("redlatch"));
    dev.current_dir(&clone.folder).args(["dev", "../organism", "--runners", "2", "--repo", "."]);
    dev.args(["--check", "sh check.sh", "--ready-within", "600"]);
    let mut dev = Dev(Landing(Process::start(&mut dev, &folder.path().join("dev.log"))));
    dev.0.wait_for("`redlatch land`");

    without_a_rule_a_file_is_not_measured(&clone);
    two_cases_earn_a3_and_one_does_not(&clone);
    only_an_intact_count_of_the_proven_leaves_is_used(&clone);
    a_higher_mode_waits_for_its_delay(&clone);
    the_canary_allows_one_landing(&clone);
    two_errors_cost_the_tier(&clone);

    clone.json("operator", "snapshot save ../saved");
    let audit = clone.json("operator", "journal verify ../saved");
    assert_eq!((&audit["measurements"], &audit["false_measurements"]), (&json!("8"), &json!([])));
    decide(&clone, "evidence --remove");
    assert_eq!(clone.json("agent", "autonomy")["rule"], Value::Null);
}

fn without_a_rule_a_file_is_not_measured(clone: &Checkout) {
    assert!(clone.run("autonomy").out.contains("not measured"));
    decide(clone, "mode HUMAN_GATED");
    propose(clone, HIGHER_MODE).assert_exit(2, &["--evidence FILE is required"]);
    let grant = &clone.json("agent", "governance")["grants"][0]["grant"];
    decide(clone, &format!("grant demote {} A0", grant.as_str().expect("an id")));
    let read = decide(clone, &format!("{PROMOTE} --dataset check.sh --rollback-plan check.sh"));
    assert!(read.contains("not measured"), "{read}");
}

fn two_cases_earn_a3_and_one_does_not(clone: &Checkout) {
    decide(clone, RULE);
    clone.commit("one", "1\n");
    land_by_persons(clone, &[]);
    let missing = "1 more case without an error";
    assert_standing(clone, &json!({"cases": "1", "proven": false, "missing": [missing], "next": null}));
    propose(clone, &format!("{PROMOTE} --dataset check.sh")).assert_exit(REFUSED, &["not_measured", missing]);

    clone.commit("two", "2\n");
    land_by_persons(clone, &[]);
    for tier in ["A1", "A2"] {
        assert_standing(clone, &json!({"tier": tier, "approvals": "2", "next": format!("redlatch propose {PROMOTE}")}));
        let read = decide(clone, PROMOTE);
        assert!(read.contains("meets the evidence rule") && read.contains("77.6394%"), "{read}");
    }
}

/// Plants a false report in the stored count. The answer has it only if the tool continues from the file.
fn only_an_intact_count_of_the_proven_leaves_is_used(clone: &Checkout) {
    let path = clone.organism.join("clients/agent/state/count");
    let stored = std::fs::read(&path).expect("a stored count");
    let (old_digest, rest) = stored.split_at(32);
    let (label, ledger) = rest.split_at(rest.iter().position(|it| *it == b'\n').expect("a label") + 1);
    let mut ledger = Ledger::from_bytes(ledger).expect("a ledger");
    ledger.cases.false_reports.push((1, "planted".parse().expect("a name")));
    let is_used = |ledger: &Ledger, digest: Option<&[u8]>| {
        let rest = [label, &ledger.to_bytes()].concat();
        let intact = redlatch_types::Digest::of(&rest);
        std::fs::write(&path, [digest.unwrap_or(&intact.0), &rest].concat()).expect("writable");
        let answer = clone.json("agent", "autonomy agent");
        assert_eq!(answer["standings"][0]["cases"], "2");
        answer["hints"].to_string().contains("planted")
    };
    assert!(is_used(&ledger, None));
    assert!(!is_used(&ledger, Some(old_digest)), "damaged");
    for other_leaves in [1, 10_000] {
        for _ in 0..other_leaves {
            ledger.state.log.frontier.append(redlatch_types::Digest::of(b"another leaf"), &mut Vec::new());
        }
        assert!(!is_used(&ledger, None), "no prefix of the journal");
    }
    let repaired = std::fs::read(&path).expect("a stored count");
    assert!(!String::from_utf8_lossy(&repaired).contains("planted"));
    let of_runner = clone.organism.join("clients/runner/state/count");
    assert!(of_runner.exists(), "a runner that has measured must have stored its count");
}

fn a_higher_mode_waits_for_its_delay(clone: &Checkout) {
    assert_standing(
        clone,
        &json!({"tier": "A3", "acts_alone": false, "next": format!("redlatch propose {HIGHER_MODE}")}),
    );
    assert!(decide(clone, HIGHER_MODE).contains("the mode begins at"));
    let waiting = clone.json("agent", "autonomy");
    assert_eq!(waiting["mode"], "HUMAN_GATED");
    assert!(waiting["hints"].to_string().contains("POLICY_AUTONOMOUS begins at"), "{waiting}");
    propose(clone, "evidence --mode-delay 0").assert_exit(0, &["would void a mode"]);
    clone.approve();
    decide(clone, HIGHER_MODE);
}

fn the_canary_allows_one_landing(clone: &Checkout) {
    assert_standing(clone, &json!({"acts_alone": true}));
    clone.commit("three", "3\n");
    clone.run("land").assert_exit(0, &["votes opened"]);
    clone.git("revert --no-commit HEAD HEAD~1");
    clone.git("commit -q -m Revert");
    land_by_persons(clone, &["the canary is used up"]);
    assert_standing(clone, &json!({"acts_alone": false, "cases": "3", "recent": "4", "recent_errors": "0"}));
}

fn two_errors_cost_the_tier(clone: &Checkout) {
    let mark = |commit: &str| format!("autonomy wrong {commit} --reason reverted");
    clone.run(&mark("HEAD~1")).assert_exit(REFUSED, &["only a person"]);
    clone.run(&mark("0000000")).assert_exit(2, &["no landing"]);
    let first = clone.json("approver", &mark("HEAD~1"));
    let again = clone.json("approver", &mark(first["intent"].as_str().expect("a digest")));
    assert_eq!([&first["is_repeat"], &again["is_repeat"]], [false, true]);
    assert_standing(clone, &json!({"tier": "A3", "recent_errors": "1", "proven": true}));

    clone.json("approver", &mark("HEAD~2"));
    let latches = || clone.json("operator", "red show")["latches"].clone();
    eventually("the sentinel stops the agent", STEP_TIMEOUT, || {
        latches()[0]["acknowledged_at"].is_string().then_some(())
    });
    assert!(latches()[0]["reason"].to_string().contains("autonomy/errors: agent"), "{}", latches());
    assert_standing(clone, &json!({"tier": "A2", "cases": "0", "summary": "does not act alone: a stop covers it"}));

    decide(clone, "reset --cause reverted");
    assert_standing(clone, &json!({"tier": "A0", "next": "redlatch propose grant restore agent"}));
    decide(clone, "grant restore agent --tier A3");
    assert_standing(clone, &json!({"tier": "A2", "acts_alone": false}));
    Answer::of(&mut clone.command("approver", &mark("HEAD~3"))).assert_exit(0, &["no number has changed"]);
    propose(clone, PROMOTE).assert_exit(REFUSED, &["2 more cases"]);
    assert_eq!(latches()[1], Value::Null, "two runners must cause one stop");
}
