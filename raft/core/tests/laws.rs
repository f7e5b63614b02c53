//! Invariants about the journal's records: which record decides what, and which record stays valid.
//! The test names begin with the ids in docs/invariants.md.
//!
//! A test is `pub(super)` if `planted.rs` runs it again with a planted bug, to prove that it fails
//! then.

use redlatch_journal::State;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::limits::LATEST_LEVEL;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

#[test]
pub(super) fn m1_i1_an_effect_is_done_only_under_the_marker_of_its_transaction() {
    let mut world = World::new();
    let main = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let (transaction, marker) = world.commit(main);
    let side = world.freeze_landing("refs/heads/side", NO_COMMIT, 8);
    let (other_transaction, other_marker) = world.commit(side);
    let claim = world.claim(transaction, marker);
    world.ok(claim.clone());
    let other_claim = world.claim(other_transaction, other_marker);
    world.ok(other_claim);
    let RawCommand::ClaimEffect(claim) = claim else {
        unreachable!();
    };
    let honest = EffectOutcome {
        transaction_id: transaction,
        marker,
        claim_digest: claim.digest(),
        outcome: OutcomeKind::Done,
        observed_head: Bytes(vec![7; 20]),
        detail: Text::default(),
        result: None,
    };
    let with_other_marker = EffectOutcome { marker: other_marker, ..honest.clone() };
    let report = |record: &EffectOutcome, world: &World| {
        RawCommand::ReportOutcome(Envelope::sign(world.scope(), &key(GATE), record))
    };
    let wrong = report(&with_other_marker, &world);
    assert_eq!(world.refused(wrong), Refusal::CandidateMismatch);
    let right = report(&honest, &world);
    world.ok(right);
    // The transaction of every reported effect must have been committed earlier.
    let mut committed = Vec::new();
    for event in &world.events {
        match event {
            Event::Committed { marker } => committed.push(marker.transaction_id),
            Event::EffectReported { transaction_id: id, .. } => assert!(committed.contains(id)),
            _ => {}
        }
    }
}

#[test]
pub(super) fn m1_i3_refuses_proposals_from_recovery_and_migration() {
    for ingress in [Ingress::Recovery, Ingress::Migration] {
        let mut world = World::new();
        let mut proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
        proposal.ingress = ingress;
        let command = world.freeze_command(AGENT, "agent", &proposal);
        assert_eq!(world.refused(command), Refusal::UnknownAction, "{ingress}");
    }
}

/// The amendment requires one approval. The constitution in force requires two.
#[test]
pub(super) fn m1_i16_an_amendment_is_decided_under_the_constitution_in_force() {
    let mut world = World::new();
    let change = world.amendment(|c| c.human_approvals_required = 2);
    world.make_change(change);
    let mut alice = alice();
    // Alice approved the amendment, so her authenticator's counter has grown.
    alice.authenticator.assert("localhost", "https://localhost", &Digest::ZERO);
    let mut bob = bob();
    let easier = world.amendment(|c| {
        c.human_approvals_required = 1;
        c.webauthn_origins = vec![Text::lossy("https://elsewhere.localhost")];
    });
    let digest = world.freeze_change(easier);
    let [for_alice, for_bob] = [&alice, &bob].map(|person| world.challenge(digest, person));
    let by_alice = world.approve(for_alice, &mut alice);
    let alone = world.decision_by(digest, vec![by_alice]);
    assert_eq!(world.refused(alone), Refusal::InsufficientQuorum);
    // Bob's approval on the page that only the amendment allows does not count either.
    let elsewhere = world.approve_at(for_bob, &mut bob, "localhost", "https://elsewhere.localhost");
    assert_eq!(world.refused(record(&elsewhere)), Refusal::BadAssertion);
    let by_bob = world.approve(for_bob, &mut bob);
    let two_approvals = world.decision_by(digest, vec![by_bob]);
    world.ok(two_approvals);
}

/// The epoch record alone says which mode is active, which receipt activated it, which grants
/// count, and which autonomy epoch fences older records. So these four change only when a new epoch
/// record is published, or by an act of the offline root key.
#[test]
pub(super) fn m1_i20_m1_l15_only_a_new_epoch_record_changes_mode_receipt_grants_and_fence() {
    let mut world = World::new();
    let change = world.amendment(|c| {
        c.allowed_autonomy_modes = vec![Mode::HumanGated, Mode::FullAutonomy, Mode::PolicyAutonomous];
    });
    world.make_change(change);
    let mode = ActionPayload::ModeActivate(ModePayload {
        mode: Mode::FullAutonomy,
        activates_at: 0,
        gate_receipts_digest: digest("gates"),
        rollback_plan_digest: digest("rollback"),
    });
    world.make_change(mode);
    assert_eq!(world.governance().epoch.active_mode, Mode::FullAutonomy);
    for world in [world, governed_history(LATEST_LEVEL), full_history(LATEST_LEVEL)] {
        let mut state = State::new();
        let mut last_epoch = None;
        for leaf in &world.leaves {
            let event = state.replay(leaf).expect("every leaf must decode");
            let governance = state.authority.governance.as_ref().expect("the genesis must be applied");
            let now = governance.epoch.clone();
            let before = last_epoch.replace(now.clone());
            match event {
                Event::Bootstrapped { .. } => {}
                Event::EpochPublished { record: published } => assert_eq!(*published, now),
                // An act of the offline root key stops everything and raises the epoch. It keeps
                // the mode and its receipt.
                Event::RootActed { .. } => {
                    let before = before.expect("the genesis must have an epoch");
                    assert!(now.autonomy_epoch > before.autonomy_epoch);
                    assert_eq!(now.active_mode, before.active_mode);
                    assert_eq!(now.activation_receipt_id, before.activation_receipt_id);
                }
                _ => {
                    let before = before.expect("the genesis must have an epoch");
                    assert_eq!(now.active_mode, before.active_mode, "{}", event.word());
                    assert_eq!(now.activation_receipt_id, before.activation_receipt_id, "{}", event.word());
                    assert_eq!(now.grants_digest, before.grants_digest, "{}", event.word());
                    assert_eq!(now.autonomy_epoch, before.autonomy_epoch, "{}", event.word());
                }
            }
        }
    }
}

/// An amendment can allow a mode. It never activates one.
#[test]
pub(super) fn m1_l14_an_amendment_allows_a_mode_and_does_not_activate_it() {
    let mut world = World::new();
    let before = world.governance().epoch;
    let change = world.amendment(|c| {
        c.allowed_autonomy_modes = vec![Mode::FullAutonomy, Mode::HumanGated, Mode::PolicyAutonomous];
    });
    world.make_change(change);
    assert_eq!(world.governance().epoch.active_mode, before.active_mode);
    let without_gates = ActionPayload::ModeActivate(ModePayload {
        mode: Mode::FullAutonomy,
        activates_at: 0,
        gate_receipts_digest: Digest::ZERO,
        rollback_plan_digest: digest("rollback"),
    });
    assert_eq!(world.refused_change(without_gates), Refusal::KernelFloor);
    // The receipt of an activation names the decision that permitted it.
    let mode = ActionPayload::ModeActivate(ModePayload {
        mode: Mode::FullAutonomy,
        activates_at: 0,
        gate_receipts_digest: digest("gates"),
        rollback_plan_digest: digest("rollback"),
    });
    let before = world.governance();
    world.make_change(mode);
    let receipt = world.events.iter().rev().find_map(|event| match event {
        Event::Activated { receipt, .. } => Some((**receipt).clone()),
        _ => None,
    });
    let receipt = receipt.expect("the activation must have a receipt");
    assert_ne!(receipt.authority_decision_digest, Digest::ZERO);
    assert_eq!(receipt.previous_autonomy_epoch, before.epoch.autonomy_epoch);
    assert_eq!(receipt.previous_constitution_digest, before.constitution.digest());
    assert_eq!(world.governance().epoch.activation_receipt_id, receipt.id());
}

/// Without the bytes of an intent the journal accepts no decision and no later step.
#[test]
pub(super) fn m1_l5_refuses_steps_for_a_digest_without_its_intent() {
    let mut world = World::new();
    let frozen = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let decided = world.freeze_landing("refs/heads/side", NO_COMMIT, 8);
    let capability = world.authorize(decided);
    let prepared = world.freeze_landing("refs/heads/third", NO_COMMIT, 9);
    let transaction = world.prepare(prepared);
    let for_persons = world.freeze_change(reset(&[1]));
    let authorization = world.authorization(frozen, &approvals());
    let challenge = world.challenge_command(for_persons, &alice());
    // The journal loses the bytes of all four intents.
    for digest in [frozen, decided, prepared, for_persons] {
        world.state.authority.intents.remove(&digest);
    }
    for command in [
        RawCommand::Authorize(Box::new(authorization)),
        challenge,
        RawCommand::Prepare { intent_digest: decided, capability_id: capability },
        RawCommand::Commit(transaction),
    ] {
        assert_eq!(world.refused(command), Refusal::UnknownIntent);
    }
    // The prepared transaction can only be aborted.
    world.ok(RawCommand::Abort { transaction_id: transaction, reason: AbortReason::Expired });
}

/// Votes, verdict and decision sign the intent's digest. If a frozen field of the intent changes,
/// they count no more.
#[test]
pub(super) fn m1_l6_votes_do_not_count_after_a_change_of_variant_or_registry() {
    type Change = fn(&mut Intent);
    let changes: [(Change, Refusal); 4] = [
        (|i| i.action_policy_registry_digest = digest("another registry"), Refusal::EpochFenced),
        (|i| i.classifier_decision_digest = digest("another class"), Refusal::CandidateMismatch),
        (|i| i.required_authority_variant = AuthorityVariant::Policy, Refusal::WrongVariant),
        (|i| i.expected_store_version += 1, Refusal::CandidateMismatch),
    ];
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let authorization = world.authorization(digest, &approvals());
    let command = RawCommand::Authorize(Box::new(authorization));
    let unchanged = world.state.clone();
    for (index, (change, expected)) in changes.into_iter().enumerate() {
        world.state = unchanged.clone();
        let live = world.state.authority.intents.get_mut(&digest);
        change(&mut live.expect("the intent must be live").intent);
        assert_ne!(world.intent(digest).digest(), digest, "the digest must change");
        assert_eq!(world.refused(command.clone()), expected, "change {index}");
    }
    world.state = unchanged;
    world.ok(command);
}

/// After a restart the journal checks a prepared transaction again, accepts a new attempt for a
/// latch, and keeps a marker.
#[test]
pub(super) fn m1_l9_a_restart_checks_prepared_transactions_again_and_keeps_latches_and_markers() {
    let restart = |world: &mut World| {
        world.state = State::from_bytes(&world.state.to_bytes()).expect("a snapshot must decode");
    };
    let mut world = World::new();
    let committed = world.freeze_landing("refs/heads/side", NO_COMMIT, 8);
    let (landed, marker) = world.commit(committed);
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let prepared = world.prepare(digest);
    let red = Outbox::new().red(&world, &RedScope::Subject(id("other")));
    let latch = world.latch(red);
    let first = world.store_attempt(latch);
    restart(&mut world);
    world.tick(world.now() + 2 * MINUTE);
    // The prepared transaction has expired during the restart.
    assert_eq!(world.refused(RawCommand::Commit(prepared)), Refusal::Expired);
    // The attempt at the stop has expired, so the pending latch accepts another one.
    let late = world.capability_command(&first, ACTUATOR);
    assert_eq!(world.refused(late), Refusal::Expired);
    world.stop(latch);
    restart(&mut world);
    // The committed transaction keeps its marker.
    let again = world.apply(RawCommand::Commit(landed));
    assert_eq!(again.reply, Ok(Acceptance::Committed(marker)));
    assert!(again.events.is_empty());
}

/// The kernel holds the floors and the pinned parties. Only the offline root key can change it. A
/// dissent is a vote against an intent, and the decision's record keeps it.
#[test]
pub(super) fn m1_l11_only_the_root_key_changes_the_kernel_and_dissents_stay_recorded() {
    let mut world = World::new();
    let (verifier, node) = (VERIFIERS[0].1, node_key(1));
    for signer in [AGENT, GOVERNOR, OWNER, SENTINEL, ACTUATOR, GROUP, verifier, node] {
        let act = sealed_root_act(&world, &root_act(&world, |_| {}), signer);
        assert_eq!(world.refused(act), Refusal::Unauthorized, "key {signer}");
    }
    for world in [governed_history(LATEST_LEVEL), full_history(LATEST_LEVEL)] {
        let mut state = State::new();
        let mut kernel = None;
        for leaf in &world.leaves {
            let event = state.replay(leaf).expect("every leaf must decode");
            let governance = state.authority.governance.as_ref().expect("the genesis must be applied");
            let previous = kernel.replace(governance.kernel.digest());
            let may_change = matches!(event, Event::Bootstrapped { .. } | Event::RootActed { .. });
            assert!(may_change || previous == kernel, "{}", event.word());
        }
    }
    use VoteVerdict::{Approve, Reject};
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let votes = [(0, Approve), (1, Reject), (2, Approve), (3, Approve)];
    let authorization = world.authorization(digest, &votes);
    world.ok(RawCommand::Authorize(Box::new(authorization)));
    let Some(Event::Authorized { authorization: body }) = world.events.last() else {
        panic!("the last event must be the decision");
    };
    let verdicts = body.votes().iter().map(|vote| {
        let record = VerifierVote::from_canonical(&vote.body.0).expect("the vote must decode");
        (record.verifier_id.to_string(), record.verdict)
    });
    let dissents = verdicts.filter(|(_, verdict)| *verdict == Reject);
    assert_eq!(dissents.collect::<Vec<_>>(), [("vb".to_owned(), Reject)]);
    // The signed decision lists the dissent. If the command leaves out this vote, it does not fit
    // the signed decision.
    let other = world.freeze_landing("refs/heads/side", NO_COMMIT, 8);
    let mut hidden = world.authorization(other, &votes);
    hidden.votes.remove(1);
    let command = RawCommand::Authorize(Box::new(hidden));
    assert_eq!(world.refused(command), Refusal::CandidateMismatch);
}
