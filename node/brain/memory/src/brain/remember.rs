//! Drafts a record for its author, and stores it once it is signed. The rules are checked both times, because an author
//! can sign anything.

use std::sync::Arc;

use redlatch_brain_model::record::{Kind, Query, Remember, State};
use redlatch_brain_model::{Answer, Verdict};
use redlatch_types::limits::MINUTE_MS;

use super::Call;
use super::recall::Memory;
use crate::entry::{Body, Entry, check_sizes, minutes_of, plain_text};
use crate::error::Error;
use crate::pin::{Pin, plain_path};

/// The most time between a draft and its signature.
const DRAFT_MS: u64 = 10 * MINUTE_MS;

fn refuse_unless(holds: bool, reason: &str) -> Result<(), Error> {
    if holds { Ok(()) } else { Err(Error::Refused(reason.to_owned())) }
}

impl Call<'_> {
    /// The mission that a new record of this kind belongs to.
    fn mission_for(&self, kind: Kind) -> Option<String> {
        self.mission_id().filter(|_| matches!(kind, Kind::Note | Kind::Trail | Kind::Perspective | Kind::Lock)).cloned()
    }

    pub(super) fn draft(&self, request: &Remember) -> Result<Answer, Error> {
        check_sizes(&request.text, request.on.len(), &request.evidence)?;
        let view = self.brain.view;
        let kind = request.kind;
        let memory = self.memory()?;
        let previous = request.of.as_ref().map(|id| memory.find(id, |it| self.reaches(&it.body))).transpose()?;
        let query = request.query.or((kind == Kind::Perspective).then_some(Query::Seek));
        let mut body = Body {
            repository: self.brain.name.to_owned(),
            kind,
            author: self.caller.subject.clone(),
            time_ms: self.now_ms,
            text: plain_text(&request.text),
            evidence: request.evidence.clone(),
            of: previous.map(|it| it.id.clone()),
            mission: self.mission_for(kind),
            minutes: minutes_of(request),
            query: query.map(|it| (it, view.snapshot.commit().to_string())),
            ..Body::default()
        };
        self.add_places(&mut body, &request.on, previous.filter(|it| it.body.kind == kind && !memory.is_foreign(it)))?;
        if body.is_audit() {
            body.note = previous.map(|it| it.note.as_ref().unwrap_or(it).line());
        }
        if kind == Kind::Soul && body.of.is_none() {
            body.of =
                memory.reached().rfind(|it| it.body.kind == kind && memory.is_current(it)).map(|it| it.id.clone());
        }
        body.validate()?;
        self.check(&body, &memory)?;
        if let Some((query, commit)) = &body.query {
            self.open(&body, *query, commit)?;
        }
        Ok(Answer {
            draft: Some(body.json()),
            ..view.answer(Verdict::Verify, "nothing is stored until the author signs the draft")
        })
    }

    /// Resolves the anchors of a record. Without any, a note or a lock keeps those of its previous revision.
    fn add_places(&self, body: &mut Body, on: &[String], previous: Option<&Arc<Entry>>) -> Result<(), Error> {
        let view = &self.brain.view;
        let path_of = |spec: &String| if spec.contains(':') { Ok(view.anchor(spec)?.path) } else { plain_path(spec) };
        match (body.kind, previous.filter(|_| on.is_empty())) {
            (Kind::Lock, Some(lock)) => body.paths = lock.body.paths.clone(),
            (Kind::Lock, None) => body.paths = on.iter().map(path_of).collect::<Result<_, _>>()?,
            (Kind::Note, Some(note)) => {
                body.pins = note.body.pins.iter().map(|it| it.renewed(view)).collect::<Result<_, _>>()?
            }
            _ => body.pins = on.iter().map(|it| Pin::new(view, it)).collect::<Result<_, _>>()?,
        }
        // The target hides the perspective when its file is no longer served.
        if on.is_empty() && matches!(body.query, Some((Query::Impact, _))) {
            body.pins.extend(Pin::new(view, &body.text).ok());
        }
        Ok(())
    }

    pub(super) fn store(&self, signed: &str) -> Result<Answer, Error> {
        let line = hex::decode(signed).map_err(|_| Error::Invalid("a signed record must be hexadecimal".to_owned()))?;
        let entry = Arc::new(Entry::open(&line).map_err(|error| Error::Refused(error.to_string()))?);
        let body = &entry.body;
        let subject = &self.caller.subject;
        let has_key = entry.sealed.as_ref().is_some_and(|it| self.brain.organism.is_key_of(subject, &it.key));
        refuse_unless(
            body.author == *subject && has_key,
            "a record needs its caller as the author, and the signature of the caller's enrolled key",
        )?;
        refuse_unless(body.repository == self.brain.name, "the record is for another repository")?;
        let store = if body.is_audit() { self.brain.shared } else { self.brain.store };
        // A repeat of a stored record succeeds, even if these checks fail by now.
        let is_allowed = self.check_signed_draft(body);
        let revision = store.insert(&entry, |entries| is_allowed.and_then(|()| self.check_revision(body, entries)))?;
        let records = vec![self.memory()?.show(&entry)?];
        let reason = format!("the {} is stored", body.kind.word());
        Ok(Answer { records, revision: Some(revision), ..self.brain.view.answer(Verdict::Act, reason) })
    }

    /// Checks that the draft is recent, and that the caller may still write it.
    fn check_signed_draft(&self, body: &Body) -> Result<(), Error> {
        let is_recent = body.time_ms.abs_diff(self.now_ms) <= DRAFT_MS;
        refuse_unless(is_recent, "the draft is over ten minutes old: write the record again")?;
        let has_same_mission = body.mission == self.mission_for(body.kind);
        refuse_unless(has_same_mission, "your mission has changed since the draft: write the record again")?;
        self.check(body, &self.memory()?)
    }

    /// Refuses an update of a revision that another record has already replaced.
    fn check_revision(&self, body: &Body, entries: &[Arc<Entry>]) -> Result<(), Error> {
        let Some(updated) = &body.of else { return Ok(()) };
        let rivals = entries.iter().filter(|it| it.body.is_audit() == body.is_audit() && self.reaches(&it.body));
        let mut latest = updated;
        for entry in rivals {
            if entry.body.of.as_ref() == Some(latest) {
                latest = &entry.id;
            }
        }
        if latest == updated { Ok(()) } else { Err(Error::Conflict { latest: latest.clone() }) }
    }

    /// Checks that the caller may write this record.
    fn check(&self, body: &Body, memory: &Memory<'_>) -> Result<(), Error> {
        use Kind::{Lock, Note, Promotion, Rejection, Reply, Report, Soul};
        refuse_unless(self.is_served(body), "the record names a file outside the served paths")?;
        refuse_unless(body.kind != Soul || self.is_maintainer(), "only a maintainer chooses the soul")?;
        let Some(id) = &body.of else { return Ok(()) };
        let previous = memory.reached().find(|it| it.id == *id).ok_or_else(|| Error::NoRecord(id.clone()))?;
        let fits = match (body.kind, previous.body.kind) {
            (Reply, kind) => kind == Report,
            (Promotion, kind) => matches!(kind, Note | Rejection),
            (Rejection, kind) => matches!(kind, Note | Promotion),
            (kind, previous) => kind == previous,
        };
        if !fits {
            return Err(Error::Invalid(format!(
                "{id} is a {}, and a {} cannot follow it",
                previous.body.kind.word(),
                body.kind.word()
            )));
        }
        refuse_unless(!memory.is_foreign(previous), "a shared note is changed in the repository that it comes from")?;
        let is_own = previous.body.author == body.author || self.is_maintainer();
        refuse_unless(body.kind != Lock || is_own, "only its author or a maintainer changes a lock")?;
        if !body.is_audit() {
            return Ok(());
        }
        let note = previous.note.as_ref().unwrap_or(previous);
        refuse_unless(
            note.sealed.is_some() && note.body.mission.is_none(),
            "a mission's notes and its carry-forward cannot be shared: write a note outside the mission",
        )?;
        refuse_unless(body.note == Some(note.line()), "the record holds another note than it names")?;
        let withdraws = body.kind == Rejection && note.body.author == body.author;
        refuse_unless(
            !previous.body.is_audit() || is_own || withdraws,
            "only its author or a maintainer overturns a promotion or a rejection",
        )?;
        if body.kind == Promotion {
            refuse_unless(
                self.is_vouched_for(note),
                "a note needs a maintainer as its author, or another subject must verify and promote it",
            )?;
            refuse_unless(
                memory.show(note)?.state == State::Fresh,
                "the note is stale or superseded: promote a fresh revision",
            )?;
        }
        Ok(())
    }

    /// Whether the signatures show a maintainer as the author, or the caller as a second subject.
    fn is_vouched_for(&self, note: &Entry) -> bool {
        let organism = self.brain.organism;
        let author = &note.body.author;
        let caller = &self.caller.subject;
        note.sealed.as_ref().is_some_and(|it| {
            let is_by_maintainer = organism.is_maintainer(author) && organism.is_key_of(author, &it.key);
            is_by_maintainer || (author != caller && !organism.is_key_of(caller, &it.key))
        })
    }
}
