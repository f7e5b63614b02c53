//! Tests that gate and tool follow only proven changes of the roster, and deny everything else.

use redlatch_types::receipt::Receipt;
use redlatch_types::records::{RosterNode, RosterPayload};
use redlatch_types::{IntentDigest, NodeId};

use crate::bench::{Bench, CommandResult, redlatch};
use crate::world::{fourth_node, key};

const MAIN: &str = "refs/heads/main";

/// Lets n4 join, promotes n4 and removes n3. A majority of the previous voters signs each change.
/// Then commits a landing of the second commit.
fn change_roster_and_commit(bench: &Bench) -> ([Receipt; 3], IntentDigest) {
    let steps = [
        (RosterPayload::Join(fourth_node()), vec![1, 2]),
        (RosterPayload::Promote(NodeId(4)), vec![1, 3]),
        (RosterPayload::Remove(NodeId(3)), vec![1, 2, 4]),
    ];
    let links = steps.map(|(step, signers)| bench.cluster.change_roster(step, &signers));
    let intent = bench.committed(MAIN, &bench.commits[0], &bench.commits[1]);
    (links, intent)
}

pub fn set_links(bench: &Bench, links: &[Receipt]) {
    bench.cluster.lock().links = links.to_vec();
}

fn set_links_of_node(bench: &Bench, node: u64, links: &[Receipt]) {
    bench.cluster.lock().links_of.insert(node, links.to_vec());
}

/// Pushes the second commit.
fn land(bench: &Bench, intent: IntentDigest) -> CommandResult {
    bench.land(intent, &bench.commits[1], MAIN)
}

#[track_caller]
fn expect_landed(bench: &Bench, result: CommandResult) {
    result.ok();
    assert_eq!(bench.head(MAIN), bench.commits[1]);
}

#[track_caller]
fn expect_denied(bench: &Bench, result: CommandResult, code: &str) {
    result.refused(code);
    assert_eq!(bench.head(MAIN), bench.commits[0]);
}

/// Runs `redlatch trust-policy update` as the agent, on this policy file.
pub fn update_policy(bench: &Bench, file: &str) -> CommandResult {
    let (config, policy) = (bench.path("agent.toml"), bench.path(file));
    let command = ["--config", &config, "trust-policy", "update", "--policy"];
    redlatch(&[&command[..], &[&policy]].concat())
}

fn read(bench: &Bench, file: &str) -> String {
    std::fs::read_to_string(bench.at(file)).expect("the file must exist")
}

fn delete_tool_state(bench: &Bench) {
    std::fs::remove_dir_all(bench.at("agent.state")).expect("the tool must have stored its state");
}

#[tokio::test(flavor = "multi_thread")]
async fn follows_every_proven_change_of_the_roster() {
    let bench = Bench::new().await;
    const SIDE: &str = "refs/heads/side";
    let (links, intent) = change_roster_and_commit(&bench);
    let side = bench.committed(SIDE, "", &bench.commits[2]);
    set_links(&bench, &links);
    expect_landed(&bench, land(&bench, intent));
    // The gate has stored the changes, so no node needs to show them again.
    set_links(&bench, &[]);
    bench.land(side, &bench.commits[2], SIDE).ok();
    assert_eq!(bench.head(SIDE), bench.commits[2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn denies_pushes_until_the_roster_change_is_proven() {
    let bench = Bench::new().await;
    let (links, intent) = change_roster_and_commit(&bench);
    let push = || land(&bench, intent);
    // The marker itself is proven, because two of its signers belong to the genesis.
    expect_denied(&bench, push(), "stale_roster");
    for short in 1..3 {
        set_links(&bench, &links[..short]);
        expect_denied(&bench, push(), "stale_roster");
    }
    set_links(&bench, &links);
    expect_landed(&bench, push());
}

#[tokio::test(flavor = "multi_thread")]
async fn ignores_roster_changes_with_invalid_proofs() {
    let bench = Bench::new().await;
    let (links, intent) = change_roster_and_commit(&bench);
    let [join, promote, remove] = links;
    let unsigned = {
        let mut shared = bench.cluster.lock();
        let all = std::mem::replace(&mut shared.cosigners, vec![1]);
        let position = join.proof.index;
        let weak = shared.receipt(position);
        shared.cosigners = all;
        weak
    };
    let mut altered = join.clone();
    altered.leaf.clone_from(&promote.leaf);
    let chains = [
        ("cut", vec![promote.clone(), remove.clone()]),
        ("reordered", vec![promote, join, remove]),
        ("one signature", vec![unsigned]),
        ("another leaf", vec![altered]),
    ];
    let policy = read(&bench, "policy.txt");
    for (what, chain) in chains {
        set_links(&bench, &chain);
        let text = update_policy(&bench, "policy.txt").ok();
        assert!(text.contains("unproven roster change"), "{what}: {text}");
        let now = read(&bench, "policy.txt");
        assert_eq!(now, format!("# roster 1\n{policy}"), "{what}");
    }
    expect_denied(&bench, land(&bench, intent), "stale_roster");
    assert!(!bench.at("state/rosters").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn follows_the_roster_with_one_honest_node() {
    let bench = Bench::new().await;
    let (links, intent) = change_roster_and_commit(&bench);
    let mut altered = links.to_vec();
    altered[0].leaf.pop();
    set_links(&bench, &altered);
    set_links_of_node(&bench, 2, &links);
    expect_landed(&bench, land(&bench, intent));
}

#[tokio::test(flavor = "multi_thread")]
async fn denies_pushes_if_its_stored_rosters_are_damaged() {
    let bench = Bench::new().await;
    let (links, intent) = change_roster_and_commit(&bench);
    set_links(&bench, &links);
    bench.reconcile().ok();
    let file = bench.at("state/rosters");
    let kept = std::fs::read(&file).expect("kept");
    let mut damaged = kept.clone();
    *damaged.last_mut().expect("not empty") ^= 1;
    for bytes in [&damaged[..], &kept[..kept.len() / 2], b""] {
        std::fs::write(&file, bytes).expect("written");
        expect_denied(&bench, land(&bench, intent), "must not be used");
    }
    std::fs::write(&file, &kept).expect("written");
    expect_landed(&bench, land(&bench, intent));
}

#[tokio::test(flavor = "multi_thread")]
async fn gate_and_tool_refuse_two_histories_of_the_roster() {
    let bench = Bench::new().await;
    let ([join, ..], intent) = change_roster_and_commit(&bench);
    set_links(&bench, &[join]);
    let other = Bench::new().await;
    let stranger = RosterNode { record_key: key(125).public_key(), ..fourth_node() };
    let second = RosterPayload::Join(stranger);
    let second = other.cluster.change_roster(second, &[1, 2]);
    set_links_of_node(&bench, 2, &[second]);
    expect_denied(&bench, land(&bench, intent), "two histories");
    let policy = read(&bench, "policy.txt");
    update_policy(&bench, "policy.txt").refused("two histories");
    assert_eq!(read(&bench, "policy.txt"), policy);
}

#[tokio::test(flavor = "multi_thread")]
async fn denies_pushes_and_names_a_voter_without_an_address() {
    let bench = Bench::new().await;
    let config = read(&bench, "gate.toml");
    let without: String =
        config.lines().filter(|it| !it.starts_with("n4 =")).fold(String::new(), |text, line| text + line + "\n");
    std::fs::write(bench.at("gate.toml"), without).expect("written");
    let (links, intent) = change_roster_and_commit(&bench);
    set_links(&bench, &links);
    expect_denied(&bench, land(&bench, intent), "`nodes.n4` is not set");
}

#[tokio::test(flavor = "multi_thread")]
async fn updates_a_trust_policy_to_the_current_roster_and_never_back() {
    let bench = Bench::new().await;
    let (links, _) = change_roster_and_commit(&bench);
    let genesis = read(&bench, "policy.txt");
    set_links(&bench, &links);
    let text = update_policy(&bench, "policy.txt").ok();
    let page = include_str!("../../../../../docs/guides/receipts.md");
    let shown = text.replace(&bench.path("policy.txt"), "trust-policy.txt");
    for line in shown.lines() {
        assert!(page.contains(&format!("\n    {line}\n")), "not shown: {line}");
    }
    for part in ["updated", "roster     4", "2 of n1 n2 n4", "3 of va vb vc vd", "added      n4", "removed    n3"] {
        assert!(text.contains(part), "no {part} in:\n{text}");
    }
    let updated = read(&bench, "policy.txt");
    assert!(updated.starts_with("# roster 4\n"), "{updated}");
    let again = update_policy(&bench, "policy.txt").ok();
    assert!(again.contains("current"), "{again}");
    assert_eq!(read(&bench, "policy.txt"), updated);
    // The new policy accepts receipts of the current nodes.
    let position = links[2].proof.index.to_string();
    let config = bench.path("agent.toml");
    let receipt = redlatch(&["--config", &config, "receipt", "get", "--position", &position]).ok();
    std::fs::write(bench.at("receipt"), receipt).expect("written");
    let verify = |policy: &str| {
        let (receipt, policy) = (bench.path("receipt"), bench.path(policy));
        redlatch(&["receipt", "verify", &receipt, "--policy", &policy])
    };
    verify("policy.txt").ok();
    // Neither a shorter chain of changes nor a lost state may downgrade the policy.
    set_links(&bench, &links[..1]);
    let text = update_policy(&bench, "policy.txt").ok();
    assert!(text.contains("current"), "{text}");
    delete_tool_state(&bench);
    let refused = update_policy(&bench, "policy.txt");
    assert_eq!(refused.code, 3, "{refused:?}");
    refused.refused("the policy file is for roster 4, but the nodes prove only rosters up to 2");
    assert_eq!(read(&bench, "policy.txt"), updated);
    // Without this line, the tool identifies the roster by its keys. No proven roster has the keys
    // of roster 4.
    let unmarked = updated.replace("# roster 4\n", "");
    std::fs::write(bench.at("unmarked.txt"), &unmarked).expect("written");
    let refused = update_policy(&bench, "unmarked.txt");
    assert_eq!(refused.code, 3, "{refused:?}");
    assert_eq!(read(&bench, "unmarked.txt"), unmarked);
    // The policy of the genesis can always be updated.
    std::fs::write(bench.at("first.txt"), &genesis).expect("written");
    update_policy(&bench, "first.txt").ok();
    assert!(read(&bench, "first.txt").starts_with("# roster 2\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_to_update_the_policy_of_another_organism() {
    let bench = Bench::new().await;
    set_links(&bench, &change_roster_and_commit(&bench).0);
    let foreign = include_str!("../../../../../tests/frozen/receipt-production.policy");
    std::fs::write(bench.at("foreign.txt"), foreign).expect("written");
    let refused = update_policy(&bench, "foreign.txt");
    assert_eq!(refused.code, 3, "{refused:?}");
    refused.refused("the trust policy is for redlatch/");
    assert_eq!(read(&bench, "foreign.txt"), foreign);
}
