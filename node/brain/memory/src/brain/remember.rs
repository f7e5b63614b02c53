//! Writes a record, such as a note, in two requests. `draft` builds the record and returns it to its author. The author
//! signs the draft and sends it back, and `store` saves it. Both requests check the rules, because an author can sign
//! anything.

use std::sync::Arc;

use redlatch_brain_model::record::{Query, RecordKind, RecordState, Remember};
use redlatch_brain_model::{BrainAnswer, Confidence};
use redlatch_types::limits::MINUTE_MS;

use super::RequestHandler;
use super::recall::LoadedRecords;
use crate::entry::{RecordBody, RecordEntry, check_sizes, minutes_of, plain_text};
use crate::error::Error;
use crate::pin::{PinnedAnchor, plain_path};

/// The most time between a draft and its signature.
const DRAFT_MS: u64 = 10 * MINUTE_MS;

fn refuse_unless(holds: bool, reason: &str) -> Result<(), Error> {
    if holds { Ok(()) } else { Err(Error::Refused(reason.to_owned())) }
}

impl RequestHandler<'_> {
    /// The mission that a new record of this kind belongs to. `None` if the caller works in no mission, or if records
    /// of this kind never belong to a mission.
    fn mission_for(&self, kind: RecordKind) -> Option<String> {
        self.mission_id()
            .filter(|_| {
                matches!(kind, RecordKind::Note | RecordKind::Trail | RecordKind::Perspective | RecordKind::Lock)
            })
            .cloned()
    }

    /// Builds and checks the requested record, and returns it for the author to sign. Stores nothing.
    pub(super) fn draft(&self, request: &Remember) -> Result<BrainAnswer, Error> {
        check_sizes(&request.text, request.on.len(), &request.evidence)?;
        let view = self.brain.view;
        let kind = request.kind;
        let loaded = self.load_records()?;
        let previous =
            request.of.as_ref().map(|id| loaded.find(id, |it| self.applies_to_caller(&it.body))).transpose()?;
        let query = request.query.or((kind == RecordKind::Perspective).then_some(Query::Seek));
        let mut body = RecordBody {
            repository: self.brain.name.to_owned(),
            kind,
            author: self.caller.subject.clone(),
            time_ms: self.now_ms,
            text: plain_text(&request.text),
            evidence: request.evidence.clone(),
            of: previous.map(|it| it.id.clone()),
            mission: self.mission_for(kind),
            minutes: minutes_of(request),
            query: query.map(|query| (query, view.snapshot.commit().to_string())),
            ..RecordBody::default()
        };
        let previous_revision =
            previous.filter(|entry| entry.body.kind == kind && !loaded.is_from_other_repository(entry));
        self.add_locations(&mut body, &request.on, previous_revision)?;
        if body.is_sharing_decision() {
            // The decision embeds the signed note. `previous` is that note, or an earlier decision that embeds it.
            body.note = previous.map(|entry| entry.note.as_ref().unwrap_or(entry).line());
        }
        if kind == RecordKind::Soul && body.of.is_none() {
            // A new handover document replaces the current one, even if the request does not say so.
            body.of = loaded
                .applicable()
                .rfind(|entry| entry.body.kind == kind && loaded.is_current(entry))
                .map(|it| it.id.clone());
        }
        body.validate()?;
        self.check(&body, &loaded)?;
        if let Some((query, commit)) = &body.query {
            // Run the query once, so that a query that fails is not saved.
            self.run_saved_query(&body, *query, commit)?;
        }
        Ok(BrainAnswer {
            draft: Some(body.json()),
            ..view.answer(Confidence::Verify, "nothing is stored until the author signs the draft")
        })
    }

    /// Resolves the locations in `on`, and adds them to `body`: as paths for a lock, and otherwise as pinned anchors.
    /// If `on` is empty, a note or a lock keeps those of its previous revision.
    fn add_locations(
        &self,
        body: &mut RecordBody,
        on: &[String],
        previous: Option<&Arc<RecordEntry>>,
    ) -> Result<(), Error> {
        let view = &self.brain.view;
        let path_of = |spec: &String| if spec.contains(':') { Ok(view.anchor(spec)?.path) } else { plain_path(spec) };
        match (body.kind, previous.filter(|_| on.is_empty())) {
            (RecordKind::Lock, Some(lock)) => body.paths = lock.body.paths.clone(),
            (RecordKind::Lock, None) => body.paths = on.iter().map(path_of).collect::<Result<_, _>>()?,
            (RecordKind::Note, Some(note)) => {
                body.pins = note.body.pins.iter().map(|it| it.renewed(view)).collect::<Result<_, _>>()?
            }
            _ => body.pins = on.iter().map(|it| PinnedAnchor::new(view, it)).collect::<Result<_, _>>()?,
        }
        // Pin the target of a saved `impact` query, so that the perspective is hidden if that file stops being served.
        if on.is_empty() && matches!(body.query, Some((Query::Impact, _))) {
            body.pins.extend(PinnedAnchor::new(view, &body.text).ok());
        }
        Ok(())
    }

    /// Verifies and stores a signed draft. `signed` is the record's line in hexadecimal.
    pub(super) fn store(&self, signed: &str) -> Result<BrainAnswer, Error> {
        let line = hex::decode(signed).map_err(|_| Error::Invalid("a signed record must be hexadecimal".to_owned()))?;
        let entry = Arc::new(RecordEntry::open(&line).map_err(|error| Error::Refused(error.to_string()))?);
        let body = &entry.body;
        let subject = &self.caller.subject;
        let is_signed_by_caller =
            entry.signed.as_ref().is_some_and(|signed| self.brain.organism.is_key_of(subject, &signed.key));
        refuse_unless(
            body.author == *subject && is_signed_by_caller,
            "a record needs its caller as the author, and the signature of the caller's enrolled key",
        )?;
        refuse_unless(body.repository == self.brain.name, "the record is for another repository")?;
        let store = if body.is_sharing_decision() { self.brain.shared } else { self.brain.store };
        // Do not return this error yet. If the record is already stored, `insert` ignores the checks, so that a
        // repeated request succeeds even if they fail by now.
        let draft_check = self.check_signed_draft(body);
        let revision = store.insert(&entry, |entries| draft_check.and_then(|()| self.check_revision(body, entries)))?;
        let records = vec![self.load_records()?.show(&entry)?];
        let reason = format!("the {} is stored", body.kind.word());
        Ok(BrainAnswer { records, revision: Some(revision), ..self.brain.view.answer(Confidence::Act, reason) })
    }

    /// Checks that the draft is recent, and that the caller may still write it.
    fn check_signed_draft(&self, body: &RecordBody) -> Result<(), Error> {
        let is_recent = body.time_ms.abs_diff(self.now_ms) <= DRAFT_MS;
        refuse_unless(is_recent, "the draft is over ten minutes old: write the record again")?;
        let has_same_mission = body.mission == self.mission_for(body.kind);
        refuse_unless(has_same_mission, "your mission has changed since the draft: write the record again")?;
        self.check(body, &self.load_records()?)
    }

    /// Refuses an update of a revision that another record has already replaced.
    fn check_revision(&self, body: &RecordBody, entries: &[Arc<RecordEntry>]) -> Result<(), Error> {
        let Some(updated) = &body.of else { return Ok(()) };
        // Follow the chain of successors to the latest revision. `entries` is oldest first, so one pass is enough.
        let possible_successors = entries.iter().filter(|entry| {
            entry.body.is_sharing_decision() == body.is_sharing_decision() && self.applies_to_caller(&entry.body)
        });
        let mut latest = updated;
        for entry in possible_successors {
            if entry.body.of.as_ref() == Some(latest) {
                latest = &entry.id;
            }
        }
        if latest == updated { Ok(()) } else { Err(Error::Conflict { latest: latest.clone() }) }
    }

    /// Checks that the caller may write this record.
    fn check(&self, body: &RecordBody, loaded: &LoadedRecords<'_>) -> Result<(), Error> {
        use RecordKind::{Lock, Note, Promotion, Rejection, Reply, Report, Soul};
        refuse_unless(self.is_served(body), "the record names a file outside the served paths")?;
        refuse_unless(body.kind != Soul || self.is_maintainer(), "only a maintainer chooses the soul")?;
        let Some(id) = &body.of else { return Ok(()) };
        let previous = loaded.applicable().find(|it| it.id == *id).ok_or_else(|| Error::NoRecord(id.clone()))?;
        let may_follow = match (body.kind, previous.body.kind) {
            (Reply, kind) => kind == Report,
            (Promotion, kind) => matches!(kind, Note | Rejection),
            (Rejection, kind) => matches!(kind, Note | Promotion),
            (kind, previous) => kind == previous,
        };
        if !may_follow {
            return Err(Error::Invalid(format!(
                "{id} is a {}, and a {} cannot follow it",
                previous.body.kind.word(),
                body.kind.word()
            )));
        }
        refuse_unless(
            !loaded.is_from_other_repository(previous),
            "a shared note is changed in the repository that it comes from",
        )?;
        let is_author_or_maintainer = previous.body.author == body.author || self.is_maintainer();
        refuse_unless(body.kind != Lock || is_author_or_maintainer, "only its author or a maintainer changes a lock")?;
        if !body.is_sharing_decision() {
            return Ok(());
        }
        let note = previous.note.as_ref().unwrap_or(previous);
        refuse_unless(
            note.signed.is_some() && note.body.mission.is_none(),
            "a mission's notes and its carry-forward cannot be shared: write a note outside the mission",
        )?;
        refuse_unless(body.note == Some(note.line()), "the record holds another note than it names")?;
        let withdraws_own_note = body.kind == Rejection && note.body.author == body.author;
        refuse_unless(
            !previous.body.is_sharing_decision() || is_author_or_maintainer || withdraws_own_note,
            "only its author or a maintainer overturns a promotion or a rejection",
        )?;
        if body.kind == Promotion {
            refuse_unless(
                self.is_vouched_for(note),
                "a note needs a maintainer as its author, or another subject must verify and promote it",
            )?;
            refuse_unless(
                loaded.show(note)?.state == RecordState::Fresh,
                "the note is stale or superseded: promote a fresh revision",
            )?;
        }
        Ok(())
    }

    /// Whether the caller may promote `note`. Either a maintainer has written and signed the note, or the caller is a
    /// second party: neither the note's author nor the owner of the key that signed it.
    fn is_vouched_for(&self, note: &RecordEntry) -> bool {
        let organism = self.brain.organism;
        let author = &note.body.author;
        let caller = &self.caller.subject;
        note.signed.as_ref().is_some_and(|signed| {
            let is_by_maintainer = organism.is_maintainer(author) && organism.is_key_of(author, &signed.key);
            is_by_maintainer || (author != caller && !organism.is_key_of(caller, &signed.key))
        })
    }
}
