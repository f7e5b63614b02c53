//! Tests of the comparison, on a graph whose commits are letters.

use super::compare::{BranchMove, CommitGraph, MoveKind, compare};
use crate::answer::{AuditedBranch, AuditedMove};

/// Each commit with its tree and its parents. `r` has the files of `b`, and `s` those of `a`. `m` is a merge.
const COMMITS: [&str; 8] = ["a 1", "b 2 a", "c 3 b", "r 2 c", "s 1 r", "x 4 a", "m 5 s x", "n 6 m"];

/// A move is its kind, its old and its new commit, and for a revert the restored commit.
fn parse(word: &str) -> BranchMove {
    let [old, new, restored] = [1, 2, 3].map(|it| word.get(it..=it).unwrap_or_default().replace('-', ""));
    let (kind, intent) = match &word[..1] {
        "L" => (MoveKind::Landing { base: old.clone() }, new.clone()),
        "A" => (MoveKind::Adoption, String::new()),
        "B" => (MoveKind::MoveBack, old.clone()),
        "R" => (MoveKind::Revert { restored }, old.clone()),
        _ => (MoveKind::OpenRollback, old.clone()),
    };
    let closed_by = word.starts_with('C').then(String::new);
    BranchMove {
        kind,
        view: AuditedMove { old, new, intent, closed_by, ..AuditedMove::default() },
        problems: Vec::new(),
    }
}

#[test]
fn names_each_commit_and_each_move_without_proof() {
    // The case, `since..head`, the moves, the commits without proof, and the number of problems.
    for (case, range, moves, unproven, problems) in [
        ("all is decided", "..c", "L-a Lac", "", 0),
        ("the gate came later", "..c", "Lbc", "", 0),
        ("since is before the gate", "a..c", "Lbc", "b", 1),
        ("no receipts", "..b", "", "ab", 1),
        ("a push at the head", "..c", "Lab", "c", 1),
        ("a push between landings", "..r", "Lab Lcr", "c", 1),
        ("since accepts the push", "c..r", "Lab Lcr", "", 0),
        ("since is inside a landing", "b..c", "L-a Lac", "", 0),
        ("since is inside a push", "b..r", "L-a Lcr", "c", 1),
        ("an adoption", "..r", "Lab Abc Lcr", "", 0),
        ("only the last adoption", "..c", "Abc", "", 1),
        ("a decided merge", "..n", "Las Lsm Lmn", "", 0),
        ("a pushed merge", "..n", "Las Lmn", "xm", 1),
        ("a branch that was moved back", "..b", "Lab Lbc", "", 1),
        ("a rollback", "..b", "Lab Lbc Bcb", "", 0),
        ("a rollback of a failed landing", "..b", "Lab Bcb", "", 0),
        ("a rollback that is not done", "..c", "Lab Lbc Oba", "", 1),
        ("persons have closed it", "..r", "Lab Lbc Cba Lcr", "", 0),
        ("since accepts a repair by hand", "r..r", "Lab Lbc Oba Lcr", "", 0),
        ("an undone commit is pushed again", "..c", "Lab Lbc Bcb", "c", 1),
        ("an undone commit is adopted", "..c", "Lab Lbc Bcb Abc", "", 0),
        ("a revert that changes nothing", "..b", "Lab Rbba", "", 1),
        ("two reverts", "..s", "Lab Lbc Rcrb Rbsa", "", 0),
        ("a revert with other files", "..r", "Lac Rcra", "r", 1),
        ("a revert above pushed commits", "..s", "Lab Rbsa", "cr", 1),
    ] {
        let (since, head) = range.split_once("..").expect("a range");
        let last = COMMITS.iter().position(|it| it.starts_with(head)).expect("a commit");
        let graph = CommitGraph::parse(&(COMMITS[..=last].join("\t\n") + "\t"));
        let since = Some(since.to_owned()).filter(|it| !it.is_empty());
        let mut answer = AuditedBranch { since, head: head.to_owned(), ..AuditedBranch::default() };
        compare(&graph, &Vec::from_iter(moves.split_whitespace().map(parse)), &mut answer);
        let named: String = answer.unproven.iter().map(|it| it.commit.as_str()).collect();
        assert_eq!(
            (named.as_str(), answer.problems.len(), answer.proven),
            (unproven, problems, problems == 0),
            "{case}"
        );
    }
}

#[test]
fn advises_the_revert_and_no_fetch_if_an_open_rollback_is_the_only_problem() {
    let graph = CommitGraph::parse(&(COMMITS[..3].join("\t\n") + "\t"));
    for (moves, is_behind) in [("Lab Lbc Oba", false), ("Lab Oba", true), ("Lab Lbc Cba Lcr", true)] {
        let mut answer = AuditedBranch { head: "c".to_owned(), ..AuditedBranch::default() };
        compare(&graph, &Vec::from_iter(moves.split_whitespace().map(parse)), &mut answer);
        let hint = super::next_step(&answer);
        assert_eq!(hint.contains("git fetch"), is_behind, "{moves}: {hint}");
        assert_eq!(hint.ends_with("redlatch land --revert b"), !is_behind, "{moves}: {hint}");
    }
}

#[test]
fn advises_a_new_policy_if_receipts_do_not_meet_it() {
    let answer =
        AuditedBranch { problems: vec![format!("a receipt ({})", super::POLICY_ADVICE)], ..Default::default() };
    assert!(super::next_step(&answer).ends_with("redlatch trust-policy update"));
}

#[test]
fn lists_the_old_and_new_keys_of_a_replaced_party() {
    use redlatch_kit::{ROOT, World, key, replacing_act, sealed_root_act};
    let mut world = World::new();
    let old = world.governance().roster.verifiers.remove(0);
    let [vote_key, witness_key] = [160, 161].map(|n| key(n).public_key());
    let act = replacing_act(&world, |it| {
        it.verifiers[0].vote_key = vote_key;
        it.verifiers[0].witness_key = witness_key;
    });
    world.ok(sealed_root_act(&world, &act, ROOT));
    let lines = Vec::from_iter(world.events.iter().flat_map(|it| super::replaced_parties(7, it)));
    let keys = format!("old keys [{} {}], new keys [{vote_key} {witness_key}]", old.vote_key, old.witness_key);
    assert_eq!(lines, [format!("verifier/{} in leaf 7: {keys}", old.verifier_id)]);
}

#[test]
fn a_landing_from_before_the_growth_still_says_one_server() {
    use redlatch_kit::{MAIN, NO_COMMIT, World, id};
    use redlatch_types::checkpoint::{DeploymentStage, Origin};
    use redlatch_types::records::{GitRef, Text};
    let mut world = World::new();
    world.land(MAIN, NO_COMMIT, 1);
    let stage = DeploymentStage::Grown(world.state.size_and_root().size);
    world.land(MAIN, 1, 2);
    let origin = Origin { stage, organism: world.scope().organism_id, history: 1 };
    let mut leaves = super::ProvenLeaves::default();
    for (position, event) in (0..).zip(world.events) {
        leaves.add(position, event);
    }
    let moves = leaves.moves(&GitRef { repository: id("repo"), reference: Text::lossy(MAIN) }, &origin);
    assert_eq!(Vec::from_iter(moves.iter().map(|it| it.view.one_server)), [true, false]);
}
