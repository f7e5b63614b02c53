//! Admissions with bad input, landings that persons decide, and a revoked gate, on a development organism. The good
//! cases on a production organism are in `founding`.

use std::path::Path;

use redlatch_client::authenticator;
use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::organism::{LAND_TIMEOUT_S, Organism};
use redlatch_tests::process::{Answer, Process, command};
use redlatch_tests::{binary, eventually};
use rustix::process::Signal;
use serde_json::Value;

const REFUSED: i32 = 3;
const UNAVAILABLE: i32 = 4;
const UNKNOWN: i32 = 5;

fn as_operator(organism: &Organism, line: &str) -> Answer {
    organism.tool_as("operator", &[], &line.split(' ').collect::<Vec<_>>())
}

#[track_caller]
fn done(organism: &Organism, line: &str) -> Value {
    let answer = as_operator(organism, line);
    answer.assert_exit(0, &[]);
    answer.json()
}

/// The only intent that waits, once it is another one than `earlier`.
fn waiting(organism: &Organism, earlier: &str) -> String {
    eventually("one new intent waits", STEP_TIMEOUT, || {
        let listed = done(organism, "intent list");
        let intents = listed["intents"].as_array()?.iter();
        let frozen: Vec<&Value> = intents.filter(|it| it["stage"] == "frozen").collect();
        let [only] = frozen[..] else { return None };
        only["intent"].as_str().filter(|it| *it != earlier).map(str::to_owned)
    })
}

fn decline(organism: &Organism, intent: &str, reason: &str) {
    for person in ["approver", "deputy"] {
        organism.tool_as(person, &[], &["decline", intent, "--reason", reason, "--yes"]).assert_exit(0, &[]);
    }
}

#[test]
fn an_admission_that_is_cut_off_declined_or_misplaced_leaves_nothing_half_done() {
    let organism = Organism::start("admissions");
    let (sam, zoe, file) = (organism.path("sam"), organism.path("zoe"), organism.path("sam.admission"));
    done(&organism, &format!("enrol agent sam --folder {sam}"));
    let admit = format!("admit {sam}/sam.enrol --out {file}");
    let cut_off = || {
        as_operator(&organism, &format!("{admit} --wait 1"))
            .assert_exit(UNAVAILABLE, &["continues with the same intent"])
    };
    cut_off();
    let first = waiting(&organism, "");
    organism.tool_as("deputy", &[], &["decline", &first, "--reason", "unknown", "--yes"]).assert_exit(0, &[]);
    assert!(!Path::new(&file).exists());
    cut_off();
    let second = waiting(&organism, &first);
    organism.approve("approver", &second).assert_exit(0, &[]);

    let admitted = as_operator(&organism, &admit);
    admitted.assert_exit(0, &["admitted already"]);
    let fingerprint = admitted.json()["fingerprint"].as_str().expect("a text").replace(' ', "");
    let install = |folder: &str, fingerprint: &str| {
        as_operator(&organism, &format!("install {file} --folder {folder} --fingerprint {fingerprint}"))
    };
    done(&organism, &format!("enrol agent sam --folder {zoe}"));
    as_operator(&organism, &format!("admit {zoe}/sam.enrol")).assert_exit(REFUSED, &["has or had a party named sam"]);
    install(&zoe, &fingerprint).assert_exit(REFUSED, &["the file admits the party with the fingerprint"]);
    install(&sam, "0000").assert_exit(REFUSED, &["nothing was installed"]);
    install(&sam, &fingerprint).assert_exit(0, &[]);

    let other = organism.path("other");
    done(&organism, &format!("init --dev {other}"));
    std::fs::copy(format!("{other}/genesis.cbor"), format!("{sam}/genesis.cbor")).expect("writable");
    std::fs::rename(format!("{sam}/admission"), format!("{sam}/bundle")).expect("writable");
    install(&sam, &fingerprint).assert_exit(REFUSED, &["the file is for organism"]);
}

#[test]
fn a_person_adds_a_computer_and_keeps_one_voice() {
    let organism = Organism::start("computer");
    let folder = organism.path("laptop");
    let passkey = organism.path("passkey");
    authenticator::create_with_record(Path::new(&passkey), redlatch_kit::id("approver")).expect("a passkey");
    let enrol = |name: &str| {
        done(&organism, &format!("enrol person {name} --folder {folder}/{name}"));
        format!("admit {folder}/{name}/{name}.enrol {passkey}.key --out {folder}/admission")
    };
    as_operator(&organism, &enrol("approver")).assert_exit(REFUSED, &["enrol it as approver-laptop"]);
    as_operator(&organism, &enrol("dora")).assert_exit(2, &["passkeys belong to"]);

    let admit = enrol("approver-laptop");
    let mut intent = String::new();
    for step in ["first on the new passkey", "waiting for persons"] {
        as_operator(&organism, &format!("{admit} --wait 1")).assert_exit(UNAVAILABLE, &[step]);
        intent = waiting(&organism, &intent);
        organism.approve("deputy", &intent).assert_exit(0, &[]);
    }
    let fingerprint = done(&organism, &admit)["fingerprint"].as_str().expect("a text").replace(' ', "");
    let folder = format!("{folder}/approver-laptop");
    done(&organism, &format!("install {folder}/../admission --folder {folder} --fingerprint {fingerprint}"));

    let approve_on_laptop = |proposer: &str| {
        let key = organism.new_key(proposer);
        let proposal = ["propose", "subject", "enrol", "sam", "--key", &key, "--scope", "demo"];
        let proposed = organism.tool_as(proposer, &[], &proposal).json();
        let mut tool = command(&binary("redlatch"));
        tool.env("REDLATCH_AUTHENTICATOR", &passkey).args(["--config", &format!("{folder}/client.toml")]);
        Answer::of(tool.args(["approve", proposed["intent"].as_str().expect("an intent"), "--yes"]))
    };
    approve_on_laptop("approver").assert_exit(REFUSED, &["approver_excluded"]);
    approve_on_laptop("operator").assert_exit(0, &[]);
}

#[test]
fn a_node_that_never_comes_stays_a_learner_until_it_is_removed() {
    let organism = Organism::start("absent");
    done(&organism, "admit n4 --new node --replaces n2");
    let hints = organism.status()["hints"].to_string();
    assert!(hints.contains("redlatch node remove n4"), "{hints}");
    organism.land(&organism.commit("first"), LAND_TIMEOUT_S).assert_exit(0, &[]);
    organism.approve_command(&["node", "remove", "n4"]);
    let nodes = done(&organism, "governance")["nodes"].to_string();
    assert!(nodes.contains("n2") && !nodes.contains("n4"), "{nodes}");
}

#[test]
fn dev_starts_again_after_a_node_was_replaced() {
    let mut organism = Organism::start("replaced");
    done(&organism, "admit n4 --new node --replaces n2");
    organism.kill_all();
    for log in ["joining.log", "again.log"] {
        let mut dev = command(&binary("redlatch"));
        dev.args(["dev", "--ready-within", "600"]).arg(organism.organism_folder());
        let mut dev = Process::start(&mut dev, Path::new(&organism.path(log)));
        eventually("all processes are ready without n2", STEP_TIMEOUT, || {
            let nodes = as_operator(&organism, "governance").out;
            (dev.output().contains("ready; try") && nodes.contains("n4") && !nodes.contains("\"n2\"")).then_some(())
        });
        dev.signal(Signal::TERM);
        assert!(dev.wait("redlatch dev stops").success());
    }
}

#[test]
fn a_waiting_landing_is_proposed_again_after_a_change_and_never_after_a_red() {
    let organism = Organism::start("asking");
    done(&organism, "admit sam --new agent");
    let author = organism.author("sam");
    let commit = author.commit("first");
    let receipt = author.attest(&commit);
    let ask = || author.land_with(&[], &commit, 600, &["--ask", "--as", "sam", "--evidence", &receipt]);
    std::thread::scope(|scope| {
        let landing = scope.spawn(ask);
        let first = waiting(&organism, "");
        done(&organism, "admit zoe --new runner");
        let second = waiting(&organism, &first);
        assert_eq!(done(&organism, &format!("intent show {first}"))["state"], "voided");
        organism.approve("approver", &first).assert_exit(REFUSED, &["epoch_fenced"]);
        decline(&organism, &second, "too risky");
        landing.join().expect("it ends").assert_exit(REFUSED, &["too risky"]);

        let landing = scope.spawn(ask);
        let third = waiting(&organism, &second);
        let earlier = done(&organism, &format!("intent show {third}"))["earlier"].to_string();
        assert!(
            ["approver", "deputy"].iter().all(|it| earlier.contains(&format!("declined by {it}: too risky"))),
            "{earlier}"
        );
        done(&organism, "red raise --scope subject:zoe --reason drill");
        let stopped = landing.join().expect("it ends");
        stopped.assert_exit(REFUSED, &[]);
        assert!(!stopped.err.contains("proposing the landing again"), "{stopped:#?}");
    });
    organism.wait_until_stops_end("after the RED");
    as_operator(&organism, "admit kim --new agent").assert_exit(REFUSED, &["stops in force: ", "zoe"]);
    organism.land(&organism.commit("elsewhere"), LAND_TIMEOUT_S).assert_exit(0, &[]);
}

#[test]
fn a_node_that_missed_a_revocation_refuses_the_subject_once_it_is_back() {
    let mut organism = Organism::start("missed-revocation");
    done(&organism, "admit sam --new agent");
    done(&organism, "admit kim --new person --repository demo");
    let subjects = done(&organism, "governance")["subjects"].take();
    let kim = subjects.as_array().expect("a list").iter().find(|it| it["subject"] == "kim");
    assert_eq!(kim.expect("admitted")["scopes"], serde_json::json!(["demo"]));

    let mut command = command(&binary("redlatch"));
    command
        .arg("--dir")
        .arg(organism.organism_folder())
        .args(["--as", "sam", "journal", "tail", "--from", "0", "--follow"]);
    let mut reader = Process::start(&mut command, Path::new(&organism.path("reader.log")));
    eventually("the stream is open", STEP_TIMEOUT, || reader.output().contains("activated").then_some(()));

    organism.suspend("n3");
    organism.propose_and_approve(&["subject", "revoke", "sam"]);
    organism.resume("n3");
    assert!(!reader.wait("the stream ends").success());
    assert!(reader.output().contains("sam is revoked"), "{}", reader.output());
    eventually("n3 has the revocation", STEP_TIMEOUT, || {
        let status = organism.status();
        let size = |node: usize| &status["nodes"][node]["tree_size"];
        (!size(2).is_null() && size(2) == size(0) && size(2) == size(1)).then_some(())
    });
    organism.kill("n1");
    organism.kill("n2");
    organism.tool_as("sam", &[], &["journal", "tail", "--from", "0"]).assert_exit(REFUSED, &["sam is revoked"]);
}

#[test]
fn a_revoked_gate_still_undoes_a_landing_and_reads_no_journal() {
    let organism = Organism::start("revoked-gate");
    let first = organism.commit("first");
    organism.land(&first, LAND_TIMEOUT_S).assert_exit(0, &[]);
    let landed = organism.land(&organism.commit("second"), LAND_TIMEOUT_S).json();
    organism.propose_and_approve(&["subject", "revoke", "gate"]);
    let intent = landed["intent"].as_str().expect("it has landed");
    as_operator(&organism, &format!("--deadline 30 red raise --scope intent:{intent} --reason leak --verb rollback"))
        .assert_exit(UNKNOWN, &["no known outcome yet", "gate watch"]);
    organism.wait_until_stops_end("after the RED");
    eventually("the gate has reported the rollback", STEP_TIMEOUT, || {
        organism.reconcile();
        (organism.status()["rollbacks"][0]["state"] == "done").then_some(())
    });
    assert_eq!(organism.head(), Some(first));
    organism.tool_as("gate", &[], &["journal", "tail", "--from", "0"]).assert_exit(REFUSED, &["gate is revoked"]);
}
