//! A roster stores the root's statement about replaced parties behind the actuator's added policies.

use minicbor::{Decode, Encode};

use super::HasStoredForm;
use crate::bytes::{Digest, PublicKey};
use crate::codec::Canonical;
use crate::ids::Name;
use crate::records::{self, Replacement};

/// Separates the policies from the statement. No policy has this digest.
const START: Digest = Digest(*b"redlatch replacement statement 1");
/// Ends the encoded statement. Zeros fill the rest of the last piece.
const END: u8 = 0x80;

/// The sentinel or the actuator. The safety kernel pins the keys and builds of both.
#[derive(Encode, Decode)]
#[cbor(map)]
pub(super) struct PinnedParty {
    /// Name in certificates.
    #[n(0)]
    name: Name,
    /// The party's signing key.
    #[n(1)]
    key: PublicKey,
    /// Digest of the list of builds that the party may run.
    #[n(2)]
    builds_digest: Digest,
    /// Digest of the party's policy.
    #[n(3)]
    policy_digest: Digest,
    /// Digests of further lists of builds, which acts of the root have added.
    #[n(4)]
    #[cbor(skip_if = "Vec::is_empty")]
    added_builds: Vec<Digest>,
    /// Digests of further policies, which acts of the root have added. The actuator's list can end with the root's
    /// statement about replaced parties: first the 32 bytes `redlatch replacement statement 1`, and then an encoded
    /// `Replacement` with the byte 0x80 behind it, in pieces of 32 bytes. Zeros fill the last piece.
    #[n(5)]
    #[cbor(skip_if = "Vec::is_empty")]
    added_policies: Vec<Digest>,
}

/// Holds a [`Replacement`], or nothing. It keeps the stored pieces, because a signed roster may pad them in any way.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct ReplacementStatement(Vec<Digest>);

impl ReplacementStatement {
    /// Holds this statement.
    pub fn new(replacement: &Replacement) -> ReplacementStatement {
        let mut bytes = replacement.to_canonical();
        bytes.push(END);
        let mut pieces = vec![START];
        for chunk in bytes.chunks(START.0.len()) {
            let mut piece = Digest::ZERO;
            piece.0[..chunk.len()].copy_from_slice(chunk);
            pieces.push(piece);
        }
        ReplacementStatement(pieces)
    }

    /// The statement. `None` if there is no readable one.
    pub fn read(&self) -> Option<Replacement> {
        let bytes: Vec<u8> = self.0.get(1..)?.iter().flat_map(|it| it.0).collect();
        let end = bytes.iter().rposition(|it| *it == END)?;
        Replacement::from_canonical(&bytes[..end]).ok()
    }

    /// Whether nothing is stored, not even an unreadable statement.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl HasStoredForm for records::PinnedParty {
    type Form = PinnedParty;

    fn from_stored(form: PinnedParty) -> Self {
        let PinnedParty { name, key, builds_digest, policy_digest, added_builds, mut added_policies } = form;
        let start = added_policies.iter().position(|it| *it == START).unwrap_or(added_policies.len());
        let replacement = ReplacementStatement(added_policies.split_off(start));
        Self { name, key, builds_digest, policy_digest, added_builds, added_policies, replacement }
    }

    fn to_stored(&self) -> PinnedParty {
        let Self { name, key, builds_digest, policy_digest, added_builds, mut added_policies, replacement } =
            self.clone();
        added_policies.extend(replacement.0);
        PinnedParty { name, key, builds_digest, policy_digest, added_builds, added_policies }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::testing::{decoded, lists_of};
    use super::*;
    use crate::RosterEpoch;
    use crate::records::JournalTreeHead;

    fn party(added_policies: Vec<Digest>) -> records::PinnedParty {
        let plain =
            records::PinnedParty::new("actuator".parse().unwrap(), PublicKey([1; 32]), Digest::ZERO, Digest::ZERO);
        decoded(&PinnedParty { added_policies, ..plain.to_stored() })
    }

    #[test]
    fn lifts_the_statement_out_of_the_policies_with_any_padding() {
        let replacement = Replacement {
            roster_epoch: RosterEpoch(2),
            kept: JournalTreeHead { size: 9, root: Digest([END; 32]) },
            parties: Vec::new(),
            sentinel: None,
            actuator: None,
        };
        let policy = Digest::of(b"policy");
        for padding in [vec![], vec![Digest::ZERO]] {
            let party = party([vec![policy], ReplacementStatement::new(&replacement).0, padding].concat());
            assert_eq!((party.added_policies, party.replacement.read()), (vec![policy], Some(replacement.clone())));
        }
    }

    proptest! {
        #[test]
        fn any_policies_keep_their_bytes(digests in lists_of(vec![START, Digest::ZERO, Digest([END; 32])])) {
            prop_assert!(!party(digests).added_policies.contains(&START));
        }
    }
}
