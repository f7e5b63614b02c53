//! An alarm to the sentinel: two signed tree heads that cannot both belong to one journal.

use minicbor::{Decode, Encode};

use crate::bytes::Bytes;
use crate::note::Note;

/// A verifier or node reports that the journal has forked: both tree heads are signed, and
/// neither extends the other. Signed with the verifier's vote key or the node's record key.
///
/// When the sentinel receives this alarm, it stops everything without further proof. The record has no time, so a
/// sender that has restarted builds the same record again from the same tree heads.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ForkReport {
    /// A signed tree head: the text of a C2SP note.
    #[n(0)]
    pub first: Bytes,
    /// The other tree head.
    #[n(1)]
    pub second: Bytes,
}

impl ForkReport {
    /// The alarm about two tree heads. The order of the arguments does not matter.
    pub fn of(one: &Note, other: &Note) -> ForkReport {
        let mut notes = [one, other].map(|note| note.to_string().into_bytes());
        notes.sort();
        let [first, second] = notes.map(Bytes);
        ForkReport { first, second }
    }
}
