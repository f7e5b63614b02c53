//! Indexes the leaves of a journal for the checks of `redlatch chaos`: the steps of each landing, the landing requests,
//! and the latches.
//!
//! Guarded calls and promotions are indexed like landings, with their resource as the branch.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_promises::acts::ActTracker;
use redlatch_promises::facts::{Fact, Step, fact_of_event};
use redlatch_promises::steps::IntentStep;
use redlatch_types::event::Event;
use redlatch_types::records::{OutcomeKind, QueueChange, QueueEvent, RedScope, RequestEnd};
use redlatch_types::{Digest, IntentDigest, TransactionId};

use crate::chaos::effects::CALL_ID;
use crate::chaos::record::{Gap, ObservedMove, RunRecord};

/// An index of the leaves from some position on. If that position is not 0, the index leaves out the steps of intents
/// that were frozen before it, because the first steps of these intents are unknown.
#[derive(Default)]
pub(in crate::chaos) struct JournalIndex<'a> {
    pub(super) events: BTreeMap<u64, &'a Event>,
    pub(super) facts: BTreeMap<u64, Fact>,
    pub(super) steps: BTreeMap<u64, IntentStep>,
    pub(super) acts: ActTracker,
    pub(super) landings: BTreeMap<IntentDigest, IndexedLanding>,
    pub(super) requests: BTreeMap<Digest, IndexedRequest>,
    /// By position: the scopes that a latch stops.
    pub(super) latches: BTreeMap<u64, BTreeSet<RedScope>>,
    /// For each pair of branch and commit: the position of the last claimed COMMIT, or rollback order, that allows the
    /// branch to be at that commit.
    allowed: BTreeMap<(String, String), u64>,
    /// The intents that were frozen within the indexed leaves.
    intents: BTreeSet<IntentDigest>,
    transactions: BTreeMap<TransactionId, IntentDigest>,
}

/// A landing, with the positions of its steps. For a call or a promotion, `new` is not a commit, but the line that
/// its program appends to a file when it starts.
#[derive(Default)]
pub(super) struct IndexedLanding {
    branch: String,
    old: String,
    new: String,
    /// The scopes that cover it.
    pub(super) scopes: BTreeSet<RedScope>,
    authorized: Option<u64>,
    prepared: Option<u64>,
    pub(super) committed: Option<u64>,
    pub(super) claimed: Option<u64>,
    withdrawn: Option<u64>,
    request: Option<Digest>,
}

/// A landing request, with the positions of its leaves.
#[derive(Default)]
pub(super) struct IndexedRequest {
    pub(super) submitted: u64,
    /// The positions at which its intents were claimed. A claim is left out if its effect has failed and the request
    /// has stayed open, because the request may then be claimed again.
    pub(super) claims: Vec<u64>,
    /// The position and cause of each end. A correct journal ends a request only once.
    pub(super) ends: Vec<(u64, RequestEnd)>,
}

pub(in crate::chaos) struct RaceResult {
    /// The gap in which the latch came. `None` if the ref may already have moved before the latch.
    pub(in crate::chaos) hit_gap: Option<Gap>,
    pub(in crate::chaos) has_moved: bool,
}

impl<'a> JournalIndex<'a> {
    /// Indexes the longest of the journals that the nodes had at the end of the run.
    pub(in crate::chaos) fn at_the_end(record: &'a RunRecord) -> JournalIndex<'a> {
        let longest = record.journals.values().max_by_key(|it| it.len());
        JournalIndex::of(longest.into_iter().flatten())
    }

    /// Indexes the leaves that the observer has seen so far.
    pub(in crate::chaos) fn so_far(record: &'a RunRecord) -> JournalIndex<'a> {
        JournalIndex::of(record.leaves.iter().map(|(position, leaf)| (position, &leaf.event)))
    }

    fn of(events: impl Iterator<Item = (&'a u64, &'a Event)>) -> JournalIndex<'a> {
        let mut journal = JournalIndex::default();
        events.for_each(|(position, event)| journal.add(*position, event));
        journal
    }

    fn add(&mut self, position: u64, event: &'a Event) {
        self.events.insert(position, event);
        let fact = fact_of_event(event);
        if let Event::Frozen { digest: intent, .. } = event {
            self.intents.insert(*intent);
        }
        let step = IntentStep::of(event, &self.transactions);
        // The outer `Option` says whether the event is a step of an intent. The inner one has that intent, if it is
        // known.
        let intent = match &fact {
            Fact::Activated(transaction) => Some(self.transactions.get(transaction).copied()),
            _ => step.map(|it| it.intent),
        };
        let is_of_earlier_intent = match intent {
            Some(Some(digest)) => !self.intents.contains(&digest),
            // A step whose intent is unknown.
            Some(None) => true,
            None => false,
        };
        let starts_at_first_leaf = self.events.contains_key(&0);
        if is_of_earlier_intent && !starts_at_first_leaf {
            return;
        }
        self.follow_landings(position, event, &fact);
        self.acts.take(position, event);
        self.steps.extend(step.map(|it| (position, it)));
        self.facts.insert(position, fact);
    }

    fn follow_landings(&mut self, position: u64, event: &Event, fact: &Fact) {
        match (event, fact) {
            (Event::Frozen { digest, intent, .. }, Fact::Frozen { scopes, .. }) => {
                let payload = &intent.payload;
                // An action that only changes the journal, such as a reset, moves nothing and is not a landing.
                let Some((old, new)) = payload.old_and_new_head() else {
                    return;
                };
                let call_id = payload.call().and_then(|it| it.call.argument(CALL_ID));
                let landing = IndexedLanding {
                    branch: payload.resource().path().to_owned(),
                    old: hex::encode(&old.0),
                    new: call_id.map_or_else(|| hex::encode(&new.0), str::to_owned),
                    scopes: scopes.clone(),
                    request: intent.request.as_ref().map(|it| it.request_id),
                    ..IndexedLanding::default()
                };
                self.landings.insert(*digest, landing);
            }
            (Event::Queue { record: event, .. }, _) => self.follow_request(position, event),
            (Event::EffectReported { transaction_id: id, outcome: OutcomeKind::Failed, .. }, _) => {
                self.forget_claim(id)
            }
            (Event::RollbackOrdered { order }, _) => {
                self.transactions.insert(order.transaction_id, order.intent_digest);
                let undone = self.landings.get(&order.intent_digest);
                self.allowed.extend(undone.map(|landing| ((landing.branch.clone(), landing.old.clone()), position)));
            }
            (_, Fact::Positive { step, intent, transaction }) => {
                self.transactions.extend(transaction.map(|it| (it, *intent)));
                if let Some(landing) = self.landings.get_mut(intent) {
                    match step {
                        Step::Authorized => landing.authorized = Some(position),
                        Step::Prepared => landing.prepared = Some(position),
                        Step::Committed => landing.committed = Some(position),
                    }
                }
            }
            (_, Fact::Claimed(transaction)) => {
                let intent = self.transactions.get(transaction);
                if let Some(landing) = intent.and_then(|it| self.landings.get_mut(it)) {
                    landing.claimed = Some(position);
                    if let Some(request) = landing.request.and_then(|it| self.requests.get_mut(&it)) {
                        request.claims.push(position);
                    }
                    let branch_and_commit = (landing.branch.clone(), landing.new.clone());
                    self.allowed.extend(landing.committed.map(|it| (branch_and_commit, it)));
                }
            }
            (_, Fact::Withdrawn { intent, .. }) => {
                self.landings.entry(*intent).and_modify(|it| it.withdrawn = Some(position));
            }
            (_, Fact::Latched { scopes, .. }) => drop(self.latches.insert(position, scopes.clone())),
            _ => {}
        }
    }

    /// Removes the claim of a failed effect from its request, if the request is still open.
    fn forget_claim(&mut self, transaction: &TransactionId) {
        if let Some(landing) = self.transactions.get(transaction).and_then(|it| self.landings.get(it))
            && let Some(request) = landing.request.and_then(|it| self.requests.get_mut(&it))
            && request.ends.is_empty()
        {
            request.claims.pop_if(|it| Some(*it) == landing.claimed);
        }
    }

    fn follow_request(&mut self, position: u64, event: &QueueEvent) {
        let request = self.requests.entry(event.request_id);
        if let QueueChange::Requested(_) = event.change {
            request.or_default().submitted = position;
        } else if let Some(end) = event.end() {
            request.and_modify(|request| request.ends.push((position, end.cause)));
        }
        for intent in &event.ended_intents {
            self.landings.entry(*intent).and_modify(|it| it.withdrawn = Some(position));
        }
    }

    pub(in crate::chaos) fn open_requests(&self) -> Vec<Digest> {
        self.requests.iter().filter(|(_, it)| it.ends.is_empty()).map(|(id, _)| *id).collect()
    }

    /// Whether a claimed COMMIT or a rollback, at this position or later, has put the branch at this commit.
    pub(super) fn allows_tip(&self, branch: &str, commit: &str, position: u64) -> bool {
        let allowed = self.allowed.get(&(branch.to_owned(), commit.to_owned()));
        allowed.is_some_and(|at| *at >= position)
    }

    /// Returns the move that a claimed landing has made, if the observer has seen one. If two landings of the same
    /// commit were claimed, the move belongs to the later landing, and the earlier landing gets `None`.
    pub(super) fn move_of<'r>(&self, record: &'r RunRecord, landing: &IndexedLanding) -> Option<&'r ObservedMove> {
        let committed = landing.committed?;
        let is_of_later_claim = |other: &IndexedLanding| {
            other.new == landing.new && other.claimed.is_some() && other.committed > Some(committed)
        };
        let mut moves = record.moves.iter();
        let moved = moves.find(|moved| moved.branch == landing.branch && moved.to == landing.new)?;
        (!self.landings.values().any(is_of_later_claim)).then_some(moved)
    }

    /// Returns the result of the race between the landing of `intent` and the latch at position `latch`. `None` if
    /// there was no race: the landing or the latch is unknown, or the landing was withdrawn before the latch.
    pub(in crate::chaos) fn race(&self, record: &RunRecord, intent: IntentDigest, latch: u64) -> Option<RaceResult> {
        let landing = self.landings.get(&intent)?;
        let is_before = |step: Option<u64>| step.is_some_and(|at| at < latch);
        if is_before(landing.withdrawn) {
            return None;
        }
        let steps = [landing.authorized, landing.prepared, landing.committed, landing.claimed];
        let steps_before_latch = steps.into_iter().take_while(|it| is_before(*it)).count();
        let gap = Gap::ALL[steps_before_latch];
        let moved = landing.claimed.and_then(|_| self.move_of(record, landing));
        let latched_at = record.leaves.get(&latch)?.at;
        let may_have_moved_first = moved.is_some_and(|it| it.after < latched_at);
        Some(RaceResult { hit_gap: (!may_have_moved_first).then_some(gap), has_moved: moved.is_some() })
    }
}
