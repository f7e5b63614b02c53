//! Decides whether the scope of a RED covers a piece of work, such as a step of an intent or a check. It does if the
//! scope names something in the work's [`Reach`].
//!
//! This module computes the part of the reach that can be read from the intent itself. So the sentinel, the actuator
//! and the gates can use it without the journal's state. The journal's module `scope` adds what only that state knows.

use crate::ids::{MissionId, Name, SubjectId};
use crate::limits::{LATEST_LEVEL, SCOPE_LEVEL};
use crate::records::{ActionClass, ClientIdentity, Intent, RedScope, ReleaseTerms};

/// Everything that a piece of work involves, and by which a RED can name it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Reach<'a> {
    /// The intent, if the work is a step of one.
    pub intent: Option<&'a Intent>,
    /// The classes of actions that the work serves.
    pub classes: Vec<ActionClass>,
    /// The missions that it serves.
    pub missions: Vec<MissionId>,
    /// The repositories and realms that it changes or reads.
    pub realms: Vec<Name>,
    /// The subjects that perform the work, or on whose statements it relies.
    pub parties: Vec<SubjectId>,
    /// Runners and reviewers on whose results the work may rely. A RED on one of them covers the work only until that
    /// stop is complete: see `while_pending`. By then the stop has voided the intent, and a later intent cannot use
    /// their results.
    pub listed: Vec<SubjectId>,
}

impl<'a> Reach<'a> {
    /// The reach of an intent.
    pub fn of_intent(intent: &'a Intent) -> Reach<'a> {
        Reach::of_intent_at(intent, LATEST_LEVEL)
    }

    /// The reach of an intent in a journal of this feature level.
    pub fn of_intent_at(intent: &'a Intent, level: u64) -> Reach<'a> {
        let mut reach = Reach {
            intent: Some(intent),
            classes: intent.classes().collect(),
            missions: intent.mission_id.iter().cloned().collect(),
            realms: Name::new(intent.payload.resource().realm()).into_iter().collect(),
            parties: intent.roles().cloned().collect(),
            listed: Vec::new(),
        };
        if let Some(terms) = intent.promoted_manifest().map(|it| &it.terms) {
            reach.listed = [&terms.runners[..], &terms.reviewers].concat();
            if level >= SCOPE_LEVEL {
                reach.add(Reach::of_release(terms));
            }
        }
        reach
    }

    /// The reach of all work on a release: its source repository, and the realm that publishes it.
    pub fn of_release(terms: &ReleaseTerms) -> Reach<'a> {
        Reach {
            classes: vec![ActionClass::ReleasePromote],
            realms: vec![terms.branch.repository.clone(), terms.realm.clone()],
            ..Reach::default()
        }
    }

    /// The reach of a party's work towards landings in these repositories, such as a check.
    pub fn of_landing_work(repositories: &[Name], party: &SubjectId) -> Reach<'a> {
        Reach {
            classes: vec![ActionClass::Land],
            realms: repositories.to_vec(),
            parties: vec![party.clone()],
            ..Reach::default()
        }
    }

    /// The reach of an agent's work in all its repositories.
    pub fn of_subject(subject: &ClientIdentity) -> Reach<'a> {
        Reach::of_landing_work(&subject.scopes, &subject.subject_id)
    }

    /// Adds the reach of other work that this work serves, except for its intent.
    pub fn add(&mut self, other: Reach<'_>) {
        self.classes.extend(other.classes);
        self.missions.extend(other.missions);
        self.realms.extend(other.realms);
        self.parties.extend(other.parties);
        self.listed.extend(other.listed);
    }

    /// Returns the reach to test against a stop that is not complete yet. In it, the subjects in `listed` are parties
    /// too.
    #[must_use]
    pub fn while_pending(mut self) -> Reach<'a> {
        self.parties.append(&mut self.listed);
        self
    }

    /// Whether a RED of this scope stops the work.
    pub fn contains(&self, scope: &RedScope) -> bool {
        match scope {
            RedScope::Intent(digest) => self.intent.is_some_and(|it| it.digest() == *digest),
            RedScope::Mission(mission) => self.missions.contains(mission),
            RedScope::Subject(subject) => self.parties.contains(subject),
            RedScope::ActionClass(class) => self.classes.contains(class),
            RedScope::Repository(name) => self.realms.contains(name),
            RedScope::Everything => true,
        }
    }

    /// Whether one of these scopes stops the work.
    pub fn meets<'b>(&self, scopes: impl IntoIterator<Item = &'b RedScope>) -> bool {
        scopes.into_iter().any(|it| self.contains(it))
    }
}
