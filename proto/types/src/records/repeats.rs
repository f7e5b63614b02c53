//! How a guarded call states whether it may be repeated.
//!
//! The effector's definition of an action has a rule about repeats. Each call contains a copy of that rule, so that the
//! journal can enforce it.

use super::call::{CallPayload, GuardedCall};
use crate::bytes::{Bytes, Digest};
use crate::codec::Canonical;
use crate::limits::CALL_MEMORY_SECONDS_MAX;

/// What the definition of an action says about repeats.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub enum RepeatRule {
    /// The definition states no rule. A repeat runs. If persons decide the call, they are told that it is a repeat.
    #[default]
    Unstated,
    /// A repeat is harmless.
    Repeatable,
    /// The journal refuses a repeat.
    Once {
        /// For how long after a call was done the journal refuses its repeats.
        within_seconds: u64,
        /// The names of the arguments and inputs that identify a call, ascending. Empty if all of them do.
        identified_by: Vec<String>,
    },
}

impl RepeatRule {
    /// Milliseconds for which the journal refuses the repeat of a done call. `None` if this rule allows repeats.
    pub fn window_ms(&self) -> Option<u64> {
        match self {
            RepeatRule::Once { within_seconds, .. } => Some(within_seconds.saturating_mul(1_000)),
            RepeatRule::Unstated | RepeatRule::Repeatable => None,
        }
    }

    /// The names of the arguments and inputs that identify a call. Empty if all of them do.
    fn identifying_names(&self) -> &[String] {
        match self {
            RepeatRule::Once { identified_by, .. } => identified_by,
            RepeatRule::Unstated | RepeatRule::Repeatable => &[],
        }
    }

    /// The names and values by which this rule compares calls. An input's value is its digest.
    fn identifying_values<'a>(&'a self, call: &'a GuardedCall) -> impl Iterator<Item = (&'a str, &'a [u8])> {
        let names = self.identifying_names();
        let arguments =
            call.arguments.iter().map(|argument| (argument.name.as_str(), argument.value.as_str().as_bytes()));
        let inputs = call.inputs.iter().map(|input| (input.name.as_str(), &input.digest.0[..]));
        arguments.chain(inputs).filter(move |(name, _)| names.is_empty() || names.iter().any(|it| it == name))
    }

    /// Whether two calls are the same by this rule.
    pub fn are_same(&self, one: &CallPayload, other: &CallPayload) -> bool {
        one.swap.resource.realm == other.swap.resource.realm
            && one.call.action == other.call.action
            && self.identifying_values(&one.call).eq(self.identifying_values(&other.call))
    }

    /// A digest that is equal exactly for calls that [are the same](RepeatRule::are_same).
    pub fn identity(&self, payload: &CallPayload) -> Digest {
        let parts = self.identifying_values(&payload.call).flat_map(|(name, value)| [name.as_bytes(), value]);
        let parts = Vec::from_iter(parts.map(|it| Bytes(it.to_vec())));
        let identified = (payload.swap.resource.realm.clone(), payload.call.action.clone(), parts);
        Digest::of_parts(&[b"redlatch/v1/call-identity\0", &identified.to_canonical()])
    }

    /// Whether the rule's time is within the limit, and its identifying names ascend and are all in the call.
    pub(super) fn fits(&self, call: &GuardedCall) -> bool {
        let names = self.identifying_names();
        let is_in_call = |name: &String| self.identifying_values(call).any(|(stated, _)| stated == name);
        self.window_ms().is_none_or(|window_ms| (1..=CALL_MEMORY_SECONDS_MAX).contains(&(window_ms / 1_000)))
            && names.is_sorted_by(|a, b| a < b)
            && names.iter().all(is_in_call)
    }
}

impl GuardedCall {
    /// A copy of the call that states `rule`, and does not ask for a second run.
    #[must_use]
    pub fn with_repeat_rule(&self, rule: &RepeatRule) -> GuardedCall {
        GuardedCall { repeat_rule: rule.clone(), is_again: false, ..self.clone() }
    }
}
