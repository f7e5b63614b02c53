//! Tests that the gate undoes the effects of stopped intents, or reports why it cannot.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use redlatch_proto::v1;
use redlatch_types::command::RawCommand;
use redlatch_types::records::{OutcomeKind, RedScope, RollbackOrder};
use redlatch_types::{Bytes, Canonical, Digest, IntentDigest};

use crate::bench::{Bench, CommandResult};
use crate::cluster::NodeBehaviour;
use crate::world::{OTHER_AGENT, Outbox, ROOT, root_act, sealed_root_act};

const MAIN: &str = "refs/heads/main";
const ROLLBACK_VERB: u64 = 6;

/// Stops an intent, and orders the rollback that the intent contains.
fn stop(bench: &Bench, outbox: &mut Outbox, source: IntentDigest) {
    let mut shared = bench.cluster.lock();
    let intent = shared.world.intent(source);
    let plan = intent.rollback.digest(&intent.payload);
    let verdict = Outbox::verdict(&RedScope::Intent(source), &[ROLLBACK_VERB], Some(plan));
    let scope = shared.world.scope();
    let red = outbox.push(scope, Some(source), verdict.to_canonical());
    let latch = shared.world.latch(RawCommand::LatchRed(vec![red]));
    shared.world.stop(latch);
}

/// Returns the reported outcomes of all rollbacks, the latest effect first.
fn reported_outcomes(bench: &Bench) -> Vec<Option<OutcomeKind>> {
    let shared = bench.cluster.lock();
    let rollbacks = shared.world.state.authority.rollbacks.values();
    let mut all: Vec<_> = rollbacks.map(|it| (it.order.compensated_marker, it.answer)).collect();
    all.sort_by_key(|it| std::cmp::Reverse(it.0));
    all.into_iter().map(|(_, answer)| answer).collect()
}

/// Returns the number of entries in the journal.
fn entries(bench: &Bench) -> usize {
    bench.cluster.lock().world.entries.len()
}

#[track_caller]
fn expect_not_undone(result: CommandResult, count: u32) {
    let text = result.ok();
    assert!(text.contains(&format!("\"not_undone\":{count}")), "{text}");
}

/// Creates a bench with a landed second commit on the main branch.
async fn bench_with_landing() -> (Bench, IntentDigest) {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    bench.land(intent, b, MAIN).ok();
    (bench, intent)
}

#[tokio::test(flavor = "multi_thread")]
async fn m1_i34_a_landing_that_came_before_a_red_is_moved_back() {
    let (bench, intent) = bench_with_landing().await;
    let [a, b, _] = bench.first_commits();
    stop(&bench, &mut Outbox::new(), intent);
    assert_eq!(bench.head(MAIN), *b);
    expect_not_undone(bench.reconcile(), 0);
    assert_eq!(bench.head(MAIN), *a);
    assert_eq!(bench.effect(intent), "RolledBack");
    assert_eq!(reported_outcomes(&bench), [Some(OutcomeKind::Done)]);
    // A repeat changes neither the repository nor the journal.
    let before = entries(&bench);
    expect_not_undone(bench.reconcile(), 0);
    assert_eq!((entries(&bench), bench.head(MAIN)), (before, a.clone()));
    // The intent is spent, so it cannot move the ref again.
    bench.land(intent, b, MAIN).refused("");
    assert_eq!(bench.head(MAIN), *a);
}

/// The sample unit has UMask=0077, but other accounts must be able to read the repository.
#[tokio::test(flavor = "multi_thread")]
async fn keeps_the_permissions_of_a_ref_in_a_rollback() {
    let (bench, intent) = bench_with_landing().await;
    stop(&bench, &mut Outbox::new(), intent);
    let refs = bench.at("repo.git/refs");
    std::fs::set_permissions(&refs, std::fs::Permissions::from_mode(0o755)).expect("changed");
    let output = Command::new("sh")
        .args(["-c", "umask 077; exec \"$0\" \"$@\""])
        .arg(env!("CARGO_BIN_EXE_redlatch"))
        .args(["--config", &bench.path("gate.toml")])
        .args(["gate", "reconcile", "--repo", &bench.path("repo.git")])
        .output();
    CommandResult::of(&output.expect("redlatch starts")).ok();
    assert_eq!(bench.head(MAIN), bench.commits[0]);
    let main = std::fs::metadata(refs.join("heads/main")).expect("a loose ref");
    assert_eq!(main.permissions().mode() & 0o777, 0o644);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_push_removes_a_branch_that_a_stopped_landing_created() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    let intent = bench.committed("refs/heads/new", "", a);
    bench.land(intent, a, "refs/heads/new").ok();
    stop(&bench, &mut Outbox::new(), intent);
    bench.push_candidate(b).ok();
    assert_eq!(bench.head("refs/heads/new"), "");
    assert_eq!(reported_outcomes(&bench), [Some(OutcomeKind::Done)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ref_stays_frozen_until_later_landings_are_undone() {
    let mut bench = Bench::new().await;
    let d = bench.commit("file4", "content");
    let [a, b, c, _] = &bench.commits[..] else { panic!() };
    let first = bench.committed(MAIN, a, b);
    bench.land(first, b, MAIN).ok();
    let second = bench.committed(MAIN, b, c);
    bench.land(second, c, MAIN).ok();
    let third = commit_landing_of_other_agent(&bench, c, &d);
    let mut outbox = Outbox::new();
    stop(&bench, &mut outbox, first);
    expect_not_undone(bench.reconcile(), 1);
    assert_eq!(bench.head(MAIN), *c, "the later landing must stay");
    assert_eq!(reported_outcomes(&bench), [Some(OutcomeKind::Failed)]);
    let before = entries(&bench);
    expect_not_undone(bench.reconcile(), 1);
    assert_eq!(entries(&bench), before, "the outcome must be reported only once");
    // The ref is frozen for every agent, even for one that did nothing wrong.
    bench.land(third, &d, MAIN).refused("frozen");
    assert_eq!(bench.head(MAIN), *c);
    stop(&bench, &mut outbox, second);
    expect_not_undone(bench.reconcile(), 0);
    assert_eq!(bench.head(MAIN), *a, "both landings must be undone");
    assert_eq!(reported_outcomes(&bench), [Some(OutcomeKind::Done); 2]);
}

/// Commits a landing of the other agent, without a push.
fn commit_landing_of_other_agent(bench: &Bench, old: &str, new: &str) -> IntentDigest {
    let mut shared = bench.cluster.lock();
    let mut proposal = shared.world.proposal("other", MAIN, 0, 1);
    let redlatch_types::records::ActionPayload::Land(land) = &mut proposal.payload else { unreachable!("a landing") };
    land.old = Bytes(hex::decode(old).expect("hex"));
    land.new = Bytes(hex::decode(new).expect("hex"));
    let command = shared.world.freeze_command(OTHER_AGENT, "other", &proposal);
    let digest = shared.world.freeze(command);
    shared.world.commit(digest);
    digest
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_a_rollback_after_the_gate_was_killed_before_the_report() {
    let (bench, intent) = bench_with_landing().await;
    let [a, ..] = bench.first_commits();
    stop(&bench, &mut Outbox::new(), intent);
    // A git that kills its caller after it has moved a ref.
    let tools = bench.at("tools");
    std::fs::create_dir(&tools).expect("made");
    let path = std::env::var("PATH").expect("a path");
    let script = format!(
        "#!/bin/sh\nPATH='{path}'\nfor word; do\n\
         if [ \"$word\" = update-ref ]; then git \"$@\"; kill -9 $PPID; exit 1; fi\ndone\nexec git \"$@\"\n"
    );
    std::fs::write(tools.join("git"), script).expect("written");
    let mode = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(tools.join("git"), mode).expect("executable");
    let killed = Command::new(env!("CARGO_BIN_EXE_redlatch"))
        .env("PATH", format!("{}:{path}", tools.display()))
        .args(["--config", &bench.path("gate.toml")])
        .args(["gate", "reconcile", "--repo", &bench.path("repo.git")])
        .output()
        .expect("started");
    assert_eq!(killed.status.code(), None, "{:?}", CommandResult::of(&killed));
    assert_eq!(bench.head(MAIN), *a, "git must have moved the ref back");
    assert_eq!(reported_outcomes(&bench), [None], "the outcome must not be reported yet");
    expect_not_undone(bench.reconcile(), 0);
    assert_eq!(bench.head(MAIN), *a);
    assert_eq!(reported_outcomes(&bench), [Some(OutcomeKind::Done)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn undoes_a_push_that_was_accepted_before_the_red() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    bench.land_with_paused_git((intent, b, MAIN), || {
        stop(&bench, &mut Outbox::new(), intent);
        expect_not_undone(bench.reconcile(), 1);
        assert_eq!(reported_outcomes(&bench), [None], "no outcome is reported while the push may still move the ref");
    });
    assert_eq!(bench.head(MAIN), *b);
    expect_not_undone(bench.reconcile(), 0);
    assert_eq!(bench.head(MAIN), *a);
    assert_eq!(reported_outcomes(&bench), [Some(OutcomeKind::Done)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn undoes_only_orders_from_a_majority_with_a_receipt() {
    let (bench, intent) = bench_with_landing().await;
    let [a, b, _] = bench.first_commits();
    let marker = bench.cluster.lock().world.state.authority.issued.marker;
    let landing = bench.cluster.lock().world.intent(intent);
    let (old, new) = landing.payload.old_and_new_head().expect("a landing");
    let invented = RollbackOrder {
        transaction_id: redlatch_types::TransactionId(Digest::of(b"nobody's")),
        marker: marker.next(),
        latch_epoch: redlatch_types::LatchNumber(1),
        compensates: redlatch_types::TransactionId(Digest::of(b"landing")),
        compensated_marker: marker,
        intent_digest: intent,
        executor_subject_id: "gate".parse().expect("a name"),
        plan: landing.rollback.clone(),
        resource: landing.payload.resource(),
        old: old.clone(),
        new: new.clone(),
    };
    let set_behaviour = |nodes: &[u64]| {
        let open = v1::OpenRollback { order: invented.to_canonical(), answer: String::new() };
        for node in nodes {
            let mut shared = bench.cluster.lock();
            shared.reported_rollbacks.insert(*node, vec![open.clone()]);
        }
    };
    set_behaviour(&[3]);
    expect_not_undone(bench.reconcile(), 0);
    // Even all nodes together cannot show a receipt of an event that the journal does not have.
    set_behaviour(&[1, 2, 3]);
    assert_ne!(bench.reconcile().code, 0);
    assert_eq!(bench.head(MAIN), *b);
    bench.cluster.lock().reported_rollbacks.clear();
    // One node that hides the order, or does not answer, cannot prevent the rollback.
    stop(&bench, &mut Outbox::new(), intent);
    bench.cluster.lock().reported_rollbacks.insert(1, Vec::new());
    expect_not_undone(bench.reconcile(), 0);
    assert_eq!(bench.head(MAIN), *a);
}

#[tokio::test(flavor = "multi_thread")]
async fn undoes_nothing_without_a_majority_and_still_accepts_candidates() {
    let (bench, intent) = bench_with_landing().await;
    let [a, b, c] = bench.first_commits();
    stop(&bench, &mut Outbox::new(), intent);
    bench.cluster.set_behaviour(2, NodeBehaviour::Nothing);
    bench.cluster.set_behaviour(3, NodeBehaviour::Nothing);
    bench.reconcile().refused("status_missing");
    bench.push_candidate(c).ok();
    assert_eq!(bench.head(MAIN), *b);
    bench.cluster.set_behaviour(3, NodeBehaviour::Truth);
    expect_not_undone(bench.reconcile(), 0);
    assert_eq!(bench.head(MAIN), *a);
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_and_undoes_older_claims_after_an_act_of_the_root() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    std::fs::remove_file(bench.at("repo.git/hooks/post-receive")).expect("removed");
    bench.land(intent, b, MAIN).ok();
    stop(&bench, &mut Outbox::new(), intent);
    {
        let mut shared = bench.cluster.lock();
        let root = shared.world.state.authority.outbox.root;
        let act = root_act(&shared.world, |act| act.old_outbox_root = root);
        let act = sealed_root_act(&shared.world, &act, ROOT);
        shared.world.ok(act);
    }
    assert_eq!(bench.effect(intent), "Claimed");
    expect_not_undone(bench.reconcile(), 0);
    assert_eq!(bench.head(MAIN), *a);
    assert_eq!(bench.effect(intent), "RolledBack");
}

#[tokio::test(flavor = "multi_thread")]
async fn ignores_a_finished_rollback_order_from_one_node() {
    let (bench, intent) = bench_with_landing().await;
    let [a, b, _] = bench.first_commits();
    stop(&bench, &mut Outbox::new(), intent);
    let order = {
        let shared = bench.cluster.lock();
        let mut orders = shared.world.state.authority.rollbacks.values();
        orders.next().expect("ordered").order.to_canonical()
    };
    expect_not_undone(bench.reconcile(), 0);
    assert_eq!(bench.head(MAIN), *a);
    // People have restored the ref since. The receipt of the old order is still valid.
    bench.bare(&["update-ref", MAIN, b]).ok();
    let open = v1::OpenRollback { order, answer: String::new() };
    let twice = vec![open.clone(), open];
    bench.cluster.lock().reported_rollbacks.insert(3, twice);
    expect_not_undone(bench.reconcile(), 0);
    assert_eq!(bench.head(MAIN), *b);
}
