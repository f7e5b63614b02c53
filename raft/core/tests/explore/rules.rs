//! The rules that every step must keep. They are written independently of `decide`, which they
//! test.

use redlatch_journal::CommandOutcome;
use redlatch_journal::authority::{
    Authority, EffectStage, IntentStage, LatchState, TrackedIntent, Transaction, TransactionStage,
};
use redlatch_types::event::{Acceptance, Event, RedArrival};
use redlatch_types::limits::PROOF_TEST_AGE_MS_MAX;
use redlatch_types::mandate::covers;
use redlatch_types::records::{ActionPayload, Intent, RedScope, ResetPayload};
use redlatch_types::{Canonical, TransactionId};

use super::past::Past;
use super::step::Move;

mod positive;
mod stop;

/// Declares the rules with their names for the checker.
macro_rules! rules {
    ($($name:ident $text:literal;)*) => {
        /// A property of every state and every step.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u8)]
        pub(super) enum Rule { $($name,)* }

        impl Rule {
            pub(super) fn text(self) -> &'static str {
                match self { $(Rule::$name => $text,)* }
            }
        }

        /// The rules as properties of the model.
        pub(super) fn properties() -> Vec<stateright::Property<super::model::Exploration>> {
            vec![$(stateright::Property::always($text, |_, node: &super::model::Node| {
                !node.broken().has(Rule::$name)
            }),)*]
        }
    };
}

rules! {
    I2 "M1-I2 no positive step happens without the step before it";
    I14 "M1-I14 nothing stays valid after a freeze, its expiry or a raised epoch";
    I15 "M1-I15 votes never override a RED";
    I22 "M1-I22 nothing is decided without a valid, current GREEN";
    I25 "M1-I25 an intent is decided by exactly the variant that it froze";
    I27 "M1-I27 nothing is prepared or committed on a changed resource";
    I29 "M1-I29 a transaction has one variant, and a stop needs no decision";
    I31 "M1-I31 an attempt equals the mandate except for four fields";
    I32 "M1-I32 every RED is latched exactly once";
    I33 "M1-I33 one intent has one decision";
    I34 "M1-I34 no positive step follows a latch in its scope";
    I35 "M1-I35 a failed attempt never ends the stop";
    I36 "M1-I36 each latch has one marker, and no effect comes before it";
    L1 "M1-L1 three of the four verifiers must approve";
    L2 "M1-L2 only the pinned actuator starts a stop";
    Approved "persons decide only with an approval";
    Proven "no positive step happens without a recent proof of the stop path";
    Spent "a capability is spent once";
    Reserved "one transaction holds a resource";
    Markers "marker numbers have no gap";
    Epochs "the epoch grows only by one, with a marker or an activation";
    OneStep "two steps of an intent never share an entry";
    Whole "only a reset that names every ground ends a freeze, and it lowers the grants to A0";
    Ended "a transaction is aborted only for a true reason";
    Executor "only the executor claims, once, and before the deadline";
    Refused "a refusal changes nothing, and a repeat gets the first answer";
    Replay "the encoded events lead to the same state";
    Time "only ticks move state time, and never back";
}

/// The rules that a step broke, as a set of bits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Broken(u32);

impl Broken {
    pub(super) fn has(self, rule: Rule) -> bool {
        self.0 & (1 << rule as u8) != 0
    }
    pub(super) fn is_empty(self) -> bool {
        self.0 == 0
    }
    pub(super) fn add(&mut self, more: Broken) {
        self.0 |= more.0;
    }
    pub(super) fn unless(&mut self, holds: bool, rule: Rule) {
        if !holds {
            self.0 |= 1 << rule as u8;
        }
    }
}

/// An accepted step.
pub(super) struct AcceptedStep<'a> {
    pub(super) before: &'a Authority,
    /// The past before the step.
    pub(super) past: &'a Past,
    pub(super) step: &'a Move,
    pub(super) command: &'a redlatch_journal::Command,
    pub(super) events: &'a [Event],
    pub(super) after: &'a Authority,
}

impl AcceptedStep<'_> {
    /// Checks the step against all rules.
    pub(super) fn broken(&self) -> Broken {
        let mut broken = Broken::default();
        for event in self.events {
            self.positive(event, &mut broken);
            self.stop(event, &mut broken);
        }
        self.reservations(&mut broken);
        self.check_numbers(&mut broken);
        self.latches(&mut broken);
        let again = matches!(self.step, Move::Again(_));
        broken.unless(!again, Rule::Refused);
        broken.unless(self.replays_to_same_state(), Rule::Replay);
        broken
    }

    /// Markers have no gaps. Epochs and time never go back.
    fn check_numbers(&self, broken: &mut Broken) {
        let (mut marker, mut epoch) = (self.before.issued.marker, epoch(self.before));
        let (mut published, mut announced, mut ticks) = (0, 0, 0);
        for event in self.events {
            let next = match event {
                Event::Committed { marker: next } => Some(next.marker),
                Event::SafetyCommitted { marker: next } => {
                    broken.unless(next.old_autonomy_epoch.0 == epoch, Rule::Epochs);
                    broken.unless(next.new_autonomy_epoch.0 == epoch + 1, Rule::Epochs);
                    announced += 1;
                    Some(next.marker)
                }
                Event::Activated { receipt, .. } => {
                    let next = receipt.activated_autonomy_epoch.0;
                    broken.unless(next == epoch + 1, Rule::Epochs);
                    announced += 1;
                    None
                }
                Event::EpochPublished { record: next } => {
                    broken.unless(next.autonomy_epoch.0 == epoch + 1, Rule::Epochs);
                    epoch = next.autonomy_epoch.0;
                    published += 1;
                    None
                }
                Event::Ticked { .. } => {
                    ticks += 1;
                    None
                }
                _ => None,
            };
            if let Some(next) = next {
                broken.unless(next == marker.next(), Rule::Markers);
                marker = next;
            }
        }
        broken.unless(self.after.issued.marker == marker, Rule::Markers);
        broken.unless(published == announced && published <= 1, Rule::Epochs);
        broken.unless(self::epoch(self.after) == epoch, Rule::Epochs);
        let (old, new) = (self.before.clock, self.after.clock);
        broken.unless(new.tick.0 == old.tick.0 + ticks, Rule::Time);
        let time_moved_correctly = new.state_time >= old.state_time && (ticks > 0 || new == old);
        broken.unless(time_moved_correctly, Rule::Time);
    }

    /// The events, encoded and decoded as leaves, lead from the same state to the same result.
    fn replays_to_same_state(&self) -> bool {
        let mut replayed = self.before.clone();
        for event in self.events {
            let Ok(event) = Event::from_canonical(&event.to_canonical()) else {
                return false;
            };
            redlatch_journal::evolve(&mut replayed, &event);
        }
        replayed.stepped.clear();
        replayed == *self.after
    }
}

/// Checks a command that was refused, or accepted without events.
pub(super) fn refused(state: &Authority, past: &Past, step: &Move, outcome: &CommandOutcome) -> Broken {
    let mut broken = Broken::default();
    if let Ok(accepted) = &outcome.reply {
        broken.unless(is_first_outcome(state, past, accepted), Rule::Refused);
    }
    // A correctly signed RED of the pinned sentinel is never refused.
    if matches!(step, Move::Red(..)) {
        broken.unless(outcome.reply.is_ok(), Rule::I32);
    }
    broken
}

/// Whether the answer to a repeat equals the first outcome.
fn is_first_outcome(state: &Authority, past: &Past, accepted: &Acceptance) -> bool {
    let effect = |id: &TransactionId| match &state.transactions.get(id)?.stage {
        TransactionStage::Committed { effect, .. } => Some(effect.clone()),
        TransactionStage::Prepared => None,
    };
    match accepted {
        Acceptance::Frozen(digest) => past.goal(digest).is_some(),
        Acceptance::Authorized(id) => past.goals.iter().any(|w| w.capability == Some(*id)),
        Acceptance::Prepared(id) => state.transactions.contains_key(id),
        Acceptance::Committed(marker) | Acceptance::EffectClaimed(marker) => {
            past.goals.iter().any(|w| w.marker == Some(*marker))
        }
        Acceptance::Activated { transaction_id: id, .. } => matches!(effect(id), Some(EffectStage::Done(_))),
        Acceptance::Latched(numbers) => numbers.iter().all(|n| past.red(*n).is_some()),
        Acceptance::SafetyTerminal(number) => {
            state.latches.get(number).is_none_or(|l| matches!(l.state, LatchState::Terminal(_)))
        }
        Acceptance::Aborted(_) | Acceptance::Ticked { .. } | Acceptance::SafetyCommitted(_) => false,
        _ => true,
    }
}

pub(super) fn epoch(state: &Authority) -> u64 {
    let governance = state.governance.as_ref();
    governance.map_or(0, |g| g.epoch.autonomy_epoch.0)
}

pub(super) fn is_stop_path_proven(state: &Authority) -> bool {
    state.clock.state_time <= state.stop_path_proven_at + PROOF_TEST_AGE_MS_MAX
}

/// Whether a latch or a freeze stops this intent.
pub(super) struct Stopped {
    pub(super) latched: bool,
    pub(super) frozen: bool,
}

impl Stopped {
    pub(super) fn is(state: &Authority, intent: &Intent) -> Stopped {
        let mut pending = state.latches.values().filter(|l| !matches!(l.state, LatchState::Terminal(_)));
        let stops = |scopes: &[RedScope]| {
            let organism = !intent.action.is_operational();
            organism || scopes.iter().any(|s| covers(s, intent))
        };
        let latched = pending.any(|l| stops(&l.receipt.mandate.scopes));
        let frozen = match &intent.payload {
            ActionPayload::ResetFrozen(reset) => !names_all_grounds(state, reset),
            _ => state.stops.values().any(|g| stops(&g.scopes)),
        };
        Stopped { latched, frozen }
    }
}

/// Whether a reset names live grounds only, and also names every ground that shares a scope with
/// them.
pub(super) fn names_all_grounds(state: &Authority, reset: &ResetPayload) -> bool {
    let overlap = |a: &RedScope, b: &RedScope| a == b || *a == RedScope::Everything || *b == RedScope::Everything;
    let mut reset_scopes = Vec::new();
    for number in &reset.grounds {
        let Some(ground) = state.stops.get(number) else {
            return false;
        };
        reset_scopes.extend(&ground.scopes);
    }
    let mut remaining = state.stops.values().filter(|g| !reset.grounds.contains(&g.number));
    let overlapped = remaining.any(|g| {
        let mut scopes = g.scopes.iter();
        scopes.any(|remaining| reset_scopes.iter().any(|n| overlap(remaining, n)))
    });
    !reset_scopes.is_empty() && !overlapped
}

/// A transaction and its intent.
fn transaction_with_intent<'a>(
    state: &'a Authority,
    id: &TransactionId,
) -> Option<(&'a TrackedIntent, &'a Transaction)> {
    let transaction = state.transactions.get(id)?;
    let intent = state.intents.get(&transaction.transaction.binding.intent_digest)?;
    Some((intent, transaction))
}
