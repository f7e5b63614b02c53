//! Derives the enrolled subjects from the voters' answers, and remembers them.
//!
//! ```text
//!   answers of the voters ──agreed──▶ subjects that a majority reports, and of which no voter reports a later change
//!   genesis, later records ──update──▶ remembered subjects; a revoked subject stays revoked
//! ```

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::records::ClientIdentity;
use redlatch_types::{PublicKey, SubjectId};

/// The subjects that one voter reports, by id.
pub type SubjectMap = BTreeMap<SubjectId, ClientIdentity>;

/// The combined answer of the voters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AgreedSubjects {
    /// Subjects for which a majority reports the same record. Includes revoked ones.
    pub subjects: SubjectMap,
    /// Subjects left out because one voter reports a later change than the majority.
    pub disputed: BTreeSet<SubjectId>,
}

/// Compares the answers of different voters. Only a majority can enrol a subject. A single voter is
/// enough to suspend a subject, by reporting a revocation or a new key.
pub fn agreed(answers: &[SubjectMap], majority: usize) -> AgreedSubjects {
    let mut agreed = AgreedSubjects::default();
    for subject in answers.iter().flat_map(BTreeMap::values) {
        let id = &subject.subject_id;
        let records = || answers.iter().filter_map(|it| it.get(id));
        if records().filter(|it| *it == subject).count() < majority {
            continue;
        }
        if records().any(|it| is_later(it, subject)) {
            agreed.disputed.insert(id.clone());
        } else {
            agreed.subjects.insert(id.clone(), subject.clone());
        }
    }
    agreed
}

/// Whether `other` is a later record of the same subject. A revocation is always the latest.
fn is_later(other: &ClientIdentity, subject: &ClientIdentity) -> bool {
    let is_change = other.revoked_at.is_some() || other.created_at > subject.created_at;
    subject.revoked_at.is_none() && is_change
}

/// The subjects that a gate remembers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownSubjects(SubjectMap);

impl KnownSubjects {
    /// The subjects of the genesis.
    pub fn of_genesis(subjects: &[ClientIdentity]) -> KnownSubjects {
        let by_id = |subject: &ClientIdentity| (subject.subject_id.clone(), subject.clone());
        KnownSubjects(subjects.iter().map(by_id).collect())
    }

    /// Stores later records and returns whether any of them was new. Ignores changes of a revoked
    /// subject, because the journal never enrols a revoked name again.
    pub fn update<'a>(&mut self, later: impl IntoIterator<Item = &'a ClientIdentity>) -> bool {
        let mut is_changed = false;
        for subject in later {
            let id = &subject.subject_id;
            if self.is_revoked(id) || self.0.get(id) == Some(subject) {
                continue;
            }
            self.0.insert(id.clone(), subject.clone());
            is_changed = true;
        }
        is_changed
    }

    /// Every subject, ascending by name.
    pub fn all(&self) -> impl Iterator<Item = &ClientIdentity> {
        self.0.values()
    }

    /// The subject with this key, revoked or not.
    pub fn holder(&self, key: &PublicKey) -> Option<&ClientIdentity> {
        self.all().find(|it| it.public_key == *key)
    }

    /// Whether the subject is known as revoked.
    pub fn is_revoked(&self, subject: &SubjectId) -> bool {
        let known = self.0.get(subject);
        known.is_some_and(|it| it.revoked_at.is_some())
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::{ActorKind, Text};
    use redlatch_types::{Digest, SigningKey};

    use super::*;

    fn subject(name: &str, key: u8, created_at: u64, revoked: Option<u64>) -> ClientIdentity {
        ClientIdentity {
            subject_id: name.parse().unwrap(),
            actor_kind: ActorKind::Agent,
            public_key: SigningKey::from_seed([key; 32]).public_key(),
            app_host_identity: Text::default(),
            enrollment_evidence: Digest::ZERO,
            scopes: vec!["repo".parse().unwrap()],
            issuer: "governor".parse().unwrap(),
            created_at,
            revoked_at: revoked,
            person: None,
            admission: None,
        }
    }

    fn answer(subjects: &[&ClientIdentity]) -> SubjectMap {
        let by_id = |it: &&ClientIdentity| (it.subject_id.clone(), (*it).clone());
        subjects.iter().map(by_id).collect()
    }

    /// Returns the subject that a majority of 2 voters reports.
    fn agreed_subject(answers: &[&[&ClientIdentity]]) -> Option<ClientIdentity> {
        let answers: Vec<SubjectMap> = answers.iter().map(|it| answer(it)).collect();
        agreed(&answers, 2).subjects.into_values().next()
    }

    #[test]
    fn one_voter_can_neither_enrol_a_subject_nor_hide_a_revocation() {
        let live = subject("late", 1, 5, None);
        let revoked = subject("late", 1, 5, Some(9));
        assert_eq!(agreed_subject(&[&[&live], &[], &[]]), None, "one voter");
        assert_eq!(agreed_subject(&[&[&live], &[&live], &[]]), Some(live.clone()));
        assert_eq!(agreed_subject(&[&[&live], &[&live]]), Some(live.clone()));
        assert_eq!(agreed_subject(&[&[&live], &[]]), None);
        assert_eq!(agreed_subject(&[&[&live], &[&revoked], &[&revoked]]), Some(revoked.clone()));
        assert_eq!(agreed_subject(&[&[&live], &[&revoked]]), None);
        assert_eq!(agreed_subject(&[&[&live], &[&live], &[&revoked]]), None);
    }

    #[test]
    fn rejects_a_key_once_one_voter_shows_its_replacement() {
        let (old, new) = (subject("late", 1, 5, None), subject("late", 2, 6, None));
        assert_eq!(agreed_subject(&[&[&old], &[&new], &[&new]]), Some(new.clone()));
        let answers = [answer(&[&old]), answer(&[&old]), answer(&[&new])];
        let agreed = agreed(&answers, 2);
        assert!(agreed.subjects.is_empty());
        assert!(agreed.disputed.contains(&old.subject_id));
    }

    #[test]
    fn a_revoked_subject_stays_revoked() {
        let (live, revoked) = (subject("a", 1, 5, None), subject("a", 1, 5, Some(9)));
        let mut known = KnownSubjects::of_genesis(&[live.clone(), subject("b", 3, 5, None)]);
        assert!(!known.update([&live]));
        assert!(known.update([&revoked, &subject("b", 4, 6, None)]));
        assert!(!known.update([&live, &subject("a", 2, 10, None)]));
        assert!(known.is_revoked(&live.subject_id));
        assert_eq!(known.holder(&live.public_key), Some(&revoked));
        let replaced = subject("b", 3, 5, None).public_key;
        assert_eq!(known.holder(&replaced), None);
    }
}
