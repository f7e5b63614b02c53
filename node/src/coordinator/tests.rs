//! The coordinator's next step of an intent follows from the applied state, and from the valid
//! approvals and receipts that callers have sent.

use redlatch_types::records::*;
use redlatch_types::*;

use super::*;
use redlatch_kit::*;

/// The due steps without any approvals or receipts.
fn due_steps(world: &World) -> BTreeMap<IntentDigest, DueStep> {
    find_due_steps(&world.state.authority, &DecisionInputs::default())
}

/// Freezes the creation of a branch, on which the quorum decides.
fn freeze_landing(world: &mut World) -> IntentDigest {
    let (no_commit, first_commit) = (0, 1);
    world.freeze_landing(MAIN, no_commit, first_commit)
}

#[test]
fn a_build_that_the_boot_policy_refuses_moves_no_landing_forward() {
    let mut world = World::new();
    freeze_landing(&mut world);
    for (listed, steps) in [(Digest::of(b"other"), 0), (build_id().parse().unwrap(), 1)] {
        let governance = world.state.authority.governance.as_mut().unwrap();
        governance.kernel.verified_boot_policy_digest = redlatch_types::builds::BootPolicy::Refuse.digest();
        governance.roster.builds.nodes = vec![listed];
        assert_eq!(due_steps(&world).len(), steps);
    }
}

#[test]
fn a_frozen_quorum_intent_needs_a_ballot_until_it_expires() {
    let mut world = World::new();
    let digest = freeze_landing(&mut world);
    assert_eq!(due_steps(&world), BTreeMap::from([(digest, DueStep::Ballot)]));
    let authority = &world.state.authority;
    assert_eq!(next_command(authority, &digest), None, "an undecided intent needs a decision first");
    let expires_at = world.intent(digest).expires_at;
    world.state.authority.clock.state_time = expires_at;
    assert!(due_steps(&world).is_empty());
}

#[test]
fn a_held_organism_decides_a_landing_only_after_the_raise_and_commits_a_decided_one() {
    let mut world = World::at_level(limits::WORK_LEVEL - 1);
    let undecided = freeze_landing(&mut world);
    let decided = world.freeze_landing("refs/heads/other", NO_COMMIT, 1);
    world.prepare(decided);
    assert_eq!(due_steps(&world), BTreeMap::from([(decided, DueStep::Commit)]));
    world.raise_level(limits::LATEST_LEVEL);
    assert_eq!(due_steps(&world).get(&undecided), Some(&DueStep::Ballot));
}

#[test]
fn a_withdrawn_or_expired_intent_stops_its_ballot() {
    let mut world = World::new();
    let digest = freeze_landing(&mut world);
    let authority = &mut world.state.authority;
    assert!(!has_ended(authority, &digest));
    let frozen_at = authority.clock.state_time;
    authority.clock.state_time = authority.intents[&digest].intent.expires_at;
    assert!(has_ended(authority, &digest), "it has expired");
    authority.clock.state_time = frozen_at;
    authority.intents.clear();
    assert!(has_ended(authority, &digest), "it was withdrawn");
}

#[test]
fn pauses_a_step_only_while_the_same_step_is_due() {
    let digest = IntentDigest(Digest::ZERO);
    let only = |step| BTreeMap::from([(digest, step)]);
    let mut paused = PausedSteps::new();
    update_pauses(&mut paused, only(DueStep::Prepare), &only(DueStep::Commit));
    assert!(paused.is_empty(), "the step has succeeded");
    update_pauses(&mut paused, only(DueStep::Prepare), &only(DueStep::Prepare));
    assert!(paused.contains_key(&digest), "the step has failed");
    update_pauses(&mut paused, BTreeMap::new(), &only(DueStep::Commit));
    assert!(paused.is_empty(), "another node has made the step");
}

#[tokio::test]
async fn the_end_of_a_step_wakes_the_coordinator() {
    let (ended, wake) = (Arc::new(AtomicBool::new(false)), Arc::new(Notify::new()));
    let signal = EndSignal { ended: Arc::clone(&ended), wake: Arc::clone(&wake) };
    drop(signal);
    wake.notified().await;
    assert!(ended.load(Ordering::Acquire));
}

#[test]
fn requests_advice_only_while_persons_can_decide() {
    let mut world = World::new();
    freeze_landing(&mut world);
    assert!(advice::due(&world.state.authority).is_empty());
    let digest = world.freeze_revocation("other");
    assert_eq!(advice::due(&world.state.authority), [digest]);
    let expires_at = world.intent(digest).expires_at;
    world.state.authority.clock.state_time = expires_at;
    assert!(advice::due(&world.state.authority).is_empty());
}

#[test]
fn a_removed_transaction_needs_no_step() {
    let mut world = World::new();
    let digest = freeze_landing(&mut world);
    let live = world.state.authority.intents.get_mut(&digest);
    let transaction = TransactionId(Digest::of(b"transaction"));
    live.expect("live").stage = IntentStage::InTransaction(transaction);
    assert!(due_steps(&world).is_empty(), "a missing transaction has ended");
    assert_eq!(next_command(&world.state.authority, &digest), None);
}

#[test]
fn below_level_7_enough_valid_approvals_start_a_decision_and_forged_ones_are_refused() {
    let mut world = World::at_level(limits::APPROVAL_LEVEL - 1);
    let change = world.amendment(|next| next.human_approvals_required = 2);
    world.make_change(change);
    let digest = world.freeze_revocation("other");
    assert!(due_steps(&world).is_empty(), "nobody has approved yet");
    let (mut alice, mut bob) = (alice(), bob());
    // Alice has already approved the amendment, so the journal expects a higher counter of her
    // authenticator.
    let zero = Digest::ZERO;
    alice.authenticator.assert("localhost", "https://localhost", &zero);
    let challenges_of_alice = [world.challenge(digest, &alice), world.challenge(digest, &alice)];
    let challenge_of_bob = world.challenge(digest, &bob);
    let authority = |world: &World| world.state.authority.clone();
    let mut inputs = DecisionInputs::default();

    let good = world.approve(challenges_of_alice[0], &mut alice);
    let forged = HumanApproval { signature: Bytes(vec![0; 70]), ..good.clone() };
    let for_bobs_challenge = HumanApproval { challenge_id: challenge_of_bob, ..good.clone() };
    for invalid in [forged, for_bobs_challenge] {
        let outcome = inputs.approve(&authority(&world), invalid);
        assert_eq!(outcome, Err(Refusal::BadAssertion));
        assert_eq!(inputs.persons(&digest), 0);
    }
    assert_eq!(inputs.approve(&authority(&world), good), Ok(digest));
    let again = world.approve(challenges_of_alice[1], &mut alice);
    assert_eq!(inputs.approve(&authority(&world), again), Ok(digest));
    assert_eq!(inputs.persons(&digest), 1, "two approvals of one person count once");
    assert!(find_due_steps(&authority(&world), &inputs).is_empty());
    let other = world.approve(challenge_of_bob, &mut bob);
    assert_eq!(inputs.approve(&authority(&world), other), Ok(digest));
    let human = DueStep::Approvals(AuthorityVariant::Human);
    let wanted = BTreeMap::from([(digest, human)]);
    assert_eq!(find_due_steps(&authority(&world), &inputs), wanted);

    // An approval with an outdated counter is dropped, so that it does not invalidate the other
    // person's.
    let mut moved = authority(&world);
    let governance = moved.governance.as_mut().expect("after genesis");
    let key = human_key("alice", OWNER).id();
    governance.human_keys.get_mut(&key).expect("enrolled").counter = 99;
    inputs.prune(&moved);
    assert_eq!(inputs.persons(&digest), 1);
    assert_eq!(inputs.approvals(&digest)[0].challenge_id, challenge_of_bob);
    // Approvals for decided or deleted intents are dropped.
    let mut gone = authority(&world);
    gone.intents.clear();
    inputs.prune(&gone);
    assert!(inputs.approvals(&digest).is_empty());
}

#[test]
fn a_decided_intent_has_had_all_its_approvals() {
    let (mut world, digest) = world_awaiting_approval();
    let inputs = DecisionInputs::default();
    assert_eq!(inputs.approvals_given(&world.state.authority, &digest), 0);
    world.decide(digest);
    let authority = &world.state.authority;
    assert_eq!(inputs.approvers(authority, &digest), 0, "the decision has used the approval up");
    assert_eq!(inputs.approvals_given(authority, &digest), 1);
    assert_eq!(authority.approvals_needed(digest), 1);
}

#[test]
fn a_committed_change_is_activated_unless_a_stop_covers_it() {
    let mut world = World::new();
    let change = revoke(&world, "other");
    let transaction = world.commit_change(change);
    let digest = *world.state.authority.intents.keys().next().expect("live");
    let wanted = BTreeMap::from([(digest, DueStep::Activate)]);
    assert_eq!(due_steps(&world), wanted);
    let command = next_command(&world.state.authority, &digest);
    assert_eq!(command, Some(RawCommand::Activate(transaction)));

    // While a stop covers the change, the coordinator does not propose its activation.
    let before = world.state.clone();
    let red = Outbox::new().red(&world, &RedScope::Everything);
    world.ok(red);
    assert!(due_steps(&world).is_empty());
    world.state = before;
    world.ok(RawCommand::Activate(transaction));
    assert!(due_steps(&world).is_empty(), "an active change needs no step");
}

#[test]
fn an_external_effect_is_left_to_its_executor() {
    let after = |step: &dyn Fn(&mut World, IntentDigest)| {
        let mut world = World::new();
        let digest = freeze_landing(&mut world);
        step(&mut world, digest);
        due_steps(&world).remove(&digest)
    };
    let authorized = after(&|world, digest| {
        world.authorize(digest);
    });
    assert_eq!(authorized, Some(DueStep::Prepare));
    let prepared = after(&|world, digest| {
        world.prepare(digest);
    });
    assert_eq!(prepared, Some(DueStep::Commit));
    let committed = after(&|world, digest| {
        world.commit(digest);
    });
    assert_eq!(committed, None);
}

#[test]
fn accepts_only_receipts_that_the_intent_names() {
    let mut world = World::new();
    let change = world.amendment(|next| next.set_policy_clauses(vec![landing_clause()]));
    world.make_change(change);
    let named = gate_passed(&world);
    let digest = freeze_with_evidence(&mut world, &[&named]);
    assert!(due_steps(&world).is_empty(), "no receipt has arrived yet");
    let authority = world.state.authority.clone();
    let mut inputs = DecisionInputs::default();
    let mut add_receipts = |envelopes: &[&Envelope]| {
        let bytes: Vec<Vec<u8>> = envelopes.iter().map(|it| it.to_canonical()).collect();
        inputs.add_receipts(&authority, digest, &bytes)
    };
    let other = gate_receipt(&world, 1, |_| {}, RUNNER + 1);
    assert_eq!(add_receipts(&[&named, &other]), Err(Refusal::CandidateMismatch));
    let unsigned = Envelope { signature: Signature([0; 64]), ..named.clone() };
    assert_eq!(add_receipts(&[&unsigned]), Err(Refusal::BadSignature));
    let many = vec![&named; limits::POLICY_RECEIPTS_MAX + 1];
    assert_eq!(add_receipts(&many), Err(Refusal::LimitExceeded));
    assert_eq!(add_receipts(&[&named]), Ok(()));
    assert_eq!(add_receipts(&[&named]), Ok(()), "a repeat has no effect");
    assert_eq!(inputs.receipts(&digest), [named]);
    let policy = DueStep::Approvals(AuthorityVariant::Policy);
    assert_eq!(find_due_steps(&authority, &inputs), BTreeMap::from([(digest, policy)]));
    let unknown = IntentDigest(Digest::ZERO);
    assert_eq!(inputs.add_receipts(&authority, unknown, &[]), Err(Refusal::UnknownIntent));
}

#[test]
fn refuses_receipts_for_a_quorum_intent() {
    let mut world = World::new();
    let digest = freeze_landing(&mut world);
    let outcome = DecisionInputs::default().add_receipts(&world.state.authority, digest, &[]);
    assert_eq!(outcome, Err(Refusal::WrongVariant));
}

#[test]
fn names_a_landing_to_the_verifiers_when_its_check_begins_and_when_it_passes() {
    let (mut world, mut hints) = (World::with_check(), hints::PrefetchHints::default());
    let mut evidence = |world: &World| {
        Vec::from_iter(
            hints.take_due(&world.state.authority, &Default::default()).into_iter().map(|it| it.evidence.concat()),
        )
    };
    let proposal = world.proposal("agent", MAIN, 0, 1);
    let request = world.request_check(&proposal);
    world.ok(request);
    assert_eq!(evidence(&world), [[0_u8; 0]]);
    assert!(evidence(&world).is_empty());
    let receipt = world.check_receipt(&proposal, RUNNER, |_| {});
    world.ok(RawCommand::ReportCheck(receipt.clone()));
    assert_eq!(evidence(&world), [receipt.evidence_digest().0]);
    assert!(evidence(&world).is_empty());
}

#[test]
fn leaves_the_hints_about_a_request_and_its_receipts_to_a_gate_that_sends_packs() {
    for (is_packed, expected) in [(false, [1, 1, 1]), (true, [0, 1, 0])] {
        let mut world = World::with_check();
        let mut hints = hints::PrefetchHints::default();
        let proposal = world.proposal("agent", MAIN, 0, 1);
        let land = proposal.payload.land().unwrap().clone();
        let packed = is_packed.then(|| land.resource.repository.clone()).into_iter().collect();
        let contents = LandingContents::new(land.new.clone(), None);
        let result = BuildResult::Commit { commit: land.new.clone(), contents, change_digest: Digest::ZERO };
        let build = CandidateBuild { onto: land.old.clone(), result };
        let entry = redlatch_journal::queue::QueuedRequest {
            id: Digest::ZERO,
            agent: id("agent"),
            request: LandingRequest::new(land, LandingMethod::Exact, id("gate"), world.now()),
            requested_at: world.now(),
            built: Some(redlatch_journal::queue::QueuedBuild { build, is_ahead: false, epoch: AutonomyEpoch(1) }),
            intent: None,
            review: None,
            earlier_review: None,
            intents_frozen: 0,
            key: key(AGENT).public_key(),
            push_retries: 0,
            on_forge: Default::default(),
        };
        let mut count = |world: &World| {
            let mut authority = world.state.authority.clone();
            authority.queue.push(entry.clone());
            hints.take_due(&authority, &packed).len()
        };
        let requested = count(&world);
        let request = world.request_check(&proposal);
        world.ok(request);
        let begun = count(&world);
        let receipt = world.check_receipt(&proposal, RUNNER, |_| {});
        world.ok(RawCommand::ReportCheck(receipt));
        assert_eq!([requested, begun, count(&world)], expected);
    }
}

#[test]
fn forwards_only_a_pack_that_a_gate_has_signed() {
    use redlatch_link::candidate_pack::{PackStatement, SignedPack};
    let world = World::new();
    let land = world.proposal("agent", MAIN, 0, 1).payload.land().unwrap().clone();
    let statement = PackStatement {
        repository: land.resource.repository,
        candidates: vec![land.new.clone()],
        objects: Digest::of(&[]),
        evidence: Vec::new(),
        made_at: 0,
    };
    for (signer, expected) in [(GATE, Some(land.new.0)), (AGENT, None), (ROOT, None)] {
        let statement = Envelope::sign(world.scope(), &key(signer), &statement).to_canonical();
        let pack = SignedPack::open(redlatch_proto::v1::CandidatePack { statement, ..Default::default() }).unwrap();
        assert_eq!(hint_about_pack(&world.state.authority, &pack).map(|it| it.candidate), expected);
    }
}
