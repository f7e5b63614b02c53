//! Commands that can be repeated safely: each has an event id, and a digest of what it asks for.
//!
//! ```text
//!   new      ─▶ print event id on standard error ─▶ send command
//!   repeated ─▶ --event-id ─▶ first outcome in the journal? ─┬─ no ─────────────────▶ send command
//!                                                            ├─ yes, same request ──▶ return that outcome
//!                                                            └─ yes, other request ─▶ refuse
//! ```
//!
//! Two identical requests differ in their bytes, because each command contains its own times and versions. So the
//! digest of the request itself is compared. The journal keeps it as `correlation_id` in the signed envelope.

use std::any::TypeId;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};
use redlatch_journal::IndexKey;
use redlatch_link::exit::{ExitCode, Failure};
use redlatch_link::file;
use redlatch_link::nodes::Submitted;
use redlatch_types::event::{Event, Origination};
use redlatch_types::records::{CausalEnvelopeV1, MissionBasis};
use redlatch_types::{Canonical, Digest, EventId, Refusal};

use crate::client::{Client, Signer, random, refused};
use crate::output::note;

/// Options that do not change what a command asks for.
const SEND_OPTIONS: [&str; 5] = ["event_id", "ttl", "unseen", "wait", "yes"];

/// What the command line asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RequestContent {
    /// The subcommands, and the arguments that the user gave. New options and new defaults do not change this.
    given: Vec<Part>,
    /// The subcommands, and all their arguments with their defaults. Older builds stored the digest of this. To keep
    /// matching those digests, leave out an option that is added later, unless the user gave it.
    with_defaults: Vec<Part>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Text(Vec<u8>),
    File(PathBuf),
}

impl RequestContent {
    /// Collects the arguments of a command and its subcommands. Leaves out global options.
    pub(crate) fn of(command: &Command, matches: &ArgMatches) -> RequestContent {
        let mut content = RequestContent::default();
        let (mut command, mut matches) = (command, matches);
        loop {
            content.add_arguments(command, matches);
            let Some((name, inner)) = matches.subcommand() else {
                return content;
            };
            let name_part = Part::Text(name.as_bytes().to_vec());
            content.given.push(name_part.clone());
            content.with_defaults.push(name_part);
            let Some(next) = command.find_subcommand(name) else {
                return content;
            };
            (command, matches) = (next, inner);
        }
    }

    fn add_arguments(&mut self, command: &Command, matches: &ArgMatches) {
        let mut given = BTreeMap::new();
        for argument in command.get_arguments() {
            let id = argument.get_id().as_str();
            if argument.is_global_set() || SEND_OPTIONS.contains(&id) {
                continue;
            }
            let is_path = argument.get_value_parser().type_id() == TypeId::of::<PathBuf>();
            let mut parts = vec![Part::Text(id.as_bytes().to_vec())];
            let values = matches.try_get_raw(id).ok().flatten();
            parts.extend(values.into_iter().flatten().map(|it| Part::of(it, is_path)));
            self.with_defaults.extend_from_slice(&parts);
            let source = matches.value_source(id);
            if source.is_some_and(|it| it != ValueSource::DefaultValue) {
                given.insert(id, parts);
            }
        }
        // Sorted by name, so that a release can reorder its options.
        self.given.extend(given.into_values().flatten());
    }

    /// The digests of the request. Files count with their content, not their name. A pipe can be read only once, by the
    /// command itself, so a request with a pipe never equals an earlier one.
    ///
    /// # Errors
    /// [`Failure`] if a file cannot be read.
    pub(crate) fn digest(&self) -> Result<RequestDigest, Failure> {
        Ok(RequestDigest {
            stored: digest_of(&self.given)?,
            older: digest_of(&self.with_defaults)?,
        })
    }
}

fn digest_of(parts: &[Part]) -> Result<Digest, Failure> {
    let mut digests = Vec::new();
    for part in parts {
        let digest = match part {
            Part::Text(text) => Digest::of(text),
            Part::File(path) if path.is_file() => file::digest_file(path)?,
            Part::File(_) => random(),
        };
        digests.extend_from_slice(&digest.0);
    }
    Ok(Digest::of(&digests))
}

impl Part {
    fn of(value: &OsStr, is_path: bool) -> Part {
        match is_path {
            true => Part::File(value.into()),
            false => Part::Text(value.as_bytes().to_vec()),
        }
    }
}

/// The digest of what a command asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequestDigest {
    /// The journal stores this digest with a new command.
    stored: Digest,
    /// An older build stored this digest for the same request.
    older: Digest,
}

impl RequestDigest {
    fn matches(&self, first: EventId) -> bool {
        [self.stored, self.older].contains(&first.0)
    }
}

impl From<Digest> for RequestDigest {
    /// For a request whose digest is the same in all builds.
    fn from(digest: Digest) -> RequestDigest {
        RequestDigest {
            stored: digest,
            older: digest,
        }
    }
}

/// The event id of a command, and the digest of what it asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) event: EventId,
    content: Digest,
    /// Whether the event id must still be shown to the user.
    is_new: bool,
}

impl Request {
    /// A request that nobody can repeat with `--event-id`.
    pub(crate) fn unrepeatable() -> Request {
        let event = random();
        Request {
            event: EventId(event),
            content: event,
            is_new: false,
        }
    }

    /// The event id of the second command of a call that sends two. It follows from the first one, so a repeated call
    /// finds the outcomes of both.
    pub(crate) fn second_event(&self) -> EventId {
        EventId(Digest::of(self.event.0.as_bytes()))
    }

    /// Prints the event id of a new command, before anything is sent.
    pub(crate) fn announce(&self) {
        if self.is_new {
            note(&format!(
                "event id {}: if this command is interrupted, run it again with --event-id",
                self.event
            ));
        }
    }

    /// The digest of the request, as stored in the envelope.
    pub(crate) fn correlation(&self) -> EventId {
        EventId(self.content)
    }
}

impl Client {
    /// Starts a request. With the event id of an earlier attempt, also returns the first outcome, if the journal has
    /// one.
    ///
    /// # Errors
    /// [`Failure`] if no node answers, or if the earlier attempt asked for something else.
    pub(crate) async fn request(
        &self,
        signer: &Signer,
        event_id: Option<EventId>,
        digest: RequestDigest,
    ) -> Result<(Request, Option<Submitted>), Failure> {
        let Some(event) = event_id else {
            let event = EventId(random());
            let request = Request {
                event,
                content: digest.stored,
                is_new: true,
            };
            return Ok((request, None));
        };
        let request = Request {
            event,
            content: digest.stored,
            is_new: false,
        };
        let subject = &signer.subject.subject_id;
        let outcome = self.ask(async |left| self.nodes.outcome(subject, &event, left).await);
        let Some(reply) = outcome.await? else {
            return Ok((request, None));
        };
        let key = IndexKey::Origin(subject.clone(), event);
        let (position, leaf) = self.leaf(&key).await?;
        let first_digest = stored_digest(&leaf)?;
        if first_digest == event {
            // The first release stored the event id instead of a digest. The journal compares the payloads.
            return Ok((request, None));
        }
        if !digest.matches(first_digest) {
            return Err(refused(Refusal::IdempotencyConflict));
        }
        let first = Submitted {
            reply,
            entry: None,
            leaves: 0..0,
            receipt: None,
        };
        note(&format!(
            "sent before: this is the first outcome, at position {position}"
        ));
        Ok((request, Some(first)))
    }
}

/// The request digest of the command that led to this leaf.
fn stored_digest(leaf: &[u8]) -> Result<EventId, Failure> {
    let unreadable = |what: &str| {
        let text = format!("cannot read the first outcome: {what}");
        Failure::new(ExitCode::Error, text)
            .hint("install the same version of redlatch as on the nodes")
    };
    let event = Event::from_canonical(leaf).map_err(|fault| unreadable(&fault.to_string()))?;
    let origin = origination(&event).ok_or_else(|| unreadable(event.word()))?;
    let envelope = CausalEnvelopeV1::from_canonical(&origin.envelope.body.0);
    let envelope = envelope.map_err(|fault| unreadable(&fault.to_string()))?;
    Ok(envelope.correlation_id)
}

/// The client's command that the event answers.
fn origination(event: &Event) -> Option<&Origination> {
    match event {
        Event::Frozen(.., origin)
        | Event::Withdrawn(_, origin)
        | Event::ChallengeIssued(.., origin)
        | Event::MissionsRecorded(_, origin) => Some(origin),
        Event::Mission(event) => match &event.basis {
            MissionBasis::Command(origin) => Some(origin),
            _ => None,
        },
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use clap::Arg;

    use super::*;

    fn content(command: Command, line: &[&str]) -> RequestContent {
        let mut command = command.disable_help_flag(true);
        let matches = command.try_get_matches_from_mut(line).expect("valid");
        RequestContent::of(&command, &matches)
    }

    fn budget(default: &'static str) -> Arg {
        Arg::new("budget").long("budget").default_value(default)
    }

    fn tier() -> Arg {
        Arg::new("tier").long("tier")
    }

    #[test]
    fn a_new_option_or_default_does_not_change_the_digest() {
        let line = ["grant", "--tier", "A1"];
        let old = content(Command::new("grant").args([budget("100"), tier()]), &line);
        let role = Arg::new("role").long("role").default_value("developer");
        let new = Command::new("grant").args([role, tier(), budget("200")]);
        let new = content(new, &line).digest().expect("no files");
        assert_eq!(new.stored, old.digest().expect("no files").stored);
        let other = Command::new("grant").args([budget("100"), tier()]);
        let other = content(other, &["grant", "--tier", "A2"]);
        assert_ne!(new.stored, other.digest().expect("no files").stored);
    }

    #[test]
    fn accepts_the_digest_that_an_older_build_stored() {
        let command = Command::new("grant").args([budget("100"), tier()]);
        let digest = content(command, &["grant", "--tier", "A1"]).digest();
        let digest = digest.expect("no files");
        let parts = ["budget", "100", "tier", "A1"].map(|it| Digest::of(it.as_bytes()).0);
        let stored = EventId(Digest::of(&parts.concat()));
        assert!(digest.matches(stored));
        assert!(digest.matches(EventId(digest.stored)));
        assert!(!digest.matches(EventId(Digest::ZERO)));
    }
}
