//! Checks a journal from its leaves alone: every signature, and every decision.
//!
//! ```text
//!   leaf ─▶ CheckedLeaf: signatures ─▶ the command that led to it ─▶ decide ─▶ the same leaf?
//!                   (in parallel)                                      ▲          │ yes
//!                                                                      └─ State ◀─┘ evolve
//! ```
//!
//! An event contains what was signed for it, so the command can be rebuilt. The replay decides that command again, and
//! compares the resulting events with the leaves. Some events have no command. For those, the replay checks that they
//! follow from the state.
//!
//! Leaves do not show where a Raft entry ends, nor which refused or repeated commands the entry had. So the replay
//! cannot notice three faults: two steps in one entry, a missing leaf about a refused command, and a missing step that
//! was due for a mission or request.
//!
//! A replay needs no more memory than a node. It does not check the tree head against any
//! signature: the caller compares [`State::tree_head`] with a signed one.

use std::collections::VecDeque;

use redlatch_types::command::{Authorization, HumanAuthorization, PolicyAuthorization, RawCommand};
use redlatch_types::event::{AuthorizationRecord, DecisionBasis, Event, Origination, StateRoot};
use redlatch_types::limits::AUDITS_PER_SUBJECT_AND_TICK_MAX;
use redlatch_types::merkle::leaf_hash;
use redlatch_types::records::MissionBasis;
use redlatch_types::tree::NodeIndex;
use redlatch_types::{
    Bytes, Canonical, Digest, Envelope, MarkerNumber, NotCanonical, OutboxEpoch, Refusal, SubjectId, TransactionId,
};
use thiserror::Error;

use crate::admit::{Command, open_command};
use crate::authority::Authority;
use crate::decide::{claims, decide, due_revocation, recovery};
use crate::evolve::evolve;
use crate::state::{EntryId, State};
use crate::{mission, queue};

/// What is wrong with a leaf.
#[derive(Clone, Debug, Eq, Error, PartialEq)]
pub enum LeafFault {
    /// The bytes are no event.
    #[error("it is no event: {0}")]
    NotAnEvent(#[from] NotCanonical),
    /// A signature or a signed record in it is not valid.
    #[error("its evidence is not valid: {0}")]
    BadEvidence(Refusal),
    /// The command behind the leaf is refused at this position.
    #[error("the journal refuses it here: {0}")]
    Refused(Refusal),
    /// The command leads to another event. Contains the name of that event.
    #[error("the leaves before it lead to another {0} here")]
    OtherEvent(&'static str),
    /// Neither a command nor the state leads to it.
    #[error("nothing before it leads to it")]
    NotDue,
    /// The leaves end in the middle of an entry. Contains the name of the next event.
    #[error("the leaves end before a {0} that must follow")]
    Incomplete(&'static str),
}

/// The first leaf at which a replay fails.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct BadLeaf {
    /// Its position in the journal.
    pub position: usize,
    /// What is wrong with it.
    pub fault: LeafFault,
}

/// A leaf whose signatures hold. Threads can check many leaves at the same time.
#[derive(Clone, Debug)]
pub struct CheckedLeaf {
    event: Event,
    hash: Digest,
    cause: EventCause<Command>,
}

/// What causes an event. The replay uses the cause only if it does not already expect the event as a further result of
/// the previous command.
#[derive(Clone, Debug)]
enum EventCause<C> {
    /// This command.
    Command(C),
    /// The state. The leaves do not contain a command for it.
    State(DerivedEvent),
    /// No cause of its own. This kind of event is never the first event of a command, and only follows another event.
    EarlierEvent,
}

/// An event that the replay compares with the state, because it has no command to decide.
#[derive(Clone, Debug)]
enum DerivedEvent {
    StateRoot(EntryId),
    MissionStep,
    RequestEnd,
    Revocation,
    Refused(SubjectId),
    RedChained(OutboxEpoch, Digest),
    EffectWithheld(TransactionId, MarkerNumber),
}

impl CheckedLeaf {
    /// Decodes a leaf and checks every signature in it.
    pub fn of(leaf: &[u8]) -> Result<CheckedLeaf, LeafFault> {
        let event = Event::from_canonical(leaf)?;
        let cause = match cause_of(&event) {
            EventCause::Command(raw) => EventCause::Command(open_command(raw).map_err(LeafFault::BadEvidence)?),
            EventCause::State(derived) => EventCause::State(derived),
            EventCause::EarlierEvent => EventCause::EarlierEvent,
        };
        Ok(CheckedLeaf { cause, hash: leaf_hash(leaf), event })
    }

    /// The event.
    pub fn event(&self) -> &Event {
        &self.event
    }
}

/// A journal that is decided again, leaf by leaf.
#[derive(Clone, Debug, Default)]
pub struct Replay {
    state: State,
    /// The events that must follow now.
    expected: VecDeque<Event>,
    /// Applied events whose consequences for missions are not in `expected` yet.
    decided: VecDeque<Event>,
}

impl Replay {
    /// The state after the leaves so far.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Checks and applies the next leaf. Returns the nodes of the tree that it completes.
    ///
    /// # Errors
    /// [`LeafFault`]. The replay cannot go on then.
    pub fn take(&mut self, leaf: CheckedLeaf) -> Result<Vec<(NodeIndex, Digest)>, LeafFault> {
        let CheckedLeaf { event, hash, cause } = leaf;
        if self.expected.is_empty() {
            let events = match cause {
                EventCause::Command(command) => self.decide(command)?,
                EventCause::State(derived) => self.due(derived, &event).into_iter().collect(),
                EventCause::EarlierEvent => Vec::new(),
            };
            self.expected.extend(events);
        }
        let expected = self.expected.pop_front().ok_or(LeafFault::NotDue)?;
        if expected != event {
            return Err(LeafFault::OtherEvent(expected.word()));
        }
        evolve(&mut self.state.authority, &event);
        let mut nodes = Vec::new();
        self.state.log.frontier.append(hash, &mut nodes);
        self.decided.push_back(event);
        self.expect_consequences();
        Ok(nodes)
    }

    /// Whether the leaves so far end where an entry can end.
    pub fn is_complete(&self) -> bool {
        self.expected.is_empty()
    }

    /// Checks that the leaves end where an entry can end. Returns the state after them.
    ///
    /// # Errors
    /// [`LeafFault::Incomplete`] if more leaves must follow.
    pub fn finish(mut self) -> Result<State, LeafFault> {
        if let Some(event) = self.expected.front() {
            return Err(LeafFault::Incomplete(event.word()));
        }
        self.state.authority.stepped.clear();
        Ok(self.state)
    }

    /// The events of a command. Each command is decided as if it began an entry.
    fn decide(&mut self, mut command: Command) -> Result<Vec<Event>, LeafFault> {
        self.state.authority.stepped.clear();
        let state = &self.state.authority;
        if let Command::RootAct(act) = &command
            && act.record().recovery.is_some()
        {
            // A recovery is no ordinary command: it also depends on the tree of the leaves so far.
            let begun = recovery::begin(state, self.state.size_and_root(), act);
            return begun.map(|(events, _)| events).map_err(LeafFault::Refused);
        }
        if let Command::AuthorizeHuman(submitted) = &mut command
            && state.records_approvals()
        {
            // The event lists the approvals. But at this feature level earlier leaves have recorded them, so the
            // original command contained no approvals.
            submitted.approvals.clear();
        }
        let outcome = decide(state, &command);
        match outcome.reply {
            Ok(_) => Ok(outcome.events),
            Err(refusal) => Err(LeafFault::Refused(refusal)),
        }
    }

    /// Returns the event of this kind that follows from the state alone, or `None` if no such event is due. The caller
    /// compares the result with `event`.
    fn due(&mut self, derived: DerivedEvent, event: &Event) -> Option<Event> {
        let state = &mut self.state.authority;
        let is_due = match derived {
            DerivedEvent::StateRoot(at) => {
                state.stepped.clear();
                let digest = self.state.digest();
                return Some(Event::StateRoot { root: self.state.state_root(at, digest) });
            }
            DerivedEvent::MissionStep => {
                let next = mission::due(state);
                return next.or_else(|| {
                    // No step is due in this entry. The leaf may begin the next entry, so try again as if it did.
                    state.stepped.clear();
                    mission::due(state)
                });
            }
            DerivedEvent::RequestEnd => return queue::due(state),
            DerivedEvent::Revocation => return due_revocation(state),
            DerivedEvent::Refused(subject) => can_be_audited(state, &subject),
            DerivedEvent::RedChained(number, root) => {
                number == state.outbox.number.next() && state.outbox.early.get(&number) == Some(&root)
            }
            DerivedEvent::EffectWithheld(id, marker) => claims::is_withheld(state, &id, marker),
        };
        is_due.then(|| event.clone())
    }

    /// Once all events of a command are applied, expects the events of missions that follow from them.
    fn expect_consequences(&mut self) {
        while self.expected.is_empty()
            && let Some(event) = self.decided.pop_front()
        {
            let events = mission::consequences(&self.state.authority, &event);
            self.expected.extend(events);
        }
    }
}

/// Decides all leaves of a journal again. Returns the state after them.
///
/// # Errors
/// The first [`BadLeaf`].
pub fn decide_again(leaves: &[Vec<u8>]) -> Result<State, BadLeaf> {
    let mut replay = Replay::default();
    for (position, leaf) in leaves.iter().enumerate() {
        let taken = CheckedLeaf::of(leaf).and_then(|leaf| replay.take(leaf));
        taken.map_err(|fault| BadLeaf { position, fault })?;
    }
    replay.finish().map_err(|fault| BadLeaf { position: leaves.len(), fault })
}

/// Whether the journal would write a leaf about a refused command of this subject now. The subject must be enrolled,
/// and must not have reached its limit of such leaves for this tick.
fn can_be_audited(state: &Authority, subject: &SubjectId) -> bool {
    let governance = state.governance.as_ref();
    let written = state.audits.get(subject).copied().unwrap_or(0);
    governance.is_some_and(|it| it.enrolled(subject).is_some()) && written < AUDITS_PER_SUBJECT_AND_TICK_MAX
}

/// Returns the cause of an event. If the event is the first event of a command, this rebuilds that command.
fn cause_of(event: &Event) -> EventCause<RawCommand> {
    EventCause::Command(match event {
        Event::Bootstrapped { envelope: genesis, .. } => RawCommand::Bootstrap(genesis.clone()),
        Event::Ticked { tick: number, readings, .. } => RawCommand::Tick { tick: *number, readings: readings.clone() },
        Event::QuorumKeyActivated { confirmations, .. } => RawCommand::ActivateQuorumKey(confirmations.clone()),
        Event::Frozen { origination: None, .. } => return EventCause::State(DerivedEvent::Revocation),
        Event::Frozen { intent, origination: Some(origination), .. } if intent.request.is_none() => {
            client_command(|envelope, payload| RawCommand::FreezeIntent { envelope, payload }, origination)
        }
        Event::Withdrawn { origination, .. } => {
            client_command(|envelope, payload| RawCommand::Withdraw { envelope, payload }, origination)
        }
        Event::ChallengeIssued { origination, .. } => {
            client_command(|envelope, payload| RawCommand::OpenChallenge { envelope, payload }, origination)
        }
        Event::Authorized { authorization: body } => authorization_of(body),
        Event::Prepared { transaction, .. } => RawCommand::Prepare {
            intent_digest: transaction.binding.intent_digest,
            capability_id: transaction.capability_id,
        },
        Event::Committed { marker } => RawCommand::Commit(marker.transaction_id),
        Event::Aborted { transaction_id: id, reason, .. } => {
            RawCommand::Abort { transaction_id: *id, reason: reason.clone() }
        }
        Event::EffectClaimed { envelope: claim, .. } => RawCommand::ClaimEffect(claim.clone()),
        Event::EffectReported { envelope: outcome, .. } => RawCommand::ReportOutcome(outcome.clone()),
        Event::RedLatched { envelope: red, .. } => RawCommand::LatchRed(vec![red.clone()]),
        Event::SafetyIntentStored { attempt } => RawCommand::StoreSafetyIntent(attempt.clone()),
        Event::SafetyPrepared { envelope: capability, .. } => RawCommand::PrepareSafety(capability.clone()),
        Event::LatchCommitting { transaction_id: id, .. } => RawCommand::ClaimSafety(*id),
        Event::SafetyTerminal { transaction_id: id, .. } => RawCommand::FinishSafety(*id),
        Event::OutboxAcknowledged { envelope: ack, .. } => RawCommand::AcknowledgeOutbox(ack.clone()),
        Event::Activated { transaction_id: id, .. } => RawCommand::Activate(*id),
        Event::RootActed { envelope: act, .. } => RawCommand::RootAct(act.clone()),
        Event::FeatureLevelRaised { statements: supports, .. } => RawCommand::RaiseFeatureLevel(supports.clone()),
        Event::RosterChanged { roster } => RawCommand::AdvanceRoster(roster.clone()),
        Event::NodeRejoined { envelope: rejoin, .. } => RawCommand::Rejoin(rejoin.clone()),
        Event::StopPathProven { pulse, confirmation: heard, .. } => {
            RawCommand::ProveStopPath { pulse: pulse.clone(), confirmation: heard.clone() }
        }
        Event::BootCounted { envelope: claim, .. } => RawCommand::CountBoot(claim.clone()),
        Event::ApprovalRecorded { approval, .. } => RawCommand::RecordApproval(approval.clone()),
        Event::DeclineRecorded { decline, .. } => RawCommand::RecordDecline(decline.clone()),
        Event::CheckRequested { job, origination } if job.requested.is_some() => {
            client_command(|envelope, payload| RawCommand::Queue { envelope, payload }, origination)
        }
        Event::CheckRequested { origination, .. } => {
            client_command(|envelope, payload| RawCommand::RequestCheck { envelope, payload }, origination)
        }
        Event::Frozen { origination: Some(origination), .. } | Event::Queue { origination: Some(origination), .. } => {
            client_command(|envelope, payload| RawCommand::Queue { envelope, payload }, origination)
        }
        Event::Queue { origination: None, .. } => return EventCause::State(DerivedEvent::RequestEnd),
        Event::Evidence { origination, .. } => {
            client_command(|envelope, payload| RawCommand::Evidence { envelope, payload }, origination)
        }
        Event::CheckReported { envelope: receipt, .. } => RawCommand::ReportCheck(receipt.clone()),
        Event::GateReported { envelope: report, .. } => RawCommand::ReportGate(report.clone()),
        Event::MissionsRecorded { origination, .. } => {
            client_command(|envelope, payload| RawCommand::Mission { envelope, payload }, origination)
        }
        Event::Mission { record: event } => return cause_of_mission_event(&event.basis),
        Event::StateRoot { root } => return EventCause::State(DerivedEvent::StateRoot(entry_of(root))),
        Event::Refused { subject_id: subject, .. } => return EventCause::State(DerivedEvent::Refused(subject.clone())),
        Event::RedChained { outbox_epoch: number, outbox_root: root } => {
            return EventCause::State(DerivedEvent::RedChained(*number, *root));
        }
        Event::EffectWithheld { transaction_id: id, marker } => {
            return EventCause::State(DerivedEvent::EffectWithheld(*id, *marker));
        }
        Event::GrantRevoked { .. }
        | Event::GrantDemoted { .. }
        | Event::SafetyCommitted { .. }
        | Event::EpochPublished { .. }
        | Event::RollbackOrdered { .. }
        | Event::ConstitutionAmended { .. }
        | Event::GrantGiven { .. }
        | Event::SubjectChanged { .. }
        | Event::HumanKeyChanged { .. }
        | Event::RepositoryAdded { .. }
        | Event::Voided { .. }
        | Event::QuorumKeyVoided { .. }
        | Event::StopsReset { .. }
        | Event::EffectResolved { .. }
        | Event::HeadAdopted { .. }
        | Event::Declined { .. } => return EventCause::EarlierEvent,
    })
}

fn cause_of_mission_event(basis: &MissionBasis) -> EventCause<RawCommand> {
    EventCause::Command(match basis {
        MissionBasis::Journal => return EventCause::State(DerivedEvent::MissionStep),
        MissionBasis::Command(origination) => {
            client_command(|envelope, payload| RawCommand::Mission { envelope, payload }, origination)
        }
        MissionBasis::Evidence(reading) => RawCommand::VerifyMission(reading.clone()),
        MissionBasis::Answer(answer) => RawCommand::AnswerMission(answer.clone()),
    })
}

fn client_command(kind: fn(Envelope, Bytes) -> RawCommand, origination: &Origination) -> RawCommand {
    kind(origination.envelope.clone(), origination.payload.clone())
}

/// The entry that a state root names. The leaf does not contain the leader, so 0 is a placeholder.
fn entry_of(root: &StateRoot) -> EntryId {
    EntryId { term: root.term, leader: 0, index: root.index }
}

fn authorization_of(body: &AuthorizationRecord) -> RawCommand {
    let intent_digest = body.decision.binding.intent_digest;
    let green = body.green.clone();
    match &body.basis {
        DecisionBasis::Quorum(basis) => RawCommand::Authorize(Box::new(Authorization {
            intent_digest,
            green,
            votes: basis.votes.clone(),
            sheet: basis.sheet.clone(),
            decision: basis.decision.clone(),
        })),
        DecisionBasis::Human { approvals, .. } => {
            // The event sorts the approvals by person, but the command sorts them by challenge.
            let mut approvals = approvals.clone();
            approvals.sort_by_key(|approval| approval.challenge_id);
            let confirmations = body.confirmations.clone();
            RawCommand::AuthorizeHuman(Box::new(HumanAuthorization { intent_digest, green, approvals, confirmations }))
        }
        DecisionBasis::Policy { receipts, .. } => RawCommand::AuthorizePolicy(Box::new(PolicyAuthorization {
            intent_digest,
            green,
            receipts: receipts.clone(),
        })),
    }
}
