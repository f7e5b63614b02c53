//! Signals: measured values of the running system that the sentinel watches, besides intents.
//!
//! ```text
//!   readings (reporter, or the sentinel itself) ─▶ in bounds · out of bounds ──▶ RED, at once
//!   no reading for too long ─────────────────────▶ stale ──▶ no verdict in its scope, or RED
//! ```
//!
//! A reading has the lowest and the highest value since the last reading, so a short peak between two reports still
//! triggers a RED. The RED stays in force even if the value returns to its bounds. Before a reset the value is checked
//! again. A heartbeat is a signal without bounds that must not become stale.
//!
//! Times come from the sentinel's monotonic clock. The caller must check who reports.

use std::collections::BTreeMap;

use redlatch_types::mandate::{NegativeVerb, covers};
use redlatch_types::records::{DEMOTION_SIGNAL, Intent, RedScope, Text};
use redlatch_types::{Name, SubjectId};

use crate::causes::{RedTrigger, merge_triggers};
use crate::rules::{RedDemand, RuleFinding, RuleOutcome};

/// What happens when a signal becomes stale.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WhenSilent {
    /// Nothing.
    Ignore,
    /// Intents in its scope get no verdict.
    CannotJudge,
    /// Intents in its scope get no verdict, and the sentinel raises a RED.
    Stop,
}

/// A watched value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signal {
    /// Its name.
    pub name: Name,
    /// The enrolled subject that reports it. `None` if the sentinel measures it itself, and for [`crate::demotion`].
    pub reporter: Option<SubjectId>,
    /// The lowest allowed value.
    pub at_least: Option<i64>,
    /// The highest allowed value.
    pub at_most: Option<i64>,
    /// The signal is stale after this many milliseconds without a reading.
    pub silent_ms: u64,
    /// What happens when it is stale.
    pub when_silent: WhenSilent,
    /// The scope to stop.
    pub scope: RedScope,
    /// What the stop does besides stopping the scope and raising the autonomy epoch.
    pub verbs: Vec<NegativeVerb>,
}

/// The range of a value since the last reading.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignalReading {
    /// The signal's name.
    pub name: Name,
    /// The lowest value.
    pub lowest: i64,
    /// The highest value.
    pub highest: i64,
}

/// Why a report is refused. None of its readings counts.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReportRefused {
    /// There is no such signal, or another subject reports it.
    #[error("this caller does not report a signal {0}")]
    NotReportedByCaller(Name),
    /// The lowest value is above the highest.
    #[error("the lowest value of {0} is above its highest")]
    InvalidRange(Name),
}

/// A signal with its last reading.
#[derive(Debug, Clone)]
struct WatchedSignal {
    signal: Signal,
    /// When it was last read. Before the first reading, when the sentinel started.
    read_at: u64,
    last_reading: Option<SignalReading>,
    last_out_of_bounds: Option<OutOfBounds>,
}

/// A reading that was out of bounds.
#[derive(Debug, Clone)]
struct OutOfBounds {
    read_at: u64,
    trigger: RedTrigger,
}

/// All signals, each with its last reading.
#[derive(Debug, Clone, Default)]
pub struct Signals(BTreeMap<Name, WatchedSignal>);

impl Signals {
    /// Watches these signals from `now` on. If two have the same name, the later one counts.
    pub fn new(signals: impl IntoIterator<Item = Signal>, now: u64) -> Signals {
        let watched = |signal: Signal| {
            let watched = WatchedSignal { signal, read_at: now, last_reading: None, last_out_of_bounds: None };
            (watched.signal.name.clone(), watched)
        };
        Signals(signals.into_iter().map(watched).collect())
    }

    /// Records the readings of `reporter`. `None` means that the sentinel has measured them itself. Returns a
    /// trigger for each reading that is out of bounds.
    ///
    /// # Errors
    /// [`ReportRefused`] if a reading is invalid, or belongs to another reporter.
    pub fn handle_readings(
        &mut self,
        reporter: Option<&SubjectId>,
        readings: &[SignalReading],
        now: u64,
    ) -> Result<Vec<RedTrigger>, ReportRefused> {
        for reading in readings {
            let known = self.0.get(&reading.name);
            if known.is_none_or(|watched| watched.signal.reporter.as_ref() != reporter) {
                return Err(ReportRefused::NotReportedByCaller(reading.name.clone()));
            }
            if reading.lowest > reading.highest {
                return Err(ReportRefused::InvalidRange(reading.name.clone()));
            }
        }
        let mut triggers = Vec::new();
        for reading in readings {
            if let Some(watched) = self.0.get_mut(&reading.name) {
                watched.read_at = now;
                watched.last_reading = Some(reading.clone());
                if let Some(trigger) = watched.bounds_trigger() {
                    watched.last_out_of_bounds = Some(OutOfBounds { read_at: now, trigger: trigger.clone() });
                    triggers.push(trigger);
                }
            }
        }
        Ok(merge_triggers(triggers))
    }

    /// Whether `name` is the [demotion signal](crate::demotion), and that signal is configured. If the configuration
    /// gives it a reporter, it is an ordinary signal, and this returns `false`.
    pub fn is_demotion(&self, name: &Name) -> bool {
        name.as_str() == DEMOTION_SIGNAL && self.without_reporter().any(|it| it == name)
    }

    /// Names of the signals without a configured reporter.
    pub fn without_reporter(&self) -> impl Iterator<Item = &Name> {
        let own = self.0.values().filter(|it| it.signal.reporter.is_none());
        own.map(|it| &it.signal.name)
    }

    /// Returns a trigger for each signal whose last reading is out of bounds, and for each stale signal with
    /// `WhenSilent::Stop`.
    pub fn active_triggers(&self, now: u64) -> Vec<RedTrigger> {
        let all = self.0.values();
        let triggers = all.filter_map(|watched| watched.bounds_trigger().or_else(|| watched.silence_trigger(now)));
        merge_triggers(triggers.collect())
    }

    /// Returns the last trigger of each signal that was out of bounds at `since` or later, even if the signal is
    /// within its bounds again.
    pub fn triggers_since(&self, since: u64) -> Vec<RedTrigger> {
        let out_of_bounds_readings = self.0.values().filter_map(|it| it.last_out_of_bounds.as_ref());
        let later = out_of_bounds_readings.filter(|it| it.read_at >= since);
        merge_triggers(later.map(|it| it.trigger.clone()).collect())
    }

    /// Signals without a reading since the sentinel started. It is unknown whether they are within bounds.
    pub fn unread(&self) -> impl Iterator<Item = &Name> {
        let unread = self.0.values().filter(|it| it.last_reading.is_none());
        unread.map(|it| &it.signal.name)
    }

    /// Findings for the stale signals whose scope covers the intent.
    pub fn stale_findings(&self, intent: &Intent, now: u64) -> Vec<RuleFinding> {
        let stale = self.0.values().filter(|watched| {
            watched.signal.when_silent != WhenSilent::Ignore
                && watched.age(now) > watched.signal.silent_ms
                && covers(&watched.signal.scope, intent)
        });
        stale
            .map(|watched| RuleFinding {
                rule: watched.signal.name.clone(),
                outcome: RuleOutcome::CannotJudge,
                text: watched.describe_silence(now),
            })
            .collect()
    }
}

impl WatchedSignal {
    fn age(&self, now: u64) -> u64 {
        now.saturating_sub(self.read_at)
    }

    /// The trigger if the last reading is out of bounds.
    fn bounds_trigger(&self) -> Option<RedTrigger> {
        let signal = &self.signal;
        let last = self.last_reading.as_ref()?;
        let low = signal.at_least.filter(|bound| last.lowest < *bound);
        let high = signal.at_most.filter(|bound| last.highest > *bound);
        let text = match (low, high) {
            (Some(bound), _) => format!("was {}, at least {bound} is allowed", last.lowest),
            (None, Some(bound)) => format!("was {}, at most {bound} is allowed", last.highest),
            (None, None) => return None,
        };
        Some(self.trigger(&text))
    }

    /// Returns a trigger if the signal is stale and has `WhenSilent::Stop`.
    fn silence_trigger(&self, now: u64) -> Option<RedTrigger> {
        let raises_red = self.signal.when_silent == WhenSilent::Stop;
        let is_stale = self.age(now) > self.signal.silent_ms;
        (raises_red && is_stale).then(|| self.trigger(self.describe_silence(now).as_str()))
    }

    fn describe_silence(&self, now: u64) -> Text {
        let age = self.age(now);
        let bound = self.signal.silent_ms;
        Text::lossy(&format!("was not read for {age} ms, {bound} ms are allowed"))
    }

    fn trigger(&self, text: &str) -> RedTrigger {
        let signal = &self.signal;
        let mut verbs = signal.verbs.clone();
        verbs.sort();
        verbs.dedup();
        RedTrigger {
            cause: signal.name.clone(),
            reporter: signal.reporter.clone(),
            demand: RedDemand {
                scope: signal.scope.clone(),
                verbs,
                rollback_plan: None,
                source: None,
                proposer: None,
                reason: Text::lossy(&format!("signal {}: {text}", signal.name)),
            },
        }
    }
}
