//! Parses what a push asks for: new refs of candidates and evidence, one move of a branch, or one new tag. Any other
//! push is refused, unless all its refs are unprotected.
//!
//! The input is the hook's standard input and the push options. The option of a landing names its intent. For a
//! candidate, evidence or a log, the option has the client's signed statement, which names the pushed object.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use redlatch_client::git::{ObjectFormat, ObjectId};
use redlatch_gate::GateRefusal;
use redlatch_gate::push::{BRANCHES, CANDIDATE_OPTION, CANDIDATES, EVIDENCE, INTENT_OPTION, LOGS, is_like_an_id};
use redlatch_gate::rules::binding::RequestedMove;
use redlatch_types::records::CandidatePush;
use redlatch_types::records::RefProtection;
use redlatch_types::records::TAGS;
use redlatch_types::records::Text;
use redlatch_types::{Bytes, Canonical, Digest, Envelope, IntentDigest};

/// Largest standard input of a hook, in bytes.
pub(crate) const STDIN_BYTES_MAX: u64 = 256 * 1024;
/// Longest push option, in bytes.
const OPTION_BYTES_MAX: usize = 8 * 1024;

/// One line of a hook's standard input: the requested change of one ref.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RefUpdate {
    /// Current object of the ref. `None` if the ref does not exist.
    pub(crate) old: Option<ObjectId>,
    /// New object of the ref. `None` if the ref is to be deleted.
    pub(crate) new: Option<ObjectId>,
    /// Full name of the ref.
    pub(crate) reference: Text,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PushRequest {
    /// Create the candidate ref of a commit.
    Candidate { commit: ObjectId, sender: Box<Envelope> },
    /// Create the evidence ref of a blob with this content digest.
    Evidence { blob: ObjectId, digest: Digest, sender: Box<Envelope> },
    /// A runner stores the log of a check, under its digest.
    Log { blob: ObjectId, digest: Digest, sender: Box<Envelope> },
    /// Move a branch, as allowed by this intent.
    Landing { landing: LandingUpdate, intent: IntentDigest },
}

/// One move of one branch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LandingUpdate {
    /// Full name of the branch: `refs/heads/…`.
    pub(crate) reference: Text,
    /// Current tip. `None` if the branch is new.
    pub(crate) old: Option<ObjectId>,
    /// New tip.
    pub(crate) new: ObjectId,
}

impl LandingUpdate {
    /// The move in the form that intents use. The old id is empty if the ref must not exist.
    pub(crate) fn as_move(&self) -> RequestedMove {
        let old = self.old.as_ref().map_or(&[][..], ObjectId::bytes);
        RequestedMove {
            reference: self.reference.clone(),
            old: Bytes(old.to_vec()),
            new: Bytes(self.new.bytes().to_vec()),
        }
    }
}

/// Parses a hook's standard input: lines of `old SP new SP ref`.
pub(crate) fn parse(stdin: &[u8], format: ObjectFormat) -> Result<Vec<RefUpdate>, GateRefusal> {
    let text = str::from_utf8(stdin).map_err(|_| GateRefusal::MalformedPush)?;
    text.lines().map(|line| update(line, format)).collect()
}

fn update(line: &str, format: ObjectFormat) -> Result<RefUpdate, GateRefusal> {
    let mut parts = line.splitn(3, ' ');
    let (Some(old), Some(new), Some(reference)) = (parts.next(), parts.next(), parts.next()) else {
        return Err(GateRefusal::MalformedPush);
    };
    let id = |text: &str| -> Result<Option<ObjectId>, GateRefusal> {
        let zero = text.len() == format.digits() && text.bytes().all(|byte| byte == b'0');
        let id = ObjectId::parse(text, format);
        if id.is_none() && !zero {
            return Err(GateRefusal::MalformedPush);
        }
        Ok(id)
    };
    Ok(RefUpdate {
        old: id(old)?,
        new: id(new)?,
        reference: Text::new(reference).map_err(|_| GateRefusal::MalformedPush)?,
    })
}

/// Finds out what a push asks for. It may create several refs of candidates, evidence and logs, each with its own
/// statement. Any other push changes one ref. The push is accepted or refused as a whole.
pub(crate) fn requests(updates: Vec<RefUpdate>, options: &[String]) -> Result<Vec<PushRequest>, GateRefusal> {
    let statements: Vec<&String> = options.iter().filter(|it| it.starts_with(CANDIDATE_OPTION)).collect();
    let only_stores_object = |update: &RefUpdate| {
        [CANDIDATES, EVIDENCE, LOGS].iter().any(|kind| update.reference.as_str().starts_with(kind))
    };
    if statements.len() < 2 || updates.is_empty() || !updates.iter().all(only_stores_object) {
        return Ok(vec![classify(updates, options)?]);
    }
    // Match each statement to its ref by the object id. Matching by position would fail, because git leaves out the
    // refs that exist already. The signatures are not checked here: the hook checks them later.
    let object_of = |option: &String| {
        let envelope = signed_sender(None, std::slice::from_ref(option)).ok()?;
        Some(CandidatePush::from_canonical(&envelope.body.0).ok()?.object.0)
    };
    let statements: BTreeMap<Vec<u8>, &String> =
        statements.into_iter().filter_map(|statement| Some((object_of(statement)?, statement))).collect();
    let request = |update: RefUpdate| {
        let own_statement = update.new.as_ref().and_then(|it| statements.get(it.bytes()));
        let own_options = match own_statement {
            Some(&statement) => std::slice::from_ref(statement),
            None => &[],
        };
        classify(vec![update], own_options)
    };
    updates.into_iter().map(request).collect()
}

/// What a push of one ref asks for. Refuses a push of several refs.
fn classify(mut updates: Vec<RefUpdate>, options: &[String]) -> Result<PushRequest, GateRefusal> {
    let last = updates.pop().ok_or(GateRefusal::MalformedPush)?;
    let others = updates.len();
    if others > 0 {
        let is_redlatch_ref = |update: &RefUpdate| update.reference.as_str().starts_with("refs/redlatch/");
        let mixed = updates.iter().any(|update| is_redlatch_ref(update) != is_redlatch_ref(&last));
        return Err(if mixed { GateRefusal::MixedPush } else { GateRefusal::TooManyRefs(others + 1) });
    }
    let Some(new) = last.new.clone() else {
        return Err(GateRefusal::Delete);
    };
    let reference = last.reference.as_str();
    if let Some(name) = reference.strip_prefix(CANDIDATES) {
        if name != new.to_string() {
            return Err(GateRefusal::CandidateName);
        }
        let sender = signed_sender(last.old.as_ref(), options)?;
        return Ok(PushRequest::Candidate { commit: new, sender });
    }
    if let Some(name) = reference.strip_prefix(EVIDENCE) {
        let digest = name.parse().map_err(|_| GateRefusal::EvidenceName)?;
        let sender = signed_sender(last.old.as_ref(), options)?;
        return Ok(PushRequest::Evidence { blob: new, digest, sender });
    }
    if let Some(name) = reference.strip_prefix(LOGS) {
        let digest = name.parse().map_err(|_| GateRefusal::EvidenceName)?;
        let sender = signed_sender(last.old.as_ref(), options)?;
        return Ok(PushRequest::Log { blob: new, digest, sender });
    }
    let is_tag = reference.starts_with(TAGS);
    // A tag can only be created, never moved, and only with an intent.
    if is_tag && (last.old.is_some() || option(options, INTENT_OPTION)?.is_none()) {
        return Err(GateRefusal::Tag);
    }
    let branch = reference.strip_prefix(if is_tag { TAGS } else { BRANCHES }).ok_or(GateRefusal::RefNotAllowed)?;
    if branch.split('/').any(is_like_an_id) {
        return Err(GateRefusal::RefLooksLikeObjectId);
    }
    let intent = option(options, INTENT_OPTION)?.ok_or(GateRefusal::NoIntent)?;
    let intent = intent.parse().map_err(|_| GateRefusal::MalformedOption)?;
    let landing = LandingUpdate { reference: last.reference, old: last.old, new };
    Ok(PushRequest::Landing { landing, intent })
}

/// Whether a push changes only refs that none of these protections covers. A ref whose name looks like an object id is
/// always protected.
pub(crate) fn is_unprotected(updates: &[RefUpdate], protections: &[RefProtection]) -> bool {
    let is_unprotected =
        |name: &str| !name.split('/').any(is_like_an_id) && protections.iter().all(|it| !it.covers(name));
    !updates.is_empty()
        && !protections.is_empty()
        && updates.iter().all(|update| is_unprotected(update.reference.as_str()))
}

/// The signed statement of the client that creates the ref of a candidate, evidence or a log. `old` is the ref's
/// current object. It must be `None`, because such a ref never moves.
fn signed_sender(old: Option<&ObjectId>, options: &[String]) -> Result<Box<Envelope>, GateRefusal> {
    if old.is_some() {
        return Err(GateRefusal::CandidateMoved);
    }
    let signed = option(options, CANDIDATE_OPTION)?.ok_or(GateRefusal::NoClient)?;
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(signed).map_err(|_| GateRefusal::MalformedOption)?;
    let envelope = Envelope::from_canonical(&bytes).map_err(|_| GateRefusal::MalformedOption)?;
    Ok(Box::new(envelope))
}

/// The value of the option that begins with `name`. Refuses duplicates.
fn option<'a>(options: &'a [String], name: &str) -> Result<Option<&'a str>, GateRefusal> {
    let mut found = options.iter().filter_map(|it| it.strip_prefix(name));
    match (found.next(), found.next()) {
        (Some(value), None) if value.len() <= OPTION_BYTES_MAX => Ok(Some(value)),
        (None, _) => Ok(None),
        _ => Err(GateRefusal::MalformedOption),
    }
}

#[cfg(test)]
mod tests {
    use redlatch_gate::push::candidate_option;
    use redlatch_types::records::CandidatePush;
    use redlatch_types::{OrganismId, SignatureScope, SigningKey};

    use super::*;

    const A: &str = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";
    const B: &str = "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb";
    const ZERO: &str = "0000000000000000000000000000000000000000";

    fn classified(stdin: &str, options: &[&str]) -> Result<PushRequest, GateRefusal> {
        let options: Vec<String> = options.iter().map(|it| (*it).to_owned()).collect();
        classify(parse(stdin.as_bytes(), ObjectFormat::Sha1)?, &options)
    }

    fn intent() -> String {
        format!("{INTENT_OPTION}{}", Digest::of(b"intent"))
    }

    fn signed() -> String {
        let scope = SignatureScope { organism_id: OrganismId(Digest::ZERO), organism_epoch: 1 };
        let record = CandidatePush { repository: "repo".parse().unwrap(), object: Bytes(vec![0xaa; 20]) };
        candidate_option(&Envelope::sign(scope, &SigningKey::from_seed([1; 32]), &record))
    }

    #[test]
    fn accepts_a_branch_move_that_names_an_intent() {
        let line = format!("{A} {B} refs/heads/main\n");
        let PushRequest::Landing { landing, intent: digest } = classified(&line, &[&intent()]).expect("a landing")
        else {
            panic!("not a landing");
        };
        assert_eq!(digest.0, Digest::of(b"intent"));
        assert_eq!(landing.reference.as_str(), "refs/heads/main");
        assert_eq!(landing.as_move().old.0, [0xaa; 20]);
        assert_eq!(landing.new.bytes(), [0xbb; 20]);
        let line = format!("{ZERO} {B} refs/heads/new/branch\n");
        let PushRequest::Landing { landing, .. } = classified(&line, &[&intent()]).expect("a new branch") else {
            panic!("not a landing");
        };
        assert!(landing.as_move().old.0.is_empty());
    }

    #[test]
    fn a_candidate_is_created_under_its_own_id() {
        let line = format!("{ZERO} {A} {CANDIDATES}{A}\n");
        assert!(matches!(
            classified(&line, &[&signed()]),
            Ok(PushRequest::Candidate { commit: id, .. }) if id.to_string() == A
        ));
        let cases = [
            (format!("{ZERO} {B} {CANDIDATES}{A}\n"), GateRefusal::CandidateName),
            (format!("{ZERO} {A} {CANDIDATES}{}\n", &A[..12]), GateRefusal::CandidateName),
            (format!("{ZERO} {A} {CANDIDATES}{}\n", A.to_uppercase()), GateRefusal::CandidateName),
            (format!("{B} {A} {CANDIDATES}{A}\n"), GateRefusal::CandidateMoved),
            (format!("{A} {ZERO} {CANDIDATES}{A}\n"), GateRefusal::Delete),
        ];
        for (line, expected) in cases {
            assert_eq!(classified(&line, &[&signed()]), Err(expected), "{line}");
        }
        assert_eq!(classified(&line, &[]), Err(GateRefusal::NoClient));
        assert_eq!(classified(&line, &["redlatch-candidate=%"]), Err(GateRefusal::MalformedOption));
    }

    #[test]
    fn evidence_is_created_under_the_digest_of_its_bytes() {
        let digest = Digest::of(b"receipt");
        let line = format!("{ZERO} {A} {EVIDENCE}{digest}\n");
        assert!(matches!(
            classified(&line, &[&signed()]),
            Ok(PushRequest::Evidence { blob: id, digest: named, .. }) if id.to_string() == A && named == digest
        ));
        assert_eq!(classified(&line, &[]), Err(GateRefusal::NoClient));
        let moved = format!("{B} {A} {EVIDENCE}{digest}\n");
        assert_eq!(classified(&moved, &[&signed()]), Err(GateRefusal::CandidateMoved));
        let named = format!("{ZERO} {A} {EVIDENCE}{A}\n");
        assert_eq!(classified(&named, &[&signed()]), Err(GateRefusal::EvidenceName));
    }

    #[test]
    fn every_other_update_is_refused() {
        let thirty: String = (0..30).map(|n| format!("{ZERO} {B} refs/heads/b{n}\n")).collect();
        let cases = [
            (String::new(), GateRefusal::MalformedPush),
            (thirty, GateRefusal::TooManyRefs(30)),
            (format!("{A} {B} refs/heads/main\n{ZERO} {B} {CANDIDATES}{B}\n"), GateRefusal::MixedPush),
            (format!("{A} {ZERO} refs/heads/main\n"), GateRefusal::Delete),
            (format!("{ZERO} {ZERO} refs/heads/main\n"), GateRefusal::Delete),
            (format!("{A} {B} refs/tags/v1\n"), GateRefusal::Tag),
            (format!("{A} {B} refs/notes/commits\n"), GateRefusal::RefNotAllowed),
            (format!("{A} {B} refs/replace/{A}\n"), GateRefusal::RefNotAllowed),
            (format!("{A} {B} refs/redlatch/other\n"), GateRefusal::RefNotAllowed),
            (format!("{A} {B} HEAD\n"), GateRefusal::RefNotAllowed),
            (format!("{ZERO} {B} refs/heads/{A}\n"), GateRefusal::RefLooksLikeObjectId),
            (format!("{ZERO} {B} refs/heads/x/{}\n", "C".repeat(64)), GateRefusal::RefLooksLikeObjectId),
            (format!("{A} {B}\n"), GateRefusal::MalformedPush),
            (format!("{} {B} refs/heads/main\n", &A[..39]), GateRefusal::MalformedPush),
            (format!("{} {B} refs/heads/main\n", &ZERO[..39]), GateRefusal::MalformedPush),
            (format!("{A} {B} refs/heads/\u{7}\n"), GateRefusal::MalformedPush),
        ];
        for (line, expected) in cases {
            assert_eq!(classified(&line, &[&intent()]), Err(expected), "{line:?}");
        }
        let line = format!("{A} {B} refs/heads/main\n");
        assert_eq!(classified(&line, &[]), Err(GateRefusal::NoIntent));
        assert_eq!(classified(&line, &["redlatch-intent=12"]), Err(GateRefusal::MalformedOption));
        assert_eq!(classified(&line, &[&intent(), &intent()]), Err(GateRefusal::MalformedOption));
        assert!(classified(&line, &["ci.skip", &intent()]).is_ok());
    }
}
