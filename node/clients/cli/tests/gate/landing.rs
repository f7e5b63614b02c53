//! Tests that a commit lands only with a COMMIT in the journal, and only if no stop has followed.

use std::os::unix::fs::PermissionsExt;

use redlatch_journal::Authority;
use redlatch_journal::authority::TrackedResource;
use redlatch_model::gates;
use redlatch_proto::v1;
use redlatch_types::limits::{MINUTE_MS, MOVED_REFS_MAX};
use redlatch_types::records::{GitRef, RedScope, ResourceRef, ScopeState, Text};
use redlatch_types::{Bytes, Canonical, Name};

use crate::bench::{Bench, CommandResult, git_command, redlatch};
use crate::cluster::NodeBehaviour;
use crate::world::{GATE, OTHER_AGENT, Outbox};

const MAIN: &str = "refs/heads/main";

/// Makes git die after the pre-receive hook, before it moves the ref.
fn kill_git_after_pre_receive(bench: &Bench) {
    run_after_pre_receive(bench, "kill -9 $PPID");
}

/// Lets the answers for each accepted push expire.
fn expire_passes(bench: &Bench) {
    for pass in std::fs::read_dir(bench.at("repo.git/redlatch-passes")).expect("a folder") {
        std::fs::write(pass.expect("a pass").path(), "1").expect("written");
    }
}

fn run_after_pre_receive(bench: &Bench, command: &str) {
    let hook = bench.at("repo.git/hooks/pre-receive");
    std::fs::rename(&hook, hook.with_extension("real")).expect("moved");
    let real = hook.with_extension("real");
    let script = format!("#!/bin/sh\n'{}' || exit 1\n{command}\n", real.display());
    std::fs::write(&hook, script).expect("written");
    std::fs::set_permissions(&hook, std::fs::Permissions::from_mode(0o755)).expect("executable");
}

fn restore_hook(bench: &Bench) {
    let hook = bench.at("repo.git/hooks/pre-receive");
    std::fs::rename(hook.with_extension("real"), &hook).expect("moved back");
}

#[tokio::test(flavor = "multi_thread")]
async fn lands_only_after_the_journal_has_the_commit_marker() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    bench.push(&[], &format!("{b}:{MAIN}")).refused("intent_missing");
    bench.push_candidate(b).ok();
    assert_eq!(bench.head(&format!("refs/redlatch/candidate/{b}")), *b);
    let intent = bench.freeze(MAIN, a, b);
    bench.land(intent, b, MAIN).refused("not_committed");
    assert_eq!(bench.head(MAIN), *a);
    bench.cluster.lock().world.commit(intent);
    bench.land(intent, b, MAIN).ok();
    assert_eq!(bench.head(MAIN), *b);
    assert_eq!(bench.effect(intent), "Done");
    assert!(bench.reconcile().ok().contains("\"open\":0"));
    assert_eq!(bench.cluster.lock().claims.len(), 1);
}

/// A power loss must not undo a landing that was reported as done.
#[tokio::test(flavor = "multi_thread")]
async fn a_landing_is_on_disk_before_it_is_reported() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    // Push the objects first, so that only the ref remains to be synced.
    bench.push_candidate(b).ok();
    let intent = bench.committed(MAIN, a, b);
    let trace = bench.at("trace");
    let landing = git_command(&bench.at("clone"))
        .env("GIT_TRACE2_EVENT", &trace)
        .args(["push", "-o", &format!("redlatch-intent={intent}"), "origin"])
        .arg(format!("{b}:{MAIN}"))
        .output();
    CommandResult::of(&landing.expect("git starts")).ok();
    let trace = std::fs::read_to_string(trace).expect("git has written it");
    // Newer versions of git write a counter, older ones a value.
    let is_synced = |line: &str| line.contains("fsync") && line.contains("hardware-flush");
    assert!(trace.lines().any(is_synced), "nothing synced:\n{trace}");
}

#[tokio::test(flavor = "multi_thread")]
async fn lands_a_new_branch_and_then_moves_it() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    let first = bench.committed("refs/heads/new", "", a);
    bench.land(first, a, "refs/heads/new").ok();
    let second = bench.committed("refs/heads/new", a, b);
    bench.land(second, b, "refs/heads/new").ok();
    assert_eq!(bench.head("refs/heads/new"), *b);
    // The first intent is spent, so it cannot move the ref again.
    bench.land(first, a, "refs/heads/new").refused("");
    assert_eq!(bench.head("refs/heads/new"), *b);
}

#[tokio::test(flavor = "multi_thread")]
async fn gates_a_sha256_repository() {
    let bench = Bench::with_format("sha256").await;
    let [a, b, _] = bench.first_commits();
    assert_eq!(a.len(), 64);
    bench.push_candidate(b).ok();
    let intent = bench.committed(MAIN, a, b);
    bench.land(intent, b, MAIN).ok();
    assert_eq!(bench.effect(intent), "Done");
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_an_intent_for_another_update() {
    let bench = Bench::new().await;
    let [a, b, c] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    bench.land(intent, c, MAIN).refused("candidate_mismatch");
    bench.land(intent, b, "refs/heads/other").refused("candidate_mismatch");
    let stale = bench.committed("refs/heads/stale", b, c);
    bench.land(stale, c, "refs/heads/stale").refused("candidate_mismatch");
    assert_eq!(bench.head(MAIN), *a);
    assert!(bench.cluster.lock().claims.is_empty(), "the gate must not claim anything");
    bench.land(intent, b, MAIN).ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_a_commit_whose_receipt_does_not_meet_the_policy() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    bench.cluster.lock().cosigners = vec![1];
    bench.land(intent, b, MAIN).refused("not_proven");
    assert!(bench.cluster.lock().claims.is_empty());
    bench.cluster.lock().cosigners = vec![1, 3];
    // A leader with two journals has a majority of nodes, but at most two witnesses.
    bench.cluster.lock().witnesses = 2;
    bench.land(intent, b, MAIN).refused("not_proven");
    assert!(bench.cluster.lock().claims.is_empty());
    bench.cluster.lock().witnesses = 3;
    bench.land(intent, b, MAIN).ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn accepts_candidates_only_from_enrolled_clients() {
    let bench = Bench::new().await;
    let [_, b, c] = bench.first_commits();
    let spec = format!("{b}:refs/redlatch/candidate/{b}");
    bench.push(&[], &spec).refused("client_missing");
    for (signer, repository, commit) in
        [(99, "repo", b), (GATE, "repo", b), (OTHER_AGENT, "other", b), (OTHER_AGENT, "repo", c)]
    {
        let option = bench.candidate_option(signer, repository, commit);
        bench.push(&[&option], &spec).refused("client_refused");
    }
    assert_eq!(bench.head(&format!("refs/redlatch/candidate/{b}")), "");
    let option = bench.candidate_option(OTHER_AGENT, "repo", b);
    bench.push(&[&option], &spec).ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn denies_a_push_if_one_node_reports_a_stop() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    for (scope, code) in
        [(ScopeState::Latched, "red_latched"), (ScopeState::RedHeld, "red_latched"), (ScopeState::Frozen, "frozen")]
    {
        let intent = bench.committed(MAIN, a, b);
        bench.cluster.set_behaviour(3, NodeBehaviour::Scope(scope));
        bench.land(intent, b, MAIN).refused(code);
        assert_eq!(bench.head(MAIN), *a);
        assert_eq!(bench.effect(intent), "Failed", "the ref is known, so the outcome is reported at once");
        bench.cluster.set_behaviour(3, NodeBehaviour::Truth);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn needs_statuses_from_a_majority_of_the_nodes() {
    let bench = Bench::new().await;
    let [a, b, c] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    bench.cluster.set_behaviour(2, NodeBehaviour::Nothing);
    bench.cluster.set_behaviour(3, NodeBehaviour::Nothing);
    bench.land(intent, b, MAIN).refused("status_missing");
    assert_eq!(bench.head(MAIN), *a);
    // The claim stays open, so the same push may come again.
    assert_eq!(bench.effect(intent), "Claimed");
    bench.cluster.set_behaviour(2, NodeBehaviour::Truth);
    bench.land(intent, b, MAIN).ok();
    assert_eq!(bench.effect(intent), "Done");
    let intent = bench.committed(MAIN, b, c);
    bench.cluster.set_behaviour(3, NodeBehaviour::NotOutstanding);
    bench.land(intent, c, MAIN).ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn lands_while_one_node_is_behind() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    bench.cluster.set_behaviour(1, NodeBehaviour::Behind);
    bench.land(intent, b, MAIN).ok();
    assert_eq!(bench.head(MAIN), *b);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stalled_push_asks_again_and_lands() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    bench.land_with_paused_git((intent, b, MAIN), || expire_passes(&bench));
    assert_eq!(bench.head(MAIN), *b);
    assert_eq!(bench.effect(intent), "Done");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stalled_push_moves_nothing_after_a_stop_or_without_its_pass() {
    let stop: fn(&Bench) = |bench| {
        expire_passes(bench);
        bench.cluster.set_behaviour(3, NodeBehaviour::Scope(ScopeState::RedHeld));
    };
    let delete_pass: fn(&Bench) =
        |bench| std::fs::remove_dir_all(bench.at("repo.git/redlatch-passes")).expect("a pass");
    for (meanwhile, code) in [(stop, "red_latched"), (delete_pass, "status_stale")] {
        let bench = Bench::new().await;
        let [a, b, _] = bench.first_commits();
        let intent = bench.committed(MAIN, a, b);
        bench.keep_answers_fresh();
        bench.push_with_paused_git("pre-receive", (intent, b, MAIN), || meanwhile(&bench)).refused(code);
        assert_eq!(bench.head(MAIN), *a);
        assert!(bench.reconcile().ok().contains("\"open\":0"));
        assert_eq!(bench.effect(intent), "Failed");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stalled_push_does_not_block_its_branch() {
    let bench = Bench::new().await;
    let [a, b, c] = bench.first_commits();
    let stalled = bench.committed(MAIN, a, b);
    let push = bench.push_with_paused_git("pre-receive", (stalled, b, MAIN), || {
        // Wait until the answers of the stalled push have expired. Its process still runs.
        while !bench.reconcile().ok().contains("\"open\":0") {}
        assert_eq!(bench.effect(stalled), "Failed");
        let next = bench.committed(MAIN, a, c);
        bench.land(next, c, MAIN).ok();
    });
    push.refused("rejected");
    assert_eq!(bench.head(MAIN), *c);
}

#[tokio::test(flavor = "multi_thread")]
async fn keeps_a_claim_open_while_git_moves_the_ref() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    bench.keep_answers_fresh();
    let intent = bench.committed(MAIN, a, b);
    let push = bench.push_with_paused_git("reference-transaction", (intent, b, MAIN), || {
        // Delete the pass, as if the answers had expired after git took the ref lock.
        std::fs::remove_dir_all(bench.at("repo.git/redlatch-passes")).expect("a pass");
        assert!(bench.reconcile().ok().contains("\"open\":1"));
        assert_eq!(bench.effect(intent), "Claimed");
    });
    push.ok();
    assert_eq!(bench.head(MAIN), *b);
    assert_eq!(bench.effect(intent), "Done");
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_every_push_if_a_hook_is_missing() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    let (config, repo) = (bench.path("gate.toml"), bench.path("repo.git"));
    let gate = |verb| redlatch(&["--config", &config, "gate", verb, "--repo", &repo]);
    let hint = "run redlatch gate install again";
    // Let git use another hooks folder that contains only this hook.
    let elsewhere = bench.at("elsewhere");
    std::fs::create_dir(&elsewhere).expect("made");
    let hook = "pre-receive";
    std::fs::copy(bench.at("repo.git/hooks").join(hook), elsewhere.join(hook)).expect("copied");
    bench.bare(&["config", "core.hooksPath", &bench.path("elsewhere")]).ok();
    bench.land(intent, b, MAIN).refused(hint);
    gate("check").refused(hint);
    gate("install").ok();
    std::fs::remove_file(bench.at("repo.git/hooks/reference-transaction")).expect("removed");
    bench.land(intent, b, MAIN).refused(hint);
    gate("check").refused(hint);
    assert!(bench.cluster.lock().claims.is_empty(), "the gate must not claim anything");
    gate("install").ok();
    bench.land(intent, b, MAIN).ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_lands_after_a_red() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    {
        let mut shared = bench.cluster.lock();
        let red = Outbox::new().red(&shared.world, &RedScope::Everything);
        shared.world.latch(red);
    }
    bench.land(intent, b, MAIN).refused("red_latched");
    assert_eq!(bench.head(MAIN), *a);
    assert_eq!(bench.effect(intent), "Withheld");
    assert!(bench.reconcile().ok().contains("\"open\":0"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_landing_succeeds_after_a_push_was_killed() {
    let bench = Bench::new().await;
    let [a, b, c] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    kill_git_after_pre_receive(&bench);
    let result = bench.land(intent, b, MAIN);
    assert_ne!(result.code, 0, "{}", result.text);
    restore_hook(&bench);
    assert_eq!(bench.head(MAIN), *a);
    assert_eq!(bench.effect(intent), "Claimed", "no outcome is reported while it is unknown");
    // The next push settles the open claim.
    bench.push_candidate(c).ok();
    assert_eq!(bench.effect(intent), "Failed");
    let next = bench.committed(MAIN, a, c);
    bench.land(next, c, MAIN).ok();
    assert_eq!(bench.head(MAIN), *c);
    assert_eq!(bench.effect(next), "Done");
}

/// The work of a gate if the journal has two pages of heads, none of which the repository has.
fn many_heads(authority: &Authority, name: &Name, asked: &v1::GateWorkRequest) -> v1::GateWorkResponse {
    let mut authority = authority.clone();
    for number in 0..2 * gates::REFS_MAX {
        let resource = ResourceRef::GitRef(GitRef {
            repository: name.clone(),
            reference: Text::lossy(&format!("refs/heads/b{number:04}")),
        });
        let state = TrackedResource { resource, head: Some(Bytes(vec![1; 20])), store_version: 1, reserved_by: None };
        authority.resources.insert(state.resource.id(), state);
    }
    let rules = &authority.governance.as_ref().expect("started").constitution;
    v1::GateWorkResponse {
        protection: rules.protection_of(name).to_canonical(),
        ..gates::work(&authority, name, asked)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn compares_every_page_of_heads() {
    let bench = Bench::new().await;
    let others = format!("and {} more", 2 * gates::REFS_MAX - MOVED_REFS_MAX + 1);
    bench.cluster.lock().gate_work = Some(many_heads);
    let shown = bench.reconcile().ok();
    assert!(shown.contains("b0000, refs/heads/b0001") && shown.contains(&others), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gate_that_has_lost_a_claim_reports_only_a_landing_that_the_ref_shows() {
    let bench = Bench::new().await;
    bench.cluster.lock().gate_work = Some(gates::work);
    let [a, b, _] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    bench.land_with_paused_git((intent, b, MAIN), || {
        std::fs::remove_dir_all(bench.at("state")).expect("the gate's state");
        let shown = bench.reconcile().ok();
        assert!(shown.contains("\"open\":1"), "{shown}");
        assert!(shown.contains(&format!("failed --head={a}")), "{shown}");
    });
    assert_eq!(bench.head(MAIN), *b);
    assert_eq!(bench.effect(intent), "Claimed");
    assert!(bench.reconcile().ok().contains("\"open\":0"));
    assert_eq!(bench.effect(intent), "Done");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_same_push_succeeds_after_it_was_killed() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    kill_git_after_pre_receive(&bench);
    assert_ne!(bench.land(intent, b, MAIN).code, 0);
    restore_hook(&bench);
    bench.land(intent, b, MAIN).ok();
    assert_eq!(bench.head(MAIN), *b);
    assert_eq!(bench.effect(intent), "Done");
    assert_eq!(bench.cluster.lock().claims.len(), 2, "the same claim, answered twice");
}

#[tokio::test(flavor = "multi_thread")]
async fn removes_only_the_locks_of_a_push_that_was_killed_while_it_moved_the_ref() {
    let bench = Bench::new().await;
    let [a, b, c] = bench.first_commits();
    bench.bare(&["symbolic-ref", "HEAD", MAIN]).ok();
    let (hook, lock) = (bench.at("repo.git/hooks/reference-transaction"), bench.at("repo.git/refs/heads/main.lock"));
    let kill_with_locks = |intent, commit| {
        let real = std::fs::read(&hook).expect("the gate has this hook");
        // Pre-receive would refuse the push if this hook were replaced earlier.
        let replace = r"printf '#!/bin/sh\n[ $1 != prepared ] || kill -9 $PPID\n' >hooks/reference-transaction";
        run_after_pre_receive(&bench, replace);
        assert_ne!(bench.land(intent, commit, MAIN).code, 0);
        restore_hook(&bench);
        std::fs::write(&hook, real).expect("written");
        assert!(lock.exists());
    };
    let first = bench.committed(MAIN, a, b);
    kill_with_locks(first, b);
    bench.land(first, b, MAIN).ok();

    let second = bench.committed(MAIN, b, c);
    kill_with_locks(second, c);
    bench.reconcile().ok();
    assert!(!lock.exists() && !bench.at("repo.git/HEAD.lock").exists());

    let third = bench.committed(MAIN, b, c);
    kill_with_locks(third, c);
    std::fs::write(&lock, "").expect("written");
    bench.reconcile().ok();
    assert!(lock.exists(), "an empty lock may belong to another process");
}

#[tokio::test(flavor = "multi_thread")]
async fn reconcile_reports_a_landing_without_a_report() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    std::fs::remove_file(bench.at("repo.git/hooks/post-receive")).expect("removed");
    bench.land(intent, b, MAIN).ok();
    assert_eq!(bench.effect(intent), "Claimed");
    assert!(bench.reconcile().ok().contains("\"open\":0"));
    assert_eq!(bench.effect(intent), "Done");
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_an_unknown_outcome_if_the_ref_moved_without_the_gate() {
    let bench = Bench::new().await;
    let [a, b, c] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    kill_git_after_pre_receive(&bench);
    assert_ne!(bench.land(intent, b, MAIN).code, 0);
    restore_hook(&bench);
    bench.push_candidate(c).ok();
    assert_eq!(bench.effect(intent), "Failed");
    let intent = bench.committed(MAIN, a, b);
    kill_git_after_pre_receive(&bench);
    assert_ne!(bench.land(intent, b, MAIN).code, 0);
    restore_hook(&bench);
    bench.bare(&["update-ref", MAIN, c]).ok();
    bench.reconcile().ok();
    assert_eq!(bench.effect(intent), "Unknown");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_landing_succeeds_after_an_effect_lapsed() {
    let bench = Bench::new().await;
    let [a, b, c] = bench.first_commits();
    let lapsed = bench.committed(MAIN, a, b);
    {
        let mut shared = bench.cluster.lock();
        let later = shared.world.now() + 11 * MINUTE_MS;
        shared.world.tick(later);
    }
    bench.land(lapsed, b, MAIN).refused("effect_lapsed");
    let next = bench.committed(MAIN, a, c);
    bench.land(next, c, MAIN).ok();
    assert_eq!(bench.head(MAIN), *c);
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_an_old_token_after_the_ref_was_reset_by_hand() {
    let bench = Bench::new().await;
    let [a, b, c] = bench.first_commits();
    let first = bench.committed(MAIN, a, b);
    bench.land(first, b, MAIN).ok();
    let second = bench.committed(MAIN, b, c);
    bench.land(second, c, MAIN).ok();
    // Reset the ref without the gate. The first intent must not count again.
    bench.bare(&["update-ref", MAIN, a]).ok();
    bench.land(first, b, MAIN).refused("stale_token");
    assert_eq!(bench.head(MAIN), *a);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_authorized_commit_wins_a_race_of_two_pushes() {
    let mut bench = Bench::new().await;
    for round in 0..8 {
        let old = bench.head(MAIN);
        let new = bench.commit(&format!("round{round}"), "x");
        let intent = bench.committed(MAIN, &old, &new);
        let twin = bench.git(&["commit-tree", "-p", &old, "-m", "twin", &format!("{new}^{{tree}}")]);
        let twin = twin.ok().trim().to_owned();
        std::thread::scope(|scope| {
            let authorized = scope.spawn(|| bench.land(intent, &new, MAIN));
            let other = scope.spawn(|| bench.land(intent, &twin, MAIN));
            authorized.join().expect("ended").ok();
            assert_ne!(other.join().expect("ended").code, 0);
        });
        assert_eq!(bench.head(MAIN), new);
        assert_eq!(bench.effect(intent), "Done");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_no_failure_while_a_landing_is_in_progress() {
    let bench = Bench::new().await;
    let [a, b, c] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    bench.land_with_paused_git((intent, b, MAIN), || {
        bench.push_candidate(c).ok();
        assert!(bench.reconcile().ok().contains("\"open\":1"));
        assert_eq!(bench.effect(intent), "Claimed");
        bench.land(intent, b, MAIN).refused("ref_busy");
    });
    assert_eq!(bench.head(MAIN), *b);
    assert_eq!(bench.effect(intent), "Done");
}

#[tokio::test(flavor = "multi_thread")]
async fn two_concurrent_copies_of_a_push_land_once() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    std::thread::scope(|scope| {
        let one = scope.spawn(|| bench.land(intent, b, MAIN));
        let two = scope.spawn(|| bench.land(intent, b, MAIN));
        let codes = [one.join().expect("ended"), two.join().expect("ended")];
        assert!(codes.iter().any(|it| it.code == 0), "{codes:?}");
    });
    assert_eq!(bench.head(MAIN), *b);
    bench.reconcile().ok();
    assert_eq!(bench.effect(intent), "Done");
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_a_hook_that_git_did_not_call() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    bench.push_candidate(b).ok();
    let intent = bench.committed(MAIN, a, b);
    let mut hook = std::process::Command::new(bench.at("repo.git/hooks/pre-receive"))
        .current_dir(bench.at("repo.git"))
        .env("GIT_DIR", ".")
        .env("GIT_PUSH_OPTION_COUNT", "1")
        .env("GIT_PUSH_OPTION_0", format!("redlatch-intent={intent}"))
        .stdin(std::process::Stdio::piped())
        .stderr(std::process::Stdio::piped())
        .spawn()
        .expect("started");
    let line = format!("{a} {b} {MAIN}\n");
    std::io::Write::write_all(&mut hook.stdin.take().expect("piped"), line.as_bytes()).expect("fed");
    let output = hook.wait_with_output().expect("ended");
    crate::bench::CommandResult::of(&output).refused("no_receive_pack");
    assert!(bench.cluster.lock().claims.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn configuration_errors_name_their_cause() {
    let bench = Bench::new().await;
    let good = std::fs::read_to_string(bench.at("gate.toml")).expect("read");
    let check = |text: &str| {
        std::fs::write(bench.at("other.toml"), text).expect("written");
        redlatch(&["--config", &bench.path("other.toml"), "gate", "check"])
    };
    assert_eq!(check(&good).code, 0);
    let n2 = good.lines().find(|it| it.starts_with("n2 =")).expect("a line");
    let cases = [
        (good.replace("freshness_ms", "freshnes_ms"), "did you mean `freshness_ms`"),
        (good.replace("\"repo\"", "\"other\""), "enrolled for this repository"),
        (good.replace("gate.key", "agent.key"), "enrolled for this repository"),
        (good.replace("state = \"state\"", ""), "`state` is not set"),
        (good.replace(n2, ""), "`nodes.n2` is not set"),
        (good.replace(n2, &n2.replace("n2", "n9")), "`nodes.n2` is not set"),
        (good.replace("genesis.cbor", "policy.txt"), "not a genesis"),
        (good.replace("policy.txt", "genesis.cbor"), "trust policy"),
    ];
    for (text, expected) in cases {
        let result = check(&text);
        assert_eq!(result.code, 2, "{expected}: {}", result.text);
        result.refused(expected);
    }
}
