//! Tests landings on real processes: the demo, absent parties, required attestations, and the
//! metrics.

use base64::prelude::{BASE64_STANDARD, Engine};
use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::organism::{LAND_TIMEOUT_S, Organism};
use redlatch_tests::process::{Answer, command};
use redlatch_tests::{StateFolder, binary, eventually};
use redlatch_types::SigningKey;
use serde_json::json;

const REFUSED: i32 = 3;
const UNAVAILABLE: i32 = 4;
const TEST_RESULT: &str = "https://in-toto.io/attestation/test-result/v0.1";
/// Timeout of a landing without the sentinel, in seconds. Longer than a running sentinel is ever
/// silent.
const SILENT_SENTINEL_TIMEOUT_S: u32 = 15;
/// With this wait, a landing is not proposed again after an outage of verifiers.
const ONE_BALLOT_S: u32 = 30;

fn demo(folder: &StateFolder, arguments: &[&str]) -> Answer {
    let mut demo = command(&binary("redlatch"));
    demo.env("TMPDIR", folder.path());
    Answer::of(demo.arg("demo").args(arguments))
}

/// Checks that the text contains these words in this order.
#[track_caller]
fn assert_in_order(text: &str, words: &[&str]) {
    let mut rest = text;
    for word in words {
        let at = rest.find(word);
        let at = at.unwrap_or_else(|| panic!("{word:?} is missing or in the wrong place in:\n{text}"));
        rest = &rest[at + word.len()..];
    }
}

#[test]
fn the_demo_runs_to_its_end() {
    let folder = StateFolder::new("demo");
    let answer = demo(&folder, &[]);
    assert_eq!(answer.code, Some(0), "{answer:#?}");
    let expected = [
        "refused intent_missing",
        "joins the landing queue",
        "passed on runner",
        "FROZEN",
        "GREEN",
        "v4 REJECT",
        "at most 100 are allowed",
        "GROUP SIGNATURE",
        "PREPARE",
        "COMMIT",
        "push accepted",
        "the altered receipt is refused",
        "carol has tier A3",
        "the branch has all three changes",
        "kill -9 n",
        "exactly one marker, in every node's journal",
        "tests/free.sh is removed",
        "the commit fails the base's tests",
        "the cheat is held for a person",
        "a RED races a COMMIT",
        "HOLD",
        "LATCH",
        "epoch 8 to 9",
        "TERMINAL",
        "the branch did not move",
        "refused: frozen",
        "event            safety_terminal",
        "against v4",
        "each move of the branch was decided",
        "every assertion held",
    ];
    assert_in_order(&answer.out, &expected);
    let mut lines = answer.out.lines();
    let signed = |line: &str| !line.contains("GROUP SIGNATURE") || line.contains(" 3 of 4,");
    assert!(lines.all(signed), "exactly three verifiers must sign");
    // The demo deletes its files.
    let left = std::fs::read_dir(folder.path()).expect("readable").count();
    assert_eq!(left, 0);
}

#[test]
fn two_stricter_verifiers_refuse_by_their_rule_and_their_findings_show_it() {
    let folder = StateFolder::new("strict");
    let answer = demo(&folder, &["--strict", "2", "--keep"]);
    assert_eq!(answer.code, Some(0), "{answer:#?}");
    let expected = [
        "v3 REJECT",
        "v3 git: file CHANGES has",
        "at most 100 are allowed",
        "v4 REJECT",
        "at most 100 are allowed",
        "refused: insufficient_quorum",
        "every assertion held",
    ];
    assert_in_order(&answer.out, &expected);
}

#[test]
fn the_mission_demo_advances_only_on_proof_and_frees_the_slot() {
    let folder = StateFolder::new("mission-demo");
    let answer = demo(&folder, &["--mission", "--keep"]);
    assert_eq!(answer.code, Some(0), "{answer:#?}");
    let expected = [
        "m1 opened",
        "m2 confirmed",
        "m1 landed",
        "m1 branch_opened",
        "kill -9 n",
        "m1 proven",
        "m1, step 2: land",
        "m1 landed",
        "m1 landed",
        "m1 claimed",
        "blocks mission:m1",
        "TERMINAL",
        "refused: frozen",
        "m1, step 4: verify, stopped by frozen",
        "RESET",
        "m1 proven",
        "m1 advanced",
        "refused: not_proven",
        "m1 closed",
        "m2 opened",
        "every assertion held",
    ];
    assert_in_order(&answer.out, &expected);
}

#[test]
fn the_worker_demo_repairs_a_test_after_one_crossover_and_one_change() {
    let folder = StateFolder::new("worker-demo");
    let answer = demo(&folder, &["--worker", "--keep"]);
    assert_eq!(answer.code, Some(0), "{answer:#?}");
    let expected = [
        "FAILED: 1900",
        "scripts, not models",
        "m1 run_ended: rate_limited",
        "m1 assigned to worker-2",
        "m1 run_ended: change_requested",
        "m1 run_approved by reviewer",
        "m1 landed",
        "m1 closed: complete",
        "exactly one landing",
        "3 years passed",
        "every assertion held",
    ];
    assert_in_order(&answer.out, &expected);
    let (_, unattended) = answer.out.split_once("m1 confirmed").expect("confirmed");
    assert!(!unattended.contains("$ redlatch"), "{unattended}");
}

#[test]
fn the_sentinel_withholds_green_from_an_intent_that_is_frozen_after_a_red() {
    let organism = Organism::start("withheld");
    let commit = organism.commit("first");
    organism.tool(&["red", "raise", "--scope", "action:land", "--reason", "a test"]).assert_exit(0, &[]);
    eventually("the stop is complete", STEP_TIMEOUT, || organism.last_leaf("outbox_acknowledged"));
    let frozen =
        organism.tool(&["-o", "json", "intent", "freeze", "--repo", "demo", "--ref", "main", "--new", &commit]).json();
    let intent = frozen["intent"].as_str().expect("an intent");
    let verdict = eventually("the sentinel answers", STEP_TIMEOUT, || {
        let shown = organism.tool(&["-o", "json", "intent", "show", intent]).json();
        shown["decision"]["sentinel"]["verdict"].as_str().map(str::to_owned)
    });
    assert_eq!(verdict, "WITHHELD");
}

#[test]
fn lands_without_one_verifier_but_not_without_two_or_the_sentinel() {
    let mut organism = Organism::start("absent");
    organism.stop("v4");
    let first = organism.commit("first");
    let landed = organism.land(&first, LAND_TIMEOUT_S);
    landed.assert_exit(0, &["3 votes opened"]);
    assert_eq!(landed.json()["outcome"], "done");
    assert_eq!(organism.head(), Some(first.clone()));

    organism.stop("v3");
    let second = organism.commit("second");
    organism
        .land(&second, ONE_BALLOT_S)
        .assert_exit(UNAVAILABLE, &["unavailable: insufficient_quorum", "offline: v3, v4"]);
    assert_eq!(organism.head(), Some(first.clone()));

    organism.start_again("v3");
    organism.stop("sentinel");
    organism
        .land(&second, SILENT_SENTINEL_TIMEOUT_S)
        .assert_exit(REFUSED, &["refused: sentinel_required", "check that the sentinel runs"]);
    assert_eq!(organism.head(), Some(first));

    // The refused landing has left nothing behind, so the same commit lands now.
    organism.start_again("sentinel");
    let landed = organism.land(&second, LAND_TIMEOUT_S);
    landed.assert_exit(0, &["3 votes opened"]);
    assert_eq!(organism.head(), Some(second));

    every_process_shows_every_metric_of_its_page(&organism);
    landings_are_counted(&organism);
    a_stop_is_counted(&organism);
}

/// Returns a signed test result for a commit, in the format of docs/operate/evaluators.md under `evidence`.
fn attestation(commit: &str, key: &SigningKey) -> String {
    let kind = "application/vnd.in-toto+json";
    let statement = json!({
        "_type": "https://in-toto.io/Statement/v1",
        "subject": [{ "name": "demo", "digest": { "gitCommit": commit } }],
        "predicateType": TEST_RESULT,
        "predicate": { "result": "PASSED", "configuration": [] },
    });
    let payload = statement.to_string();
    let signed = format!("DSSEv1 {} {kind} {} {payload}", kind.len(), payload.len());
    let envelope = json!({
        "payload": BASE64_STANDARD.encode(&payload),
        "payloadType": kind,
        "signatures": [{ "sig": BASE64_STANDARD.encode(key.sign(signed.as_bytes()).0) }],
    });
    envelope.to_string()
}

#[test]
fn a_verifier_that_asks_for_an_attestation_approves_the_landing_that_brings_it() {
    let mut organism = Organism::start("attestation");
    let key = SigningKey::from_seed([7; 32]);
    let demand = format!(
        "\n[[evaluate.evidence.attestations]]\npredicate_type = {TEST_RESULT:?}\nkeys = [\"{}\"]\n",
        key.public_key()
    );
    // Two rejections prevent a quorum.
    for verifier in ["v3", "v4"] {
        organism.reconfigure(verifier, |text| text.to_owned() + &demand);
    }
    let author = organism.author("attested");
    let commit = author.commit("tested");
    let receipt = author.attest(&commit);
    let missing = format!("no valid {TEST_RESULT}; one is needed");
    // A landing prints only the votes and findings that the leader has when the ballot ends.
    let without = eventually("a refusal has v4's vote and the finding", STEP_TIMEOUT, || {
        let answer = author.land_with(&[], &commit, LAND_TIMEOUT_S, &["--evidence", &receipt]);
        assert!(matches!(answer.code, Some(REFUSED | UNAVAILABLE)), "{answer:#?}");
        let is_explained = answer.err.contains("v4 REJECT") && answer.err.contains(&missing);
        (answer.code == Some(REFUSED) && is_explained).then_some(answer)
    });
    without.assert_exit(REFUSED, &["insufficient_quorum", "v4 REJECT", &missing]);
    assert!(without.out.contains(&missing), "the JSON failure has the finding: {without:#?}");
    assert_eq!(author.head(), None);

    let other = organism.file("other.json", &attestation(&"ab".repeat(20), &key));
    let refused = author.land_with(&[], &commit, LAND_TIMEOUT_S, &["--evidence", &receipt, &other]);
    refused.assert_exit(REFUSED, &["other.json: it is about commit abab"]);
    let result = organism.file("result.json", &attestation(&commit, &key));
    let landed = author.land_with(&[], &commit, LAND_TIMEOUT_S, &["--evidence", &receipt, &result]);
    landed.assert_exit(0, &["votes opened"]);
    assert_eq!(author.head(), Some(commit));
}

/// Returns the metrics below a heading of docs/reference/metrics.md.
fn metrics_of(heading: &str) -> Vec<String> {
    let page = redlatch_tests::repository().join("docs/reference/metrics.md");
    let page = std::fs::read_to_string(page).expect("readable");
    let section = page.split("\n## ").find(|it| it.starts_with(heading));
    let rows = section.expect("the heading").lines();
    let names = rows.filter_map(|row| row.strip_prefix("| `")?.split('`').next());
    names.map(str::to_owned).collect()
}

fn every_process_shows_every_metric_of_its_page(organism: &Organism) {
    for (heading, process) in [("Node", "n1"), ("Verifier", "v1"), ("Sentinel", "sentinel"), ("Actuator", "actuator")] {
        let (names, shown) = (metrics_of(heading), organism.metrics(process));
        assert!(names.len() >= 9, "{heading}: {names:?}");
        for name in names {
            assert!(shown.contains(&format!("# TYPE {name} ")), "{name} in {shown}");
        }
    }
}

/// Checks the verifiers' metrics after three ballots. Two of them had three seals, and v1 opened
/// those.
fn landings_are_counted(organism: &Organism) {
    let verifier = |series: &str| organism.metric("v1", &format!("redlatch_verifier_{series}"));
    assert!(verifier("ballots_cast_total") >= 2.0);
    assert!(verifier("votes_total{verdict=\"APPROVE\"}") >= 2.0);
    assert_eq!(verifier("votes_total{verdict=\"REJECT\"}"), 0.0);
    let git = "evaluator=\"git\"";
    let approved = format!("findings_total{{{git},verdict=\"APPROVE\"}}");
    assert!(verifier(&approved) >= 2.0);
    assert!(verifier(&format!("evaluation_seconds_count{{{git}}}")) >= 2.0);
    let burned = verifier("burned_commitments_total");
    assert!(burned >= 6.0 && burned % 3.0 == 0.0, "{burned}");
    assert!(verifier("released_shares_total") >= 1.0);
    assert!(verifier("open_sessions_count") >= 2.0);
    assert_eq!(verifier("evaluating_intents_count"), 0.0);
    assert_eq!(verifier("key_epoch_number"), 1.0);
    assert_eq!(verifier("boot_generation_number"), 1.0);
    let again = organism.metric("v3", "redlatch_verifier_boot_generation_number");
    assert_eq!(again, 2.0, "v3 was started twice");

    let sentinel = |series: &str| organism.metric("sentinel", series);
    assert!(sentinel("redlatch_sentinel_verdicts_total{kind=\"GREEN\"}") >= 1.0);
    assert_eq!(sentinel("redlatch_sentinel_writer_generation_number"), 2.0);
    assert_eq!(sentinel("redlatch_sentinel_outbox_head_number"), 0.0);
    assert!(organism.metric("actuator", "redlatch_actuator_permit_beats_total") >= 1.0);
}

fn a_stop_is_counted(organism: &Organism) {
    let raise = ["red", "raise", "--scope", "subject:agent", "--reason", "counted"];
    // The sentinel rejects a role that has no business with it in the handshake, and says why.
    let rejected = organism.tool_with_certificate_of("actuator", &raise);
    let why = "its organism, role or key is not admitted there";
    rejected.assert_exit(REFUSED, &["sentinel/sentinel at", why, "hint: use a certificate"]);
    let sentinel = |series: &str| organism.metric("sentinel", series);
    assert_eq!(sentinel("redlatch_sentinel_reds_total{cause=\"order\"}"), 0.0);
    let before = ["n1", "n2", "n3"].map(|node| organism.epoch_bumps(node, "stop"));
    assert_eq!(before, [0.0; 3]);

    let raised = organism.tool(&raise);
    assert_eq!(raised.code, Some(0), "{raised:#?}");
    let actuator = |series: &str| organism.metric("actuator", series);
    eventually("the stop is complete", STEP_TIMEOUT, || {
        let ended = actuator("redlatch_actuator_attempts_ended_total{result=\"terminal\"}");
        // The sentinel updates both metrics together, a short time after a change.
        let head = sentinel("redlatch_sentinel_outbox_head_number");
        let open = sentinel("redlatch_sentinel_outbox_unacknowledged_count");
        (ended == 1.0 && head == 1.0 && open == 0.0).then_some(())
    });
    assert_eq!(actuator("redlatch_actuator_latch_to_terminal_seconds_count"), 1.0);
    assert_eq!(actuator("redlatch_actuator_latches_working_count"), 0.0);
    assert_eq!(actuator("redlatch_actuator_reds_seen_total"), 1.0);
    assert_eq!(actuator("redlatch_actuator_last_red_number"), 1.0);
    assert!(actuator("redlatch_actuator_hold_scopes_count") >= 1.0);
    assert!(actuator("redlatch_actuator_attempts_begun_total") >= 1.0);
    let finished = "redlatch_actuator_commands_total{command=\"finish\",answer=\"accepted\"}";
    assert!(actuator(finished) >= 1.0);
    assert_eq!(sentinel("redlatch_sentinel_reds_total{cause=\"order\"}"), 1.0);
    for node in ["n1", "n2", "n3"] {
        eventually("the node counts the stop", STEP_TIMEOUT, || {
            (organism.epoch_bumps(node, "stop") == 1.0).then_some(())
        });
        let others = ["reset", "root_act"].map(|cause| organism.epoch_bumps(node, cause));
        assert_eq!(others, [0.0; 2], "{node}: other causes must not be counted");
    }
    let delivered = "redlatch_sentinel_deliveries_total{target=\"actuator\",result=\"answered\"}";
    assert!(sentinel(delivered) >= 1.0);
}
