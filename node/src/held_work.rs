//! Keeps a held organism, whose feature level is below [`WORK_LEVEL`], from beginning landings, calls, releases,
//! checks, missions and evidence.
//!
//! The organism still does everything that stops it, governs it or raises its level, so it is never locked out.
//!
//! ```text
//!   Submit        refuses a command that begins or advances such work, or that gives up on it for a refusal
//!   coordinator   decides no landing, call or promotion, but commits one that is decided
//!   Work          assigns no new job except a cleanup, but accepts the result of a running job
//! ```
//!
//! So open work waits, and goes on after the raise. This is not a rule of the journal: `decide` must keep the
//! rules of the old levels, because a restarting node decides its old entries again.

use redlatch_journal::authority::{IntentStage, TrackedIntent};
use redlatch_journal::{Authority, Command, decide};
use redlatch_types::limits::WORK_LEVEL;
use redlatch_types::records::{EvidenceAct, MissionAct, MissionDecision, QueueAct, RequestEnd, RunAct, RunEnd};

/// Whether the organism is held. False before the genesis.
pub(crate) fn is_held(authority: &Authority) -> bool {
    authority.governance.as_ref().is_some_and(|it| it.feature_level < WORK_LEVEL)
}

/// Whether this intent is undecided, and gets no decision until the level is raised.
pub(crate) fn delays_decision(authority: &Authority, live: &TrackedIntent) -> bool {
    is_held(authority) && live.stage == IntentStage::Frozen && live.intent.action.is_operational()
}

/// Whether a held organism refuses this command. The repeat of an accepted command passes, and gets its first outcome.
pub(crate) fn refuses(authority: &Authority, command: &Command) -> bool {
    if !is_held(authority) || passes(command) {
        return false;
    }
    let outcome = decide(authority, command);
    let is_repeat = outcome.reply.is_ok() && outcome.events.is_empty();
    !is_repeat
}

/// Whether a held organism accepts this command.
fn passes(command: &Command) -> bool {
    match command {
        Command::FreezeIntent(freeze) => !freeze.payload.payload.class().is_operational(),
        Command::Queue(it) => queue_act_passes(&it.payload),
        Command::Mission(it) => mission_act_passes(&it.payload.act),
        Command::AnswerMission(it) => answer_passes(it.decision()),
        Command::Evidence(it) => evidence_act_passes(&it.payload),
        Command::RequestCheck(_) => false,
        // The results of work that has begun.
        Command::ClaimEffect(_)
        | Command::ReportOutcome(_)
        | Command::ReportCheck(_)
        | Command::VerifyMission(_)
        | Command::ReportGate(_)
        // The steps of an intent. The coordinator itself delays the decisions on daily work.
        | Command::OpenChallenge(_)
        | Command::RecordApproval(_)
        | Command::RecordDecline(_)
        | Command::Authorize(_)
        | Command::AuthorizeHuman(_)
        | Command::AuthorizePolicy(_)
        | Command::Prepare { .. }
        | Command::Commit(_)
        | Command::Abort { .. }
        | Command::Activate(_)
        | Command::Withdraw(_)
        // Stops.
        | Command::LatchRed(_)
        | Command::StoreSafetyIntent(_)
        | Command::PrepareSafety(_)
        | Command::ClaimSafety(_)
        | Command::FinishSafety(_)
        | Command::AcknowledgeOutbox(_)
        | Command::ProveStopPath { .. }
        // The organism itself.
        | Command::Bootstrap(_)
        | Command::Tick { .. }
        | Command::Checkpoint
        | Command::ActivateQuorumKey(_)
        | Command::CountBoot(_)
        | Command::Rejoin(_)
        | Command::AdvanceRoster(_)
        | Command::RootAct(_)
        | Command::RaiseFeatureLevel(_) => true,
    }
}

fn queue_act_passes(act: &QueueAct) -> bool {
    match act {
        // A git gate ends a request whose steps are refused again and again, as in a held organism.
        QueueAct::End { cause, .. } => *cause != RequestEnd::Refused,
        QueueAct::Request(_)
        | QueueAct::List { .. }
        | QueueAct::Build { .. }
        | QueueAct::Advance { .. }
        | QueueAct::Retry { .. }
        | QueueAct::Forge { .. }
        | QueueAct::Front { .. }
        | QueueAct::TooLarge { .. } => false,
    }
}

fn mission_act_passes(act: &MissionAct) -> bool {
    match act {
        MissionAct::Run { act, .. } => run_act_passes(act),
        // A run can end with a note and a branch, in which its worker delegates a part.
        MissionAct::Note(_)
        | MissionAct::Branch(_)
        | MissionAct::Cancel
        | MissionAct::GiveUp(_)
        | MissionAct::Record { .. } => true,
        MissionAct::New(_)
        | MissionAct::Ready(_)
        | MissionAct::Claim(_)
        | MissionAct::Enter { .. }
        | MissionAct::Park { .. }
        | MissionAct::Spend { .. }
        | MissionAct::Assign(_)
        | MissionAct::Complete { .. } => false,
    }
}

fn run_act_passes(act: &RunAct) -> bool {
    match act {
        RunAct::Start { .. } | RunAct::TakeOver(_) => false,
        // A worker ends its run if the landing is refused, as in a held organism. That would cost an attempt.
        RunAct::Fail { end, .. } => *end != RunEnd::Refused,
        RunAct::Deliver { .. }
        | RunAct::Review { .. }
        | RunAct::NoVerdict(_)
        | RunAct::Seal(_)
        | RunAct::Reveal { .. }
        | RunAct::Choose(_)
        | RunAct::Reserve(_)
        | RunAct::Settle(_)
        | RunAct::OverBudget { .. }
        | RunAct::Ready
        | RunAct::Unready(_)
        | RunAct::Clean => true,
    }
}

fn answer_passes(decision: &MissionDecision) -> bool {
    match decision {
        MissionDecision::Decline | MissionDecision::Close(_) | MissionDecision::WaiveCleanup(_) => true,
        MissionDecision::Confirm
        | MissionDecision::Approve
        | MissionDecision::Unblock { .. }
        | MissionDecision::WaiveReadiness => false,
    }
}

fn evidence_act_passes(act: &EvidenceAct) -> bool {
    match act {
        EvidenceAct::Request(_) | EvidenceAct::OrderBuild(_) => false,
        EvidenceAct::Measure(_)
        | EvidenceAct::MarkWrong { .. }
        | EvidenceAct::Seal { .. }
        | EvidenceAct::Reveal { .. }
        | EvidenceAct::Gate { .. }
        | EvidenceAct::Review { .. }
        | EvidenceAct::Build(_)
        | EvidenceAct::FailBuild { .. } => true,
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use redlatch_journal::admit;
    use redlatch_kit::{AGENT, MAIN, NO_COMMIT, Outbox, World, reset};
    use redlatch_types::command::RawCommand;
    use redlatch_types::limits::LATEST_LEVEL;
    use redlatch_types::records::{Debrief, OutcomeKind, RedScope};
    use redlatch_types::{Bytes, Canonical, Digest};

    use super::*;

    fn held_world() -> World {
        World::at_level(WORK_LEVEL - 1)
    }

    fn is_refused(world: &World, command: &RawCommand) -> bool {
        refuses(&world.state.authority, &admit(&command.to_canonical()).expect("a valid command"))
    }

    fn new_landing(world: &mut World) -> RawCommand {
        let proposal = world.proposal("agent", MAIN, NO_COMMIT, 1);
        world.freeze_command(AGENT, "agent", &proposal)
    }

    #[test]
    fn refuses_a_new_landing_until_the_level_is_raised() {
        assert!(!is_held(&World::before_genesis().state.authority));
        let mut world = held_world();
        let landing = new_landing(&mut world);
        assert!(is_refused(&world, &landing));
        world.raise_level(LATEST_LEVEL);
        assert!(!is_refused(&world, &landing));
    }

    #[test]
    fn lets_a_landing_from_before_the_hold_be_repeated_claimed_and_reported() {
        let mut world = held_world();
        let landing = new_landing(&mut world);
        let intent = world.freeze(landing.clone());
        assert!(!is_refused(&world, &landing));
        let (transaction, marker) = world.commit(intent);
        assert!(!is_refused(&world, &world.claim(transaction, marker)));
        assert!(!is_refused(&world, &world.outcome(transaction, marker, OutcomeKind::Done, 1)));
    }

    #[test]
    fn refuses_no_command_of_a_stop_a_reset_a_change_or_the_raise() {
        let mut world = held_world();
        let red = Outbox::new().red(&world, &RedScope::Everything);
        let latch = world.latch(red);
        world.stop(latch);
        world.make_change(reset(&[1]));
        world.make_change(world.amendment(|_| {}));
        world.raise_level(LATEST_LEVEL);
        for bytes in world.entries.iter().flatten() {
            let command = admit(bytes).expect("a valid command");
            assert!(passes(&command), "{command:?}");
        }
    }

    #[test]
    fn a_refusal_ends_no_request_and_no_run_but_a_withdrawal_and_a_result_do() {
        let ends_request = |cause| {
            queue_act_passes(&QueueAct::End { request_id: Digest::ZERO, cause, refusal: None, remarks: Vec::new() })
        };
        assert!(
            !ends_request(RequestEnd::Refused) && !queue_act_passes(&QueueAct::Advance { request_id: Digest::ZERO })
        );
        assert!([RequestEnd::Withdrawn, RequestEnd::Removed, RequestEnd::SentBack].into_iter().all(ends_request));
        let reports = |act| mission_act_passes(&MissionAct::Run { id: Digest::ZERO, act: Box::new(act) });
        assert!(!reports(RunAct::Start { base: Bytes::default() }));
        assert!(!reports(RunAct::Fail { end: RunEnd::Refused, debrief: Debrief::default() }));
        assert!(reports(RunAct::Fail { end: RunEnd::NoProgress, debrief: Debrief::default() }));
        assert!(
            reports(RunAct::Deliver { commit: Bytes::default(), debrief: Debrief::default() })
                && reports(RunAct::Clean)
        );
        assert!(answer_passes(&MissionDecision::Decline) && !answer_passes(&MissionDecision::Confirm));
    }
}
