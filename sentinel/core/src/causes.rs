//! Decides whether a signal or an alarm needs a new RED, or whether an existing RED covers it.
//!
//! A *trip* is the demand for a stop that no intent has triggered. Its *cause* is the name of the signal or
//! alarm. This file remembers the last RED of each cause, and who reported the cause. A RED *stands* until
//! it is reset.
//!
//! ```text
//!   Trip ─▶ does a standing RED cover its scope, with the same cause or the same reporter? ── yes ─▶ that RED
//!                                                                                           └─ no ──▶ a new RED
//! ```
//!
//! Every RED raises the autonomy epoch, which voids every permission that was issued before, for
//! all subjects. So a reporter must not get a new RED for each of their signals. Otherwise they
//! could keep everyone from finishing. REDs of different reporters stay separate, because a person
//! who resets one of them has not checked the cause of the other.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};
use redlatch_types::records::RedScope;
use redlatch_types::{Name, OutboxEpoch, SubjectId};

use crate::outbox::{OutboxStatus, stops};
use crate::rules::RedCall;

/// Most causes that are remembered. Those with the oldest REDs are dropped first.
pub const CAUSES_MAX: usize = 512;

/// A stop that no intent has triggered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trip {
    /// The cause: the name of a signal or of an alarm.
    pub cause: Name,
    /// The reporter. `None` if the sentinel measured the value itself, or was shown signed heads.
    pub reporter: Option<SubjectId>,
    /// The RED to raise.
    pub call: RedCall,
}

/// The RED of a cause.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct RaisedRed {
    /// Its number in the outbox.
    #[n(0)]
    pub red: OutboxEpoch,
    /// The reporter of the cause.
    #[n(1)]
    pub reporter: Option<SubjectId>,
}

/// The last RED of each cause, as stored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct StoredCauses {
    /// The RED of each cause. Several causes may share one RED.
    #[n(0)]
    pub reds: BTreeMap<Name, RaisedRed>,
}

/// The last RED of each cause.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Causes(StoredCauses);

impl Causes {
    /// Resumes from the stored causes.
    pub fn resume(kept: StoredCauses) -> Causes {
        Causes(kept)
    }

    /// The last RED of a cause. 0 if there is none.
    pub fn last(&self, cause: &Name) -> OutboxEpoch {
        self.0.reds.get(cause).map(|it| it.red).unwrap_or_default()
    }

    /// Returns the standing RED that covers a trip, or `None` if the trip needs a new RED. A covering RED stops
    /// at least the trip's scope. It also has the same cause or the same reporter, or was triggered by an
    /// intent of that reporter.
    pub fn standing(&self, trip: &Trip, outbox_status: OutboxStatus<'_>) -> Option<OutboxEpoch> {
        let same_cause = self.0.reds.get(&trip.cause);
        let reporter = trip.reporter.as_ref();
        let has_same_reporter = |it: &&RaisedRed| reporter.is_some() && it.reporter.as_ref() == reporter;
        let same_reporter = self.0.reds.values().filter(has_same_reporter);
        let mut reds = same_cause.into_iter().chain(same_reporter).map(|it| it.red);
        reds.find(|red| stands(*red, &trip.call.scope, outbox_status))
            .or_else(|| outbox_status.red_triggered_by(reporter?, &trip.call.scope))
    }

    /// Whether a new RED for this trip must wait until the current stop on the same scope ends.
    /// Otherwise the outbox would merge both, and one reset would end both.
    pub fn has_to_wait(&self, trip: &Trip, outbox_status: OutboxStatus<'_>) -> bool {
        let mut open = outbox_status.standing.iter().filter(|it| !it.is_over);
        self.standing(trip, outbox_status).is_none() && open.any(|it| it.scope == trip.call.scope)
    }

    /// Every cause with a standing RED, and the present number of that RED. The number changes when a RED is
    /// signed again after a recovery of the journal.
    pub fn all_standing<'a>(
        &'a self,
        outbox_status: OutboxStatus<'a>,
    ) -> impl Iterator<Item = (&'a Name, OutboxEpoch)> {
        let all = self.0.reds.iter().map(|(cause, it)| (cause, it.red));
        all.filter_map(move |(cause, red)| {
            let standing = outbox_status.standing.iter().find(|it| it.is(red))?;
            Some((cause, standing.number))
        })
    }

    /// Records which RED covers a cause. That RED may be new, or may have stood already. Returns the record to store.
    pub fn raised(&mut self, cause: Name, reporter: Option<SubjectId>, red: OutboxEpoch) -> &StoredCauses {
        let reds = &mut self.0.reds;
        reds.insert(cause, RaisedRed { red, reporter });
        while reds.len() > CAUSES_MAX {
            let oldest = reds.iter().min_by_key(|(_, it)| it.red);
            let Some(oldest) = oldest.map(|(cause, _)| cause.clone()) else {
                break;
            };
            reds.remove(&oldest);
        }
        &self.0
    }
}

/// Whether this RED stands and stops at least this scope. A standing RED with number 0 matches every `red`,
/// because it replaces all REDs for which the outbox had no room.
fn stands(red: OutboxEpoch, asked: &RedScope, outbox_status: OutboxStatus<'_>) -> bool {
    const NO_ROOM: OutboxEpoch = OutboxEpoch(0);
    let mut standing = outbox_status.standing.iter();
    standing.any(|it| (it.is(red) || it.number == NO_ROOM) && stops(&it.scope, asked))
}

/// Prepares simultaneous trips, so that they raise few REDs. Trips on everything come first,
/// because their RED covers the others. Trips with the same reporter and scope will share one RED,
/// so each of them gets the verbs of all of them.
pub(crate) fn merge_trips(mut trips: Vec<Trip>) -> Vec<Trip> {
    let all = trips.clone();
    for trip in &mut trips {
        let is_one_stop = |other: &&Trip| {
            trip.reporter.is_some() && other.reporter == trip.reporter && other.call.scope == trip.call.scope
        };
        let same_stop = all.iter().filter(is_one_stop);
        let verbs: Vec<_> = same_stop.flat_map(|it| it.call.verbs.iter().copied()).collect();
        trip.call.verbs.extend(verbs);
        trip.call.verbs.sort();
        trip.call.verbs.dedup();
    }
    // `false` sorts first.
    trips.sort_by_key(|it| it.call.scope != RedScope::Everything);
    trips
}
