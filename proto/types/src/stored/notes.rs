//! Below feature level 12, an intent stores its notes as statements about old tests, and a receipt stores them among its
//! findings. A verifier says in a sentence that a change is only too large.

use minicbor::{Decode, Encode};

use crate::bytes::Digest;
use crate::ids::Name;
use crate::records::{CheckNotes, IntentNote, LandingNote, NoteKind, OldTests, Owners, TestFinding, Text};

const WEAKENED_START: &str = "weakened: ";
const REDEFINED_END: &str = ", so persons decide after a pass";
const TOO_LARGE_START: &str = "size: ";

/// Whether the sentences of a finding from below feature level 12 object only to the size of a change.
pub fn says_only_too_large(sentences: &[String]) -> bool {
    sentences.last().is_some_and(|it| it.starts_with(TOO_LARGE_START))
}

/// The notes of an intent below feature level 12, each with the name of a check, limit, realm or action. Below level 11,
/// an entry is a runner's statement. At level 11, its `paths_digest` is a tag: the SHA-256 of `redlatch/v1/note`, a zero
/// byte, the word of the note's kind, a zero byte, and the intent's evidence. `change` then has the sentence of
/// a warning. The sentence about owners begins with the group, such as `2 of anna, ben`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct LegacyNotes(#[n(0)] Vec<(Name, OldTests)>);

impl LegacyNotes {
    pub(crate) fn from_notes(notes: &[IntentNote], evidence: &[Digest]) -> LegacyNotes {
        let entry = |note: &IntentNote| match note {
            IntentNote::Remark { name, note } => (name.clone(), entry_of(note, evidence)),
            IntentNote::Owners(rule) => (rule.realm.clone(), entry_of(&rule.note(), evidence)),
            IntentNote::OldTests { check, statement } => (check.clone(), statement.clone()),
        };
        LegacyNotes(notes.iter().map(entry).collect())
    }

    /// The notes. The owners are remarks here, because their sentence can lack the end of the rule.
    pub(crate) fn to_notes(&self, evidence: &[Digest]) -> Vec<IntentNote> {
        let note = |(name, entry): &(Name, OldTests)| match note_in(entry, evidence) {
            Some(note) => IntentNote::Remark { name: name.clone(), note },
            None => IntentNote::OldTests { check: name.clone(), statement: entry.clone() },
        };
        self.0.iter().map(note).collect()
    }

    /// The groups of owners that the notes name. An unreadable group needs one approval and has no persons, so that it
    /// can never be satisfied.
    pub(crate) fn owners(&self, evidence: &[Digest]) -> Vec<Owners> {
        let notes = self.0.iter().filter_map(|(_, it)| note_in(it, evidence)).filter(|it| it.kind == NoteKind::Owners);
        let groups = notes.map(|it| owners_in(it.text.as_str()));
        groups.map(|group| group.unwrap_or(Owners { approvals: 1, persons: Vec::new() })).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// A runner must not be able to forge a tag, because below level 11 the journal copies the runner's statement into the
/// same list. So the tag depends on the intent's evidence, which includes the digest of the runner's receipt.
fn tag(kind: NoteKind, evidence: &[Digest]) -> Digest {
    let evidence = Vec::from_iter(evidence.iter().flat_map(|it| it.0));
    Digest::of_parts(&[b"redlatch/v1/note\0", kind.word().as_bytes(), b"\0", &evidence])
}

fn entry_of(note: &LandingNote, evidence: &[Digest]) -> OldTests {
    OldTests {
        paths_digest: tag(note.kind, evidence),
        log_digest: note.log,
        failure: None,
        change: note.kind.is_warning().then(|| note.text.clone()),
    }
}

fn note_in(entry: &OldTests, evidence: &[Digest]) -> Option<LandingNote> {
    let kind = NoteKind::ALL.iter().copied().find(|kind| tag(*kind, evidence) == entry.paths_digest)?;
    match &entry.change {
        Some(text) => Some(LandingNote { kind, text: text.clone(), log: entry.log_digest }),
        None => entry.log_digest.map(LandingNote::failed_try),
    }
}

/// Parses the group at the start of a sentence such as `2 of anna, ben for all actions`. The list of persons ends with
/// the first name that is not followed by a comma.
fn owners_in(sentence: &str) -> Option<Owners> {
    let (approvals, rest) = sentence.split_once(" of ")?;
    let count = rest.split(' ').take_while(|it| it.ends_with(',')).count() + 1;
    let persons = rest.split(' ').take(count).map(|name| name.trim_end_matches(',').parse().ok());
    Some(Owners { approvals: approvals.parse().ok()?, persons: persons.collect::<Option<_>>()? })
}

impl CheckNotes {
    pub(crate) fn as_findings(&self) -> Vec<Text> {
        let redefinition = self.redefinition.iter().map(|it| format!("{it}{REDEFINED_END}"));
        let weakenings = self.weakenings.iter().map(|it| format!("{WEAKENED_START}{it}"));
        redefinition.chain(weakenings).map(|it| Text::lossy(&it)).collect()
    }

    pub(crate) fn from_findings(findings: &[Text]) -> CheckNotes {
        let findings = findings.iter().map(Text::as_str);
        let redefinition = findings.clone().rev().find_map(|it| it.strip_suffix(REDEFINED_END));
        CheckNotes {
            redefinition: redefinition.map(TestFinding::lossy),
            weakenings: findings.filter_map(|it| it.strip_prefix(WEAKENED_START)).map(TestFinding::lossy).collect(),
            ..CheckNotes::default()
        }
    }

    pub(crate) fn is_note(finding: &str) -> bool {
        finding.starts_with(WEAKENED_START) || finding.ends_with(REDEFINED_END)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::{OwnedTarget, OwnerRule};

    #[test]
    fn an_entry_keeps_its_note_for_the_same_evidence_only() {
        let warnings = NoteKind::ALL.iter().filter(|it| it.is_warning());
        let warnings = warnings.map(|it| LandingNote::new(*it, "a sentence", None));
        for note in warnings.chain([LandingNote::failed_try(Digest::of(b"log"))]) {
            let notes = [IntentNote::Remark { name: "unit".parse().unwrap(), note }];
            let legacy = LegacyNotes::from_notes(&notes, &[]);
            assert_eq!(legacy.to_notes(&[]), notes);
            assert!(matches!(legacy.to_notes(&[Digest::ZERO])[..], [IntentNote::OldTests { .. }]));
        }
    }

    #[test]
    fn a_note_keeps_its_owners_whatever_the_names_are() {
        let long = Text::lossy(&"eve, ".repeat(200));
        for owned in [OwnedTarget::Realm, OwnedTarget::Resources(long.clone()), OwnedTarget::Paths(long)] {
            let owners = Owners::new(2, ["of", "for", "anna"].map(|it| it.parse().unwrap()));
            let rule = OwnerRule { realm: "repo".parse().unwrap(), owned, owners: owners.clone() };
            assert_eq!(LegacyNotes::from_notes(&[IntentNote::Owners(rule)], &[]).owners(&[]), [owners]);
        }
    }

    #[test]
    fn findings_keep_the_notes_of_a_check() {
        let findings =
            ["3 tests passed", "Makefile has changed, so persons decide after a pass", "weakened: a.py is removed"];
        let findings = findings.map(Text::lossy);
        let notes = CheckNotes::from_findings(&findings);
        assert_eq!(notes.redefinition, Some(TestFinding::lossy("Makefile has changed")));
        assert_eq!(notes.as_findings(), findings[1..]);
    }
}
