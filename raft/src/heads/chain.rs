//! The chain of rosters on this node's disk. It proves the roster in force to a reader that knows
//! only an earlier one. A *link* of the chain is a receipt: it proves that a majority of one roster
//! signed the change to the next.
//!
//! | family | key | value, framed | written |
//! |---|---|---|---|
//! | `Meta` | `chain/pending/` epoch u64 | position u64, size u64, previous roster | with the entry |
//! | `Meta` | `chain/link/` epoch u64 | receipt of the change, signed by the previous roster | synced, once proven |
//!
//! A change is pending until a majority of the previous roster has
//! signed a tree head that covers its leaf. `redlatch_types::chain` verifies the links.
//!
//! A recovery is an act of the root that begins a new history. A reader can verify its link from any earlier roster.
//! So the links before a recovery may be missing, and its roster epoch is much higher than theirs.

use redlatch_journal::EntryResults;
use redlatch_store::{Engine, Family, StorageFault, WriteBatch, framed, unframed};
use redlatch_types::chain::TrustedRoster;
use redlatch_types::checkpoint::Origin;
use redlatch_types::event::Event;
use redlatch_types::note::KeyError;
use redlatch_types::policy::RequiredSigners;
use redlatch_types::receipt::{Receipt, verify_for};
use redlatch_types::records::Roster;
use redlatch_types::{Canonical, RosterEpoch};

use crate::heads::{PendingRosterChange, TreeHeadKeys};

// Each `_END` is the first key after its prefix: `0` follows `/` in ASCII.
const PENDING_PREFIX: &[u8] = b"chain/pending/";
const PENDING_END: &[u8] = b"chain/pending0";
const LINK_PREFIX: &[u8] = b"chain/link/";
const LINK_END: &[u8] = b"chain/link0";

/// Most links that are read. No organism changes its roster that often.
const LINKS_MAX: usize = 65_536;

/// The roster that an event puts into force.
pub(crate) fn roster_of(event: &Event) -> Option<&Roster> {
    match event {
        Event::RosterChanged { roster } | Event::NodeRejoined { roster, .. } => Some(roster),
        Event::RootActed { act, .. } => Some(&act.roster),
        _ => None,
    }
}

/// A change of the roster in an entry that was just applied.
pub(crate) struct AppliedRosterChange {
    pub(crate) pending: PendingRosterChange,
    /// The roster whose nodes must sign the change.
    signing_roster: Roster,
}

/// Returns the changes of the roster in an applied entry. `before` is the roster in force before the entry.
///
/// # Errors
/// [`KeyError`] if a signing roster holds a key that cannot verify.
pub(crate) fn changes_in(
    applied: &EntryResults,
    before: &Roster,
    origin: Origin,
) -> Result<Vec<AppliedRosterChange>, KeyError> {
    let mut changes = Vec::new();
    let mut before = before;
    let size = applied.first_leaf + applied.leaves.len() as u64;
    for (position, event) in (applied.first_leaf..).zip(applied.events()) {
        if let Some(after) = roster_of(event) {
            // The offline root key has signed this change. So the signatures of the new roster
            // suffice, and the previous nodes may all be gone.
            let is_root_act = matches!(event, Event::RootActed { .. });
            let signing_roster = if is_root_act { after } else { before };
            let pending = PendingRosterChange {
                epoch: after.roster_epoch,
                position,
                size,
                previous_keys: TreeHeadKeys::new(origin, signing_roster)?,
            };
            changes.push(AppliedRosterChange { pending, signing_roster: signing_roster.clone() });
            before = after;
        }
    }
    Ok(changes)
}

/// Verifies `link` from `trust`, and returns the roster that the link leads to. `None` if the link is invalid.
///
/// After a recovery, trust starts with the roster that the recovery has put into force. So the link of that recovery is
/// accepted too, and leads to the same roster.
pub(crate) fn follow(
    trust: &TrustedRoster,
    link: &Receipt,
    required_signers: RequiredSigners,
) -> Option<TrustedRoster> {
    let event = Event::from_canonical(&link.leaf).ok()?;
    if event.recovery().is_some() && roster_of(&event) == Some(trust.roster()) {
        verify_for(link, trust.policy(), required_signers).ok()?;
        return Some(trust.clone());
    }
    trust.follow(link, required_signers).ok()
}

/// The links of a peer that continue from `trust`, each with the roster epoch that it leads to.
/// Links that lead to a later epoch than `applied` are left out.
pub(crate) fn links_after(
    mut trust: TrustedRoster,
    applied: RosterEpoch,
    links: Vec<Receipt>,
) -> Vec<(RosterEpoch, Receipt)> {
    let mut continuing = Vec::new();
    for link in links {
        let Some(next) = follow(&trust, &link, RequiredSigners::Nodes) else {
            continue;
        };
        let epoch = next.roster().roster_epoch;
        if epoch > applied {
            break;
        }
        trust = next;
        continuing.push((epoch, link));
    }
    continuing
}

fn key(prefix: &[u8], epoch: RosterEpoch) -> Vec<u8> {
    [prefix, &epoch.0.to_be_bytes()].concat()
}

/// Stores a change that waits for its proof.
pub(crate) fn put_pending(batch: &mut WriteBatch, change: &AppliedRosterChange) {
    let mut value = change.pending.position.to_be_bytes().to_vec();
    value.extend_from_slice(&change.pending.size.to_be_bytes());
    value.extend_from_slice(&change.signing_roster.to_canonical());
    batch.put(Family::Meta, key(PENDING_PREFIX, change.pending.epoch), framed(&value));
}

/// Stores the proof of a change, which is then no longer pending.
pub(crate) fn put_link(batch: &mut WriteBatch, epoch: RosterEpoch, link: &Receipt) {
    let value = link.to_string();
    batch.put(Family::Meta, key(LINK_PREFIX, epoch), framed(value.as_bytes()));
    batch.delete(Family::Meta, key(PENDING_PREFIX, epoch));
}

/// The changes that wait for their proof, in order.
///
/// # Errors
/// Any fault of the store. `Corrupt` if a record is damaged.
pub(crate) fn pending<E: Engine>(engine: &E, origin: Origin) -> Result<Vec<PendingRosterChange>, StorageFault> {
    let rows = engine.scan(Family::Meta, PENDING_PREFIX, PENDING_END, LINKS_MAX)?;
    let read = |(key, value): &(Vec<u8>, Vec<u8>)| {
        let what = "pending roster step";
        let bytes = unframed(what, value)?;
        let change = (|| {
            let epoch = key.strip_prefix(PENDING_PREFIX)?.try_into().ok()?;
            let (position, rest) = bytes.split_first_chunk::<8>()?;
            let (size, rest) = rest.split_first_chunk::<8>()?;
            let before = Roster::from_canonical(rest).ok()?;
            Some(PendingRosterChange {
                epoch: RosterEpoch(u64::from_be_bytes(epoch)),
                position: u64::from_be_bytes(*position),
                size: u64::from_be_bytes(*size),
                previous_keys: TreeHeadKeys::new(origin, &before).ok()?,
            })
        })();
        change.ok_or_else(|| malformed(what))
    };
    let changes: Result<Vec<_>, _> = rows.iter().map(read).collect();
    changes.map_err(|fault| engine.record_fault(fault))
}

/// Returns the stored links, in order. If a link is missing, the following links prove nothing. They are left out, up
/// to the next act that begins a history.
///
/// # Errors
/// Any fault of the store. `Corrupt` if a record is damaged.
pub(crate) fn links<E: Engine>(engine: &E) -> Result<Vec<Receipt>, StorageFault> {
    links_from(engine, RosterEpoch(0))
}

/// Like [`links`], without those that lead to a roster before `first`.
pub(crate) fn links_from<E: Engine>(engine: &E, first: RosterEpoch) -> Result<Vec<Receipt>, StorageFault> {
    let rows = engine.scan(Family::Meta, LINK_PREFIX, LINK_END, LINKS_MAX)?;
    let mut links = Vec::with_capacity(rows.len());
    // The genesis has roster 1, so the first link leads to roster 2.
    let mut expected_epoch = RosterEpoch(2);
    for (key, value) in &rows {
        let what = "roster link";
        let epoch = key.strip_prefix(LINK_PREFIX).and_then(|it| it.try_into().ok());
        let epoch = epoch.map(|bytes| RosterEpoch(u64::from_be_bytes(bytes)));
        let link = unframed(what, value)
            .and_then(|bytes| Receipt::parse(bytes).map_err(|_| malformed(what)))
            .map_err(|fault| engine.record_fault(fault))?;
        if let Some(epoch) = epoch.filter(|epoch| *epoch == expected_epoch || begins_history(&link)) {
            expected_epoch = epoch.next();
            if epoch >= first {
                links.push(link);
            }
        }
    }
    Ok(links)
}

fn begins_history(link: &Receipt) -> bool {
    Event::from_canonical(&link.leaf).is_ok_and(|event| event.recovery().is_some())
}

fn malformed(what: &str) -> StorageFault {
    StorageFault::Corrupt { what: what.into(), detail: "the record does not have the expected form".into() }
}
