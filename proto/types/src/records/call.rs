//! Guarded calls: an agent asks an effector to run one of its actions, with exactly these arguments and files.

use minicbor::{Decode, Encode};

use super::action::{ActionPayload, ExternalResource, SwapPayload};
use super::admission::AddedRepository;
use super::base::Text;
use super::governance::Constitution;
use super::repeats::RepeatRule;
use crate::bytes::{Bytes, Digest};
use crate::codec::Canonical;
use crate::ids::Name;
use crate::limits::CALL_PARAMETERS_MAX;

/// The prefix of a realm's URL if an effector, and not a git gate, guards the realm. The effector's `host:port`
/// follows.
pub const EFFECTOR_SCHEME: &str = "effector://";

/// The prefix of the path of every resource that a call changes.
pub const CALLS: &str = "calls/";

/// One call of an effector's action.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct GuardedCall {
    /// The action's name at the effector.
    pub action: Name,
    /// Digest of the action's definition.
    pub definition_digest: Digest,
    /// The arguments, ascending by name.
    pub arguments: Vec<CallArgument>,
    /// The input files, ascending by name.
    pub inputs: Vec<CallInput>,
    /// A copy of the definition's rule about repeats. Only the effector can compare it with the definition.
    pub repeat_rule: RepeatRule,
    /// Whether the proposer asks for a second run.
    pub is_again: bool,
}

/// An argument of a call. The journal keeps it for ever.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CallArgument {
    /// Its name in the definition.
    #[n(0)]
    pub name: Text,
    /// Its value.
    #[n(1)]
    pub value: Text,
}

/// An input file of a call. Only the effector has its content.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CallInput {
    /// Its name in the definition.
    #[n(0)]
    pub name: Text,
    /// SHA-256 of its content.
    #[n(1)]
    pub digest: Digest,
    /// Its size.
    #[n(2)]
    pub bytes: u64,
}

/// Payload of a call, in the class `external_effect`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CallPayload {
    /// The resource. Its new head is the digest of its old head and the call.
    #[n(0)]
    pub swap: SwapPayload,
    /// The call.
    #[n(1)]
    pub call: GuardedCall,
}

/// The result of the program that a call has run.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CallExit {
    /// Its exit code. `None` if a signal ended the program, or if the call ran a tool of an MCP server.
    #[n(0)]
    pub exit_code: Option<u64>,
    /// SHA-256 of its output, as the proposer gets it.
    #[n(1)]
    pub output_digest: Digest,
}

/// Whether an argument or input may have this name.
pub fn is_parameter_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
    name.starts_with(|it: char| it.is_ascii_alphabetic()) && name.len() <= 64 && name.bytes().all(is_allowed)
}

impl GuardedCall {
    /// A first call that states no rule about repeats.
    pub fn new(
        action: Name,
        definition_digest: Digest,
        arguments: Vec<CallArgument>,
        inputs: Vec<CallInput>,
    ) -> GuardedCall {
        GuardedCall { action, definition_digest, arguments, inputs, repeat_rule: RepeatRule::Unstated, is_again: false }
    }

    /// Whether the arguments and the inputs have valid names, in strictly ascending order, and the rule about repeats
    /// is valid.
    pub fn is_valid(&self) -> bool {
        let are_valid = |names: Vec<&str>| {
            names.len() <= CALL_PARAMETERS_MAX
                && names.is_sorted_by(|a, b| a < b)
                && names.into_iter().all(is_parameter_name)
        };
        self.repeat_rule.fits(self)
            && are_valid(self.arguments.iter().map(|it| it.name.as_str()).collect())
            && are_valid(self.inputs.iter().map(|it| it.name.as_str()).collect())
    }

    /// The value of an argument.
    pub fn argument(&self, name: &str) -> Option<&str> {
        let found = self.arguments.iter().find(|it| it.name.as_str() == name);
        found.map(|it| it.value.as_str())
    }

    /// The head that a resource has after this call, if its head was `old` before.
    fn head_after(&self, old: &Bytes) -> Bytes {
        let parts: [&[u8]; 3] = [b"redlatch/v1/call-head\0", &old.to_canonical(), &self.to_canonical()];
        Bytes(Digest::of_parts(&parts).0.to_vec())
    }
}

impl CallPayload {
    /// Builds the payload of `call` on a resource whose present head is `old`.
    pub fn new(resource: ExternalResource, old: Bytes, call: GuardedCall) -> CallPayload {
        let new = call.head_after(&old);
        CallPayload { swap: SwapPayload { resource, old, new }, call }
    }

    /// Whether the payload is well-formed. The resource's path must begin with `calls/`, the new head must follow from
    /// the call, and the call must be valid.
    pub fn is_valid(&self) -> bool {
        self.swap.resource.path.as_str().starts_with(CALLS)
            && self.swap.new == self.call.head_after(&self.swap.old)
            && self.call.is_valid()
    }
}

impl ActionPayload {
    /// The payload of a call, if the action is one.
    pub fn call(&self) -> Option<&CallPayload> {
        let ActionPayload::Call(call) = self else {
            return None;
        };
        Some(call)
    }
}

impl Constitution {
    /// Whether the constitution reserves this external effect for persons, so that they decide it whatever a grant
    /// says.
    /// A landing is never reserved: named checks and protected refs govern it instead.
    pub fn reserves(&self, payload: &ActionPayload) -> bool {
        let mut reserved = self.reserved_resources.iter();
        payload.class().is_external()
            && payload.land().is_none()
            && reserved.any(|it| payload.resource().covered_by(it))
    }
}

impl AddedRepository {
    /// `host:port` of the effector, if this record describes an effector's realm and not a git repository.
    pub fn effector_address(&self) -> Option<&str> {
        self.url.as_str().strip_prefix(EFFECTOR_SCHEME)
    }
}
