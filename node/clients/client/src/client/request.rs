//! Commands that can be repeated safely: each has an event id, and a digest of what it asks for.
//!
//! ```text
//!   new      ─▶ report the event id ─▶ send command
//!   repeated ─▶ --event-id ─▶ first outcome in the journal? ─┬─ no ─────────────────▶ send command
//!                                                            ├─ yes, same request ──▶ return that outcome
//!                                                            └─ yes, other request ─▶ refuse
//! ```
//!
//! Two signed commands for the same request differ in their bytes, because each contains its own times and versions. So
//! a repeat is recognized by the digest of what the user asks for. The journal keeps that digest as `correlation_id`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use redlatch_base::exit::ExitCode;
use redlatch_base::file;
use redlatch_journal::IndexKey;
use redlatch_link::nodes::SubmitOutcome;
use redlatch_types::event::{Event, Origination};
use redlatch_types::records::{CommandHeader, MissionBasis};
use redlatch_types::{Canonical, Digest, EventId, Refusal};

use super::{SentRequest, locked};
use crate::client::{Client, SubjectSigner, random};
use crate::failure::{Failure, refused};
use crate::progress::Progress;

/// What a request asks for: its command, and the values that differ from their defaults.
///
/// The names of the values must not change, because the digests in the journal cover them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestContent {
    command: &'static str,
    values: BTreeMap<&'static str, Vec<RequestPart>>,
}

/// A name or a value in a request.
#[derive(Clone, Debug, PartialEq, Eq)]
enum RequestPart {
    /// These bytes.
    Text(Vec<u8>),
    /// The content of this file.
    File(PathBuf),
}

impl RequestContent {
    /// Begins with the words of a command, such as `intent withdraw`.
    pub fn of(command: &'static str) -> RequestContent {
        let values = BTreeMap::new();
        RequestContent { command, values }
    }

    /// Adds a value.
    #[must_use]
    pub fn text(self, name: &'static str, value: impl ToString) -> RequestContent {
        self.texts(name, [value])
    }

    /// Adds the values of a list or an option, if it has any.
    pub fn texts(self, name: &'static str, values: impl IntoIterator<Item: ToString>) -> RequestContent {
        let texts = values.into_iter().map(|it| it.to_string().into_bytes());
        self.add(name, texts.map(RequestPart::Text).collect())
    }

    /// Adds a value, unless it is the default.
    pub(crate) fn unless(self, name: &'static str, value: impl ToString, default: &str) -> RequestContent {
        self.texts(name, Some(value.to_string()).filter(|it| it != default))
    }

    /// Adds the content of files.
    #[must_use]
    pub fn files<'a>(self, name: &'static str, files: impl IntoIterator<Item = &'a PathBuf>) -> RequestContent {
        self.add(name, files.into_iter().cloned().map(RequestPart::File).collect())
    }

    fn add(mut self, name: &'static str, parts: Vec<RequestPart>) -> RequestContent {
        if !parts.is_empty() {
            self.values.insert(name, parts);
        }
        self
    }

    /// The digest that the journal stores.
    pub fn digest(self) -> Result<Digest, Failure> {
        let text = |name: &str| RequestPart::Text(name.as_bytes().to_vec());
        let mut parts: Vec<RequestPart> = self.command.split(' ').map(text).collect();
        for (name, values) in self.values {
            parts.push(text(name));
            parts.extend(values);
        }
        digest_of(&parts)
    }
}

/// The digest of a request with these parts.
///
/// A pipe can be read only once, and the call itself needs its content. So anything but a regular file gets a random
/// digest, and a request with a pipe never equals an earlier request.
fn digest_of(parts: &[RequestPart]) -> Result<Digest, Failure> {
    let mut digests = Vec::new();
    for part in parts {
        let digest = match part {
            RequestPart::Text(text) => Digest::of(text),
            RequestPart::File(path) if path.is_file() => file::digest_file(path)?,
            RequestPart::File(_) => random(),
        };
        digests.extend_from_slice(&digest.0);
    }
    Ok(Digest::of(&digests))
}

/// The event id of a command, and the digest of what it asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestIdentity {
    /// Names the command in the journal.
    pub event: EventId,
    content: Digest,
    /// Whether the event id must still be shown to the user.
    pub(super) is_new: bool,
}

impl RequestIdentity {
    /// A request whose event id is not reported, so it cannot be repeated.
    pub fn unrepeatable() -> RequestIdentity {
        let event = random();
        RequestIdentity { event: EventId(event), content: event, is_new: false }
    }

    /// The event id for the second command, if a call sends two commands. It is derived from the first event id, so a
    /// repeated call finds the outcomes of both.
    pub(crate) fn second_event(&self) -> EventId {
        EventId(Digest::of(self.event.0.as_bytes()))
    }

    /// The digest of the request, as stored in the envelope.
    pub(crate) fn correlation(&self) -> EventId {
        EventId(self.content)
    }
}

impl Client {
    /// Starts a request whose content has this `digest`. `event_id` is the id of an earlier attempt, if the user
    /// repeats the request.
    ///
    /// Returns the request, and the outcome of the earlier attempt. If the outcome is `None`, the caller must send the
    /// command.
    ///
    /// # Errors
    /// [`Failure`] if no node answers, or if the earlier attempt asked for something else.
    pub async fn request(
        &self,
        signer: &SubjectSigner,
        event_id: Option<EventId>,
        digest: Digest,
    ) -> Result<(RequestIdentity, Option<SubmitOutcome>), Failure> {
        let Some(event) = event_id else {
            let event = EventId(random());
            let request = RequestIdentity { event, content: digest, is_new: true };
            return Ok((request, None));
        };
        let request = RequestIdentity { event, content: digest, is_new: false };
        // If a call sends two commands, keep the id of the first: the user repeats the call with that id.
        locked(&self.sent).get_or_insert(SentRequest { event_id: event, is_repeat: true });
        let subject = &signer.subject.subject_id;
        let outcome = self.ask(async |left| self.nodes.outcome(subject, &event, left).await);
        let Some(reply) = outcome.await? else {
            return Ok((request, None));
        };
        let key = IndexKey::Origin { sender: subject.clone(), event_id: event };
        let (position, leaf) = self.leaf(&key).await?;
        if stored_digest(&leaf)? != request.correlation() {
            return Err(refused(Refusal::IdempotencyConflict));
        }
        let first = SubmitOutcome { reply, entry: None, leaves: 0..0, receipt: None };
        self.report(Progress::SentBefore(position));
        Ok((request, Some(first)))
    }
}

/// Reads the request digest from the command that led to this leaf. The digest has the type `EventId`, because the
/// envelope stores it as `correlation_id`.
pub(crate) fn stored_digest(leaf: &[u8]) -> Result<EventId, Failure> {
    let unreadable = |what: &str| {
        let text = format!("cannot read the first outcome: {what}");
        Failure::new(ExitCode::Error, text).hint("install the same version of redlatch as on the nodes")
    };
    let event = Event::from_canonical(leaf).map_err(|fault| unreadable(&fault.to_string()))?;
    let origin = origination(&event).ok_or_else(|| unreadable(event.word()))?;
    let envelope = CommandHeader::from_canonical(&origin.envelope.body.0);
    let envelope = envelope.map_err(|fault| unreadable(&fault.to_string()))?;
    Ok(envelope.correlation_id)
}

/// The client's command that the event answers.
fn origination(event: &Event) -> Option<&Origination> {
    match event {
        Event::Frozen { origination: Some(origin), .. }
        | Event::Withdrawn { origination: origin, .. }
        | Event::Queue { origination: Some(origin), .. }
        | Event::ChallengeIssued { origination: origin, .. }
        | Event::MissionsRecorded { origination: origin, .. } => Some(origin),
        Event::Mission { record: event } => match &event.basis {
            MissionBasis::Command(origin) => Some(origin),
            _ => None,
        },
        _ => None,
    }
}
