//! Tests a hostile verifier and a hostile coordinator on real processes (`redlatch-hostile`).
//!
//! The other three verifiers decide despite one that lies. No verifier signs anything that a
//! coordinator has changed.

use std::path::Path;

use redlatch_kit::tampers;
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_tests::ballots::Ballots;
use redlatch_tests::binary;
use redlatch_tests::caller::Caller;
use redlatch_tests::cluster::{Cluster, STEP_TIMEOUT, free_port};
use redlatch_tests::eventually;
use redlatch_tests::organism::Organism;
use redlatch_tests::process::{Answer, Process, command};

/// The lies of the fourth verifier, each with a word that the coordinator's notes must contain.
const LIES: [(&str, &str); 12] = [
    ("", ""),
    ("garbage", "cannot be read"),
    ("replay", "another ballot"),
    ("forge", "has not signed the answer"),
    ("equivocate", "does not match the seal"),
    ("copy", "another verifier has sent the same seal"),
    ("late", ""),
    ("garbage-opened", "cannot be read"),
    ("other-sheet", ""),
    ("garbage-share", "cannot be read"),
    ("bad-share", "bad signature share"),
    ("spent", ""),
];

#[test]
fn tolerates_one_hostile_verifier_and_gives_a_hostile_coordinator_no_share() {
    let mut organism = Organism::start_with_failpoints("hostile");
    let mut ballots = Ballots::of(&organism);
    a_verifier_cannot_read_the_votes_of_others(&organism);
    tolerates_one_lying_verifier(&mut organism, &mut ballots);
    gives_a_lying_coordinator_no_share(&mut organism);
}

/// Checks that a verifier's credentials do not give access to the votes of others.
fn a_verifier_cannot_read_the_votes_of_others(organism: &Organism) {
    let peer = Caller::of(organism, "verifiers/v4");
    let mut other = peer.verifier("v1");
    let denied = [
        peer.run(other.ballot(v1::BallotRequest::default())).err(),
        peer.run(other.open(v1::OpenRequest::default())).err(),
        peer.run(other.findings(v1::FindingsRequest::default())).err(),
    ];
    for status in denied {
        let status = status.expect("a verifier must not call this method");
        assert_eq!(NoAnswer::of(&status), Some(NoAnswer::Denied), "{status}");
    }
}

fn tolerates_one_lying_verifier(organism: &mut Organism, ballots: &mut Ballots) {
    // The hostile verifier takes the address of v4, and forwards to the honest v4 at another
    // address.
    let honest_address = format!("127.0.0.1:{}", free_port());
    organism.stop("v4");
    organism.spawn_with("v4", &[&format!("listen.ballots={honest_address}")]);
    let (place, lie) = (organism.organism_folder(), organism.file("lie", ""));
    let mut hostile = command(&binary("redlatch-hostile"));
    hostile.arg("verifier").arg(&place).args([&lie, &honest_address]);
    let mut hostile = Process::start(&mut hostile, Path::new(&organism.file("hostile.log", "")));
    eventually("the hostile verifier listens", STEP_TIMEOUT, || hostile.output().contains("listening").then_some(()));
    organism.wait_ready("v4");

    // The hostile verifier reads the file all the time, so it must never see a part of a word.
    let tell = |name: &str| {
        std::fs::rename(organism.file("next-lie", name), &lie).expect("the folder of this test is writable")
    };
    for (name, noted) in LIES {
        tell(name);
        let intent = ballots.begin();
        assert_eq!(ballots.wait_for_end(intent), None, "{name}: {}", hostile.output());
        let notes = ballots.notes(intent);
        assert!(notes.contains(noted), "{name}: {notes}");
        assert_eq!(hostile.ended(), None, "{name}: {}", hostile.output());
    }
    tell("flood");
    for _ in 0..3 {
        let intent = ballots.begin();
        assert_eq!(ballots.wait_for_end(intent), None, "under a flood");
    }
    assert_eq!(hostile.ended(), None, "{}", hostile.output());
    tell("misspelt");
    let status = hostile.wait("the hostile verifier ends, because it does not know this lie");
    assert_eq!(status.code(), Some(1), "{}", hostile.output());
}

/// Removes the verifiers from the nodes' configurations. So only the hostile coordinator handles
/// the intents.
fn gives_a_lying_coordinator_no_share(organism: &mut Organism) {
    organism.kill("v4");
    organism.start_again("v4");
    for node in Cluster::names() {
        organism.reconfigure(node, |text| {
            let mut config: toml::Table = text.parse().expect("TOML");
            config.remove("verifiers").expect("`redlatch init` creates it");
            config.to_string()
        });
    }
    let mut hostile = command(&binary("redlatch-hostile"));
    let said = Answer::of(hostile.arg("coordinator").arg(organism.organism_folder()));
    assert_eq!(said.code, Some(0), "{said:#?}");
    let mut lines = said.out.lines();
    for (what, _, refused) in tampers::tampers() {
        let code = refused.refusal().code().to_owned();
        let expected = format!("{what}: {code}, then already_spent");
        assert_eq!(lines.next(), Some(expected.as_str()));
    }
    let two_ways = [
        "another sheet to v1: answer, then already_spent",
        "another sheet to v2: answer, then already_spent",
        "another sheet to v3: answer, then already_spent",
        "a sheet that it did not open: insufficient_quorum, then answer",
        "no subset: already_spent, then answer",
        "another message for the same nonces: already_spent, then answer",
    ];
    assert_eq!(lines.collect::<Vec<_>>(), two_ways);
}
