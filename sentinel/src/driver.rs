//! Does the I/O for the judge and the outbox, which are pure and return their work as lists of effects.
//! `context` calls this file while it holds the lock on the state. The effects run in their order: first the
//! durable write, then the answer or the delivery.
//!
//! If a `Persist` fails, no later effect is carried out, and the alarm ends the process.

use std::sync::Arc;

use redlatch_base::key_value::Store;
use redlatch_base::{failpoint, world};
use redlatch_service::alarm::MustExit;
use redlatch_types::{Envelope, OutboxEpoch};
use redlatch_watch::RedDemand;
use redlatch_watch::outbox::OutboxEffect;
use redlatch_watch::verdict::{JudgeEffect, NoVerdictReason};

use crate::alarm::{Alarm, FatalCause};
use crate::context::{SentinelContext, SentinelState};
use crate::delivery;
use crate::metrics::{RedOrigin, SILENT};
use crate::store::{self, JudgementChange, StoredDataError};

/// Carries out the effects of the outbox. Each delivery gets the actuator's last `acknowledged` RED as an argument.
/// Otherwise the delivery would have to lock the state, and could wait for a verdict.
pub(crate) async fn run_outbox<S: Store>(
    context: &Arc<SentinelContext<S>>,
    acknowledged: OutboxEpoch,
    effects: Vec<OutboxEffect>,
) -> Result<(), MustExit> {
    for effect in effects {
        match effect {
            OutboxEffect::Persist(write) => {
                failpoint::reach("sentinel.persist");
                let store = context.store.clone();
                let written = world::blocking(move || store::persist(&store, &write)).await;
                exit_on_store_error(context, written)?;
                failpoint::reach("sentinel.persisted");
            }
            OutboxEffect::Deliver(delivery) => {
                delivery::dispatch(Arc::clone(context), acknowledged, delivery);
            }
            OutboxEffect::Alarm(damage) => {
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
    effects: Vec<JudgeEffect>,
) -> Result<Result<Envelope, NoVerdictReason>, MustExit> {
    // A placeholder, which the effect `Sign` or `NoVerdict` replaces.
    let mut answer = Err(NoVerdictReason::NotAFreeze);
    // Consecutive changes of judgements are collected, so that they share one sync. They are stored before any
    // other effect runs.
    let mut changes = Vec::new();
    for effect in effects {
        let is_change = matches!(effect, JudgeEffect::Persist(_) | JudgeEffect::Forget(_));
        if !is_change {
            store_judgements(context, std::mem::take(&mut changes)).await?;
        }
        match effect {
            JudgeEffect::Persist(judgement) => changes.push(JudgementChange::Save(judgement)),
            JudgeEffect::Forget(intent) => changes.push(JudgementChange::Forget(intent)),
            JudgeEffect::Raise(demand) => {
                raise(context, state, demand, RedOrigin::Rule).await?;
            }
            JudgeEffect::Sign(verdict) => {
                answer = Envelope::try_sign(state.trust.scope(), &context.key, &*verdict)
                    .map_err(NoVerdictReason::CannotSign);
                context.metrics.count_verdict(if answer.is_ok() { verdict.verdict.word() } else { SILENT });
            }
            JudgeEffect::NoVerdict(why) => {
                context.metrics.count_verdict(SILENT);
                answer = Err(why);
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
) -> Result<(), MustExit> {
    if changes.is_empty() {
        return Ok(());
    }
    let store = context.store.clone();
    let written = world::blocking(move || store::change_judgements(&store, &changes)).await;
    exit_on_store_error(context, written)
}

/// Raises a RED that no officer has ordered. Returns its number. The RED is stored, and its
/// delivery has started.
pub(crate) async fn raise<S: Store>(
    context: &Arc<SentinelContext<S>>,
    state: &mut SentinelState,
    demand: RedDemand,
    origin: RedOrigin,
) -> Result<OutboxEpoch, MustExit> {
    tracing::warn!(reason = %demand.reason, "RED raised by: {}", origin.word());
    context.metrics.count_red(origin);
    let request = demand.into_request(state.random_digest(), state.state_time);
    let mut out = Vec::new();
    let now = context.now();
    let numbers = state.outbox.handle_reds(vec![request], now, &mut out);
    run_outbox(context, state.outbox.acknowledged(), out).await?;
    context.journal_changed.notify_one();
    Ok(numbers.first().copied().unwrap_or_default())
}

/// Ends the process if the write failed.
pub(crate) fn exit_on_store_error<S: Store>(
    context: &SentinelContext<S>,
    written: Result<(), StoredDataError>,
) -> Result<(), MustExit> {
    written.map_err(|error| fatal(&context.alarm, &error))
}

/// Ends the process because the store failed.
pub(crate) fn fatal(alarm: &Alarm, error: &StoredDataError) -> MustExit {
    alarm.stop(match error {
        StoredDataError::AnotherWriter => FatalCause::AnotherWriter,
        other => FatalCause::Storage(other.to_string()),
    })
}
