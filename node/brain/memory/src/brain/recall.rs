//! Which records a caller sees, and what has become of each.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use redlatch_base::short_id::{LookupError, ShortId};
use redlatch_brain_graph::{Plan, View, ingest};
use redlatch_brain_model::record::{Kind, Query, Recall, Record, State};
use redlatch_brain_model::{Answer, Context, Impact, Limit, LimitKind, North, Seek, Verdict};

use super::{Brain, Call};
use crate::entry::{Body, Entry};
use crate::error::Error;
use crate::pin::{Found, Pin};

/// The most records in one answer.
const LISTED_MAX: usize = 100;

/// The records of one call.
pub(super) struct Memory<'a> {
    call: Call<'a>,
    /// The records whose anchors are served, oldest first. Other missions' records are among them.
    entries: Vec<Arc<Entry>>,
    /// For an id, the record that replaces, continues or settles it.
    successors: BTreeMap<String, Arc<Entry>>,
    /// For the id of a note, its latest promotion or rejection.
    audits: BTreeMap<String, Arc<Entry>>,
    /// The ids of the shared notes of other repositories.
    foreign: BTreeSet<String>,
}

pub(super) fn truncated(count: usize, advice: &str) -> Option<Limit> {
    let text = format!("records that are not listed: {count}; {advice}");
    (count > 0).then_some(Limit { kind: LimitKind::Truncated, text })
}

impl<'a> Call<'a> {
    /// Whether a record counts for the caller. Of another mission's records only the locks do.
    pub(super) fn reaches(&self, body: &Body) -> bool {
        body.kind == Kind::Lock || body.mission.is_none() || body.mission.as_ref() == self.mission_id()
    }

    pub(super) fn is_served(&self, body: &Body) -> bool {
        body.pins.iter().all(|it| self.brain.paths.permits(&it.anchor.path))
            && body.paths.iter().all(|it| self.brain.serves(it))
    }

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

    pub(super) fn memory(&self) -> Result<Memory<'a>, Error> {
        let Brain { store, shared, .. } = self.brain;
        let own = store.entries()?;
        let shared = if std::ptr::eq(store, shared) { own.clone() } else { shared.entries()? };
        let mut memory = Memory {
            call: *self,
            entries: self.carry_forward(),
            successors: BTreeMap::new(),
            audits: BTreeMap::new(),
            foreign: BTreeSet::new(),
        };
        let mut hidden = BTreeSet::new();
        for entry in own.iter().filter(|it| !it.body.is_audit()) {
            let body = &entry.body;
            if let Some(of) = body.of.as_ref()
                && self.reaches(body)
            {
                memory.successors.insert(of.clone(), entry.clone());
            }
            let answers_hidden = body.kind == Kind::Reply && body.of.as_ref().is_some_and(|it| hidden.contains(it));
            if self.is_served(body) && !answers_hidden {
                memory.entries.push(entry.clone());
            } else {
                hidden.insert(entry.id.clone());
            }
        }
        shared.iter().for_each(|it| memory.add_audit(it));
        memory.entries.sort_by_key(|it| it.body.time_ms);
        Ok(memory)
    }

    pub(super) fn recall(&self, request: &Recall) -> Result<Answer, Error> {
        let memory = self.memory()?;
        // A maintainer may read what missions have written. No query shows it.
        let is_visible = |it: &&Arc<Entry>| self.reaches(&it.body) || self.is_maintainer();
        let mut answer = self.brain.view.answer(Verdict::Verify, "records are claims of their authors");
        let listed: Vec<&Arc<Entry>> = match &request.id {
            Some(id) => {
                let entry = memory.find(id, is_visible)?;
                if let Some((query, commit)) = &entry.body.query {
                    answer = self.open(&entry.body, *query, commit)?;
                }
                memory.history(entry).into_iter().filter(is_visible).collect()
            }
            None => {
                let is_listed = |it: &&Arc<Entry>| match request.kind {
                    Some(kind) => it.body.kind == kind && (request.all || memory.is_current(it)),
                    None => request.all || (memory.is_current(it) && it.body.kind != Kind::Reply),
                };
                memory.entries.iter().filter(is_visible).filter(is_listed).collect()
            }
        };
        let (older, latest) = listed.split_at(listed.len().saturating_sub(LISTED_MAX));
        answer.records = latest.iter().map(|it| memory.show(it)).collect::<Result<_, _>>()?;
        answer.limits.extend(truncated(older.len(), "name a kind, or find notes with seek"));
        if listed.is_empty() {
            answer.verdict = Verdict::Abstain;
            answer.reason = "there is no such record".to_owned();
        }
        Ok(answer)
    }

    /// Runs the query of a perspective at its commit, within the paths that are served now.
    pub(super) fn open(&self, body: &Body, query: Query, commit: &str) -> Result<Answer, Error> {
        let mut view = self.brain.view;
        let old;
        if commit != view.snapshot.commit().to_string() {
            let plan = Plan {
                commit: view.repository.resolve(commit)?,
                paths: self.brain.paths,
                previous: Some(view.snapshot),
                extractor: view.extractor,
                progress: &|_| ControlFlow::Continue(()),
            };
            old = ingest(view.repository, &plan)?.0;
            // This snapshot was never published.
            view = View { snapshot: &old, generation: 0, ..view };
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
    /// Adds a promotion or a rejection. Another repository's note enters with its first promotion.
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
            if audit.body.kind != Kind::Promotion || !is_served {
                return;
            }
            self.foreign.insert(note.id.clone());
            self.entries.push(note.clone());
        }
        self.audits.insert(note.id.clone(), audit.clone());
        self.entries.push(audit.clone());
    }

    /// The records that count for the caller, oldest first.
    pub(super) fn reached(&self) -> impl DoubleEndedIterator<Item = &Arc<Entry>> {
        self.entries.iter().filter(|it| self.call.reaches(&it.body))
    }

    pub(super) fn is_foreign(&self, entry: &Entry) -> bool {
        self.foreign.contains(&entry.note.as_deref().unwrap_or(entry).id)
    }

    /// The one record whose id starts with `id`.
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

    /// The state of a record, apart from its anchors.
    fn standing(&self, entry: &Entry) -> State {
        let body = &entry.body;
        let call = &self.call;
        let successor_kind = self.successors.get(&entry.id).map(|it| it.body.kind);
        let audit = self.audits.get(&entry.note.as_deref().unwrap_or(entry).id);
        let has_ended = body.mission.as_ref().is_some_and(|it| !call.brain.organism.is_open(it));
        match body.kind {
            Kind::Report if successor_kind == Some(Kind::Reply) => State::Settled,
            _ if successor_kind.is_some() => State::Superseded,
            Kind::Report => State::Open,
            Kind::Promotion | Kind::Rejection if audit.is_some_and(|it| it.id != entry.id) => State::Superseded,
            Kind::Note if self.is_foreign(entry) => match audit.map(|it| it.body.kind) {
                Some(Kind::Promotion) => State::Unchecked,
                _ => State::Superseded,
            },
            _ if has_ended || body.expires_ms().is_some_and(|it| it <= call.now_ms) => State::Expired,
            _ => State::Fresh,
        }
    }

    pub(super) fn is_current(&self, entry: &Entry) -> bool {
        !matches!(self.standing(entry), State::Superseded | State::Settled | State::Expired)
    }

    /// A record as an answer shows it, with its anchors checked against the snapshot.
    pub(super) fn show(&self, entry: &Entry) -> Result<Record, Error> {
        let body = &entry.body;
        let mut anchors = Vec::new();
        let mut changed = Vec::new();
        for pin in &body.pins {
            let found = if self.is_foreign(entry) || body.kind == Kind::Perspective {
                Found::Fresh(pin.anchor.clone())
            } else {
                pin.find(&self.call.brain.view)?
            };
            let cause = match found {
                Found::Fresh(anchor) => {
                    anchors.push(anchor);
                    continue;
                }
                // The soul names a document, whatever its text is.
                Found::Changed if body.kind == Kind::Soul => None,
                Found::Changed => Some("has changed"),
                Found::Gone => Some("is gone"),
            };
            changed.extend(cause.map(|it| format!("{} {it} since {:.12}", pin.spec(), pin.anchor.commit)));
            anchors.push(pin.anchor.clone());
        }
        let standing = self.standing(entry);
        // A later step continues a trail, and replaces nothing.
        let is_continued_trail = standing == State::Superseded && body.kind == Kind::Trail;
        let state = if standing != State::Fresh && !is_continued_trail {
            standing
        } else if changed.is_empty() {
            State::Fresh
        } else {
            State::Stale
        };
        let is_shared = |it: &&Arc<Entry>| it.body.kind == Kind::Promotion || self.is_foreign(entry);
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
