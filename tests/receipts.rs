//! Tests offline verification of receipts: two files, no network, and documented exit codes.

use std::path::{Path, PathBuf};
use std::process::Command;

use redlatch_tests::cluster::Cluster;
use redlatch_tests::process::{Answer, command};
use redlatch_tests::{StateFolder, binary, repository};

const VALID: i32 = 0;
const INVALID: i32 = 1;
const USAGE: i32 = 2;
const NOT_MET: i32 = 3;

fn verify(receipt: &Path, policy: &Path) -> Answer {
    let mut verify = command(&binary("redlatch"));
    verify.args(["receipt", "verify"]).arg(receipt);
    Answer::of(verify.arg("--policy").arg(policy))
}

fn frozen(name: &str) -> PathBuf {
    repository().join("tests/frozen").join(name)
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).expect("it is there")
}

fn write(folder: &Path, name: &str, text: &str) -> PathBuf {
    let path = folder.join(name);
    std::fs::write(&path, text).expect("the folder of this test is writable");
    path
}

/// Writes a receipt of the running cluster into a file.
fn save_receipt(cluster: &Cluster, position: u64, path: &Path) {
    let position = position.to_string();
    let arguments = ["receipt", "get", "--wait", "60", "--position", &position];
    let answer = cluster.ask(&arguments);
    std::fs::write(path, answer["receipt"].as_str().expect("a text")).expect("writable");
}

/// Returns an `unshare` command without network: its namespace has only a loopback interface that
/// is down.
fn without_network() -> Command {
    let mut unshare = command(Path::new("unshare"));
    if rustix::process::geteuid().is_root() {
        unshare.arg("--net");
    } else {
        unshare.args(["--user", "--map-root-user", "--net"]);
    }
    unshare.arg("--");
    unshare
}

#[test]
fn a_receipt_verifies_without_any_network_from_two_files_alone() {
    let mut probe = without_network();
    let probe = Answer::of(probe.args(["cat", "/proc/net/dev", "/proc/net/route"]));
    assert_eq!(
        probe.code,
        Some(0),
        "this test needs a network namespace of its own (root, or user namespaces): {probe:#?}"
    );
    let interfaces: Vec<&str> = probe.out.lines().filter(|line| line.contains(": ")).collect();
    assert!(interfaces.iter().all(|line| line.trim_start().starts_with("lo:")), "{probe:#?}");

    let cluster = Cluster::start("offline");
    let (intent, position) = cluster.freeze("refs/heads/proven");
    let folder = cluster.folder().process("auditor");
    save_receipt(&cluster, position, &folder.join("receipt"));
    write(&folder, "policy", &read(&cluster.organism_folder().join("trust-policy.txt")));
    drop(std::fs::rename(cluster.organism_folder(), cluster.folder().path().join("moved")));

    let mut verify = without_network();
    verify.arg(binary("redlatch")).env_clear().current_dir(&folder);
    verify.args(["-o", "json", "receipt", "verify", "receipt", "--policy", "policy"]);
    let answer = Answer::of(&mut verify);
    answer.assert_exit(VALID, &[]);
    let said = answer.json();
    assert_eq!(said["valid"], true);
    assert_eq!(said["proves"], "history only");
    assert_eq!(said["position"], position.to_string());
    assert_eq!(said["event"], "frozen");
    assert_eq!(said["fields"]["intent"], intent);
    let left = std::fs::read_dir(&folder).expect("readable").count();
    assert_eq!(left, 2, "verification must not write files");
}

#[test]
fn every_altered_byte_of_a_leaf_and_every_altered_hash_makes_a_receipt_invalid() {
    let folder = StateFolder::new("altered");
    let policy = frozen("receipt-production.policy");
    let text = read(&frozen("receipt-production.tlog-proof"));
    assert_eq!(verify(&frozen("receipt-production.tlog-proof"), &policy).code, Some(VALID));
    let lines: Vec<&str> = text.lines().collect();
    let mut altered = 0;
    // Change each line: leaf, index, two hashes, and origin, size and root of the head.
    for (number, line) in lines.iter().enumerate().take(9).skip(1) {
        if line.is_empty() {
            continue;
        }
        let at = line.rfind([' ', '/']).map_or(0, |at| at + 1);
        let other = if line[at..].starts_with('5') { "6" } else { "5" };
        let fresh = format!("{}{other}{}", &line[..at], &line[at + 1..]);
        let mut lines: Vec<&str> = lines.clone();
        lines[number] = &fresh;
        let path = write(folder.path(), "altered", &(lines.join("\n") + "\n"));
        let answer = verify(&path, &policy);
        // Another origin means another journal, and this policy does not cover it.
        let code = if line.starts_with("redlatch/") { NOT_MET } else { INVALID };
        assert_eq!(answer.code, Some(code), "line {number}: {answer:#?}");
        assert!(answer.out.is_empty(), "{answer:#?}");
        altered += 1;
    }
    assert_eq!(altered, 7);
}

#[test]
fn a_receipt_without_enough_signatures_does_not_meet_the_policy() {
    let folder = StateFolder::new("few");
    let policy = frozen("receipt-production.policy");
    let text = read(&frozen("receipt-production.tlog-proof"));
    for (whose, word) in [("cosigner/node-1", "nodes"), ("cosigner/verifier-4", "witnesses")] {
        let fewer: String = text.lines().filter(|line| !line.contains(whose)).map(|line| format!("{line}\n")).collect();
        let path = write(folder.path(), "few", &fewer);
        verify(&path, &policy).assert_exit(NOT_MET, &["policy not met", word]);
    }
}

#[test]
fn a_policy_of_another_organism_or_stage_is_not_met() {
    let cluster = Cluster::create("other-policy");
    let ours = cluster.organism_folder().join("trust-policy.txt");
    let (production, development) = ("receipt-production", "receipt-development");
    let proof = |stage: &str| frozen(&format!("{stage}.tlog-proof"));
    let policy = |stage: &str| frozen(&format!("{stage}.policy"));
    verify(&proof(development), &policy(development)).assert_exit(VALID, &[]);
    let cases = [
        (proof(development), ours),
        (proof(development), policy(production)),
        (proof(production), policy(development)),
    ];
    for (receipt, policy) in cases {
        let answer = verify(&receipt, &policy);
        answer.assert_exit(NOT_MET, &["policy not met", "the policy is for"]);
    }
}

#[test]
fn a_production_origin_with_nodes_alone_is_no_policy() {
    let folder = StateFolder::new("nodes-only");
    let text = read(&frozen("receipt-production.policy"));
    let witnessed =
        |line: &&str| !line.contains("verifier-") && !line.contains("group both") && !line.contains("quorum both");
    let mut nodes: Vec<&str> = text.lines().filter(witnessed).collect();
    nodes.push("quorum nodes\n");
    let policy = write(folder.path(), "policy", &nodes.join("\n"));
    let answer = verify(&frozen("receipt-production.tlog-proof"), &policy);
    answer.assert_exit(USAGE, &["must not be used", "redlatch-dev/ origins only"]);
    assert!(answer.out.is_empty(), "{answer:#?}");
}

#[test]
fn reports_whether_the_receipt_or_the_policy_is_invalid() {
    let receipt = frozen("receipt-production.tlog-proof");
    let policy = frozen("receipt-production.policy");
    verify(&policy, &policy).assert_exit(INVALID, &["invalid receipt", "the first line is not"]);
    verify(&receipt, &receipt).assert_exit(USAGE, &["must not be used"]);
    verify(Path::new("/nowhere/receipt"), &policy).assert_exit(USAGE, &["/nowhere/receipt", "does not exist"]);
    verify(&receipt, Path::new("/nowhere/policy")).assert_exit(USAGE, &["/nowhere/policy", "does not exist"]);
    let mut unnamed = command(&binary("redlatch"));
    let unnamed = Answer::of(unnamed.args(["receipt", "verify"]).arg(&receipt));
    unnamed.assert_exit(USAGE, &["--policy"]);
}

#[test]
fn counts_repeated_signatures_of_one_node_once() {
    let folder = StateFolder::new("repeated");
    let policy = frozen("receipt-development.policy");
    let text = read(&frozen("receipt-development.tlog-proof"));
    let signature = |node: &str| {
        let mut lines = text.lines();
        lines.find(|line| line.contains(&format!("cosigner/{node} "))).expect("it signed")
    };
    let (first, second) = (signature("node-1"), signature("node-2"));
    let twice = text.replace(second, first);
    assert_ne!(twice, text);
    let answer = verify(&write(folder.path(), "twice", &twice), &policy);
    assert!(matches!(answer.code, Some(INVALID | NOT_MET)), "{answer:#?}");
    // The same key under another name does not count either.
    let key = |text: &str| text.rsplit('+').next().map(str::to_owned);
    let policies = read(&policy);
    let of = |node: &str| {
        let mut lines = policies.lines();
        let found = lines.find(|line| line.starts_with(&format!("witness {node} ")));
        key(found.expect("it is listed")).expect("it has a key")
    };
    let doubled = policies.replace(&of("node-2"), &of("node-1"));
    assert_ne!(doubled, policies);
    let doubled = write(folder.path(), "policy", &doubled);
    let answer = verify(&frozen("receipt-development.tlog-proof"), &doubled);
    answer.assert_exit(USAGE, &["must not be used"]);
}
