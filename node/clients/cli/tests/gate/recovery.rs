//! Tests that gate and tool follow the journal into a new history only by the root's act, and that
//! nothing of the earlier history permits a move afterwards.

use crate::bench::{Bench, CommandResult, redlatch};
use crate::cluster::NodeBehaviour;
use crate::rosters::{set_links, update_policy};

const MAIN: &str = "refs/heads/main";

fn gate(bench: &Bench, command: &str) -> CommandResult {
    redlatch(&["--config", &bench.path("gate.toml"), "gate", command])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_of_an_earlier_history_moves_nothing() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    // The backup has the commit, so the nodes prove it in the new history too.
    let act = bench.cluster.recover(bench.cluster.backup());
    bench.land(intent, b, MAIN).refused("not_proven");
    set_links(&bench, &[act]);
    bench.land(intent, b, MAIN).refused("ended_history");
    assert_eq!(bench.head(MAIN), *a);
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_a_landing_whose_claim_the_journal_has_lost() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    assert!(gate(&bench, "claims").ok().contains("no claims"));
    let backup = bench.cluster.backup();
    let intent = bench.committed(MAIN, a, b);
    bench.land_with_paused_git((intent, b, MAIN), || {
        assert!(gate(&bench, "claims").ok().contains("open"));
        let act = bench.cluster.recover(backup);
        set_links(&bench, &[act]);
        // These nodes still run with the lost journal.
        for node in 1..=2 {
            let behaviour = NodeBehaviour::EarlierHistory;
            bench.cluster.set_behaviour(node, behaviour);
        }
    });
    assert_eq!(bench.head(MAIN), *b);
    let claims = gate(&bench, "claims").ok();
    assert!(claims.contains("lost") && claims.contains(b), "{claims}");
    assert!(bench.reconcile().ok().contains("\"open\":0"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gate_with_the_policy_of_a_later_history_first_follows_the_root() {
    let bench = Bench::new().await;
    let act = bench.cluster.recover(bench.cluster.backup());
    set_links(&bench, &[act]);
    let text = update_policy(&bench, "policy.txt").ok();
    assert!(text.contains("history    1"), "{text}");
    gate(&bench, "check").ok();
    // Without the root's act, the tool does not return to the first history.
    set_links(&bench, &[]);
    std::fs::remove_dir_all(bench.at("agent.state")).expect("the tool has stored the act");
    let updated = std::fs::read_to_string(bench.at("policy.txt")).expect("readable");
    let unmarked = updated.replace("# roster 1001\n", "");
    for (policy, proven) in [(updated, "only rosters up to 1"), (unmarked, "only history 0")] {
        std::fs::write(bench.at("policy.txt"), &policy).expect("written");
        let refused = update_policy(&bench, "policy.txt");
        assert_eq!(refused.code, 3, "{refused:?}");
        refused.refused(proven);
        let kept = std::fs::read_to_string(bench.at("policy.txt")).expect("readable");
        assert_eq!(kept, policy);
    }
}
