//! Milestones: events that an exploration must reach. Without them a rule could hold only because
//! nothing happened.

use redlatch_journal::authority::{Authority, EffectStage, IntentStage, LatchState, TransactionStage};
use redlatch_types::event::{Event, RedArrival};
use redlatch_types::records::AbortReason;

use super::past::Past;

/// Declares the milestones with their names.
macro_rules! milestones {
    ($($(#[$doc:meta])* $name:ident $text:literal;)*) => {
        /// An event that happens on some path.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[repr(u8)]
        pub(super) enum Milestone { $($(#[$doc])* $name,)* }

        impl Milestone {
            pub(super) fn text(self) -> &'static str {
                match self { $(Milestone::$name => $text,)* }
            }
        }
    };
}

milestones! {
    Landed "seen: an effect is done";
    LandedBesideALatch "seen: an effect is claimed beside a pending latch of another scope";
    BothCommitted "seen: two intents have a marker";
    Aborted "seen: an expired transaction is aborted";
    Withheld "seen: an effect is withheld";
    Lapsed "seen: an intent expires";
    Activated "seen: a change of the organism is in force";
    Freed "seen: a reset ends a freeze";
    TwoPending "seen: two latches pending";
    BothTerminal "seen: two stops complete";
    ChainGap "seen: a RED before its predecessor";
    ThirdAttempt "seen: a third attempt is prepared";
    ThirdEpoch "seen: a third epoch";
}

/// A set of milestones.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Milestones(u32);

impl Milestones {
    pub(super) fn bits(self) -> u32 {
        self.0
    }
    pub(super) fn from_bits(bits: u32) -> Milestones {
        Milestones(bits)
    }
    pub(super) fn has(self, milestone: Milestone) -> bool {
        self.0 & (1 << milestone as u8) != 0
    }

    fn add(&mut self, milestone: Milestone, seen: bool) {
        if seen {
            self.0 |= 1 << milestone as u8;
        }
    }

    /// The milestones that this step reaches.
    pub(super) fn of(before: &Authority, events: &[Event], after: &Authority, past: &Past) -> Milestones {
        let mut seen = Milestones::default();
        let committed = after.transactions.values().filter(|t| t.stage != TransactionStage::Prepared);
        let stops = |wanted: fn(&LatchState) -> bool| after.latches.values().filter(|l| wanted(&l.state)).count() >= 2;
        seen.add(Milestone::BothCommitted, committed.count() >= 2);
        seen.add(Milestone::TwoPending, stops(|s| *s == LatchState::Pending));
        seen.add(Milestone::BothTerminal, stops(|s| matches!(s, LatchState::Terminal(_))));
        seen.add(Milestone::ThirdEpoch, past.epoch_starts.len() >= 3);
        for event in events {
            seen.add_event(event, before, after);
        }
        seen
    }

    fn add_event(&mut self, event: &Event, before: &Authority, after: &Authority) {
        match event {
            Event::EffectReported { transaction_id: id, .. } => {
                let done = after.transactions.get(id).is_some_and(|t| {
                    matches!(t.stage, TransactionStage::Committed { effect: EffectStage::Done(_), .. })
                });
                self.add(Milestone::Landed, done);
            }
            Event::EffectClaimed { .. } => {
                let beside = before.pending_latches().next().is_some();
                self.add(Milestone::LandedBesideALatch, beside);
            }
            Event::Aborted { reason, .. } => {
                self.add(Milestone::Aborted, *reason == AbortReason::Expired);
            }
            Event::EffectWithheld { .. } => self.add(Milestone::Withheld, true),
            Event::Ticked { .. } => {
                let mut undecided = before.intents.iter();
                let lapsed = undecided
                    .any(|(digest, live)| live.stage == IntentStage::Frozen && !after.intents.contains_key(digest));
                self.add(Milestone::Lapsed, lapsed);
            }
            Event::Activated { .. } => self.add(Milestone::Activated, true),
            Event::StopsReset { .. } => self.add(Milestone::Freed, true),
            Event::RedLatched { arrival: RedArrival::Early, .. } => self.add(Milestone::ChainGap, true),
            Event::SafetyPrepared { capability, .. } => {
                self.add(Milestone::ThirdAttempt, capability.attempt_sequence >= 3);
            }
            _ => {}
        }
    }
}
