//! Tests changes of the quorum key on real processes: a new key for the same verifiers, a replaced
//! verifier, and a wrong passphrase.

use redlatch_tests::organism::{LAND_TIMEOUT_S, Organism};
use serde_json::Value;

const USAGE: i32 = 2;
const REFUSED: i32 = 3;
const VERIFIERS: [&str; 4] = ["v1", "v2", "v3", "v4"];

fn key_status(organism: &Organism) -> Value {
    let status = organism.tool(&["-o", "json", "key", "status"]);
    assert_eq!(status.code, Some(0), "{status:#?}");
    status.json()
}

#[track_caller]
fn assert_lands(organism: &Organism, name: &str) {
    let commit = organism.commit(name);
    let landed = organism.land(&commit, LAND_TIMEOUT_S);
    assert_eq!(landed.code, Some(0), "{landed:#?}");
    assert_eq!(organism.head(), Some(commit));
}

/// Checks that each verifier exits and explains that the key is void.
fn assert_all_verifiers_exit(organism: &mut Organism) {
    for name in VERIFIERS {
        let (code, text) = organism.wait_for_exit(name);
        assert_eq!(code, Some(1), "{name}: {text}");
        assert!(text.contains("the verifiers, their key"), "{name}: {text}");
    }
    let status = key_status(organism);
    assert_eq!(status["quorum_key_epoch"], "0");
    assert_eq!(status["confirmed"], false);
}

/// Checks that the key of this epoch is active, and that the verifiers decide with it.
fn assert_decides_with_key(organism: &Organism, epoch: &str, commit: &str) {
    let status = key_status(organism);
    assert_eq!(status["quorum_key_epoch"], epoch);
    assert_eq!(status["confirmed"], true);
    assert_lands(organism, commit);
}

#[test]
fn the_four_make_another_key_and_then_one_of_them_is_replaced() {
    let mut organism = Organism::start("keys");
    assert_decides_with_key(&organism, "1", "first");

    organism.approve_command(&["key", "dkg"]);
    assert_all_verifiers_exit(&mut organism);
    organism.start_all();
    assert_decides_with_key(&organism, "2", "second");

    let vote = organism.new_key("v2-vote");
    let witness = organism.new_key("v2-witness");
    let keys = ["--vote-key", &vote, "--witness-key", &witness];
    let unknown = organism.tool(&[&["key", "replace", "v9"], &keys[..]].concat());
    unknown.assert_exit(USAGE, &["no verifier in the roster is named v9"]);
    organism.approve_command(&[&["key", "replace", "v2"], &keys[..]].concat());
    assert_all_verifiers_exit(&mut organism);
    let with_new_verifier = key_status(&organism);
    assert_eq!(with_new_verifier["verifiers"][1]["vote_key"], vote);

    // The previous verifier is rejected. The new one starts with an empty disk.
    organism.spawn_with("v2", &[]);
    let (code, text) = organism.wait_for_exit("v2");
    assert_eq!(code, Some(REFUSED), "{text}");
    assert!(text.contains("the vote key is not the one in the roster"), "{text}");
    organism.wipe("v2");
    let [vote, witness] = ["vote", "witness"].map(|it| organism.key_setting("v2", it));
    organism.spawn_with("v2", &[&vote, &witness]);
    organism.start_all();
    assert_decides_with_key(&organism, "3", "third");

    // Three shares of the new key are enough, including the new verifier's share.
    organism.stop("v4");
    assert_lands(&organism, "fourth");
}

#[test]
fn a_wrong_passphrase_is_refused_and_the_right_one_still_opens_the_share() {
    let mut organism = Organism::start("passphrase");
    organism.stop("v3");
    let other = organism.organism_folder().join("verifiers/v1/share.passphrase");
    let wrong = format!("keys.share_passphrase={}", other.display());
    organism.spawn_with("v3", &[&wrong]);
    let (code, text) = organism.wait_for_exit("v3");
    assert_eq!(code, Some(REFUSED), "{text}");
    assert!(text.contains("the passphrase does not decrypt"), "{text}");
    organism.start_again("v3");
    organism.stop("v4");
    assert_lands(&organism, "landed");
}
