//! Does the I/O for the judge and the outbox, which are pure and return their work as lists of *effects*.
//! `context` calls this file while it holds the lock on the state. The effects run in their order: first the
//! durable write, then the answer or the delivery.
//!
//! If a `Persist` fails, no later effect is carried out, and the alarm ends the process.

use std::sync::Arc;

use redlatch_base::key_value::Store;
use redlatch_base::{failpoint, world};
use redlatch_service::alarm::Stopping;
use redlatch_types::{Envelope, OutboxEpoch};
use redlatch_watch::RedCall;
use redlatch_watch::outbox;
use redlatch_watch::verdict::{self, Silence};

use crate::alarm::{Alarm, FatalCause};
use crate::context::{SentinelContext, SentinelState};
use crate::delivery;
use crate::metrics::{Cause, SILENT};
use crate::store::{self, JudgementChange, StoredDataError};

/// Carries out the effects of the outbox. `stored` is the last RED that the actuator has acknowledged. Each delivery
/// gets this number as an argument. Otherwise the delivery would have to lock the state, and could wait for a verdict.
pub(crate) async fn run_outbox<S: Store>(
    context: &Arc<SentinelContext<S>>,
    stored: OutboxEpoch,
    effects: Vec<outbox::Effect>,
) -> Result<(), Stopping> {
    for effect in effects {
        match effect {
            outbox::Effect::Persist(write) => {
                failpoint::reach("sentinel.persist");
                let store = context.store.clone();
                let written = world::blocking(move || store::persist(&store, &write)).await;
                durable(context, written)?;
                failpoint::reach("sentinel.persisted");
            }
            outbox::Effect::Deliver(delivery) => {
                delivery::dispatch(Arc::clone(context), stored, delivery);
            }
            outbox::Effect::Alarm(damage) => {
                tracing::error!(
                    ?damage,
                    "the outbox is damaged: GREEN is refused until the root replaces this sentinel"
                );
            }
        }
    }
    Ok(())
}

/// Carries out the effects of the judge. Returns the signed verdict, or why there is none.
pub(crate) async fn run_judge<S: Store>(
    context: &Arc<SentinelContext<S>>,
    state: &mut SentinelState,
    effects: Vec<verdict::Effect>,
) -> Result<Result<Envelope, Silence>, Stopping> {
    // A placeholder, which the effect `State` (a verdict) or `Silent` (no verdict) replaces.
    let mut answer = Err(Silence::NotAFreeze);
    // Consecutive changes of judgements are collected, so that they share one sync. They are stored before any
    // other effect runs.
    let mut changes = Vec::new();
    for effect in effects {
        let is_change = matches!(effect, verdict::Effect::Persist(_) | verdict::Effect::Forget(_));
        if !is_change {
            store_judgements(context, std::mem::take(&mut changes)).await?;
        }
        match effect {
            verdict::Effect::Persist(judgement) => changes.push(JudgementChange::Keep(judgement)),
            verdict::Effect::Forget(intent) => changes.push(JudgementChange::Forget(intent)),
            verdict::Effect::Raise(call) => {
                raise(context, state, call, Cause::Rule).await?;
            }
            verdict::Effect::State(verdict) => {
                answer = Envelope::try_seal(state.trust.scope(), &context.key, &*verdict).map_err(Silence::CannotSign);
                context.metrics.count_verdict(if answer.is_ok() { verdict.verdict.word() } else { SILENT });
            }
            verdict::Effect::Silent(silence) => {
                context.metrics.count_verdict(SILENT);
                answer = Err(silence);
            }
        }
    }
    store_judgements(context, changes).await?;
    Ok(answer)
}

/// Stores changes of the judgements durably, if there are any.
async fn store_judgements<S: Store>(
    context: &SentinelContext<S>,
    changes: Vec<JudgementChange>,
) -> Result<(), Stopping> {
    if changes.is_empty() {
        return Ok(());
    }
    let store = context.store.clone();
    let written = world::blocking(move || store::change_judgements(&store, &changes)).await;
    durable(context, written)
}

/// Raises a RED that no officer has ordered. Returns its number. The RED is stored, and its
/// delivery has started.
pub(crate) async fn raise<S: Store>(
    context: &Arc<SentinelContext<S>>,
    state: &mut SentinelState,
    call: RedCall,
    cause: Cause,
) -> Result<OutboxEpoch, Stopping> {
    tracing::warn!(reason = %call.reason, "RED raised by: {}", cause.word());
    context.metrics.raised(cause);
    let request = call.into_request(state.draw(), state.state_time);
    let mut out = Vec::new();
    let now = context.now();
    let numbers = state.outbox.handle_reds(vec![request], now, &mut out);
    run_outbox(context, state.outbox.stored(), out).await?;
    context.news.notify_one();
    Ok(numbers.first().copied().unwrap_or_default())
}

/// Ends the process if the write failed.
pub(crate) fn durable<S: Store>(
    context: &SentinelContext<S>,
    written: Result<(), StoredDataError>,
) -> Result<(), Stopping> {
    written.map_err(|error| fatal(&context.alarm, &error))
}

/// Ends the process because the store failed.
pub(crate) fn fatal(alarm: &Alarm, error: &StoredDataError) -> Stopping {
    alarm.stop(match error {
        StoredDataError::AnotherWriter => FatalCause::AnotherWriter,
        other => FatalCause::Storage(other.to_string()),
    })
}
