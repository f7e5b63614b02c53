//! Answers of a node that do not come from the journal, as gRPC statuses.
//!
//! A refusal comes from the journal and travels inside a response. Every other failure is a status with the metadata
//! key [`OUTCOME`]. So callers never have to tell "nothing happened", "outcome unknown" and "not authorised" apart by a
//! text or a bare code. A status without that key comes from the transport and says nothing about the outcome.

use tonic::{Code, Status};

/// Metadata key of the outcome.
pub const OUTCOME: &str = "redlatch-outcome";
/// Metadata key of the leader's name.
pub const LEADER: &str = "redlatch-leader";
/// Metadata key that marks the answers of a node in quarantine.
const QUARANTINED: &str = "redlatch-quarantined";

/// Why the journal has not answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::VariantNames, strum::VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum NoAnswer {
    /// This node is not the leader. Nothing happened.
    NotLeader,
    /// There is no leader or no majority, or the node is stopping. Nothing happened.
    Unavailable,
    /// A queue is full or the command is too large. Nothing happened.
    Limit,
    /// The outcome is unknown. Ask again with the same event id.
    Indeterminate,
    /// The caller's role may not do this. Nothing happened.
    Denied,
    /// The request is malformed. Nothing happened.
    Invalid,
    /// The requested data did not exist yet when the deadline passed.
    NotYet,
    /// This node's journal does not have the requested data.
    Absent,
}

impl NoAnswer {
    /// Every kind.
    pub const ALL: [NoAnswer; 8] =
        *<NoAnswer as strum::VariantArray>::VARIANTS.as_array().expect("one for each variant");

    /// The stable word in the metadata.
    pub const fn word(self) -> &'static str {
        <NoAnswer as strum::VariantNames>::VARIANTS[self as usize]
    }

    /// The gRPC code, for callers that know only gRPC.
    pub const fn code(self) -> Code {
        match self {
            NoAnswer::NotLeader | NoAnswer::Unavailable | NoAnswer::NotYet => Code::Unavailable,
            NoAnswer::Limit => Code::ResourceExhausted,
            NoAnswer::Indeterminate => Code::Unknown,
            NoAnswer::Denied => Code::PermissionDenied,
            NoAnswer::Invalid => Code::InvalidArgument,
            NoAnswer::Absent => Code::NotFound,
        }
    }

    /// Creates the status, with a sentence for people.
    pub fn status(self, text: impl Into<String>) -> Status {
        let mut status = Status::new(self.code(), text);
        if let Ok(word) = self.word().parse() {
            status.metadata_mut().insert(OUTCOME, word);
        }
        status
    }

    /// Creates the status of [`NoAnswer::NotLeader`], which names the leader if it is known.
    pub fn not_leader(leader: Option<&str>) -> Status {
        let text = match leader {
            Some(name) => format!("this node is not the leader: ask {name}"),
            None => "this node is not the leader, and knows none".to_owned(),
        };
        let mut status = NoAnswer::NotLeader.status(text);
        if let Some(name) = leader.and_then(|name| name.parse().ok()) {
            status.metadata_mut().insert(LEADER, name);
        }
        status
    }

    /// Creates the status of a node in quarantine. Its kind is [`NoAnswer::Unavailable`].
    pub fn quarantined(text: &str) -> Status {
        let mut status = NoAnswer::Unavailable.status(text);
        if let Ok(value) = "true".parse() {
            status.metadata_mut().insert(QUARANTINED, value);
        }
        status
    }

    /// Whether a status comes from a node in quarantine.
    pub fn is_quarantined(status: &Status) -> bool {
        status.metadata().contains_key(QUARANTINED)
    }

    /// Returns the kind of a status. `None` if it does not come from a node's service.
    pub fn of(status: &Status) -> Option<NoAnswer> {
        let word = status.metadata().get(OUTCOME)?.to_str().ok()?;
        NoAnswer::ALL.into_iter().find(|kind| kind.word() == word)
    }

    /// Returns the leader that a status names.
    pub fn leader(status: &Status) -> Option<String> {
        let name = status.metadata().get(LEADER)?.to_str().ok()?;
        Some(name.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_on_the_wire_are_stable() {
        let words = ["not_leader", "unavailable", "limit", "indeterminate", "denied", "invalid", "not_yet", "absent"];
        assert_eq!(NoAnswer::ALL.map(NoAnswer::word), words);
    }

    #[test]
    fn reads_every_kind_back_from_its_status() {
        for kind in NoAnswer::ALL {
            assert_eq!(NoAnswer::of(&kind.status("text")), Some(kind));
        }
        assert_eq!(NoAnswer::of(&Status::unavailable("transport error")), None);
    }

    #[test]
    fn the_leader_is_named_where_known() {
        let named = NoAnswer::not_leader(Some("n2"));
        assert_eq!(NoAnswer::leader(&named).as_deref(), Some("n2"));
        assert_eq!(NoAnswer::leader(&NoAnswer::not_leader(None)), None);
        assert_eq!(NoAnswer::of(&named), Some(NoAnswer::NotLeader));
    }
}
