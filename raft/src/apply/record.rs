//! Two small records in the store's key space `Meta`, which the state machine reads after a restart: the last applied
//! entry, and the leaves that the node must still fetch after installing a snapshot.

use redlatch_store::{Engine, Family, StorageFault, framed, unframed};

use crate::log::config::{LogId, StoredMembership};
use crate::log::entry::{decode_membership, encode_membership};

/// Key of [`AppliedRecord`].
pub(crate) const APPLIED_KEY: &[u8] = b"sm/applied";
/// Key of [`LeafGap`].
pub(crate) const GAP_KEY: &[u8] = b"sm/gap";

/// The last applied entry with the membership in force after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AppliedRecord {
    /// The entry.
    pub(crate) log_id: LogId,
    /// openraft's membership.
    pub(crate) membership: StoredMembership,
}

impl AppliedRecord {
    /// Encodes the entry's log id (term, index), the membership's log id (flag, term, index), and the membership.
    /// The flag is 1 if the membership has a log id.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::new();
        push_log_id(&self.log_id, &mut out);
        let membership_log_id = self.membership.log_id();
        out.push(u8::from(membership_log_id.is_some()));
        push_log_id(&membership_log_id.unwrap_or(LogId::new_term_index(0, 0)), &mut out);
        encode_membership(self.membership.membership(), &mut out);
        framed(&out)
    }

    pub(crate) fn stored<E: Engine>(engine: &E) -> Result<Option<Self>, StorageFault> {
        read(engine, APPLIED_KEY, "last applied", |mut rest| {
            let log_id = take_log_id(&mut rest)?;
            let flag = rest.split_off_first()?;
            let membership_log_id = take_log_id(&mut rest)?;
            let membership = decode_membership(rest).ok()?;
            let membership_log_id = (*flag == 1).then_some(membership_log_id);
            Some(Self { log_id, membership: StoredMembership::new(membership_log_id, membership) })
        })
    }
}

/// Leaves of `[from, to)` that a snapshot covers and this node still lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeafGap {
    /// First missing leaf.
    pub(crate) from: u64,
    /// End of the missing leaves: the size of the proven tree.
    pub(crate) to: u64,
}

impl LeafGap {
    pub(crate) fn to_bytes(self) -> Vec<u8> {
        let mut out = self.from.to_be_bytes().to_vec();
        out.extend_from_slice(&self.to.to_be_bytes());
        framed(&out)
    }

    pub(crate) fn stored<E: Engine>(engine: &E) -> Result<Option<Self>, StorageFault> {
        read(engine, GAP_KEY, "leaves to fetch", |bytes| {
            let (from, rest) = bytes.split_first_chunk::<8>()?;
            let to: [u8; 8] = rest.try_into().ok()?;
            Some(Self { from: u64::from_be_bytes(*from), to: u64::from_be_bytes(to) })
        })
    }
}

/// Reads and decodes the record under `key`. Returns `None` if there is no such record. `what` is the record's name in
/// errors.
fn read<E: Engine, T>(
    engine: &E,
    key: &[u8],
    what: &str,
    decode: impl FnOnce(&[u8]) -> Option<T>,
) -> Result<Option<T>, StorageFault> {
    let Some(stored) = engine.get(Family::Meta, key)? else {
        return Ok(None);
    };
    let bytes = unframed(what, &stored).map_err(|fault| engine.record_fault(fault))?;
    match decode(bytes) {
        Some(record) => Ok(Some(record)),
        None => Err(engine.record_fault(StorageFault::Corrupt {
            what: what.into(),
            detail: "the record does not have the expected form".into(),
        })),
    }
}

fn push_log_id(log_id: &LogId, out: &mut Vec<u8>) {
    out.extend_from_slice(&log_id.leader_id.term.to_be_bytes());
    out.extend_from_slice(&log_id.index.to_be_bytes());
}

fn take_log_id(bytes: &mut &[u8]) -> Option<LogId> {
    let (term, rest) = bytes.split_first_chunk::<8>()?;
    let (index, rest) = rest.split_first_chunk::<8>()?;
    let term = u64::from_be_bytes(*term);
    let index = u64::from_be_bytes(*index);
    *bytes = rest;
    Some(LogId::new_term_index(term, index))
}
