//! How a guarded call states whether it may be repeated.
//!
//! A *repeat* is a call that is the same as an earlier call. The definition of an action, which its effector holds, has
//! a rule about repeats. Each call carries a copy of that rule, so that the journal can enforce it.
//!
//! Released programs build calls, so a call cannot get new members. From feature level 11 on, it therefore carries the
//! rule in *marks*: arguments with names that no definition can use. Earlier levels refuse these names.

use super::base::Text;
use super::call::{CallArgumentV1, CallPayload, CallV1};
use crate::bytes::{Bytes, Digest};
use crate::codec::Canonical;
use crate::limits::CALL_MEMORY_SECONDS_MAX;

/// The first character of each mark's name. It sorts before every letter, so the marks precede the other arguments.
const MARK_START: char = '!';
const AGAIN: &str = "!again";
const IDENTIFIED_BY: &str = "!identified-by";
const ONCE_WITHIN: &str = "!once-within";
const REPEATABLE: &str = "!repeatable";

/// What the definition of an action says about repeats.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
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
    fn identifying_values<'a>(&'a self, call: &'a CallV1) -> impl Iterator<Item = (&'a str, &'a [u8])> {
        let names = self.identifying_names();
        let arguments = call.given_arguments().map(|it| (it.name.as_str(), it.value.as_str().as_bytes()));
        let inputs = call.inputs.iter().map(|it| (it.name.as_str(), &it.digest.0[..]));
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
}

fn is_mark(argument: &CallArgumentV1) -> bool {
    argument.name.as_str().starts_with(MARK_START)
}

impl CallV1 {
    /// The arguments of the action, without the marks about repeats.
    pub fn given_arguments(&self) -> impl Iterator<Item = &CallArgumentV1> {
        self.arguments.iter().filter(|it| !is_mark(it))
    }

    /// Whether the call needs feature level 11, because it has a rule or asks for a second run.
    pub fn has_marks(&self) -> bool {
        self.arguments.iter().any(is_mark)
    }

    /// Whether the proposer asks for a second run.
    pub fn is_again(&self) -> bool {
        self.argument(AGAIN).is_some()
    }

    /// The rule that the call states. Only the effector can compare it with the definition.
    pub fn repeat_rule(&self) -> RepeatRule {
        let names = self.argument(IDENTIFIED_BY).into_iter().flat_map(|it| it.split(',')).map(str::to_owned);
        match self.argument(ONCE_WITHIN).and_then(|it| it.parse().ok()) {
            Some(within_seconds) => RepeatRule::Once { within_seconds, identified_by: names.collect() },
            None if self.argument(REPEATABLE).is_some() => RepeatRule::Repeatable,
            None => RepeatRule::Unstated,
        }
    }

    /// Returns a copy of the call whose marks state `rule`. If `is_again` is true, the copy also asks for a second run.
    pub fn with_repeats(&self, rule: &RepeatRule, is_again: bool) -> CallV1 {
        let names = rule.identifying_names();
        let marks = [
            (AGAIN, is_again.then(|| true.to_string())),
            (IDENTIFIED_BY, (!names.is_empty()).then(|| names.join(","))),
            (ONCE_WITHIN, rule.window_ms().map(|it| (it / 1_000).to_string())),
            (REPEATABLE, (*rule == RepeatRule::Repeatable).then(|| true.to_string())),
        ];
        let marks = marks
            .into_iter()
            .filter_map(|(name, value)| Some(CallArgumentV1 { name: Text::lossy(name), value: Text::lossy(&value?) }));
        CallV1 { arguments: marks.chain(self.given_arguments().cloned()).collect(), ..self.clone() }
    }

    /// Returns the call without its marks, which is the form that the action receives.
    pub fn without_marks(&self) -> CallV1 {
        self.with_repeats(&RepeatRule::Unstated, false)
    }

    /// Whether the marks are exactly those that `with_repeats` would write, and the rule's time is within the limit.
    /// The identifying names must also ascend, and each must be the name of an argument or input of the call.
    pub(super) fn has_valid_marks(&self) -> bool {
        let rule = self.repeat_rule();
        let names = rule.identifying_names();
        let is_in_call = |name: &String| rule.identifying_values(self).any(|(it, _)| it == name);
        *self == self.with_repeats(&rule, self.is_again())
            && rule.window_ms().is_none_or(|it| (1..=CALL_MEMORY_SECONDS_MAX).contains(&(it / 1_000)))
            && names.is_sorted_by(|a, b| a < b)
            && names.iter().all(is_in_call)
    }
}
