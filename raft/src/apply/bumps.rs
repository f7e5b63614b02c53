//! Counts how often the autonomy epoch was raised, by cause. All permissions name this epoch, so a
//! raise voids every permission that was issued before. Operators watch these numbers.

use std::sync::atomic::{AtomicU64, Ordering};

use redlatch_types::event::Event;

/// What raises the autonomy epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BumpCause {
    /// A stop that a RED has ordered.
    Stop,
    /// A reset.
    Reset,
    /// Any other change of the organism.
    Change,
    /// An act of the offline root.
    RootAct,
}

impl BumpCause {
    /// All causes.
    pub const ALL: [BumpCause; 4] = [BumpCause::Stop, BumpCause::Reset, BumpCause::Change, BumpCause::RootAct];

    /// The cause as a metric label.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            BumpCause::Stop => "stop",
            BumpCause::Reset => "reset",
            BumpCause::Change => "change",
            BumpCause::RootAct => "root_act",
        }
    }
}

/// How often each cause of [`BumpCause::ALL`] raised the epoch since this process started to apply
/// entries.
pub type BumpCounts = [u64; BumpCause::ALL.len()];

/// One counter for each cause, in the order of `BumpCause::ALL`.
#[derive(Debug, Default)]
pub(crate) struct BumpCounters([AtomicU64; BumpCause::ALL.len()]);

impl BumpCounters {
    /// Counts the raises among the events of one entry.
    pub(crate) fn count_in<'a>(&self, events: impl IntoIterator<Item = &'a Event>) {
        for cause in causes(events) {
            self.0[cause as usize].fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(crate) fn counts(&self) -> BumpCounts {
        self.0.each_ref().map(|it| it.load(Ordering::Relaxed))
    }
}

/// Returns the cause of each raise among the events of one entry. The event `EpochPublished` does not state its cause,
/// but follows the causing event in the same entry. An act of the root that stops everything raises the epoch without
/// a separate event.
fn causes<'a>(events: impl IntoIterator<Item = &'a Event>) -> Vec<BumpCause> {
    let mut latest_cause = BumpCause::Change;
    let mut causes = Vec::new();
    for event in events {
        match event {
            Event::SafetyCommitted { .. } => latest_cause = BumpCause::Stop,
            Event::Activated { .. } => latest_cause = BumpCause::Change,
            Event::StopsReset { .. } => latest_cause = BumpCause::Reset,
            Event::EpochPublished { .. } => causes.push(latest_cause),
            // The act has a stop, which covers everything.
            Event::RootActed { stop: Some(_), .. } => causes.push(BumpCause::RootAct),
            _ => {}
        }
    }
    causes
}
