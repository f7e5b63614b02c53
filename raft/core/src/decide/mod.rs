//! `decide`: checks a command against the state and changes nothing.
//!
//! This folder has the dispatch, the life of an intent, and the changes of the governance. The commands of the queue,
//! checks, missions, evidence and stops are decided in those features' own folders.
//!
//! A check that fails returns a [`Refusal`]. `evolve` repeats none of these checks. Every positive command passes
//! [`crate::stops::fence`], the one place where latches, stops and the epoch refuse it.

pub(crate) mod activate;
mod authorize;
mod boot;
mod bundled;
pub(crate) mod claims;
mod class;
mod deciders;
mod effects;
mod feature_levels;
pub(crate) mod freeze;
mod genesis;
mod joining;
mod payload;
mod recheck;
pub(crate) mod recovery;
mod relying_parties;
mod replacement;
pub(crate) mod requirements;
mod root;
mod roster;
mod tick;
pub(crate) mod transaction;
mod withdraw;

pub use activate::reset_lowers;
pub use authorize::{ValidAnswer, check_approval};
pub(crate) use freeze::due_revocation;
pub use joining::roster_after_step;
pub use relying_parties::origin_is_sound;

pub use crate::persons::explain_answer;
pub use crate::stops::fence::names_every_stop;

use redlatch_types::event::{Acceptance, Event};
use redlatch_types::limits::AUDITS_PER_SUBJECT_AND_TICK_MAX;
use redlatch_types::{Digest, Refusal, Signed};

use crate::admit::Command;
use crate::authority::{Authority, Governance};
use crate::guard::{check_scope, governance};
use crate::stops::decide::{proof, red, safety};
use crate::stops::fence::fence_command;
use crate::{checks, evidence, mission, queue};

/// The result of a command: events for `evolve`, in order, and the reply.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct CommandOutcome {
    /// The events. A refused command can only have the record of its refusal, or the record of a withheld effect.
    pub events: Vec<Event>,
    /// The reply to the caller.
    pub reply: Result<Acceptance, Refusal>,
}

/// Decides `command` against `state`.
pub fn decide(state: &Authority, command: &Command) -> CommandOutcome {
    if let Err(refusal) = feature_levels::check(state, command) {
        return CommandOutcome { events: Vec::new(), reply: Err(refusal) };
    }
    let decision = match command {
        Command::Bootstrap(genesis) => genesis::bootstrap(state, genesis),
        Command::Tick { number, readings } => tick::tick(state, *number, readings),
        Command::ActivateQuorumKey(confirmations) => genesis::activate_quorum_key(state, confirmations),
        Command::FreezeIntent(freeze) => freeze::freeze(state, freeze),
        Command::Withdraw(withdraw) => withdraw::withdraw(state, withdraw),
        Command::Authorize(submitted) => authorize::by_quorum(state, submitted),
        Command::AuthorizeHuman(submitted) => authorize::by_humans(state, submitted),
        Command::AuthorizePolicy(submitted) => authorize::by_policy(state, submitted),
        Command::OpenChallenge(request) => authorize::open_challenge(state, request),
        Command::Prepare { intent, capability } => transaction::prepare(state, intent, capability),
        Command::Commit(transaction) => transaction::commit(state, transaction),
        Command::Abort { transaction, reason } => transaction::abort(state, transaction, reason),
        Command::ClaimEffect(claim) => return claims::claim(state, claim),
        Command::ReportOutcome(outcome) => claims::report(state, outcome),
        Command::LatchRed(segment) => red::latch(state, segment),
        Command::AcknowledgeOutbox(ack) => red::acknowledge(state, ack),
        Command::StoreSafetyIntent(attempt) => safety::store_intent(state, attempt),
        Command::PrepareSafety(capability) => safety::prepare(state, capability),
        Command::ClaimSafety(transaction) => safety::claim(state, transaction),
        Command::FinishSafety(transaction) => safety::finish(state, transaction),
        Command::Activate(transaction) => activate::activate(state, transaction),
        Command::RootAct(act) => root::act(state, act),
        Command::RaiseFeatureLevel(supports) => root::raise_feature_level(state, supports),
        Command::Rejoin(rejoin) => root::rejoin(state, rejoin),
        Command::ProveStopPath { pulse, heard } => proof::prove(state, pulse, heard),
        Command::AdvanceRoster(next) => joining::advance(state, next),
        Command::CountBoot(claim) => boot::count(state, claim),
        Command::RecordApproval(approval) => authorize::record_approval(state, approval),
        Command::RecordDecline(decline) => authorize::record_decline(state, decline),
        Command::Mission(command) => mission::command(state, command),
        Command::VerifyMission(evidence) => mission::verify(state, evidence),
        Command::AnswerMission(answer) => mission::answer(state, answer),
        Command::RequestCheck(request) => checks::request(state, request),
        Command::Evidence(act) => evidence::command(state, act),
        Command::Queue(act) => queue::act(state, act),
        Command::ReportCheck(receipt) => checks::report(state, receipt),
        Command::ReportGate(report) => crate::gates::report(state, report),
        Command::Checkpoint => governance(state).map(|_| (Vec::new(), Acceptance::Checkpointed)),
    };
    // Refuse an accepted command if a stop covers it. A repeat has no events, so it skips the fence and gets its first
    // outcome even during a stop.
    let decision = decision.and_then(|(events, accepted)| {
        if !events.is_empty() {
            fence_command(state, command)?;
        }
        Ok((events, accepted))
    });
    match decision {
        Ok((events, accepted)) => CommandOutcome { events, reply: Ok(accepted) },
        Err(refusal) => CommandOutcome { events: refusal_events(state, command, refusal), reply: Err(refusal) },
    }
}

/// Refuses a record unless `key` signed it for this organism and epoch.
pub(crate) fn check_signer<T>(
    governance: &Governance,
    signed: &Signed<T>,
    key: &redlatch_types::PublicKey,
) -> Result<(), Refusal> {
    check_scope(governance, signed.scope())?;
    if signed.key() != key {
        return Err(Refusal::Unauthorized);
    }
    Ok(())
}

/// Returns the event that records the refusal of an enrolled subject's command. Each subject gets only a few such
/// events for each tick, so that refused commands cannot fill the journal.
fn refusal_events(state: &Authority, command: &Command, refusal: Refusal) -> Vec<Event> {
    let Some((governance, envelope)) = state.governance.as_ref().zip(command.client()) else {
        return Vec::new();
    };
    let Some(subject) = governance.subject_by_key(envelope.key()) else {
        return Vec::new();
    };
    let written = state.audits.get(&subject.subject_id).copied().unwrap_or(0);
    if check_scope(governance, envelope.scope()).is_err() || written >= AUDITS_PER_SUBJECT_AND_TICK_MAX {
        return Vec::new();
    }
    let command_digest: Digest = envelope.digest();
    vec![Event::Refused { subject_id: subject.subject_id.clone(), refusal, record_digest: command_digest }]
}
