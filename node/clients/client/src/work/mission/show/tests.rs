//! Tests of the positions and commands that a mission shows.

use redlatch_types::records::{BranchKind, Text};

use super::super::question::tests::mission;
use super::*;

#[test]
fn shows_the_path_from_the_step_to_the_deepest_branch() {
    let mut state = mission(true).state;
    assert_eq!(path(&state), ["step 1"]);
    for number in [2, 5] {
        let mut branch = state.path[0].clone();
        branch.branch = Some(number);
        state.path.push(branch);
    }
    assert_eq!(path(&state), ["step 1", "branch 2", "branch 5"]);
    assert!(path(&mission(false).state).is_empty());
}

#[test]
fn names_the_branch_that_an_undone_landing_has_opened() {
    let mut facts = mission(true);
    let branch = OpenBranch {
        number: 2,
        kind: BranchKind::Undone,
        is_blocking: true,
        cause: "undone".parse().expect("a name"),
        contract: facts.brief.steps[0].summary(),
        amount: 0,
    };
    facts.state.branches.insert(2, branch);
    facts.state.path[0].branch = Some(2);
    let shown = current(&facts, None).expect("a position");
    assert_eq!(position(&shown), "branch 2");
}

#[test]
fn asks_only_the_persons_who_have_the_repository_in_their_scopes() {
    let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
    rules.subjects.iter_mut().find(|it| it.subject_id.as_str() == "approver").expect("a person").scopes.clear();
    let mut state = mission(true).state;
    state.scope.places = vec![redlatch_kit::id("demo"), redlatch_kit::id("laptop")];
    state.scope.contacts.clear();
    assert_eq!(persons("unready", &state, &rules), ["deputy"]);
}

#[test]
fn names_the_options_that_a_runner_needs() {
    let options = |method, target| {
        runner_options(&Contract {
            phase: StepPhase::Work,
            claim: Text::lossy("it is released"),
            method,
            place: "demo".parse().expect("a name"),
            target: Text::lossy(target),
            expected: Text::default(),
            verifiers: Vec::new(),
            task: None,
            terms: Default::default(),
        })
    };
    let command = options(ProofMethod::Command, "make test");
    assert_eq!(command, "");
    for (target, expected) in
        [("https://example.org/version", "--host example.org"), ("refs/heads/main", ""), ("docs/a.md", "")]
    {
        assert_eq!(options(ProofMethod::Readback, target), expected, "{target}");
    }
}

#[test]
fn names_the_option_that_a_claim_needs() {
    let option = |method, target, expected| {
        claim_options(
            &mission(true),
            &Contract {
                phase: StepPhase::Work,
                claim: Text::lossy("it is released"),
                method,
                place: "demo".parse().expect("a name"),
                target: Text::lossy(target),
                expected: Text::lossy(expected),
                verifiers: Vec::new(),
                task: None,
                terms: Default::default(),
            },
        )
    };
    let read = ProofMethod::Readback;
    assert_eq!(option(read, "token", "absent"), "--absent");
    assert_eq!(option(read, "refs/heads/main", "1a"), "");
    assert_eq!(option(read, "docs/a.md", "2.0"), "");
    assert_eq!(option(ProofMethod::Command, "make test", ""), "--commit HEAD");
    assert_eq!(option(ProofMethod::Judgement, "a", "yes"), "--note TEXT");
}
