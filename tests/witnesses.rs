//! Tests the verifiers as witnesses on real processes. A permission needs three witnesses, a stop
//! needs none. A leader with two journals gets three witnesses for neither, and the sentinel is
//! told.

use redlatch_tests::cluster::{Cluster, STEP_TIMEOUT};
use redlatch_tests::organism::{LAND_TIMEOUT_S, Organism};
use redlatch_tests::process::{Answer, command};
use redlatch_tests::{binary, eventually};
use serde_json::Value;

const POLICY_NOT_MET: i32 = 3;
const UNAVAILABLE: i32 = 4;

/// Fetches the receipt of a leaf and verifies it with the organism's trust policy.
#[track_caller]
fn verified_receipt(organism: &Organism, leaf: [&str; 2]) -> Value {
    let got = organism.tool(&[&["-o", "json", "receipt", "get", "--wait", "60"], &leaf[..]].concat());
    assert_eq!(got.code, Some(0), "{got:#?}");
    let text = got.json()["receipt"].as_str().expect("a text").to_owned();
    let file = organism.file("receipt", &text);
    let mut verify = command(&binary("redlatch"));
    verify.args(["-o", "json", "receipt", "verify", &file]);
    let policy = organism.organism_folder().join("trust-policy.txt");
    let verified = Answer::of(verify.arg("--policy").arg(policy));
    assert_eq!(verified.code, Some(0), "{verified:#?}");
    verified.json()
}

/// Returns the position of the last leaf of this kind.
#[track_caller]
fn last_position(organism: &Organism, event: &str) -> String {
    let found = organism.last_leaf(event);
    let found = found.unwrap_or_else(|| panic!("no {event} in the journal"));
    found["position"].as_str().expect("a number").to_owned()
}

#[test]
fn permits_need_witnesses_stops_do_not_and_a_fork_is_reported() {
    let mut organism = Organism::start("witnesses");
    permits_need_three_witnesses_and_stops_none(&mut organism);
    a_leader_that_forks_gets_no_witnessed_receipt(&mut organism);
}

fn permits_need_three_witnesses_and_stops_none(organism: &mut Organism) {
    let commit = organism.commit("landed");
    let landed = organism.land(&commit, LAND_TIMEOUT_S);
    assert_eq!(landed.code, Some(0), "{landed:#?}");
    let marker = verified_receipt(organism, ["--marker", "1"]);
    assert_eq!((&marker["event"], &marker["group"]), (&"committed".into(), &"quorum".into()));

    organism.stop("v3");
    organism.kill("v4");
    let raised = organism.tool(&["red", "raise", "--scope", "subject:runner", "--reason", "test"]);
    assert_eq!(raised.code, Some(0), "{raised:#?}");
    eventually("the stop is complete", STEP_TIMEOUT, || {
        let shown = organism.tool(&["-o", "json", "red", "show"]);
        let latches = shown.json()["latches"].as_array()?.clone();
        latches.first()?["terminal_at"].as_str().map(drop)
    });
    let latch = verified_receipt(organism, ["--latch", "1"]);
    assert_eq!(latch["group"], "nodes");

    // A withdrawal is not a stop, so its receipt needs witnesses. The next freeze creates a signed
    // head that includes it.
    let freeze = |reference: &str| {
        let onto = ["--repo", "demo", "--ref", reference, "--new", &commit];
        let freeze = ["-o", "json", "intent", "freeze"];
        let frozen = organism.tool(&[&freeze[..], &onto[..]].concat()).json();
        frozen["intent"].as_str().expect("the intent must be frozen").to_owned()
    };
    let taken_back = freeze("refs/heads/later");
    let withdrawn = organism.tool(&["intent", "withdraw", "--intent", &taken_back]);
    assert_eq!(withdrawn.code, Some(0), "{withdrawn:#?}");
    freeze("refs/heads/last");
    let leaf = last_position(organism, "withdrawn");
    let ask = ["receipt", "get", "--wait", "1", "--position", &leaf];
    let waits = organism.tool(&ask);
    waits.assert_exit(UNAVAILABLE, &["witnesses_missing"]);
    eventually("a node reports the missing witnesses", STEP_TIMEOUT, || {
        let status = organism.status();
        let nodes = status["nodes"].as_array().expect("a list").clone();
        let missing = nodes.iter().any(|node| node["witnesses_missing"] == true);
        missing.then_some(())
    });
    organism.start_again("v3");
    let receipt = verified_receipt(organism, ["--position", &leaf]);
    assert_eq!(receipt["group"], "quorum");
}

fn a_leader_that_forks_gets_no_witnessed_receipt(organism: &mut Organism) {
    organism.start_again("v4");
    // The leader has every leaf that a majority has signed. Without the other nodes, no later leaf
    // gets signed.
    let leader = eventually("a node leads", STEP_TIMEOUT, || {
        let nodes = organism.status()["nodes"].as_array()?.clone();
        let leads = nodes.iter().find(|node| node["role"] == "leader")?;
        Cluster::names().into_iter().find(|name| leads["name"] == *name)
    });
    for node in Cluster::names() {
        if node != leader {
            organism.kill(node);
        }
    }
    let folder = organism.organism_folder().join("forked");
    std::fs::create_dir(&folder).expect("the folder of this test is writable");
    let mut hostile = command(&binary("redlatch-hostile"));
    hostile.arg("leader").arg(organism.organism_folder()).arg(leader);
    let said = Answer::of(hostile.arg(&folder));
    assert_eq!((said.code, said.out.trim()), (Some(0), "Ok(Forked)"), "{said:#?}");

    // The COMMIT has a majority of nodes, but too few witnesses for a gate.
    let verify = |what: &str| {
        let mut verify = command(&binary("redlatch"));
        verify.args(["receipt", "verify"]).arg(folder.join(what));
        let policy = organism.organism_folder().join("trust-policy.txt");
        Answer::of(verify.arg("--policy").arg(policy))
    };
    verify("commit").assert_exit(POLICY_NOT_MET, &["2 witnesses cosigned, 3 are needed"]);
    // The signatures of the nodes are enough to prove a stop, and a false stop is harmless.
    assert_eq!(verify("stop").code, Some(0));
    eventually("the sentinel names the node that signed both heads", STEP_TIMEOUT, || {
        let shown = organism.tool(&["-o", "json", "red", "show"]).json();
        let reds = shown["outbox"]["open"].as_array()?.clone();
        let reason = |red: &Value| red["reason"].as_str().map(str::to_owned);
        let mut reasons = reds.iter().filter_map(reason);
        reasons.find(|it| it.contains("verifier v1 shows two signed heads") && it.ends_with("n1 signed both"))
    });
}
