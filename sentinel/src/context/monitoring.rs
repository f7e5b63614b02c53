//! Handles fork alarms, signals and test pulses. Alarms and signals raise the REDs that no intent and no officer has
//! asked for.
//!
//! ```text
//!   alarm (verifier, node) ─▶┐
//!   report (reporter) ──────▶├─▶ RedTrigger ─▶ is a RED in force for this cause? ─▶ outbox, stored ─▶ answer
//!   own readings, silence ──▶┘
//!   test pulse ─▶ actuator ─▶ journal ─▶ age of the last one
//! ```

use std::sync::Arc;

use redlatch_base::Ignore;
use redlatch_base::key_value::Store;
use redlatch_base::world;
use redlatch_service::alarm::MustExit;
use redlatch_types::event::Event;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::records::{ActionPayload, ForkReport, Intent, Text};
use redlatch_types::{Canonical, Envelope, Name, OutboxEpoch, Refusal, Signed, SubjectId};
use redlatch_watch::alarms::{self, AlarmRefused, WatchedJournal};
use redlatch_watch::causes::RedTrigger;
use redlatch_watch::demotion::AgentReading;
use redlatch_watch::pulse::clock_skew;
use redlatch_watch::rules::{RuleFinding, RuleOutcome};
use redlatch_watch::signals::{ReportRefused, SignalReading};

use super::{RequestError, SentinelContext, SentinelState};
use crate::driver;
use crate::metrics::RedOrigin;
use crate::signals;
use crate::store;

pub(crate) struct PulseStatus {
    /// The test pulse to send now.
    pub(crate) due: Option<Envelope>,
    /// Milliseconds since the last pulse that reached the journal was sent.
    pub(crate) age: Option<u64>,
}

impl From<AlarmRefused> for RequestError {
    fn from(why: AlarmRefused) -> RequestError {
        let refusal = match why {
            AlarmRefused::NotEnrolled | AlarmRefused::NotSigned => Refusal::Unauthorized,
            AlarmRefused::OtherJournal => Refusal::WrongOrganism,
            AlarmRefused::NotTreeHeads | AlarmRefused::NoContradiction => Refusal::NotCanonical,
        };
        RequestError::refused(refusal, why)
    }
}

impl From<ReportRefused> for RequestError {
    fn from(why: ReportRefused) -> RequestError {
        RequestError::refused(Refusal::NotCanonical, why)
    }
}

impl From<MustExit> for RequestError {
    fn from(_: MustExit) -> RequestError {
        RequestError::MustExit
    }
}

/// Whether the event stores (freezes) an intent that asks for a reset.
pub(super) fn is_reset(event: &Event) -> bool {
    matches!(event, Event::Frozen { intent, .. } if matches!(intent.payload, ActionPayload::ResetFrozen(_)))
}

impl SentinelState {
    /// Returns the findings that prevent a verdict because readings are missing. There is a finding for each stale
    /// signal whose scope covers the intent. If the intent is a reset, there is also a finding for each signal that
    /// has triggered one of the REDs to be reset, and has had no reading since the sentinel started.
    pub(super) fn missing_readings(&self, intent: &Intent, now: u64) -> Vec<RuleFinding> {
        let mut findings = self.signals.stale_findings(intent, now);
        let ActionPayload::ResetFrozen(reset) = &intent.payload else {
            return findings;
        };
        let outbox_status = self.outbox.outbox_status();
        let triggered_named_red = |signal: &&Name| {
            let red = self.causes.last_red(signal);
            outbox_status.reds_of_stops(&reset.grounds).any(|it| it.is_or_repeats(red))
        };
        let unread = self.signals.unread().filter(triggered_named_red);
        findings.extend(unread.map(|signal| RuleFinding {
            rule: signal.clone(),
            outcome: RuleOutcome::CannotJudge,
            text: Text::lossy("triggered this stop, and was not read since the sentinel started"),
        }));
        findings
    }
}

impl<S: Store> SentinelContext<S> {
    /// Raises new REDs for signals that triggered after the reset was judged. An old RED covered them
    /// until the reset.
    pub(super) async fn raise_again_after_reset(self: &Arc<Self>, state: &mut SentinelState) -> Result<(), MustExit> {
        for trigger in state.signals.triggers_since(state.reset_green_at) {
            self.raise_for_trigger(state, trigger, RedOrigin::Signal).await?;
        }
        Ok(())
    }

    /// Stops everything because two signed tree heads contradict each other. Returns the number of the
    /// RED, which is stored.
    pub(crate) async fn handle_fork_alarm(self: &Arc<Self>, alarm: &[u8]) -> Result<OutboxEpoch, RequestError> {
        let envelope =
            Envelope::from_canonical(alarm).map_err(|error| RequestError::refused(Refusal::NotCanonical, error))?;
        if envelope.scope.organism_id != self.organism {
            return Err(AlarmRefused::OtherJournal.into());
        }
        let alarm =
            envelope.open::<ForkReport>().map_err(|error| RequestError::refused(Refusal::BadSignature, error))?;
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let red = self.answer_alarm(state, &alarm).await;
        self.rescheduled.notify_one();
        red
    }

    async fn answer_alarm(
        self: &Arc<Self>,
        state: &mut SentinelState,
        alarm: &Signed<ForkReport>,
    ) -> Result<OutboxEpoch, RequestError> {
        let journal = WatchedJournal { origin: state.trust.policy().origin(), roster: &state.trust.in_force().roster };
        if let Some(trigger) = state.alarms.judge(alarm, journal)? {
            let outbox_status = state.outbox.outbox_status();
            if state.causes.has_to_wait(&trigger, outbox_status) {
                return Err(RequestError::OtherStopRunning);
            }
            self.raise_for_trigger(state, trigger, RedOrigin::Alarm).await?;
        }
        if let Some(stored) = state.alarms.record_answered(alarm.record()).cloned() {
            let store = self.store.clone();
            let written = world::blocking(move || store::save_alarms(&store, &stored)).await;
            written.map_err(|error| self.fatal(&error))?;
        }
        Ok(state.causes.last_red(&alarms::cause(alarm.record())?))
    }

    /// Handles the readings of an enrolled subject. `agent_readings` are those of the demotion signal. Raises and
    /// stores REDs for the signals that are out of bounds, and returns the number of the RED for each trigger.
    pub(crate) async fn handle_report(
        self: &Arc<Self>,
        reporter: &str,
        readings: &[SignalReading],
        agent_readings: &[AgentReading],
    ) -> Result<Vec<OutboxEpoch>, RequestError> {
        let not_enrolled = || {
            let why = format!("{reporter} is not an enrolled subject");
            RequestError::refused(Refusal::Unauthorized, why)
        };
        let subject: SubjectId = reporter.parse().map_err(|_| not_enrolled())?;
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        if !self.officers().is_enrolled(&subject) {
            return Err(not_enrolled());
        }
        let mut demotions = Vec::new();
        for reading in agent_readings {
            let trigger = reading.trigger(&subject, &state.signals, state.trust.in_force(), &self.officers());
            demotions.extend(trigger.map_err(|why| RequestError::refused(Refusal::Unauthorized, why))?);
        }
        let now = self.now();
        let triggers = state.signals.handle_readings(Some(&subject), readings, now)?;
        let mut reds = Vec::new();
        for trigger in triggers.into_iter().chain(demotions) {
            reds.push(self.raise_for_trigger(state, trigger, RedOrigin::Signal).await?);
        }
        self.rescheduled.notify_one();
        Ok(reds)
    }

    /// Handles a value that the sentinel has measured itself. Ignores it if no such signal is configured.
    pub(crate) async fn handle_own_reading(self: &Arc<Self>, name: Name, value: i64) -> Result<(), MustExit> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let reading = SignalReading { name, lowest: value, highest: value };
        state
            .signals
            .handle_readings(None, &[reading], self.now())
            .ignore("an error means that the signal is not configured");
        drop(guard);
        self.check_signals().await
    }

    /// Raises REDs for all signals that are out of bounds or stale now.
    pub(crate) async fn check_signals(self: &Arc<Self>) -> Result<(), MustExit> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        for trigger in state.signals.active_triggers(self.now()) {
            self.raise_for_trigger(state, trigger, RedOrigin::Signal).await?;
        }
        self.rescheduled.notify_one();
        Ok(())
    }

    /// Returns the RED for a trigger: one in force that covers it, or a new one. Stores the link
    /// from the cause to this RED.
    async fn raise_for_trigger(
        self: &Arc<Self>,
        state: &mut SentinelState,
        trigger: RedTrigger,
        origin: RedOrigin,
    ) -> Result<OutboxEpoch, MustExit> {
        let covering_red = state.causes.covering_red(&trigger, state.outbox.outbox_status());
        let RedTrigger { cause, reporter, demand } = trigger;
        // The cause is linked to this RED already, so there is nothing to store.
        if covering_red == Some(state.causes.last_red(&cause)) {
            return Ok(state.causes.last_red(&cause));
        }
        let red = match covering_red {
            Some(red) => {
                tracing::warn!(reason = %demand.reason, %red, "a standing RED already covers this");
                red
            }
            None => driver::raise(self, state, demand, origin).await?,
        };
        let causes = state.causes.record_red(cause, reporter, red).clone();
        let store = self.store.clone();
        let written = world::blocking(move || store::save_causes(&store, &causes)).await;
        driver::exit_on_store_error(self, written)?;
        Ok(red)
    }

    /// The names of the watched nodes, each with the name of its signal.
    pub(crate) async fn watched_nodes(&self) -> Result<Vec<(String, Name)>, MustExit> {
        let guard = self.state.lock().await?;
        let signals = &guard.signals;
        let node = |signal: &Name| {
            let node = signal.as_str().strip_prefix(signals::NODE)?;
            Some((node.to_owned(), signal.clone()))
        };
        Ok(signals.without_reporter().filter_map(node).collect())
    }

    /// Compares `size`, the length of the journal at a majority of the nodes, with the leaves that were proven
    /// to this sentinel. If the nodes have lost leaves, the signal for lost leaves triggers a RED.
    pub(crate) async fn check_journal_size(self: &Arc<Self>, size: u64) -> Result<(), MustExit> {
        let proven = {
            let guard = self.state.lock().await?;
            guard.proven_leaves
        };
        let missing = proven.saturating_sub(size);
        let missing = i64::try_from(missing).unwrap_or(i64::MAX);
        self.handle_own_reading(signals::lost_leaves_name(), missing).await
    }

    /// Signs the next test pulse, if one is due.
    pub(crate) async fn poll_pulse(&self) -> Result<PulseStatus, MustExit> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let now = self.now();
        let pulse = state.pulses.handle_timeout(now, state.state_time);
        let scope = state.trust.scope();
        let age = state.pulses.age(now);
        drop(guard);
        // Until the first pulse has arrived, the metric shows the age of the process.
        self.metrics.set_pulse_age(age.unwrap_or(now));
        let due = pulse.and_then(|pulse| Envelope::try_sign(scope, &self.key, &pulse).ok());
        Ok(PulseStatus { due, age })
    }

    /// Handles the proof that a test pulse reached the journal. Also compares state time with this
    /// machine's clock.
    pub(super) async fn handle_pulse_proven(self: &Arc<Self>, event: &ProvenEvent) -> Result<(), MustExit> {
        let Event::StopPathProven { recorded_at: arrival_state_time, pulse, .. } = event.event() else {
            return Ok(());
        };
        let (sent_at, now) = {
            let mut guard = self.state.lock().await?;
            let state = &mut *guard;
            state.state_time = state.state_time.max(*arrival_state_time);
            // Ignore the pulses of a replaced sentinel. Its first pulse names the same state time as the first
            // pulse of its successor, so the two could be confused.
            if pulse.key != self.key.public_key() {
                return Ok(());
            }
            (state.pulses.handle_event(event), self.now())
        };
        let Some(sent_at) = sent_at else {
            return Ok(());
        };
        let read_clock = world::now_unix_ms();
        let sent_clock = read_clock.saturating_sub(now.saturating_sub(sent_at));
        let skew = clock_skew(*arrival_state_time, sent_clock, read_clock);
        self.handle_own_reading(signals::clock_skew_name(), skew).await
    }
}
