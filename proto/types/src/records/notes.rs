//! Notes: what runners and the journal say about a landing. Most notes warn that persons must decide it.
//!
//! ```text
//!   runner ──CheckNotes of its receipt──▶ journal ──IntentNote of the intent──▶ the text that persons sign
//! ```

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::{Text, is_false, words};
use super::gate::GateReceipt;
use super::intent::Intent;
use super::old_tests::{OldTests, TestFinding};
use super::owners::{OwnerRule, Owners};
use super::untested::UntestedFiles;
use crate::bytes::Digest;
use crate::ids::Name;
use crate::limits::NOTE_LEVEL;
use crate::stored::LegacyNotes;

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
        /// A runner could not run the check, so it is waived.
        8 NotRun "not_run",
        /// The landing changes a file that no check has tested.
        9 Untested "untested",
        /// The landing brings a package, or changes a CI definition or the settings of agents.
        10 Guarded "guarded",
    }
}

/// One statement about a landing.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct LandingNote {
    /// The kind.
    #[n(0)]
    pub kind: NoteKind,
    /// The sentence. It does not name a log, so it stays the same when the check runs again on another tip.
    #[n(1)]
    pub text: TestFinding,
    /// The log that shows more.
    #[n(2)]
    pub log: Option<Digest>,
}

/// One note of an intent.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum IntentNote {
    /// A statement about a check, limit or action.
    #[n(1)]
    Remark {
        /// Name of the check, limit or action.
        #[n(0)]
        name: Name,
        /// The statement.
        #[n(1)]
        note: LandingNote,
    },
    /// The owners in this rule must approve.
    #[n(2)]
    Owners(#[n(0)] OwnerRule),
    /// A runner's statement about the tests of a check, in a result from below feature level 11.
    #[n(3)]
    OldTests {
        /// Name of the check.
        #[n(0)]
        check: Name,
        /// What the runner has signed.
        #[n(1)]
        statement: OldTests,
    },
}

/// The notes of an intent, in the order in which persons read them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct IntentNotes(#[n(0)] Vec<IntentNote>);

/// Why a runner thinks that persons must decide a landing, although its check has passed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CheckNotes {
    /// How the landing changes what defines the check.
    #[n(0)]
    pub redefinition: Option<TestFinding>,
    /// The weakened tests, without the one that the statement about the old tests names.
    #[n(1)]
    pub weakenings: Vec<TestFinding>,
    /// The changed files that the check has not tested. `None` if the check does not observe its reads.
    #[n(2)]
    pub untested: Option<UntestedFiles>,
    /// How the landing changes packages, CI definitions or the settings of agents. No test can show what those do.
    #[n(3)]
    pub guarded: Option<TestFinding>,
    /// Whether the check has failed with named tests, each of which has lately both failed and passed on one landed
    /// tree. Not encoded if false.
    #[n(4)]
    #[cbor(skip_if = "is_false")]
    pub is_flaky: bool,
}

impl IntentNotes {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl IntentNote {
    /// Whether persons decide an intent with this note.
    pub fn is_warning(&self) -> bool {
        match self {
            IntentNote::Remark { note, .. } => note.kind.is_warning(),
            IntentNote::Owners(_) => true,
            IntentNote::OldTests { statement, .. } => statement.are_weakened(),
        }
    }

    fn into_statements(self) -> Vec<(Name, LandingNote)> {
        match self {
            IntentNote::Remark { name, note } => vec![(name, note)],
            IntentNote::Owners(rule) => vec![(rule.realm.clone(), rule.note())],
            IntentNote::OldTests { check, statement } => {
                let notes = statement.change_note().into_iter().chain(statement.failure_note());
                notes.map(|it| (check.clone(), it)).collect()
            }
        }
    }
}

impl NoteKind {
    /// The label that begins the line of such a note in the text that persons sign. It must never change.
    pub fn label(self) -> &'static str {
        match self {
            NoteKind::Weakened => "WEAKENS the tests of check",
            NoteKind::Redefined => "CHANGES the definition of check",
            NoteKind::FailedTry => "earlier try of check",
            NoteKind::Retried => "RETRIED check",
            NoteKind::TooLarge => "EXCEEDS the verifiers' limit on",
            NoteKind::NotRun => "COULD NOT RUN check",
            NoteKind::Untested => "NOT TESTED by check",
            NoteKind::Guarded => "CHANGES guarded files, says check",
            NoteKind::Owners => "NEEDS owners in",
            NoteKind::Repeat => "REPEAT warning for the action",
        }
    }

    /// Whether such a note is in a runner's receipt. The journal makes the others.
    pub fn is_from_receipt(self) -> bool {
        matches!(self, NoteKind::Weakened | NoteKind::Redefined | NoteKind::Guarded)
    }

    /// Whether persons decide a landing with such a note.
    pub fn is_warning(self) -> bool {
        self != NoteKind::FailedTry
    }
}

impl LandingNote {
    /// Builds a note. Cuts `text` off if it is too long.
    pub fn new(kind: NoteKind, text: &str, log: Option<Digest>) -> LandingNote {
        LandingNote { kind, text: TestFinding::lossy(text), log }
    }

    /// The note about a try that has failed with this log.
    pub fn failed_try(log: Digest) -> LandingNote {
        LandingNote::new(NoteKind::FailedTry, "failed on the same files", Some(log))
    }
}

impl fmt::Display for LandingNote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.text)?;
        self.log.map_or(Ok(()), |log| write!(f, " (redlatch check log {log})"))
    }
}

impl OldTests {
    /// The note about a changed test, if the runner's statement reports one.
    fn change_note(&self) -> Option<LandingNote> {
        Some(LandingNote::new(NoteKind::Weakened, self.change.as_ref()?.as_str(), None))
    }

    /// The note that the commit fails the base's tests, if the runner's statement reports that.
    fn failure_note(&self) -> Option<LandingNote> {
        let text = format!("the commit fails the base's tests: {}", self.failure.as_ref()?);
        Some(LandingNote::new(NoteKind::Weakened, &text, self.log_digest))
    }
}

impl GateReceipt {
    /// Gives the receipt of a named check its notes, in the form that a journal of this feature level accepts.
    pub fn set_notes(&mut self, notes: CheckNotes, feature_level: u64) {
        match &mut self.check {
            Some(report) if feature_level >= NOTE_LEVEL => report.notes = Some(notes),
            Some(_) | None => self.verdict_and_findings.findings.extend(notes.as_findings()),
        }
    }

    /// Whether the receipt has its notes in the form of feature level 12.
    pub fn has_typed_notes(&self) -> bool {
        self.check.as_ref().is_some_and(|it| it.notes.is_some())
    }

    fn notes(&self) -> CheckNotes {
        let typed = self.check.as_ref().and_then(|it| it.notes.clone());
        typed.unwrap_or_else(|| CheckNotes::from_findings(&self.verdict_and_findings.findings))
    }

    /// All that the runner says about weakened tests, in its order. A failed run with the base's tests comes last.
    pub fn weakenings(&self) -> Vec<LandingNote> {
        let tests = self.check.as_ref().and_then(|it| it.old_tests.as_deref());
        let listed = self.notes().weakenings.into_iter();
        let listed = listed.map(|text| LandingNote { kind: NoteKind::Weakened, text, log: None });
        let first = tests.and_then(OldTests::change_note);
        first.into_iter().chain(listed).chain(tests.and_then(OldTests::failure_note)).collect()
    }

    /// Returns the note that says how the landing changes the check's definition. Returns `None` only if the receipt is
    /// about a named check, and says that the check is not redefined.
    pub fn redefinition(&self) -> Option<LandingNote> {
        let cause = self.notes().redefinition;
        let cause = cause.as_ref().map_or("a defining path has changed", TestFinding::as_str);
        let note = LandingNote::new(NoteKind::Redefined, cause, None);
        self.check.as_ref().is_none_or(|it| it.is_redefined).then_some(note)
    }

    /// The note that the landing changes packages, CI definitions or the settings of agents.
    pub fn guarded(&self) -> Option<LandingNote> {
        Some(LandingNote { kind: NoteKind::Guarded, text: self.notes().guarded?, log: None })
    }

    /// The changed files that the check has not tested, if it observes its reads.
    pub fn untested(&self) -> Option<UntestedFiles> {
        self.notes().untested
    }

    /// Whether only tests that are known as flaky have failed.
    pub fn is_flaky(&self) -> bool {
        self.notes().is_flaky
    }

    /// What the runner has found, without the notes.
    pub fn plain_findings(&self) -> impl Iterator<Item = &str> {
        let findings = self.verdict_and_findings.findings.iter().map(Text::as_str);
        findings.filter(|finding| self.has_typed_notes() || !CheckNotes::is_note(finding))
    }
}

impl Intent {
    /// Gives the intent its notes, in the form that a journal of this feature level writes. Set the evidence first.
    pub fn set_notes(&mut self, notes: Vec<IntentNote>, feature_level: u64) {
        if feature_level >= NOTE_LEVEL {
            self.typed_notes = IntentNotes(notes);
        } else {
            self.legacy_notes = LegacyNotes::from_notes(&notes, &self.evidence);
        }
    }

    fn all_notes(&self) -> impl Iterator<Item = IntentNote> {
        self.legacy_notes.to_notes(&self.evidence).into_iter().chain(self.typed_notes.0.iter().cloned())
    }

    /// Returns the intent's notes for people, each with a name. Depending on the kind of note, that is the name of the
    /// check, the exceeded limit, the owners' realm or the called action.
    pub fn notes(&self) -> Vec<(Name, LandingNote)> {
        self.all_notes().flat_map(IntentNote::into_statements).collect()
    }

    /// Whether the landing has a note of this kind about a check.
    pub fn has_note(&self, check: &str, kind: NoteKind) -> bool {
        self.notes().iter().any(|(name, note)| name.as_str() == check && note.kind == kind)
    }

    /// The runners' statements about weakened tests, if the intent has no other notes, as below feature level 11.
    pub fn only_old_tests(&self) -> Option<Vec<(Name, OldTests)>> {
        let statement = |note| match note {
            IntentNote::OldTests { check, statement } => Some((check, statement)),
            IntentNote::Remark { .. } | IntentNote::Owners(_) => None,
        };
        self.all_notes().map(statement).collect()
    }

    /// The groups of owners that must all approve.
    pub fn needed_owners(&self) -> Vec<Owners> {
        let group = |note: &IntentNote| match note {
            IntentNote::Owners(rule) => Some(rule.owners.clone()),
            IntentNote::Remark { .. } | IntentNote::OldTests { .. } => None,
        };
        let mut groups = self.legacy_notes.owners(&self.evidence);
        groups.extend(self.typed_notes.0.iter().filter_map(group));
        groups
    }
}
