//! The format that all kinds of records share (notes, locks, promotions and so on), and how a record is signed and
//! verified.
//!
//! ```text
//!   Remember ─▶ brain: draft (RecordBody) ─▶ author: sign (AuthoredRecord) ─▶ brain: verify and store (RecordEntry)
//! ```

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, OnceLock};

use redlatch_base::short_id::ShortId;
use redlatch_brain_graph::{ObjectId, words};
use redlatch_brain_model::record::{Query, RecordKind, Remember};
use redlatch_brain_model::{BrainAnswer, Request};
use redlatch_types::limits::MINUTE_MS;
use redlatch_types::sign::{sign_authored, verify_authored};
use redlatch_types::{Digest, PublicKey, Signature, SigningKey};
use serde::{Deserialize, Serialize};

use crate::error::{Error, at_most};
use crate::pin::PinnedAnchor;

/// The most bytes of a record's text.
pub(crate) const TEXT_BYTES_MAX: usize = 8_192;
const ANCHORS_MAX: usize = 32;
const EVIDENCE_MAX: usize = 16;
const NAME_BYTES_MAX: usize = 1_024;
const SIGNED_BYTES_MAX: usize = 256 << 10;
/// How long a lock lasts by default.
const LOCK_MINUTES: u32 = 60;
const LOCK_MINUTES_MAX: u32 = 24 * 60;
/// A record's id is the first this many hexadecimal digits of the digest of its JSON.
const ID_DIGITS: usize = 12;

/// What an author signs, as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RecordBody {
    pub(crate) repository: String,
    pub(crate) kind: RecordKind,
    pub(crate) author: String,
    pub(crate) time_ms: u64,
    pub(crate) text: String,
    /// The code that the record is about.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) pins: Vec<PinnedAnchor>,
    /// The files and folders of a lock.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) paths: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) evidence: Vec<String>,
    /// The id of the earlier record that this one supersedes, continues, settles, promotes or rejects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) of: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) mission: Option<String>,
    /// How long a lock lasts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) minutes: Option<u32>,
    /// In a perspective (a saved query): the kind of query, and the commit that it runs on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) query: Option<(Query, String)>,
    /// In a promotion or a rejection: the note, with its author's signature.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) note: Option<String>,
}

/// Removes a byte-order mark and surrounding white space from `text`, and turns CRLF line ends into LF.
pub(crate) fn plain_text(text: &str) -> String {
    text.trim_start_matches('\u{feff}').trim().replace("\r\n", "\n")
}

/// The `minutes` of the requested record: the requested number, or else the default if the record is a lock.
pub(crate) fn minutes_of(request: &Remember) -> Option<u32> {
    request.minutes.or((request.kind == RecordKind::Lock).then_some(LOCK_MINUTES))
}

/// Refuses a record whose text, anchors or evidence exceed a limit. It is cheap, so callers run it before any work.
pub(crate) fn check_sizes(text: &str, anchors: usize, evidence: &[String]) -> Result<(), Error> {
    at_most("bytes of text", text.len(), TEXT_BYTES_MAX)?;
    at_most("anchors", anchors, ANCHORS_MAX)?;
    at_most("pieces of evidence", evidence.len(), EVIDENCE_MAX)?;
    evidence.iter().try_for_each(|piece| at_most("bytes in a piece of evidence", piece.len(), NAME_BYTES_MAX))
}

impl RecordBody {
    /// Whether this record shares a note with all repositories, or withdraws or refuses that. It goes into the shared
    /// store.
    pub(crate) fn is_sharing_decision(&self) -> bool {
        matches!(self.kind, RecordKind::Promotion | RecordKind::Rejection)
    }

    pub(crate) fn expires_ms(&self) -> Option<u64> {
        self.minutes.map(|minutes| self.time_ms.saturating_add(u64::from(minutes) * MINUTE_MS))
    }

    pub(crate) fn json(&self) -> String {
        serde_json::json!(self).to_string()
    }

    /// Checks that the record has exactly the fields that its kind allows, and that they are within the limits.
    pub(crate) fn validate(&self) -> Result<(), Error> {
        use RecordKind::{Lock, Note, Perspective, Promotion, Reply, Soul, Trail};
        check_sizes(&self.text, self.pins.len() + self.paths.len(), &self.evidence)?;
        at_most("minutes", self.minutes.unwrap_or(0) as usize, LOCK_MINUTES_MAX as usize)?;
        let mut names = self.paths.iter().chain([&self.author]);
        names.try_for_each(|name| at_most("bytes in a name", name.len(), NAME_BYTES_MAX))?;
        let kind = self.kind;
        let may_lack_text =
            matches!(kind, Lock | Soul | Promotion | Trail) || matches!(self.query, Some((Query::Context, _)));
        // Each rule is a condition that must hold, and the end of the error message if it does not.
        let rules = [
            (may_lack_text || !self.text.is_empty(), "needs a text"),
            (kind != Trail || !self.pins.is_empty(), "needs the visited anchors"),
            (kind != Soul || self.pins.len() == 1, "needs exactly one document"),
            (kind != Lock || (!self.paths.is_empty() && self.minutes.is_some()), "needs files or folders"),
            (kind == Lock || (self.paths.is_empty() && self.minutes.is_none()), "has no minutes"),
            ((kind == Perspective) == self.query.is_some(), "has no query"),
            (self.query.iter().all(|(_, commit)| ObjectId::parse(commit).is_some()), "needs the id of a commit"),
            (
                self.of.is_some() || !(kind == Reply || self.is_sharing_decision()),
                "needs the id of the record that it is about",
            ),
            (self.note.is_some() == self.is_sharing_decision(), "has no note inside"),
            (self.pins.is_empty() || !(kind == Lock || self.is_sharing_decision()), "has no anchors"),
            (self.mission.is_none() || matches!(kind, Note | Trail | Perspective | Lock), "belongs to no mission"),
        ];
        match rules.iter().find(|(holds, _)| !holds) {
            Some((_, rule)) => Err(Error::Invalid(format!("a {} {rule}", kind.word()))),
            None => Ok(()),
        }
    }
}

/// A record with its author's key and signature. It prints as one line: key, signature, JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthoredRecord {
    pub(crate) key: PublicKey,
    signature: Signature,
    body: String,
}

impl fmt::Display for AuthoredRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.key, self.signature, self.body)
    }
}

fn malformed() -> Error {
    Error::Damaged("a record is malformed, or a later version has written it".to_owned())
}

impl AuthoredRecord {
    pub(crate) fn new(body: &RecordBody, key: &SigningKey) -> AuthoredRecord {
        let body = body.json();
        AuthoredRecord { key: key.public_key(), signature: sign_authored(key, body.as_bytes()), body }
    }

    /// Reads the printed form. It does not check the signature.
    pub(crate) fn parse(line: &[u8]) -> Result<AuthoredRecord, Error> {
        at_most("bytes in a record", line.len(), SIGNED_BYTES_MAX)?;
        let parse = || {
            let mut parts = str::from_utf8(line).ok().filter(|it| !it.contains(['\n', '\r']))?.splitn(3, ' ');
            Some(AuthoredRecord {
                key: parts.next()?.parse().ok()?,
                signature: parts.next()?.parse().ok()?,
                body: parts.next()?.to_owned(),
            })
        };
        parse().ok_or_else(malformed)
    }
}

/// A decoded record.
#[derive(Debug)]
pub(crate) struct RecordEntry {
    pub(crate) id: String,
    pub(crate) body: RecordBody,
    /// `None` for a note that an ended mission has left: that text comes from the journal, and needs no signature.
    pub(crate) signed: Option<AuthoredRecord>,
    /// In a promotion or a rejection: the note that it embeds, decoded.
    pub(crate) note: Option<Arc<RecordEntry>>,
    terms: OnceLock<BTreeSet<String>>,
}

fn id_of(json: &str) -> String {
    Digest::of(json.as_bytes()).to_string()[..ID_DIGITS].to_owned()
}

impl RecordEntry {
    pub(crate) fn unsigned(body: RecordBody) -> RecordEntry {
        RecordEntry { id: id_of(&body.json()), body, signed: None, note: None, terms: OnceLock::new() }
    }

    /// Decodes a record that was verified when it was stored.
    pub(crate) fn decode(signed: AuthoredRecord) -> Result<RecordEntry, Error> {
        let body: RecordBody = serde_json::from_str(&signed.body).map_err(|_| malformed())?;
        let note =
            body.note.as_ref().map(|line| RecordEntry::decode(AuthoredRecord::parse(line.as_bytes())?)).transpose()?;
        Ok(RecordEntry {
            id: id_of(&signed.body),
            body,
            signed: Some(signed),
            note: note.map(Arc::new),
            terms: OnceLock::new(),
        })
    }

    /// Decodes a record, and checks its signature and fields. The caller must check that the key belongs to the author.
    pub(crate) fn open(line: &[u8]) -> Result<RecordEntry, Error> {
        let entry = RecordEntry::decode(AuthoredRecord::parse(line)?)?;
        entry.verify()?;
        Ok(entry)
    }

    pub(crate) fn verify(&self) -> Result<(), Error> {
        let is_signed =
            |signed: &AuthoredRecord| verify_authored(&signed.key, signed.body.as_bytes(), &signed.signature).is_ok();
        if !self.signed.as_ref().is_some_and(is_signed) {
            return Err(Error::Damaged(format!("the signature of record {} is not valid", self.id)));
        }
        self.body.validate()?;
        self.note.as_deref().map_or(Ok(()), RecordEntry::verify)
    }

    /// The signed record as one line of text. Empty if the record is unsigned.
    pub(crate) fn line(&self) -> String {
        self.signed.as_ref().map(AuthoredRecord::to_string).unwrap_or_default()
    }

    /// The number of bytes that the author has signed.
    pub(crate) fn size(&self) -> u64 {
        self.signed.as_ref().map_or(0, |it| it.body.len() as u64)
    }

    /// The search terms in the text and in the anchors. They are computed on first use.
    pub(crate) fn terms(&self) -> &BTreeSet<String> {
        let texts = || self.body.pins.iter().map(PinnedAnchor::spec).chain([self.body.text.clone()]);
        self.terms.get_or_init(|| texts().flat_map(|it| words::terms(&it)).collect())
    }
}

/// Signs the draft in `answer`, and returns the request that makes the brain store it. Runs on the author's machine.
///
/// # Errors
/// [`Error::Refused`] if the draft differs from what the author has requested in `asked`.
pub fn sign(asked: &Remember, answer: &BrainAnswer, subject: &str, key: &SigningKey) -> Result<Request, Error> {
    let is_as_asked = |body: &RecordBody| {
        let is_previous_id =
            |id: &String| id.parse::<ShortId>().is_ok_and(|id| body.of.as_ref().is_some_and(|it| id.matches(it)));
        // If the request omits them, the brain may fill in the anchors, and the `soul` record that a new one replaces.
        // Other fields that the brain sets, such as the mission and the time, are not compared.
        body.kind == asked.kind
            && body.author == subject
            && body.minutes == minutes_of(asked)
            && body.text == plain_text(&asked.text)
            && body.evidence == asked.evidence
            && asked.of.as_ref().map_or(body.of.is_none() || body.kind == RecordKind::Soul, is_previous_id)
            && (asked.on.is_empty() || asked.on.len() == body.pins.len() + body.paths.len())
    };
    let draft = answer.draft.as_deref().and_then(|it| serde_json::from_str(it).ok()).filter(is_as_asked);
    let body = draft.ok_or_else(|| {
        Error::Refused("the brain has drafted another record than you asked for: nothing was signed".to_owned())
    })?;
    Ok(Request::Signed(hex::encode(AuthoredRecord::new(&body, key).to_string())))
}

/// Builds and signs a note without anchors. Unlike a draft by the brain, this needs no snapshot.
pub fn plain_note(repository: &str, author: &str, text: &str, now_ms: u64, key: &SigningKey) -> AuthoredRecord {
    let body = RecordBody {
        repository: repository.to_owned(),
        author: author.to_owned(),
        time_ms: now_ms,
        text: text.to_owned(),
        ..RecordBody::default()
    };
    AuthoredRecord::new(&body, key)
}
