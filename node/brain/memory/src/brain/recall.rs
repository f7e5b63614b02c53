//! Decides which records (notes, locks, reports and so on) a caller sees, and which state each record is in. The
//! `recall` request lists records directly, and the other requests read them through `Memory`.
//!
//! Records never change. A later record, the *successor*, refers to an earlier one in its field `of`. An *audit* is a
//! promotion, which shares a note with all repositories, or a rejection, which withdraws or refuses that. A *foreign*
//! note is one that another repository has shared. A *perspective* is a saved query, a *trail* records the steps of a
//! search, and the *soul* chooses the handover document. An *anchor* is a place in the code that a record is about.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use redlatch_base::short_id::{LookupError, ShortId};
use redlatch_brain_graph::{IngestPlan, View, ingest};
use redlatch_brain_model::record::{RecordKind, Query, Recall, Record, RecordState};
use redlatch_brain_model::{BrainAnswer, Context, Impact, Limit, LimitKind, North, Seek, Confidence};

use super::{Brain, Call};
use crate::entry::{Body, Entry};
use crate::error::Error;
use crate::pin::{Found, Pin};

/// The most records in one answer.
const LISTED_MAX: usize = 100;

/// The records as they are when one request is answered, with indexes over them.
pub(super) struct Memory<'a> {
    call: Call<'a>,
    /// The records whose anchors are served, oldest first. Other missions' records are among them.
    entries: Vec<Arc<Entry>>,
    /// Maps the id of a record to the later record that replaces, continues or settles it.
    successors: BTreeMap<String, Arc<Entry>>,
    /// Maps the id of a note to its latest promotion or rejection.
    audits: BTreeMap<String, Arc<Entry>>,
    /// The ids of the shared notes of other repositories.
    foreign: BTreeSet<String>,
}

/// The remark that an answer leaves out `count` records, or `None` if `count` is 0.
pub(super) fn truncated(count: usize, advice: &str) -> Option<Limit> {
    let text = format!("records that are not listed: {count}; {advice}");
    (count > 0).then_some(Limit { kind: LimitKind::Truncated, text })
}

impl<'a> Call<'a> {
    /// Whether a record applies to the caller. Locks apply to everyone, and so do records written outside a mission.
    /// Any other record applies only inside its own mission.
    pub(super) fn reaches(&self, body: &Body) -> bool {
        body.kind == RecordKind::Lock || body.mission.is_none() || body.mission.as_ref() == self.mission_id()
    }

    /// Whether all files and folders that the record refers to are within the served paths.
    pub(super) fn is_served(&self, body: &Body) -> bool {
        body.pins.iter().all(|it| self.brain.paths.permits(&it.anchor.path))
            && body.paths.iter().all(|it| self.brain.serves(it))
    }

    /// Turns the *carry-forward* of ended missions, the texts that were approved for later missions, into notes.
    fn carry_forward(&self) -> Vec<Arc<Entry>> {
        let mut notes = Vec::new();
        for mission in &self.brain.organism.missions {
            let Some(time_ms) = mission.ended_at else {
                continue;
            };
            let note = |text: &String| Body {
                author: format!("mission {}", mission.id),
                time_ms,
                text: text.clone(),
                ..Body::default()
            };
            notes.extend(mission.carry_forward.iter().map(|it| Arc::new(Entry::unsigned(note(it)))));
        }
        notes
    }

    /// Loads this repository's records, the shared notes and the carry-forward. Leaves out the records about files that
    /// are not served, and the replies to those records.
    pub(super) fn memory(&self) -> Result<Memory<'a>, Error> {
        let Brain { store, shared, .. } = self.brain;
        let own_entries = store.entries()?;
        // In a clone, both are the same store.
        let shared = if std::ptr::eq(store, shared) { own_entries.clone() } else { shared.entries()? };
        let mut memory = Memory {
            call: *self,
            entries: self.carry_forward(),
            successors: BTreeMap::new(),
            audits: BTreeMap::new(),
            foreign: BTreeSet::new(),
        };
        let mut hidden = BTreeSet::new();
        for entry in own_entries.iter().filter(|it| !it.body.is_audit()) {
            let body = &entry.body;
            if let Some(of) = body.of.as_ref()
                && self.reaches(body)
            {
                memory.successors.insert(of.clone(), entry.clone());
            }
            let is_reply_to_hidden = body.kind == RecordKind::Reply && body.of.as_ref().is_some_and(|it| hidden.contains(it));
            if self.is_served(body) && !is_reply_to_hidden {
                memory.entries.push(entry.clone());
            } else {
                hidden.insert(entry.id.clone());
            }
        }
        shared.iter().for_each(|it| memory.add_audit(it));
        memory.entries.sort_by_key(|it| it.body.time_ms);
        Ok(memory)
    }

    /// Shows the requested record with its history, or lists the latest records if the request has no id.
    pub(super) fn recall(&self, request: &Recall) -> Result<BrainAnswer, Error> {
        let memory = self.memory()?;
        // Here a maintainer may also read the records of other missions. Queries such as `seek` never show those.
        let is_visible = |it: &&Arc<Entry>| self.reaches(&it.body) || self.is_maintainer();
        let mut answer = self.brain.view.answer(Confidence::Verify, "records are claims of their authors");
        let listed: Vec<&Arc<Entry>> = match &request.id {
            Some(id) => {
                let entry = memory.find(id, is_visible)?;
                // For a perspective, the answer also has the result of the saved query.
                if let Some((query, commit)) = &entry.body.query {
                    answer = self.open(&entry.body, *query, commit)?;
                }
                memory.history(entry).into_iter().filter(is_visible).collect()
            }
            None => {
                let is_listed = |it: &&Arc<Entry>| match request.kind {
                    Some(kind) => it.body.kind == kind && (request.all || memory.is_current(it)),
                    None => request.all || (memory.is_current(it) && it.body.kind != RecordKind::Reply),
                };
                memory.entries.iter().filter(is_visible).filter(is_listed).collect()
            }
        };
        let (older, latest) = listed.split_at(listed.len().saturating_sub(LISTED_MAX));
        answer.records = latest.iter().map(|it| memory.show(it)).collect::<Result<_, _>>()?;
        answer.limits.extend(truncated(older.len(), "name a kind, or find notes with seek"));
        if listed.is_empty() {
            answer.verdict = Confidence::Abstain;
            answer.reason = "there is no such record".to_owned();
        }
        Ok(answer)
    }

    /// Runs the query of a perspective at its commit, within the paths that are served now.
    pub(super) fn open(&self, body: &Body, query: Query, commit: &str) -> Result<BrainAnswer, Error> {
        let mut view = self.brain.view;
        let rebuilt_snapshot;
        if commit != view.snapshot.commit().to_string() {
            let plan = IngestPlan {
                commit: view.repository.resolve(commit)?,
                paths: self.brain.paths,
                previous: Some(view.snapshot),
                extractor: view.extractor,
                progress: &|_| ControlFlow::Continue(()),
            };
            rebuilt_snapshot = ingest(view.repository, &plan)?.snapshot;
            // Only published snapshots get a generation number, and this one is built just for this query.
            view = View { snapshot: &rebuilt_snapshot, generation: 0, ..view };
        }
        let text = body.text.clone();
        Ok(match query {
            Query::Seek => view.seek(&Seek { words: text, limit: None }),
            Query::Impact => view.impact(&Impact { target: text, limit: None }),
            Query::Context => {
                view.context(&Context { anchors: body.pins.iter().map(Pin::spec).collect(), budget: None })
            }
            Query::North => view.north(&North { task: text }),
        }?)
    }
}

impl Memory<'_> {
    /// Adds a promotion or a rejection, unless its note is about files that are not served. The first promotion of
    /// another repository's note also adds that note. Rejections before that promotion are ignored.
    fn add_audit(&mut self, audit: &Arc<Entry>) {
        let Some(note) = &audit.note else { return };
        let brain = self.call.brain;
        let origin = &audit.body.repository;
        if origin == brain.name {
            if !self.call.is_served(&note.body) {
                return;
            }
        } else if !self.foreign.contains(&note.id) {
            let served = brain.organism.served.get(origin);
            let is_served = note.body.pins.iter().all(|pin| served.is_some_and(|it| it.permits(&pin.anchor.path)));
            if audit.body.kind != RecordKind::Promotion || !is_served {
                return;
            }
            self.foreign.insert(note.id.clone());
            self.entries.push(note.clone());
        }
        self.audits.insert(note.id.clone(), audit.clone());
        self.entries.push(audit.clone());
    }

    /// The records that apply to the caller (see `Call::reaches`), oldest first.
    pub(super) fn reached(&self) -> impl DoubleEndedIterator<Item = &Arc<Entry>> {
        self.entries.iter().filter(|it| self.call.reaches(&it.body))
    }

    /// Whether `entry` is a note of another repository, or an audit of such a note.
    pub(super) fn is_foreign(&self, entry: &Entry) -> bool {
        self.foreign.contains(&entry.note.as_deref().unwrap_or(entry).id)
    }

    /// Finds the visible record whose id starts with `id`. Fails if no record matches, or if several do.
    pub(super) fn find(&self, id: &str, is_visible: impl Fn(&&Arc<Entry>) -> bool) -> Result<&Arc<Entry>, Error> {
        let typed = id.parse::<ShortId>().map_err(|it| Error::Invalid(format!("invalid id of a record: {it}")))?;
        let matches = Vec::from_iter(self.entries.iter().filter(is_visible).filter(|it| typed.matches(&it.id)));
        let unknown = || Error::NoRecord(typed.to_string());
        match typed.select("record", matches.iter().map(|it| (&it.id, format!("by {}", it.body.author)))) {
            Ok(_) => matches.first().copied().ok_or_else(unknown),
            Err(LookupError::Unknown { .. }) => Err(unknown()),
            Err(ambiguous) => Err(Error::Invalid(ambiguous.to_string())),
        }
    }

    /// All revisions of a record, with their replies, promotions and rejections.
    fn history(&self, entry: &Arc<Entry>) -> Vec<&Arc<Entry>> {
        // Follow the `of` links in both directions, and collect every record that is connected to `entry`.
        let mut neighbours = BTreeMap::<&str, Vec<&str>>::new();
        for (id, of) in self.entries.iter().filter_map(|it| Some((&it.id, it.body.of.as_ref()?))) {
            neighbours.entry(id).or_default().push(of);
            neighbours.entry(of).or_default().push(id);
        }
        let mut ids = BTreeSet::new();
        let mut pending = vec![entry.id.as_str()];
        while let Some(id) = pending.pop() {
            ids.insert(id);
            pending.extend(neighbours.remove(id).unwrap_or_default());
        }
        self.entries.iter().filter(|it| ids.contains(it.id.as_str())).collect()
    }

    /// The state of a record before its anchors are checked. So this never returns `Stale`.
    fn standing(&self, entry: &Entry) -> RecordState {
        let body = &entry.body;
        let call = &self.call;
        let successor_kind = self.successors.get(&entry.id).map(|it| it.body.kind);
        // An audit carries the note that it is about.
        let latest_audit = self.audits.get(&entry.note.as_deref().unwrap_or(entry).id);
        let has_mission_ended = body.mission.as_ref().is_some_and(|it| !call.brain.organism.is_open(it));
        match body.kind {
            RecordKind::Report if successor_kind == Some(RecordKind::Reply) => RecordState::Settled,
            _ if successor_kind.is_some() => RecordState::Superseded,
            RecordKind::Report => RecordState::Open,
            RecordKind::Promotion | RecordKind::Rejection if latest_audit.is_some_and(|it| it.id != entry.id) => RecordState::Superseded,
            // This brain cannot check a foreign note's anchors. The note holds until it is rejected.
            RecordKind::Note if self.is_foreign(entry) => match latest_audit.map(|it| it.body.kind) {
                Some(RecordKind::Promotion) => RecordState::Unchecked,
                _ => RecordState::Superseded,
            },
            _ if has_mission_ended || body.expires_ms().is_some_and(|it| it <= call.now_ms) => RecordState::Expired,
            _ => RecordState::Fresh,
        }
    }

    pub(super) fn is_current(&self, entry: &Entry) -> bool {
        !matches!(self.standing(entry), RecordState::Superseded | RecordState::Settled | RecordState::Expired)
    }

    /// Converts a record to the form that answers show, with its anchors checked against the snapshot.
    pub(super) fn show(&self, entry: &Entry) -> Result<Record, Error> {
        let body = &entry.body;
        let mut anchors = Vec::new();
        let mut changed = Vec::new();
        for pin in &body.pins {
            // These anchors refer to another repository or to the saved query's commit, so they are not checked.
            let found = if self.is_foreign(entry) || body.kind == RecordKind::Perspective {
                Found::Fresh(pin.anchor.clone())
            } else {
                pin.find(&self.call.brain.view)?
            };
            let cause = match found {
                Found::Fresh(anchor) => {
                    anchors.push(anchor);
                    continue;
                }
                // A soul only says which document to show, so an edit of that document does not make it stale.
                Found::Changed if body.kind == RecordKind::Soul => None,
                Found::Changed => Some("has changed"),
                Found::Gone => Some("is gone"),
            };
            changed.extend(cause.map(|it| format!("{} {it} since {:.12}", pin.spec(), pin.anchor.commit)));
            anchors.push(pin.anchor.clone());
        }
        let standing = self.standing(entry);
        // A trail's successor is its next step, not a replacement. So an earlier step is still fresh or stale.
        let is_continued_trail = standing == RecordState::Superseded && body.kind == RecordKind::Trail;
        let state = if standing != RecordState::Fresh && !is_continued_trail {
            standing
        } else if changed.is_empty() {
            RecordState::Fresh
        } else {
            RecordState::Stale
        };
        // The audit tells from which repository a shared note comes.
        let is_shared = |it: &&Arc<Entry>| it.body.kind == RecordKind::Promotion || self.is_foreign(entry);
        let audit =
            if body.is_audit() { Some(entry) } else { self.audits.get(&entry.id).filter(is_shared).map(Arc::as_ref) };
        Ok(Record {
            id: entry.id.clone(),
            kind: body.kind,
            state,
            author: body.author.clone(),
            time: body.time_ms / 1_000,
            text: body.text.clone(),
            anchors,
            changed,
            paths: body.paths.clone(),
            evidence: body.evidence.clone(),
            of: body.of.clone(),
            mission: body.mission.clone(),
            origin: audit.map(|it| it.body.repository.clone()),
            expires: body.expires_ms().map(|it| it / 1_000),
        })
    }
}
