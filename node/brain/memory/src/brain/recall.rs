//! Decides which records (notes, locks, reports and so on) a caller sees, and which state each record is in. The
//! `recall` request lists records directly, and the other requests read them through `LoadedRecords`.
//!
//! Records never change. A later record replaces, continues or settles an earlier one by naming it in its field `of`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use redlatch_base::short_id::{LookupError, ShortId};
use redlatch_brain_graph::{IngestPlan, View, ingest};
use redlatch_brain_model::record::{Query, Recall, Record, RecordKind, RecordState};
use redlatch_brain_model::{BrainAnswer, Confidence, Context, Impact, Limit, LimitKind, North, Seek};

use super::{Brain, RequestHandler};
use crate::entry::{RecordBody, RecordEntry};
use crate::error::Error;
use crate::pin::{AnchorState, PinnedAnchor};

/// The most records in one answer.
const LISTED_MAX: usize = 100;

/// The records as they are when one request is answered, with indexes over them.
pub(super) struct LoadedRecords<'a> {
    handler: RequestHandler<'a>,
    /// The records whose anchors are served, oldest first. Other missions' records are among them.
    entries: Vec<Arc<RecordEntry>>,
    /// Maps the id of a record to the later record that replaces, continues or settles it.
    successors: BTreeMap<String, Arc<RecordEntry>>,
    /// Maps the id of a note to its latest promotion or rejection.
    sharing_decisions: BTreeMap<String, Arc<RecordEntry>>,
    ids_from_other_repositories: BTreeSet<String>,
}

/// The remark that an answer leaves out `count` records, or `None` if `count` is 0.
pub(super) fn truncated(count: usize, advice: &str) -> Option<Limit> {
    let text = format!("records that are not listed: {count}; {advice}");
    (count > 0).then_some(Limit { kind: LimitKind::Truncated, text })
}

impl<'a> RequestHandler<'a> {
    /// Whether a record applies to the caller. Locks apply to everyone, and so do records written outside a mission.
    /// Any other record applies only inside its own mission.
    pub(super) fn applies_to_caller(&self, body: &RecordBody) -> bool {
        body.kind == RecordKind::Lock || body.mission.is_none() || body.mission.as_ref() == self.mission_id()
    }

    /// Whether all files and folders that the record refers to are within the served paths.
    pub(super) fn is_served(&self, body: &RecordBody) -> bool {
        body.pins.iter().all(|pin| self.brain.paths.permits(&pin.anchor.path))
            && body.paths.iter().all(|it| self.brain.serves(it))
    }

    /// Turns the texts that ended missions have left for later missions into notes.
    fn notes_of_ended_missions(&self) -> Vec<Arc<RecordEntry>> {
        let mut notes = Vec::new();
        for mission in &self.brain.organism.missions {
            let Some(time_ms) = mission.ended_at else {
                continue;
            };
            let note = |text: &String| RecordBody {
                author: format!("mission {}", mission.id),
                time_ms,
                text: text.clone(),
                ..RecordBody::default()
            };
            notes.extend(mission.carry_forward.iter().map(|text| Arc::new(RecordEntry::unsigned(note(text)))));
        }
        notes
    }

    /// Loads this repository's records, the shared notes and the notes of ended missions. Leaves out the records about
    /// files that are not served, and the replies to those records.
    pub(super) fn load_records(&self) -> Result<LoadedRecords<'a>, Error> {
        let Brain { store, shared, .. } = self.brain;
        let own_entries = store.entries()?;
        // In a clone, both are the same store.
        let shared = if std::ptr::eq(store, shared) { own_entries.clone() } else { shared.entries()? };
        let mut loaded = LoadedRecords {
            handler: *self,
            entries: self.notes_of_ended_missions(),
            successors: BTreeMap::new(),
            sharing_decisions: BTreeMap::new(),
            ids_from_other_repositories: BTreeSet::new(),
        };
        let mut hidden = BTreeSet::new();
        for entry in own_entries.iter().filter(|it| !it.body.is_sharing_decision()) {
            let body = &entry.body;
            if let Some(of) = body.of.as_ref()
                && self.applies_to_caller(body)
            {
                loaded.successors.insert(of.clone(), entry.clone());
            }
            let is_reply_to_hidden =
                body.kind == RecordKind::Reply && body.of.as_ref().is_some_and(|it| hidden.contains(it));
            if self.is_served(body) && !is_reply_to_hidden {
                loaded.entries.push(entry.clone());
            } else {
                hidden.insert(entry.id.clone());
            }
        }
        shared.iter().for_each(|it| loaded.add_sharing_decision(it));
        loaded.entries.sort_by_key(|it| it.body.time_ms);
        Ok(loaded)
    }

    /// Shows the requested record with its history, or lists the latest records if the request has no id.
    pub(super) fn recall(&self, request: &Recall) -> Result<BrainAnswer, Error> {
        let loaded = self.load_records()?;
        // Here a maintainer may also read the records of other missions. Queries such as `seek` never show those.
        let is_visible = |entry: &&Arc<RecordEntry>| self.applies_to_caller(&entry.body) || self.is_maintainer();
        let mut answer = self.brain.view.answer(Confidence::Verify, "records are claims of their authors");
        let listed: Vec<&Arc<RecordEntry>> = match &request.id {
            Some(id) => {
                let entry = loaded.find(id, is_visible)?;
                // For a perspective, the answer also has the result of the saved query.
                if let Some((query, commit)) = &entry.body.query {
                    answer = self.run_saved_query(&entry.body, *query, commit)?;
                }
                loaded.history(entry).into_iter().filter(is_visible).collect()
            }
            None => {
                let is_listed = |entry: &&Arc<RecordEntry>| match request.kind {
                    Some(kind) => entry.body.kind == kind && (request.all || loaded.is_current(entry)),
                    None => request.all || (loaded.is_current(entry) && entry.body.kind != RecordKind::Reply),
                };
                loaded.entries.iter().filter(is_visible).filter(is_listed).collect()
            }
        };
        let (older, latest) = listed.split_at(listed.len().saturating_sub(LISTED_MAX));
        answer.records = latest.iter().map(|it| loaded.show(it)).collect::<Result<_, _>>()?;
        answer.limits.extend(truncated(older.len(), "name a kind, or find notes with seek"));
        if listed.is_empty() {
            answer.verdict = Confidence::Abstain;
            answer.reason = "there is no such record".to_owned();
        }
        Ok(answer)
    }

    /// Runs the query of a perspective at its commit, within the paths that are served now.
    pub(super) fn run_saved_query(&self, body: &RecordBody, query: Query, commit: &str) -> Result<BrainAnswer, Error> {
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
                view.context(&Context { anchors: body.pins.iter().map(PinnedAnchor::spec).collect(), budget: None })
            }
            Query::North => view.north(&North { task: text }),
        }?)
    }
}

impl LoadedRecords<'_> {
    /// Adds a promotion or a rejection, unless its note is about files that are not served. The first promotion of
    /// another repository's note also adds that note. Rejections before that promotion are ignored.
    fn add_sharing_decision(&mut self, decision: &Arc<RecordEntry>) {
        let Some(note) = &decision.note else { return };
        let brain = self.handler.brain;
        let origin = &decision.body.repository;
        if origin == brain.name {
            if !self.handler.is_served(&note.body) {
                return;
            }
        } else if !self.ids_from_other_repositories.contains(&note.id) {
            let served = brain.organism.served.get(origin);
            let is_served = note.body.pins.iter().all(|pin| served.is_some_and(|it| it.permits(&pin.anchor.path)));
            if decision.body.kind != RecordKind::Promotion || !is_served {
                return;
            }
            self.ids_from_other_repositories.insert(note.id.clone());
            self.entries.push(note.clone());
        }
        self.sharing_decisions.insert(note.id.clone(), decision.clone());
        self.entries.push(decision.clone());
    }

    /// The records that apply to the caller, oldest first.
    pub(super) fn applicable(&self) -> impl DoubleEndedIterator<Item = &Arc<RecordEntry>> {
        self.entries.iter().filter(|entry| self.handler.applies_to_caller(&entry.body))
    }

    /// Whether `entry` is a note of another repository, or a promotion or rejection of such a note.
    pub(super) fn is_from_other_repository(&self, entry: &RecordEntry) -> bool {
        self.ids_from_other_repositories.contains(&entry.note.as_deref().unwrap_or(entry).id)
    }

    /// Finds the visible record whose id starts with `id`. Fails if no record matches, or if several do.
    pub(super) fn find(
        &self,
        id: &str,
        is_visible: impl Fn(&&Arc<RecordEntry>) -> bool,
    ) -> Result<&Arc<RecordEntry>, Error> {
        let typed =
            id.parse::<ShortId>().map_err(|error| Error::Invalid(format!("invalid id of a record: {error}")))?;
        let matches = Vec::from_iter(self.entries.iter().filter(is_visible).filter(|it| typed.matches(&it.id)));
        let unknown = || Error::NoRecord(typed.to_string());
        match typed.select("record", matches.iter().map(|entry| (&entry.id, format!("by {}", entry.body.author)))) {
            Ok(_) => matches.first().copied().ok_or_else(unknown),
            Err(LookupError::Unknown { .. }) => Err(unknown()),
            Err(ambiguous) => Err(Error::Invalid(ambiguous.to_string())),
        }
    }

    /// All revisions of a record, with their replies, promotions and rejections.
    fn history(&self, entry: &Arc<RecordEntry>) -> Vec<&Arc<RecordEntry>> {
        // Follow the `of` links in both directions, and collect every record that is connected to `entry`.
        let mut neighbours = BTreeMap::<&str, Vec<&str>>::new();
        for (id, of) in self.entries.iter().filter_map(|entry| Some((&entry.id, entry.body.of.as_ref()?))) {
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

    /// Never returns `Stale`.
    fn state_ignoring_anchors(&self, entry: &RecordEntry) -> RecordState {
        let body = &entry.body;
        let handler = &self.handler;
        let successor_kind = self.successors.get(&entry.id).map(|it| it.body.kind);
        // A sharing decision embeds the note that it is about.
        let latest_decision = self.sharing_decisions.get(&entry.note.as_deref().unwrap_or(entry).id);
        let has_mission_ended = body.mission.as_ref().is_some_and(|mission| !handler.brain.organism.is_open(mission));
        match body.kind {
            RecordKind::Report if successor_kind == Some(RecordKind::Reply) => RecordState::Settled,
            _ if successor_kind.is_some() => RecordState::Superseded,
            RecordKind::Report => RecordState::Open,
            RecordKind::Promotion | RecordKind::Rejection if latest_decision.is_some_and(|it| it.id != entry.id) => {
                RecordState::Superseded
            }
            // This brain cannot check another repository's anchors. The note holds until it is rejected.
            RecordKind::Note if self.is_from_other_repository(entry) => match latest_decision.map(|it| it.body.kind) {
                Some(RecordKind::Promotion) => RecordState::Unchecked,
                _ => RecordState::Superseded,
            },
            _ if has_mission_ended || body.expires_ms().is_some_and(|it| it <= handler.now_ms) => RecordState::Expired,
            _ => RecordState::Fresh,
        }
    }

    pub(super) fn is_current(&self, entry: &RecordEntry) -> bool {
        !matches!(
            self.state_ignoring_anchors(entry),
            RecordState::Superseded | RecordState::Settled | RecordState::Expired
        )
    }

    /// Converts a record to the form that answers show, with its anchors checked against the snapshot.
    pub(super) fn show(&self, entry: &RecordEntry) -> Result<Record, Error> {
        let body = &entry.body;
        let mut anchors = Vec::new();
        let mut changed = Vec::new();
        for pin in &body.pins {
            // These anchors refer to another repository or to the saved query's commit, so they are not checked.
            let found = if self.is_from_other_repository(entry) || body.kind == RecordKind::Perspective {
                AnchorState::Fresh(pin.anchor.clone())
            } else {
                pin.find(&self.handler.brain.view)?
            };
            let cause = match found {
                AnchorState::Fresh(anchor) => {
                    anchors.push(anchor);
                    continue;
                }
                // This record only says which document to show, so an edit of the document does not make it stale.
                AnchorState::Changed if body.kind == RecordKind::Soul => None,
                AnchorState::Changed => Some("has changed"),
                AnchorState::Gone => Some("is gone"),
            };
            changed.extend(cause.map(|cause| format!("{} {cause} since {:.12}", pin.spec(), pin.anchor.commit)));
            anchors.push(pin.anchor.clone());
        }
        let unchecked_state = self.state_ignoring_anchors(entry);
        // A trail's successor is its next step, not a replacement. So an earlier step is still fresh or stale.
        let is_continued_trail = unchecked_state == RecordState::Superseded && body.kind == RecordKind::Trail;
        let state = if unchecked_state != RecordState::Fresh && !is_continued_trail {
            unchecked_state
        } else if changed.is_empty() {
            RecordState::Fresh
        } else {
            RecordState::Stale
        };
        // The sharing decision tells from which repository a shared note comes.
        let is_shared = |decision: &&Arc<RecordEntry>| {
            decision.body.kind == RecordKind::Promotion || self.is_from_other_repository(entry)
        };
        let decision = if body.is_sharing_decision() {
            Some(entry)
        } else {
            self.sharing_decisions.get(&entry.id).filter(is_shared).map(Arc::as_ref)
        };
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
            origin: decision.map(|it| it.body.repository.clone()),
            expires: body.expires_ms().map(|it| it / 1_000),
        })
    }
}
