//! One verifier sends the seal of another as its own. The other three must still decide.

use redlatch_ballot::coordinator::AnswerFault;
use redlatch_ballot::messages::SealedAnswer;
use redlatch_ballot::*;
use redlatch_kit::{VERIFIERS, key};
use redlatch_types::records::VerifierVote;
use redlatch_types::sign::{Record, preimage};

use crate::world::*;

/// What happened before the ballot, and what the copier does in it.
#[derive(Clone, Copy, Debug)]
enum Case {
    /// The copier refuses to open.
    Refuses,
    /// The copier never answers again.
    Silent,
    /// The copier claims to have opened a seal list that lists the copy.
    ClaimsSheet,
    /// The victim has opened the seal list of an earlier coordinator.
    VictimOpened,
}

/// The copier's answer: the victim's seal under the copier's own signature.
fn copy(answers: &[SealedAnswer], copier: usize, victim: usize) -> SealedAnswer {
    let mut answer = answers[copier].clone();
    let sealed = &mut answer.sealed;
    sealed.seal = answers[victim].sealed.seal;
    let signed = preimage(VerifierVote::TYPE, &sealed.scope, &sealed.seal);
    sealed.signature = key(VERIFIERS[copier].1).sign(&signed);
    answer.commitments = None;
    answer
}

/// Delivers the four answers in `order`, and runs the rest of the ballot.
fn assert_decides(case: Case, copier: usize, victim: usize, order: [usize; 4]) {
    let what = format!("{case:?}: {copier} copies {victim}, order {order:?}");
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let mut answers = quorum.seals(&frozen, approve);
    let earlier_sheet = sheet_of(&frozen, &answers);
    answers[copier] = copy(&answers, copier, victim);
    match case {
        Case::Refuses | Case::Silent => {}
        Case::ClaimsSheet => {
            let mut claimed = sheet_of(&frozen, &answers);
            claimed.seals.remove(victim);
            answers[copier].opened_seal_list = Some(claimed);
        }
        Case::VictimOpened => {
            quorum.voters[victim].open(&earlier_sheet).unwrap();
            answers[victim].opened_seal_list = Some(earlier_sheet);
        }
    }
    let (mut coordinator, _) = quorum.coordinator(&frozen, 1);
    let (mut steps, mut faults) = (vec![CoordinatorStep::Sentinel], Vec::new());
    for at in order {
        match coordinator.handle_sealed(&name(at), answers[at].clone(), 0) {
            Ok(more) => steps.extend(more),
            Err(fault) => faults.push(fault),
        }
    }
    assert_eq!(faults, [AnswerFault::CopiedSeal], "{what}");
    let mut script = Script::default();
    if !matches!(case, Case::Refuses) {
        script.down.push(copier);
    }
    let verdicts = quorum.drive(&frozen, &mut coordinator, steps, &mut script);
    assert_eq!(verdicts.abstained, None, "{what}");
    let voters = coordinator.votes().map(|it| member(&it.record().verifier_id));
    assert!(voters.eq((0..4).filter(|it| *it != copier)), "{what}");
    quorum.accept(verdicts.authorization.unwrap());
}

fn assert_decides_in_any_order(case: Case) {
    for (copier, victim) in [(0, 3), (3, 0)] {
        for order in [[0, 3, 1, 2], [3, 0, 1, 2], [1, 2, 0, 3], [1, 2, 3, 0]] {
            assert_decides(case, copier, victim, order);
        }
    }
}

#[test]
fn decides_if_the_copier_refuses_to_open() {
    assert_decides_in_any_order(Case::Refuses);
}

#[test]
fn decides_if_the_copier_is_silent() {
    assert_decides_in_any_order(Case::Silent);
}

#[test]
fn decides_if_the_copier_claims_a_sheet_with_its_copy() {
    assert_decides_in_any_order(Case::ClaimsSheet);
}

#[test]
fn continues_with_the_sheet_that_the_victim_has_opened() {
    assert_decides_in_any_order(Case::VictimOpened);
}

#[test]
fn a_copy_does_not_shorten_the_wait_for_a_third_seal() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let mut answers = quorum.seals(&frozen, approve);
    answers[3] = copy(&answers, 3, 0);
    let (mut coordinator, _) = quorum.coordinator(&frozen, 1);
    for at in [3, 0, 1] {
        #[expect(clippy::let_underscore_must_use, reason = "the test checks the outcome below")]
        let _ = coordinator.handle_sealed(&name(at), answers[at].clone(), 0);
    }
    assert_eq!(coordinator.next_timeout(), Some(DEADLINES.seal_by));
}

#[test]
fn abstains_if_neither_sender_opens_the_seal() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let mut answers = quorum.seals(&frozen, approve);
    answers[3] = copy(&answers, 3, 0);
    let (mut coordinator, _) = quorum.coordinator(&frozen, 1);
    let mut steps = vec![CoordinatorStep::Sentinel];
    for at in [3, 0, 1, 2] {
        let more = coordinator.handle_sealed(&name(at), answers[at].clone(), 0);
        steps.extend(more.unwrap_or_default());
    }
    let mut script = Script { closed: vec![0], ..Script::default() };
    let verdicts = quorum.drive(&frozen, &mut coordinator, steps, &mut script);
    assert_eq!(verdicts.abstained, Some(Abstention::InsufficientQuorum));
    for at in [1, 2] {
        let ballot = quorum.voters[at].disk.ballot(&frozen.digest()).unwrap();
        assert_eq!(ballot.opened_seal_list, None);
    }
}
