//! Tests of `intent show` on intents that the real journal code has taken to each outcome.

use redlatch_kit::*;
use redlatch_model::view::{self, StatusQuery};
use redlatch_types::command::RawCommand;
use redlatch_types::event::Acceptance;
use redlatch_types::records::*;
use redlatch_types::*;

use super::*;

const FLOORS: QuorumMinimums = QuorumMinimums { threshold: 3, domains: 3 };

/// The branch does not exist before the landing.
const NO_HEAD: u8 = 0;
/// After the landing, each of the 20 bytes of the branch's head has this value.
const NEW_HEAD: u8 = 7;

/// The facts about an intent: the journal's leaves, all proven, and the progress that a node reports.
fn facts(world: &World, digest: IntentDigest, progress: v1::ProgressResponse) -> IntentFacts {
    let transaction = outcome::transaction(&world.events);
    let is_about_intent = |event: &&Event| {
        let of_intent = [IndexKey::Frozen(digest), IndexKey::Authorized(digest), IndexKey::Ended(digest)];
        let of_transaction =
            transaction.map(|id| [IndexKey::Prepared(id), IndexKey::Committed(id), IndexKey::Effect(id)]);
        let mut keys = of_intent.into_iter().chain(of_transaction.into_iter().flatten());
        let event_keys = IndexKey::of(event);
        keys.any(|key| event_keys.contains(&key))
    };
    let steps = (0..).zip(&world.events).filter(|(_, event)| is_about_intent(event));
    let steps = steps.map(|(position, event)| FetchedLeaf { position, event: event.clone(), proven: true });
    let frozen = world.events.iter().find_map(|event| match event {
        Event::Frozen { digest: of, intent, .. } if *of == digest => Some((**intent).clone()),
        _ => None,
    });
    let query = StatusQuery { nonce: Digest::ZERO, intent: Some(digest) };
    let status = view::status(&world.state.authority, 0, NodeId(1), query, &[]).expect("a status");
    let intent = frozen.expect("the intent must be frozen");
    IntentFacts {
        claim_refusal: stopped::claim_refusal(&status, intent.autonomy_epoch).filter(|_| intent.action.is_external()),
        kind: OrganismKind::Development,
        digest,
        intent,
        steps: steps.collect(),
        progress,
        context: None,
        floors: Some(FLOORS),
        now: world.now(),
    }
}

fn no_progress() -> v1::ProgressResponse {
    v1::ProgressResponse::default()
}

/// The vote of a verifier as a node reports it. `verifier` is an index into [`VERIFIERS`].
fn reported_vote(verifier: usize, state: &str, verdict: &str) -> v1::ProgressVote {
    let (name, _, domain) = VERIFIERS[verifier];
    v1::ProgressVote {
        verifier: name.into(),
        failure_domain: domain.into(),
        state: state.into(),
        verdict: verdict.into(),
        ..v1::ProgressVote::default()
    }
}

#[test]
fn shows_every_state_of_a_landing() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_HEAD, NEW_HEAD);
    let mut states = vec![report(&facts(&world, digest, no_progress())).state];
    let mut next = |world: &World| states.push(report(&facts(world, digest, no_progress())).state);
    let capability = world.authorize(digest);
    next(&world);
    let Acceptance::Prepared(id) = world.ok(RawCommand::Prepare { intent_digest: digest, capability_id: capability })
    else {
        panic!("prepared");
    };
    next(&world);
    let Acceptance::Committed(marker) = world.ok(RawCommand::Commit(id)) else {
        panic!("committed");
    };
    next(&world);
    let claim = world.claim(id, marker);
    world.ok(claim);
    next(&world);
    let outcome = world.outcome(id, marker, OutcomeKind::Done, NEW_HEAD);
    world.ok(outcome);
    next(&world);
    let expected = ["undecided", "authorized", "prepared", "committed", "claimed", "done"];
    assert_eq!(states, expected);

    let answer = report(&facts(&world, digest, no_progress()));
    let head = hex::encode([NEW_HEAD; 20]);
    assert!(answer.summary.ends_with(&format!("is at {head}")), "{}", answer.summary);
    assert!(answer.decision.proven && answer.next.is_none() && answer.missing.is_empty());
    assert_eq!(answer.decision.sentinel.verdict.as_deref(), Some("GREEN"));
    assert_eq!(answer.decision.signers, ["va", "vb", "vc"]);
}

#[test]
fn a_stop_ends_a_committed_landing_unless_it_is_claimed() {
    for (stopped, is_claimed, expected) in [
        ("agent", false, ["withheld", "withheld"]),
        ("other", false, ["committed", "voided"]),
        ("agent", true, ["claimed", "claimed"]),
    ] {
        let mut world = World::new();
        let digest = world.freeze_landing(MAIN, NO_HEAD, NEW_HEAD);
        let (transaction, marker) = world.commit(digest);
        if is_claimed {
            world.ok(world.claim(transaction, marker));
        }
        let state = |world: &World| report(&facts(world, digest, no_progress())).state;
        let red = Outbox::new().red(&world, &RedScope::Subject(id(stopped)));
        let latch = world.latch(red);
        let latched = state(&world);
        world.stop(latch);
        assert_eq!([latched, state(&world)], expected);
    }
}

#[test]
fn shows_expired_and_lapsed_intents() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_HEAD, NEW_HEAD);
    let at = |world: &World, now| {
        let facts = facts(world, digest, no_progress());
        report(&IntentFacts { now, ..facts }).state
    };
    assert_eq!(at(&world, u64::MAX), "expired");
    world.authorize(digest);
    assert_eq!(at(&world, u64::MAX), "expired", "the decision must have expired");
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_HEAD, NEW_HEAD);
    world.commit(digest);
    let facts = facts(&world, digest, no_progress());
    let answer = report(&IntentFacts { now: u64::MAX, ..facts });
    assert_eq!(answer.state, "lapsed");
    assert_eq!(answer.next.as_deref(), Some(Refusal::EffectLapsed.hint()));
}

#[test]
fn shows_only_findings_that_match_the_vote() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_HEAD, NEW_HEAD);
    let finding = |sentence: &str| EvaluatorFinding {
        is_only_too_large: false,
        evaluator: id("git"),
        verdict: VoteVerdict::Reject,
        sentences: vec![Text::lossy(sentence)],
    };
    let record = EvaluatorFindings {
        intent_digest: digest,
        verifier_id: id(VERIFIERS[3].0),
        findings: vec![finding("too large")],
    };
    let mut votes: Vec<VerifierVote> = [0, 1, 2].map(|it| world.vote(digest, it, VoteVerdict::Approve)).into();
    votes.push(VerifierVote { findings_digest: record.digest(), ..world.vote(digest, 3, VoteVerdict::Reject) });
    let green = world.green_record(digest);
    let authorization = world.authorization_with_votes(digest, green, votes);
    world.ok(RawCommand::Authorize(Box::new(authorization)));
    for (sentence, findings) in [("too large", 1), ("too small", 0)] {
        let mut vote = reported_vote(3, "opened", "REJECT");
        vote.findings = vec![v1::ProgressFinding {
            is_only_too_large: false,
            evaluator: "git".into(),
            verdict: "REJECT".into(),
            sentences: vec![sentence.into()],
        }];
        let progress = v1::ProgressResponse { votes: vec![vote], ..no_progress() };
        let votes = report(&facts(&world, digest, progress)).decision.votes;
        assert_eq!(votes.len(), 4, "the rejection must be shown too");
        assert_eq!(votes[3].verdict.as_deref(), Some("REJECT"));
        assert_eq!(votes[3].findings.len(), findings, "{sentence}");
    }
}

/// Three votes were sealed in time. No leaf says what happened to the fourth.
#[test]
fn shows_the_reported_state_of_a_vote_outside_the_decision() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_HEAD, NEW_HEAD);
    let three = &approvals()[..3];
    let authorization = world.authorization(digest, three);
    world.ok(RawCommand::Authorize(Box::new(authorization)));
    let fourth = |progress| report(&facts(&world, digest, progress)).decision.votes[3].clone();
    assert_eq!(fourth(no_progress()).state, "absent");
    let late = v1::ProgressResponse { votes: vec![reported_vote(3, "late", "")], ..no_progress() };
    assert_eq!(fourth(late).state, "late");
}

#[test]
fn shows_what_a_decision_needs_and_the_next_step() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_HEAD, NEW_HEAD);
    let progress = v1::ProgressResponse {
        verdict: "GREEN".into(),
        votes: vec![
            reported_vote(0, "opened", "APPROVE"),
            reported_vote(1, "opened", "APPROVE"),
            reported_vote(2, "silent", ""),
            reported_vote(3, "opened", "REJECT"),
        ],
        refusal: "insufficient_quorum".into(),
        over: true,
        notes: vec!["a \u{1b}[2Jtrick".into()],
        ..no_progress()
    };
    let answer = report(&facts(&world, digest, progress.clone()));
    assert_eq!(answer.state, "refused");
    let missing = ["2 of 3 approvals, from 2 of 3 failure domains", "vc did not answer", "vd rejects"];
    assert_eq!(answer.missing, missing);
    let next = answer.next.as_deref().expect("a refused intent must have a next step");
    assert!(next.starts_with("Bring vc back"), "{next}");
    assert!(answer.summary.starts_with("insufficient_quorum: fewer than three"), "{}", answer.summary);
    assert!(!answer.decision.proven);

    // The intent was withdrawn. The journal has the proposer's reason.
    let reason = "refused: insufficient_quorum: Fewer than three of the four verifiers approve.";
    let withdrawal = Withdrawal { intent_digest: digest, reason: Text::lossy(reason) };
    let payload = withdrawal.to_canonical();
    let envelope = world.envelope_record("agent", &payload);
    let sealed = Envelope::sign(world.scope(), &key(AGENT), &envelope);
    world.ok(RawCommand::Withdraw { envelope: sealed, payload: Bytes(payload) });
    let answer = report(&facts(&world, digest, no_progress()));
    assert_eq!(answer.state, "withdrawn");
    assert_eq!(answer.summary, reason);
    assert_eq!(answer.next.as_deref(), Some(Refusal::InsufficientQuorum.hint()));
    let answer = report(&facts(&world, digest, progress));
    assert_eq!(answer.missing, missing, "the leader still knows what was missing");
}

/// The report on an open intent, with the rules and the resource that a node would show.
fn report_now(world: &World, digest: IntentDigest, progress: v1::ProgressResponse) -> IntentReport {
    let authority = &world.state.authority;
    let rules = view::in_force(authority).expect("after genesis");
    let stage = view::live_stage(authority, &digest).expect("live");
    let progress = v1::ProgressResponse { stage: stage.into(), ..progress };
    let context = IntentContext {
        is_kept_review: false,
        rules: crate::in_force::InForce::read(&rules).expect("readable"),
        resource: v1::ResourceResponse::default(),
    };
    report(&IntentFacts { context: Some(context), ..facts(world, digest, progress) })
}

#[test]
fn each_cause_of_a_missing_green_has_its_own_words_and_hint() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_HEAD, NEW_HEAD);
    let check = |world: &World, progress, expected: [&str; 3]| {
        let answer = report_now(world, digest, progress);
        let [state, cause, hint] = expected;
        assert_eq!(answer.state, state, "{cause}");
        assert_eq!(answer.decision.refusal.as_deref(), Some("sentinel_required"));
        assert!(answer.summary.contains(cause), "{}", answer.summary);
        let next = answer.next.expect("a next step");
        assert!(next.contains(hint), "{cause}: {next}");
    };
    let silent = v1::ProgressResponse { refusal: "sentinel_required".into(), ..no_progress() };
    let outage = ["undecided", "does not answer", "the sentinel runs"];
    check(&world, silent.clone(), outage);
    let untested =
        v1::ProgressResponse { notes: vec!["the journal refused a step: sentinel_required".into()], ..silent.clone() };
    check(&world, untested, ["undecided", "stop path", "actuator"]);
    let forbidden = v1::ProgressResponse {
        verdict: "WITHHELD".into(),
        verdict_reason: "main is in a forbidden resource".into(),
        over: true,
        ..silent.clone()
    };
    check(&world, forbidden, ["refused", "forbidden", "choose another"]);
    world.governance_mut().epoch.autonomy_epoch.0 += 1;
    let ended = ["refused", "ended the epoch", "propose the action again"];
    check(&world, no_progress(), ended);
    let red = Outbox::new().red(&world, &RedScope::Everything);
    world.latch(red);
    check(&world, silent, ["refused", "a RED", "redlatch status"]);
}

#[test]
fn names_the_persons_who_approved_a_change() {
    let mut world = World::new();
    let digest = world.freeze_revocation("other");
    let answer = report(&facts(&world, digest, no_progress()));
    assert_eq!(answer.next, Some(format!("redlatch approve {digest}")));
    let answer = report(&IntentFacts { kind: OrganismKind::Production, ..facts(&world, digest, no_progress()) });
    assert_eq!(answer.next.as_deref(), Some("redlatch console"));
    world.decide(digest);
    let answer = report(&facts(&world, digest, no_progress()));
    assert_eq!(answer.decision.approvers, ["alice"]);
    assert_eq!(answer.decision.decided_by, "HUMAN");
}

#[test]
fn says_who_declined_a_change_and_why() {
    let mut world = World::new();
    let digest = world.freeze_revocation("other");
    for mut person in [alice(), bob()] {
        let challenge = world.challenge(digest, &person);
        let decline = world.decline(challenge, &mut person, "too late");
        world.ok(RawCommand::RecordDecline(Box::new(decline)));
    }
    let answer = report(&facts(&world, digest, no_progress()));
    assert_eq!(answer.state, "declined");
    assert_eq!(answer.summary, "declined by bob: too late");
}

#[test]
fn shows_the_advice_on_an_intent_that_persons_decide() {
    let mut world = World::new();
    let digest = world.freeze_revocation("other");
    let advice = v1::Advice {
        verifier: "vd".into(),
        failure_domain: "west".into(),
        verdict: "REJECT".into(),
        findings: Vec::new(),
    };
    let progress = v1::ProgressResponse { advice: vec![advice], ..no_progress() };
    let answer = report(&facts(&world, digest, progress));
    assert_eq!(answer.advice.len(), 1);
    assert!(answer.decision.votes.is_empty(), "advice is no vote");
    assert_eq!((&*answer.advice[0].verifier, &*answer.advice[0].verdict), ("vd", "REJECT"));
}
