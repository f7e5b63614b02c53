//! A call stores its rule about repeats as arguments with names that no definition can use.

use minicbor::{Decode, Encode};

use super::HasStoredForm;
use crate::bytes::Digest;
use crate::ids::Name;
use crate::records::{self, CallArgument, CallInput, RepeatRule, Text};

const AGAIN: &str = "!again";
const IDENTIFIED_BY: &str = "!identified-by";
const ONCE_WITHIN: &str = "!once-within";
const REPEATABLE: &str = "!repeatable";

/// One call of an effector's action.
#[derive(Encode, Decode)]
#[cbor(map)]
pub(super) struct GuardedCall {
    /// The action's name at the effector.
    #[n(0)]
    action: Name,
    /// Digest of the action's definition.
    #[n(1)]
    definition_digest: Digest,
    /// The arguments, ascending by name. The first ones can say how the journal treats repeats, and the action does not
    /// get those: `!again` is `true` if the proposer asks for a second run. `!identified-by` has the names that identify
    /// a call, with commas. `!once-within` has the seconds for which a repeat is refused. `!repeatable` is `true` if a
    /// repeat is harmless.
    #[n(2)]
    arguments: Vec<CallArgument>,
    /// The input files, ascending by name.
    #[n(3)]
    inputs: Vec<CallInput>,
}

impl HasStoredForm for records::GuardedCall {
    type Form = GuardedCall;

    fn from_stored(form: GuardedCall) -> Self {
        let GuardedCall { action, definition_digest, arguments, inputs } = form;
        let mut call = Self::new(action, definition_digest, arguments, inputs);
        let repeat_rule = stated_rule(&call);
        let is_again = call.argument(AGAIN).is_some();
        let embedded = repeat_arguments(&repeat_rule, is_again);
        if !call.arguments.starts_with(&embedded) {
            return call;
        }
        call.arguments.drain(..embedded.len());
        Self { repeat_rule, is_again, ..call }
    }

    fn to_stored(&self) -> GuardedCall {
        let Self { action, definition_digest, arguments, inputs, repeat_rule, is_again } = self.clone();
        GuardedCall {
            action,
            definition_digest,
            arguments: [repeat_arguments(&repeat_rule, is_again), arguments].concat(),
            inputs,
        }
    }
}

fn stated_rule(call: &records::GuardedCall) -> RepeatRule {
    let names = call.argument(IDENTIFIED_BY).into_iter().flat_map(|it| it.split(',')).map(str::to_owned);
    match call.argument(ONCE_WITHIN).and_then(|it| it.parse().ok()) {
        Some(within_seconds) => RepeatRule::Once { within_seconds, identified_by: names.collect() },
        None if call.argument(REPEATABLE).is_some() => RepeatRule::Repeatable,
        None => RepeatRule::Unstated,
    }
}

fn repeat_arguments(rule: &RepeatRule, is_again: bool) -> Vec<CallArgument> {
    let argument = |name, value: &str| CallArgument { name: Text::lossy(name), value: Text::lossy(value) };
    let mut embedded = Vec::from_iter(is_again.then(|| argument(AGAIN, "true")));
    match rule {
        RepeatRule::Unstated => {}
        RepeatRule::Repeatable => embedded.push(argument(REPEATABLE, "true")),
        RepeatRule::Once { within_seconds, identified_by } => {
            embedded.extend((!identified_by.is_empty()).then(|| argument(IDENTIFIED_BY, &identified_by.join(","))));
            embedded.push(argument(ONCE_WITHIN, &within_seconds.to_string()));
        }
    }
    embedded
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::testing::{decoded, lists_of};
    use super::*;

    fn call(arguments: &[&str]) -> records::GuardedCall {
        let pairs = arguments.iter().map(|it| it.split_once('=').unwrap());
        decoded(&GuardedCall {
            action: "refund".parse().unwrap(),
            definition_digest: Digest::ZERO,
            arguments: pairs
                .map(|(name, value)| CallArgument { name: Text::lossy(name), value: Text::lossy(value) })
                .collect(),
            inputs: Vec::new(),
        })
    }

    #[test]
    fn lifts_the_rule_out_of_the_arguments() {
        let once = call(&["!again=true", "!identified-by=a,b", "!once-within=60", "a=1", "b=2"]);
        let rule = RepeatRule::Once { within_seconds: 60, identified_by: vec!["a".to_owned(), "b".to_owned()] };
        assert_eq!((&once.repeat_rule, once.is_again, once.arguments.len()), (&rule, true, 2));
        assert!(once.is_valid());
        assert_eq!(call(&["!repeatable=true"]).repeat_rule, RepeatRule::Repeatable);
    }

    #[test]
    fn marks_in_another_place_or_spelling_leave_an_invalid_call() {
        for arguments in [
            &["!again=false"][..],
            &["!approved=true"],
            &["!identified-by=a", "a=1"],
            &["!identified-by=", "!once-within=60"],
            &["!once-within=060"],
            &["!once-within=18446744073709551615"],
            &["!once-within=60", "!repeatable=true"],
            &["!once-within=60", "!again=true"],
            &["a=1", "!repeatable=true"],
        ] {
            assert!(!call(arguments).is_valid(), "{arguments:?}");
        }
    }

    proptest! {
        #[test]
        fn any_arguments_keep_their_bytes(arguments in lists_of(vec![
            "a=1", "!again=true", "!again=1", "!identified-by=a,", "!once-within=6", "!once-within=06", "!repeatable=true",
        ])) {
            let call = call(&arguments);
            prop_assert_eq!(call.arguments.len() + repeat_arguments(&call.repeat_rule, call.is_again).len(), arguments.len());
        }
    }
}
