//! Alarms, signals and test pulses: stops that no intent and no officer has asked for. A *trip* is
//! the demand for such a stop, with its cause. An *alarm* is a report of two journal heads that contradict
//! each other. A RED *stands* until a reset names its *ground*, the journal's number for the stop.
//!
//! ```text
//!   alarm (verifier, node) ─▶┐
//!   report (reporter) ──────▶├─▶ Trip ─▶ does a RED stand for this cause? ─▶ outbox, stored ─▶ answer
//!   own readings, silence ──▶┘
//!   test pulse ─▶ actuator ─▶ journal ─▶ age of the last one
//! ```

use std::sync::Arc;

use redlatch_base::Ignore;
use redlatch_base::key_value::Store;
use redlatch_base::world;
use redlatch_service::alarm::Stopping;
use redlatch_types::event::Event;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::records::{ActionPayload, ForkReport, Intent, Text};
use redlatch_types::{Canonical, Envelope, Name, OutboxEpoch, Refusal, Signed, SubjectId};
use redlatch_watch::alarms::{self, NoAlarm, Watched};
use redlatch_watch::causes::Trip;
use redlatch_watch::demotion::AgentReading;
use redlatch_watch::pulse::clock_skew;
use redlatch_watch::rules::{Finding, Outcome};
use redlatch_watch::signals::{Reading, ReportRefused};

use super::{RequestError, SentinelContext, SentinelState};
use crate::driver;
use crate::metrics::Cause;
use crate::signals;
use crate::store;

impl From<NoAlarm> for RequestError {
    fn from(why: NoAlarm) -> RequestError {
        let refusal = match why {
            NoAlarm::NotEnrolled | NoAlarm::NotSigned => Refusal::Unauthorized,
            NoAlarm::OtherJournal => Refusal::WrongOrganism,
            NoAlarm::NotHeads | NoAlarm::NoContradiction => Refusal::NotCanonical,
        };
        RequestError::refused(refusal, why)
    }
}

impl From<ReportRefused> for RequestError {
    fn from(why: ReportRefused) -> RequestError {
        RequestError::refused(Refusal::NotCanonical, why)
    }
}

impl From<Stopping> for RequestError {
    fn from(_: Stopping) -> RequestError {
        RequestError::Stopping
    }
}

/// Whether the event stores (freezes) an intent that asks for a reset.
pub(super) fn is_reset(event: &Event) -> bool {
    matches!(event, Event::Frozen(_, _, intent, _) if matches!(intent.payload, ActionPayload::ResetFrozen(_)))
}

impl SentinelState {
    /// Returns the findings that prevent a verdict because readings are missing. There is a finding for each stale
    /// signal whose scope covers the intent. If the intent is a reset, there is also a finding for each signal that
    /// has triggered one of the REDs to be reset, and has had no reading since the sentinel started.
    pub(super) fn missing_readings(&self, intent: &Intent, now: u64) -> Vec<Finding> {
        let mut findings = self.signals.stale_over(intent, now);
        let ActionPayload::ResetFrozen(reset) = &intent.payload else {
            return findings;
        };
        let outbox_status = self.outbox.outbox_status();
        let triggered_named_red = |signal: &&Name| {
            let red = self.causes.last(signal);
            outbox_status.on(&reset.grounds).any(|it| it.is(red))
        };
        let unread = self.signals.unread().filter(triggered_named_red);
        findings.extend(unread.map(|signal| Finding {
            rule: signal.clone(),
            outcome: Outcome::CannotJudge,
            text: Text::lossy("triggered this stop, and was not read since the sentinel started"),
        }));
        findings
    }
}

impl<S: Store> SentinelContext<S> {
    /// Raises new REDs for signals that tripped after the reset was judged. An old RED covered them
    /// until the reset.
    pub(super) async fn raise_again_after_reset(self: &Arc<Self>, state: &mut SentinelState) -> Result<(), Stopping> {
        for trip in state.signals.tripped_since(state.cleared_at) {
            self.raise_for_trip(state, trip, Cause::Signal).await?;
        }
        Ok(())
    }

    /// Stops everything because two signed heads contradict each other. Returns the number of the
    /// RED, which is stored.
    pub(crate) async fn alarm(self: &Arc<Self>, alarm: &[u8]) -> Result<OutboxEpoch, RequestError> {
        let envelope =
            Envelope::from_canonical(alarm).map_err(|error| RequestError::refused(Refusal::NotCanonical, error))?;
        if envelope.scope.organism_id != self.organism {
            return Err(NoAlarm::OtherJournal.into());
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
        let watched = Watched { origin: state.trust.policy().origin(), roster: &state.trust.in_force().roster };
        if let Some(trip) = state.alarms.judge(alarm, watched)? {
            let outbox_status = state.outbox.outbox_status();
            if state.causes.has_to_wait(&trip, outbox_status) {
                return Err(RequestError::OtherStopRunning);
            }
            self.raise_for_trip(state, trip, Cause::Alarm).await?;
        }
        if let Some(kept) = state.alarms.answered(alarm.record()).cloned() {
            let store = self.store.clone();
            let written = world::blocking(move || store::keep_alarms(&store, &kept)).await;
            written.map_err(|error| self.fatal(&error))?;
        }
        Ok(state.causes.last(&alarms::cause(alarm.record())?))
    }

    /// Handles the readings of an enrolled subject. `agent_readings` are those of the demotion signal. Raises and
    /// stores REDs for the signals that are out of bounds, and returns the number of the RED for each trip.
    pub(crate) async fn report(
        self: &Arc<Self>,
        reporter: &str,
        readings: &[Reading],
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
            let trip = reading.trip(&subject, &state.signals, state.trust.in_force(), &self.officers());
            demotions.extend(trip.map_err(|why| RequestError::refused(Refusal::Unauthorized, why))?);
        }
        let now = self.now();
        let trips = state.signals.handle_readings(Some(&subject), readings, now)?;
        let mut reds = Vec::new();
        for trip in trips.into_iter().chain(demotions) {
            reds.push(self.raise_for_trip(state, trip, Cause::Signal).await?);
        }
        self.rescheduled.notify_one();
        Ok(reds)
    }

    /// Handles a value that the sentinel has measured itself. Ignores it if no such signal is configured.
    pub(crate) async fn handle_own_reading(self: &Arc<Self>, name: Name, value: i64) -> Result<(), Stopping> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let reading = Reading { name, lowest: value, highest: value };
        state
            .signals
            .handle_readings(None, &[reading], self.now())
            .ignore("an error means that the signal is not configured");
        drop(guard);
        self.check_signals().await
    }

    /// Raises REDs for all signals that are out of bounds or stale now.
    pub(crate) async fn check_signals(self: &Arc<Self>) -> Result<(), Stopping> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        for trip in state.signals.tripping(self.now()) {
            self.raise_for_trip(state, trip, Cause::Signal).await?;
        }
        self.rescheduled.notify_one();
        Ok(())
    }

    /// Returns the RED for a trip: a standing one that covers it, or a new one. Stores the link
    /// from the cause to this RED.
    async fn raise_for_trip(
        self: &Arc<Self>,
        state: &mut SentinelState,
        trip: Trip,
        metric_cause: Cause,
    ) -> Result<OutboxEpoch, Stopping> {
        let standing = state.causes.standing(&trip, state.outbox.outbox_status());
        let Trip { cause, reporter, call } = trip;
        // The cause is linked to this RED already, so there is nothing to store.
        if standing == Some(state.causes.last(&cause)) {
            return Ok(state.causes.last(&cause));
        }
        let red = match standing {
            Some(red) => {
                tracing::warn!(reason = %call.reason, %red, "a standing RED already covers this");
                red
            }
            None => driver::raise(self, state, call, metric_cause).await?,
        };
        let causes = state.causes.raised(cause, reporter, red).clone();
        let store = self.store.clone();
        let written = world::blocking(move || store::keep_causes(&store, &causes)).await;
        driver::durable(self, written)?;
        Ok(red)
    }

    /// The names of the watched nodes, each with the name of its signal.
    pub(crate) async fn watched_nodes(&self) -> Result<Vec<(String, Name)>, Stopping> {
        let guard = self.state.lock().await?;
        let signals = &guard.signals;
        let node = |signal: &Name| {
            let node = signal.as_str().strip_prefix(signals::NODE)?;
            Some((node.to_owned(), signal.clone()))
        };
        Ok(signals.own().filter_map(node).collect())
    }

    /// Compares `size`, the length of the journal at a majority of the nodes, with the leaves that were proven
    /// to this sentinel. If the nodes have lost leaves, the signal for lost leaves trips.
    pub(crate) async fn check_journal_size(self: &Arc<Self>, size: u64) -> Result<(), Stopping> {
        let proven = {
            let guard = self.state.lock().await?;
            guard.proven_leaves
        };
        let missing = proven.saturating_sub(size);
        let missing = i64::try_from(missing).unwrap_or(i64::MAX);
        self.handle_own_reading(signals::lost_leaves_name(), missing).await
    }

    /// The next test pulse, if one is due, and the age of the last one that reached the journal.
    pub(crate) async fn pulse(&self) -> Result<(Option<Envelope>, Option<u64>), Stopping> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let now = self.now();
        let pulse = state.pulses.handle_timeout(now, state.state_time);
        let scope = state.trust.scope();
        let age = state.pulses.age(now);
        drop(guard);
        // Until the first pulse has arrived, the metric shows the age of the process.
        self.metrics.proven(age.unwrap_or(now));
        Ok((pulse.and_then(|it| Envelope::try_seal(scope, &self.key, &it).ok()), age))
    }

    /// Handles the proof that a test pulse reached the journal. Also compares state time with this
    /// machine's clock.
    pub(super) async fn handle_pulse_proven(self: &Arc<Self>, event: &ProvenEvent) -> Result<(), Stopping> {
        let Event::StopPathProven(_, arrival_state_time, pulse, _) = event.event() else {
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
