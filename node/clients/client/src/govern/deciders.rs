//! Finds the persons who can decide changes to the organism, and whether the others could still decide if one person
//! were absent. `governance` lists these persons, and `propose` warns of a change that makes the organism depend on
//! one.
//!
//! The journal refuses a change after which no person could govern. But it cannot help if the last person loses their
//! key. So this module warns beforehand.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::SubjectId;
use redlatch_types::limits::TEAM_LEVEL;
use redlatch_types::records::{
    ActionClass, ActionPayload, ActorKind, AttestationClass, ClientIdentity, EnrolledKey, KeyPayload, ORGANISM_REALM,
    SubjectPayload,
};

use crate::failure::Failure;
use crate::in_force::InForce;

/// Actions with which persons can repair an organism. The journal uses the same actions when it checks that enough
/// persons can govern.
pub const RECOVERY_ACTIONS: [ActionClass; 3] =
    [ActionClass::ConstitutionAmend, ActionClass::KeyChange, ActionClass::ResetFrozen];

/// A person who can approve, or who is the only person who can propose.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Decider {
    /// The person.
    pub(crate) person: SubjectId,
    /// Whether the person has a key and a client with which they can approve.
    pub(crate) can_approve: bool,
    /// Whether the others could still decide without this person.
    pub(crate) may_be_absent: bool,
    /// How many keys the person can approve with.
    pub(crate) keys: usize,
    /// Whether the loss of one device would lock the person out.
    pub(crate) needs_second_key: bool,
}

/// Why each person enrols two keys.
pub const SECOND_KEY: &str = "a person with one key is locked out when it is lost: enrol a second one";

/// The persons who can approve changes to the organism, and any proposer without whom no change could be decided.
/// Sorted by name.
pub(crate) fn of(rules: &InForce) -> Vec<Decider> {
    let proposers = proposers(rules);
    let keys = usable_keys(rules);
    let approvers: BTreeSet<&SubjectId> = keys.keys().copied().collect();
    let required = rules.constitution.human_approvals_required.max(1);
    let persons = proposers.union(&approvers);
    let deciders = persons.map(|&person| Decider {
        person: person.clone(),
        can_approve: approvers.contains(person),
        may_be_absent: can_decide_without(person, &proposers, &approvers, required),
        keys: keys.get(person).map_or(0, Vec::len),
        needs_second_key: keys.get(person).is_some_and(|it| is_single_device(it)),
    });
    deciders.filter(|decider| decider.can_approve || !decider.may_be_absent).collect()
}

/// Refuses a new person whose name says that it is a computer of an enrolled person, who could then approve twice.
pub(crate) fn check_not_second_voice(rules: &InForce, change: &ActionPayload) -> Result<(), Failure> {
    let ActionPayload::SubjectChange(change) = change else { return Ok(()) };
    let is_person = |subject: &ClientIdentity| subject.actor_kind == ActorKind::Human && subject.person.is_none();
    let Some(new) = change.record(|_| None).filter(is_person) else { return Ok(()) };
    let name = &new.subject_id;
    let mut persons =
        rules.subjects.iter().filter(|subject| is_active(subject) && is_person(subject)).map(|it| &it.subject_id);
    let is_new = !matches!(**change, SubjectPayload::Rotate(_));
    match persons.find(|person| is_new && name.as_str().starts_with(&format!("{person}-"))) {
        Some(person) => Err(Failure::usage(format!(
            "{name} names a computer of {person}, who would get a second voice"
        ))
        .hint(format!(
            "for a computer, use a passkey of {person}, or --person {person}; another person needs a name that does \
                 not begin with {person}-"
        ))),
        None => Ok(()),
    }
}

/// Notes and warnings for the proposer of a change, about how the change affects who can decide.
pub(crate) fn notes(rules: &InForce, change: &ActionPayload) -> Vec<String> {
    let new_person = new_person(change).map(|name| {
        format!(
            "note: {name} becomes a new person with a voice: with an enrolled key, {name} can approve. If {name} \
             is another client of an enrolled person, propose it with --person instead"
        )
    });
    let dependence = new_dependence(rules, change).map(|names| {
        format!(
            "warning: after this change, persons cannot decide without {names}: first enrol a key of another person"
        )
    });
    let single_key = new_single_keys(rules, change)
        .into_iter()
        .map(|person| format!("warning: after this change, {person} has one key; {SECOND_KEY}"));
    let notes = new_person.into_iter().chain(dependence);
    let realms = new_realms_without_approvers(rules, change).into_iter().map(|realm| {
        format!("warning: after this change, too few persons can approve in {realm}: see redlatch upgrade check")
    });
    let last_key = rules.last_owner_key_warning(change).map(|it| format!("warning: {it}"));
    notes.chain(single_key).chain(realms).chain(last_key).collect()
}

/// The realms in which enough persons can approve now, but too few could after the change.
fn new_realms_without_approvers(rules: &InForce, change: &ActionPayload) -> Vec<String> {
    if rules.feature_level < TEAM_LEVEL {
        return Vec::new();
    }
    let before = rules.realms_without_approvers();
    let lacking = rules_after(rules, change).realms_without_approvers();
    lacking.iter().filter(|it| !before.contains(it)).map(ToString::to_string).collect()
}

/// Persons who need a second key after the change, and did not before.
fn new_single_keys(rules: &InForce, change: &ActionPayload) -> Vec<SubjectId> {
    let after = rules_after(rules, change);
    let before = usable_keys(rules);
    let mut persons = Vec::new();
    for (person, keys) in usable_keys(&after) {
        let had_single_key = before.get(person).is_some_and(|it| is_single_device(it));
        if is_single_device(&keys) && !had_single_key {
            persons.push(person.clone());
        }
    }
    persons
}

/// Whether a person has only one key, and that key is on a device. A key in a file does not count, because the file can
/// be copied.
fn is_single_device(keys: &[&EnrolledKey]) -> bool {
    matches!(keys, [key] if key.attestation_class != AttestationClass::Software)
}

/// The name of a person whom the change adds.
fn new_person(change: &ActionPayload) -> Option<&SubjectId> {
    let ActionPayload::SubjectChange(change) = change else {
        return None;
    };
    match &**change {
        SubjectPayload::Enrol(new) if new.actor_kind == ActorKind::Human && new.person.is_none() => {
            Some(&new.subject_id)
        }
        _ => None,
    }
}

/// If the change makes the organism more dependent, returns the names of all persons without whom it could then not
/// decide. That is the case if a further person becomes indispensable, or if the change leaves a single approver.
fn new_dependence(rules: &InForce, change: &ActionPayload) -> Option<String> {
    let after = rules_after(rules, change);
    let needed_before = indispensable_persons(rules);
    let needed_after = indispensable_persons(&after);
    let approvers_after = approvers(&after).len();
    let leaves_one = approvers_after == 1 && approvers(rules).len() > 1;
    let depends_more = leaves_one || needed_after.iter().any(|it| !needed_before.contains(it));
    // A change that leaves no approver needs no warning, because the journal refuses it.
    (approvers_after > 0 && depends_more).then(|| needed_after.join(" or "))
}

fn indispensable_persons(rules: &InForce) -> Vec<String> {
    let deciders = of(rules).into_iter().filter(|it| !it.may_be_absent);
    deciders.map(|it| it.person.to_string()).collect()
}

/// The rules as they would be after a change. Applies only the parts of the change that affect who can decide.
fn rules_after(rules: &InForce, change: &ActionPayload) -> InForce {
    let mut after = rules.clone();
    match change {
        ActionPayload::ConstitutionAmend(amend) => after.constitution = amend.constitution.clone(),
        ActionPayload::SubjectChange(change) => {
            if let SubjectPayload::Admit(admitted) = &**change {
                after.human_keys.extend(admitted.human_keys.iter().cloned());
            }
            if let SubjectPayload::AddRepository(added) = &**change {
                for user in after.subjects.iter_mut().filter(|subject| added.subjects.contains(&subject.subject_id)) {
                    user.scopes.push(added.repository.name.clone());
                }
            }
            // Replace the subject's record by its new record. A revoked subject is only removed.
            let subject = change.record(|id| rules.subjects.iter().find(|it| it.subject_id == *id));
            let name = match (&**change, &subject) {
                (SubjectPayload::Revoke(name), _) => name,
                (_, Some(it)) => &it.subject_id,
                (_, None) => return after,
            };
            after.subjects.retain(|it| it.subject_id != *name);
            after.subjects.extend(subject);
        }
        ActionPayload::KeyChange(change) => {
            let (removed_id, added_key) = match &**change {
                KeyPayload::Enrol(key) => (None, Some(key)),
                KeyPayload::Rotate { old_id: old, key } => (Some(old), Some(key)),
                KeyPayload::Revoke(old) => (Some(old), None),
            };
            after.human_keys.retain(|it| Some(&it.id()) != removed_id);
            after.human_keys.extend(added_key.cloned());
        }
        _ => {}
    }
    after
}

/// Whether a person could propose a change, and enough others could approve it, if `absent` did neither.
fn can_decide_without(
    absent: &SubjectId,
    proposers: &BTreeSet<&SubjectId>,
    approvers: &BTreeSet<&SubjectId>,
    required: u64,
) -> bool {
    let present_approvers = approvers.len() - usize::from(approvers.contains(absent));
    let mut present_proposers = proposers.iter().filter(|it| **it != absent);
    present_proposers.any(|&proposer| {
        // A proposer cannot approve their own change.
        let others = present_approvers - usize::from(approvers.contains(proposer));
        others as u64 >= required
    })
}

/// Persons with a key that can decide every recovery action.
fn approvers(rules: &InForce) -> BTreeSet<&SubjectId> {
    usable_keys(rules).into_keys().collect()
}

/// The keys that can decide every recovery action, by person. A subject that acts for a person does not count as
/// another person here. The journal counts it as another person only below `APPROVAL_LEVEL`.
fn usable_keys(rules: &InForce) -> BTreeMap<&SubjectId, Vec<&EnrolledKey>> {
    let subjects = rules.subjects.iter().filter(|it| is_active(it));
    let subjects = subjects.filter(|subject| rules.feature_level < TEAM_LEVEL || subject.has_scope(ORGANISM_REALM));
    let persons = subjects.filter(|subject| *subject.person() == subject.subject_id);
    let enrolled: BTreeSet<&SubjectId> = persons.map(|it| &it.subject_id).collect();
    let can_approve = |key: &&EnrolledKey| {
        RECOVERY_ACTIONS.iter().all(|it| rules.may_decide(key, *it)) && enrolled.contains(&key.subject_id)
    };
    let mut keys: BTreeMap<&SubjectId, Vec<&EnrolledKey>> = BTreeMap::new();
    for key in rules.human_keys.iter().filter(can_approve) {
        keys.entry(&key.subject_id).or_default().push(key);
    }
    keys
}

/// Persons with a client that can propose changes to the organism. A client that acts for no person counts as a person
/// itself.
fn proposers(rules: &InForce) -> BTreeSet<&SubjectId> {
    let can_propose = |subject: &&ClientIdentity| {
        let mut scopes = subject.scopes.iter();
        is_active(subject)
            && !matches!(subject.actor_kind, ActorKind::Gate | ActorKind::Brain)
            && scopes.any(|scope| scope.as_str() == ORGANISM_REALM)
    };
    rules.subjects.iter().filter(can_propose).map(ClientIdentity::person).collect()
}

fn is_active(subject: &ClientIdentity) -> bool {
    subject.revoked_at.is_none()
}

#[cfg(test)]
mod tests {
    use redlatch_types::Bytes;
    use redlatch_types::records::AmendPayload;

    use super::*;

    fn revoke_key(rules: &InForce, person: &str) -> ActionPayload {
        let mut keys = rules.human_keys.iter();
        let key = keys.find(|it| it.subject_id.as_str() == person);
        let key = key.expect("the person has a key").id();
        ActionPayload::KeyChange(Box::new(KeyPayload::Revoke(key)))
    }

    #[test]
    fn names_the_persons_without_whom_nobody_could_decide() {
        let rules = crate::in_force::InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let deciders = of(&rules);
        let names: Vec<&str> = deciders.iter().map(|it| it.person.as_str()).collect();
        assert_eq!(names, ["approver", "deputy"]);
        assert!(deciders.iter().all(|it| it.can_approve && it.may_be_absent));

        let change = revoke_key(&rules, "deputy");
        let alone = rules_after(&rules, &change);
        assert_eq!(indispensable_persons(&alone), ["approver"]);
        let notes = notes(&rules, &change);
        assert!(notes[0].contains("persons cannot decide without approver"), "{notes:?}");

        let mut both = crate::in_force::InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        both.constitution.human_approvals_required = 2;
        assert_eq!(indispensable_persons(&both), ["approver", "deputy", "operator"]);
    }

    #[test]
    fn warns_of_a_served_passkey_before_it_loses_the_right_to_govern() {
        use redlatch_types::limits::TEAM_LEVEL;

        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        rules.feature_level = TEAM_LEVEL - 1;
        assert_eq!(rules.served_passkeys_suggestion(), None);
        rules.constitution.webauthn_rp_id = redlatch_types::records::Text::lossy("ci.example");
        assert!(rules.served_passkeys_suggestion().is_some() && !approvers(&rules).is_empty());
        rules.feature_level = TEAM_LEVEL;
        assert!(approvers(&rules).is_empty());
    }

    #[test]
    fn counts_only_persons_whose_keys_have_a_relying_party() {
        let mut rules = crate::in_force::InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let deputy = |it: &&mut EnrolledKey| it.subject_id.as_str() == "deputy";
        let key = rules.human_keys.iter_mut().find(deputy).expect("a key");
        let listed = &rules.constitution.relying_parties[0];
        key.relying_party = Some(listed.rp_id.clone());
        assert_eq!(approvers(&rules).len(), 2);
        let mut constitution = rules.constitution.clone();
        constitution.relying_parties.clear();
        let change = ActionPayload::ConstitutionAmend(Box::new(AmendPayload { constitution }));
        let notes = notes(&rules, &change);
        assert!(notes[0].contains("persons cannot decide without approver"), "{notes:?}");
    }

    #[test]
    fn counts_no_client_of_a_person_as_another_person() {
        let mut rules = crate::in_force::InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let mut subjects = rules.subjects.iter_mut();
        let deputy = subjects.find(|it| it.subject_id.as_str() == "deputy");
        deputy.expect("a person").person = Some("approver".parse().expect("a name"));
        assert_eq!(approvers(&rules).len(), 1);
    }

    #[test]
    fn warns_of_scopes_that_leave_too_few_approvers() {
        let mut rules = crate::in_force::InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        for (subject, warning) in [("gate", "can approve in ops"), ("deputy", "cannot decide without approver")] {
            let moved = SubjectPayload::Rescope {
                subject_id: redlatch_kit::id(subject),
                scopes: vec![redlatch_kit::id("ops")],
            };
            let change = ActionPayload::SubjectChange(Box::new(moved));
            for level in [TEAM_LEVEL - 1, TEAM_LEVEL] {
                rules.feature_level = level;
                assert_eq!(notes(&rules, &change).concat().contains(warning), level == TEAM_LEVEL, "{subject}");
            }
        }
    }

    #[test]
    fn warns_about_a_person_with_a_single_key() {
        let mut rules = crate::in_force::InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        assert!(of(&rules).iter().all(|it| it.keys == 1));
        assert!(of(&rules).iter().all(|it| !it.needs_second_key), "a file can be copied");
        for key in &mut rules.human_keys {
            key.attestation_class = AttestationClass::Hardware;
        }
        assert!(of(&rules).iter().all(|it| it.needs_second_key));

        let deputy = |it: &&EnrolledKey| it.subject_id.as_str() == "deputy";
        let second = EnrolledKey {
            credential_id: Bytes(vec![1]),
            ..rules.human_keys.iter().find(deputy).expect("a key").clone()
        };
        let enrol = |key: &EnrolledKey| ActionPayload::KeyChange(Box::new(KeyPayload::Enrol(key.clone())));
        assert_eq!(notes(&rules, &enrol(&second)), [""; 0]);
        let mut without_deputy = rules.clone();
        without_deputy.human_keys.retain(|it| !deputy(&it));
        let noted = notes(&without_deputy, &enrol(&second));
        assert!(noted[0].contains("deputy has one key"), "{noted:?}");

        rules.human_keys.push(second);
        let noted = notes(&rules, &revoke_key(&rules, "deputy"));
        assert!(noted[0].contains("deputy has one key"), "{noted:?}");
    }

    /// An organism can have thousands of persons. Comparing each with every other one and every key takes minutes.
    #[test]
    fn answers_soon_for_many_persons() {
        const ADDED: usize = 2_000;
        let mut rules = crate::in_force::InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let mut subjects = rules.subjects.iter();
        let subject = subjects.find(|it| it.subject_id.as_str() == "deputy");
        let subject = subject.expect("a person").clone();
        let mut keys = rules.human_keys.iter();
        let key = keys.find(|it| it.subject_id.as_str() == "deputy");
        let key = key.expect("a key").clone();
        for number in 0..ADDED {
            let subject_id: SubjectId = format!("person{number}").parse().expect("a name");
            rules.subjects.push(ClientIdentity { subject_id: subject_id.clone(), ..subject.clone() });
            rules.human_keys.push(EnrolledKey { subject_id, ..key.clone() });
        }
        let deciders = of(&rules);
        assert_eq!(deciders.len(), ADDED + 2);
        assert!(deciders.iter().all(|it| it.can_approve && it.may_be_absent));
    }

    #[test]
    fn says_that_a_human_without_a_person_is_a_new_person() {
        let rules = crate::in_force::InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let enrol = |kind, person: Option<&SubjectId>| {
            let subject = ClientIdentity {
                subject_id: "laptop".parse().expect("a name"),
                actor_kind: kind,
                person: person.cloned(),
                ..rules.subjects[0].clone()
            };
            notes(&rules, &ActionPayload::SubjectChange(Box::new(SubjectPayload::Enrol(subject))))
        };
        assert!(enrol(ActorKind::Human, None)[0].contains("a new person with a voice"));
        let approver: SubjectId = "approver".parse().expect("a name");
        assert!(enrol(ActorKind::Human, Some(&approver)).is_empty());
        assert!(enrol(ActorKind::Agent, None).is_empty());
    }
}
