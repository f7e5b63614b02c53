//! Notes: what runners and the journal say about a landing. Most notes are *warnings*, which say why persons must
//! decide it.
//!
//! ```text
//!   runner ──findings of its receipt──▶ journal ──weakened_checks of the intent──▶ the text that persons sign
//! ```
//!
//! Released programs build receipts and intents, so neither can get a new member. Notes therefore reuse existing
//! members.
//! A runner writes a note as a finding with a fixed prefix or suffix. From feature level 11 on, the journal writes each
//! note as one entry of the intent's `weakened_checks`. The entry's `paths_digest` then holds a *tag*: a digest that
//! identifies the kind of note.

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::{Text, words};
use super::gate::GateReceiptV1;
use super::intent::SovereignActionIntentV1;
use super::old_tests::{OldTestsV1, TestFinding};
use crate::bytes::Digest;
use crate::ids::Name;

/// The prefix of a receipt's finding about a weakened test.
const WEAKENED_START: &str = "weakened: ";
/// The suffix of a receipt's finding about a changed definition of the check.
const REDEFINED_END: &str = ", so persons decide after a pass";

words! {
    /// What a note is about.
    NoteKind {
        /// A test is removed, changed or skipped, or the commit fails the base's tests.
        1 Weakened "weakened",
        /// The landing changes what defines the check.
        2 Redefined "redefined",
        /// An earlier try of the check has failed on the same tree. This note alone does not send the landing to
        /// persons.
        3 FailedTry "failed_try",
        /// The check has passed only after it had used up its tries, or after an earlier pass that had a warning.
        4 Retried "retried",
        /// The change exceeds a size limit of the verifiers.
        5 TooLarge "too_large",
        /// These owners must approve. Calls and changes of the organism can have this note too.
        6 Owners "owners",
        /// A call repeats an earlier one, or may do so.
        7 Repeat "repeat",
    }
}

/// One statement about a landing.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
#[non_exhaustive]
pub struct LandingNote {
    /// The kind.
    #[n(0)]
    pub kind: NoteKind,
    /// The sentence. It does not name a log, so it stays the same when the check runs again on another head.
    #[n(1)]
    pub text: TestFinding,
    /// The log that shows more.
    #[n(2)]
    pub log_optional: Option<Digest>,
}

impl NoteKind {
    /// Returns the tag that marks an entry as a note of this kind, in an intent with this `evidence`.
    ///
    /// A runner must not be able to forge a tag, because below feature level 11 the journal copies the runner's
    /// statement into the same list. So the tag depends on the intent's evidence, which includes the digest of the
    /// runner's receipt.
    /// To contain a valid tag, a receipt would have to depend on its own digest.
    fn tag(self, evidence: &[Digest]) -> Digest {
        let evidence = Vec::from_iter(evidence.iter().flat_map(|it| it.0));
        Digest::of_parts(&[b"redlatch/v1/note\0", self.word().as_bytes(), b"\0", &evidence])
    }

    /// The label that begins the line of such a note in the text that persons sign. It must never change.
    pub fn label(self) -> &'static str {
        match self {
            NoteKind::Weakened => "WEAKENS the tests of check",
            NoteKind::Redefined => "CHANGES the definition of check",
            NoteKind::FailedTry => "earlier try of check",
            NoteKind::Retried => "RETRIED check",
            NoteKind::TooLarge => "EXCEEDS the verifiers' limit on",
            NoteKind::Owners => "NEEDS owners in",
            NoteKind::Repeat => "REPEAT warning for the action",
        }
    }

    /// Whether persons decide a landing with such a note.
    pub fn is_warning(self) -> bool {
        self != NoteKind::FailedTry
    }
}

impl LandingNote {
    /// Builds a note. Cuts `text` off if it is too long.
    pub fn new(kind: NoteKind, text: &str, log_optional: Option<Digest>) -> LandingNote {
        LandingNote { kind, text: TestFinding::lossy(text), log_optional }
    }

    /// The finding with which a runner signs that a test is weakened.
    pub fn weakening_finding(sentence: &str) -> Text {
        Text::lossy(&format!("{WEAKENED_START}{sentence}"))
    }

    /// The finding with which a runner signs why a check is redefined.
    pub fn redefining_finding(sentence: &str) -> Text {
        Text::lossy(&format!("{sentence}{REDEFINED_END}"))
    }

    /// Encodes the note as an entry of `weakened_checks`, for an intent with this evidence. Only a warning stores its
    /// text. A released program, which knows no tags, reads each warning as a weakened test.
    pub fn entry(&self, evidence: &[Digest]) -> OldTestsV1 {
        OldTestsV1 {
            paths_digest: self.kind.tag(evidence),
            log_digest_optional: self.log_optional,
            failure_optional: None,
            change_optional: self.kind.is_warning().then(|| self.text.clone()),
        }
    }

    /// The note about a try that has failed with this log.
    pub fn failed_try(log: Digest) -> LandingNote {
        LandingNote::new(NoteKind::FailedTry, "failed on the same files", Some(log))
    }

    /// Decodes an entry that `entry` has written. An entry without a text is a failed try. Returns `None` if the entry
    /// has no tag, as below feature level 11.
    fn of_entry(entry: &OldTestsV1, evidence: &[Digest]) -> Option<LandingNote> {
        let kind = NoteKind::ALL.iter().copied().find(|it| it.tag(evidence) == entry.paths_digest)?;
        match &entry.change_optional {
            Some(text) => Some(LandingNote { kind, text: text.clone(), log_optional: entry.log_digest_optional }),
            None => entry.log_digest_optional.map(LandingNote::failed_try),
        }
    }
}

impl fmt::Display for LandingNote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.text)?;
        self.log_optional.map_or(Ok(()), |it| write!(f, " (redlatch check log {it})"))
    }
}

impl OldTestsV1 {
    /// Whether this entry of an intent is a note about owners, and so says nothing about a check.
    pub fn names_owners(&self, intent: &SovereignActionIntentV1) -> bool {
        self.paths_digest == NoteKind::Owners.tag(&intent.evidence)
    }

    /// The note about a changed test, if the runner's statement reports one.
    fn change_note(&self) -> Option<LandingNote> {
        Some(LandingNote::new(NoteKind::Weakened, self.change_optional.as_ref()?.as_str(), None))
    }

    /// The note that the commit fails the base's tests, if the runner's statement reports that.
    fn failure_note(&self) -> Option<LandingNote> {
        let text = format!("the commit fails the base's tests: {}", self.failure_optional.as_ref()?);
        Some(LandingNote::new(NoteKind::Weakened, &text, self.log_digest_optional))
    }
}

impl GateReceiptV1 {
    /// All that the runner says about weakened tests, in its order. A failed run with the base's tests comes last.
    pub fn weakenings(&self) -> Vec<LandingNote> {
        let tests = self.check_optional.as_ref().and_then(|it| it.old_tests_optional.as_deref());
        let listed =
            self.verdict_and_findings.findings.iter().filter_map(|it| it.as_str().strip_prefix(WEAKENED_START));
        let listed = listed.map(|it| LandingNote::new(NoteKind::Weakened, it, None));
        let first = tests.and_then(OldTestsV1::change_note);
        first.into_iter().chain(listed).chain(tests.and_then(OldTestsV1::failure_note)).collect()
    }

    /// Returns the note that says how the landing changes the check's definition. Returns `None` only if the receipt is
    /// about a named check, and says that the check is not redefined.
    pub fn redefinition(&self) -> Option<LandingNote> {
        let mut findings = self.verdict_and_findings.findings.iter().rev();
        let cause = findings.find_map(|it| it.as_str().strip_suffix(REDEFINED_END));
        let note = LandingNote::new(NoteKind::Redefined, cause.unwrap_or("a defining path has changed"), None);
        self.check_optional.as_ref().is_none_or(|it| it.is_redefined).then_some(note)
    }

    /// The findings, without those that [`GateReceiptV1::weakenings`] returns.
    pub fn plain_findings(&self) -> impl Iterator<Item = &str> {
        self.verdict_and_findings.findings.iter().map(Text::as_str).filter(|it| !it.starts_with(WEAKENED_START))
    }
}

impl SovereignActionIntentV1 {
    /// Returns the intent's notes, each with a name. Depending on the kind of note, that is the name of the check, the
    /// exceeded limit, the owners' realm or the called action.
    pub fn notes(&self) -> Vec<(&Name, LandingNote)> {
        let of_entry = |entry: &OldTestsV1| match LandingNote::of_entry(entry, &self.evidence) {
            Some(note) => vec![note],
            // An entry without a tag is a runner's statement from below feature level 11.
            None => entry.change_note().into_iter().chain(entry.failure_note()).collect(),
        };
        let entries = self.weakened_checks.iter();
        entries.flat_map(|(name, entry)| of_entry(entry).into_iter().map(move |it| (name, it))).collect()
    }

    /// Whether the landing has a note of this kind about a check.
    pub fn has_note(&self, check: &str, kind: NoteKind) -> bool {
        self.notes().iter().any(|(name, it)| name.as_str() == check && it.kind == kind)
    }

    /// Whether the journal has written the notes in the form of feature level 11.
    pub fn has_tagged_notes(&self) -> bool {
        self.weakened_checks.iter().any(|(_, it)| LandingNote::of_entry(it, &self.evidence).is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_keeps_its_note_and_only_a_warning_reads_as_weakened() {
        let warnings = NoteKind::ALL.iter().filter(|it| it.is_warning());
        let warnings = warnings.map(|it| LandingNote::new(*it, "a sentence", None));
        for note in warnings.chain([LandingNote::failed_try(Digest::of(b"log"))]) {
            assert_eq!(note.entry(&[]).are_weakened(), note.kind.is_warning());
            assert_eq!(LandingNote::of_entry(&note.entry(&[]), &[]), Some(note));
        }
    }
}
