//! Does the I/O for the pure modules `hold` and `attempts`, which return their work as lists of effects.
//! `context` calls this file while it holds the lock on the state. The effects run in their order: first the
//! durable write, then the answer or the command.

use std::sync::Arc;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::key_value::Store;
use redlatch_base::{failpoint, world};
use redlatch_link::nodes::Retry;
use redlatch_service::alarm::MustExit;
use redlatch_types::command::RawCommand;
use redlatch_types::{Canonical, Digest, Envelope, LatchNumber};

use crate::alarm::{Alarm, FatalCause};
use crate::attempts::{AttemptEffect, SafetyCommand};
use crate::context::ActuatorContext;
use crate::hold::{HoldEffect, RedChainPosition};
use crate::metrics::{self, ACCEPTED, NO_ANSWER};
use crate::signed_reds::SignedReds;
use crate::store::{self, StoredDataError};

/// Time limit for sending a command to the nodes. `attempts` repeats a command that gets no answer.
const COMMAND_DEADLINE: Duration = Duration::from_secs(3);

/// Carries out the effects of HOLD. Returns the last stored RED if the effects include an answer to the
/// sentinel, and otherwise `None`.
pub(crate) async fn run_hold<S: Store>(
    context: &Arc<ActuatorContext<S>>,
    reds: &mut SignedReds,
    effects: Vec<HoldEffect>,
) -> Result<Option<RedChainPosition>, MustExit> {
    let mut stored = None;
    for effect in effects {
        match effect {
            HoldEffect::Persist(state) => {
                failpoint::reach("actuator.hold");
                let store = context.store.clone();
                let unstored = reds.take_unstored();
                let written = world::blocking(move || store::save_hold(&store, &state, unstored.as_deref())).await;
                exit_on_store_error(context, written)?;
                failpoint::reach("actuator.held");
            }
            HoldEffect::Stored(last_red) => stored = Some(last_red),
        }
    }
    Ok(stored)
}

/// Carries out the effects of the attempts.
pub(crate) async fn run_attempts<S: Store>(
    context: &Arc<ActuatorContext<S>>,
    effects: Vec<AttemptEffect>,
) -> Result<(), MustExit> {
    for effect in effects {
        match effect {
            AttemptEffect::Persist(attempt) => {
                let current = attempt.attempt.digest();
                context.metrics.record_attempt(attempt.latch.latch_epoch, current);
                failpoint::reach("actuator.attempt");
                let store = context.store.clone();
                let written = world::blocking(move || store::save_attempt(&store, &attempt)).await;
                exit_on_store_error(context, written)?;
                failpoint::reach("actuator.attempted");
            }
            AttemptEffect::Forget(latch) => {
                context.metrics.record_complete(latch);
                let store = context.store.clone();
                let written = world::blocking(move || store::delete_attempt(&store, latch)).await;
                exit_on_store_error(context, written)?;
            }
            AttemptEffect::Submit { latch, attempt, command } => dispatch(Arc::clone(context), latch, attempt, command),
            // Waking the journal's reader is enough. While a stop is in progress, the reader regularly reads
            // again from that stop's latch, so it finds the requested events.
            AttemptEffect::FetchEvents(_) | AttemptEffect::FetchLiveLatches => context.journal_changed.notify_one(),
            AttemptEffect::Alarm(alarm) => {
                tracing::error!(%alarm, "a stop is stuck; its scope stays stopped")
            }
        }
    }
    Ok(())
}

/// Sends a command in a task of its own. If an answer arrives, it is passed to the attempts.
fn dispatch<S: Store>(context: Arc<ActuatorContext<S>>, latch: LatchNumber, attempt: Digest, command: SafetyCommand) {
    world::spawn(submit(context, latch, attempt, command));
}

/// Stores a test pulse durably.
pub(crate) async fn save_pulse<S: Store>(context: &Arc<ActuatorContext<S>>, pulse: &Envelope) -> Result<(), MustExit> {
    let store = context.store.clone();
    let pulse = pulse.to_canonical();
    let written = world::blocking(move || store::save_pulse(&store, &pulse)).await;
    exit_on_store_error(context, written)
}

/// Sends a stored pulse to the journal, once. The sentinel repeats the pulse until it finds the pulse
/// in the journal.
pub(crate) fn submit_pulse<S: Store>(context: Arc<ActuatorContext<S>>, command: RawCommand) {
    world::spawn(async move {
        let command = command.to_canonical();
        let retry = Retry::SameAnswer;
        let nodes = context.nodes();
        let receipt_wait = Duration::ZERO;
        let submission = nodes.submit(&command, &retry, COMMAND_DEADLINE, receipt_wait);
        let answer = match submission.await {
            Ok(submitted) => submitted.accepted().err().map_or(ACCEPTED, |it| it.code()),
            Err(error) => {
                tracing::debug!(%error, "no answer to a test pulse");
                NO_ANSWER
            }
        };
        context.metrics.count_answer(metrics::PROVE, answer);
    });
}

async fn submit<S: Store>(
    context: Arc<ActuatorContext<S>>,
    latch: LatchNumber,
    attempt: Digest,
    command: SafetyCommand,
) {
    let label = metrics::command_label(&command);
    failpoint::reach(failpoint_before(&command));
    let command = RawCommand::from(command).to_canonical();
    let retry = Retry::SameAnswer;
    let receipt_wait = Duration::ZERO;
    let nodes = context.nodes();
    let submission = nodes.submit(&command, &retry, COMMAND_DEADLINE, receipt_wait);
    match submission.await {
        Ok(submitted) => {
            let reply = submitted.accepted();
            let answer = reply.as_ref().err().map_or(ACCEPTED, |it| it.code());
            context.metrics.count_answer(label, answer);
            if let Err(refusal) = &reply {
                tracing::debug!(%latch, %refusal, "the journal refused a safety command");
            }
            context
                .handle_reply(latch, attempt, &reply)
                .await
                .ignore("this fails only if the actuator is exiting, and then the answer does not matter");
        }
        Err(error) => {
            context.metrics.count_answer(label, NO_ANSWER);
            tracing::debug!(%latch, %error, "no answer to a safety command");
        }
    }
    context.journal_changed.notify_one();
}

/// The failpoint before a command is sent.
const fn failpoint_before(command: &SafetyCommand) -> &'static str {
    match command {
        SafetyCommand::Store(_) => "actuator.store",
        SafetyCommand::Prepare(_) => "actuator.prepare",
        SafetyCommand::Claim(_) => "actuator.claim",
        SafetyCommand::Finish(_) => "actuator.finish",
    }
}

/// Ends the process if the write failed.
pub(crate) fn exit_on_store_error<S: Store>(
    context: &ActuatorContext<S>,
    written: Result<(), StoredDataError>,
) -> Result<(), MustExit> {
    written.map_err(|error| fatal(&context.alarm, &error))
}

fn fatal(alarm: &Alarm, error: &StoredDataError) -> MustExit {
    alarm.stop(FatalCause::Storage(error.to_string()))
}
