//! Approves intents in the name of the persons of a development organism.
//!
//! There, a person's passkey can be in a software authenticator: a file in the organism's folder. So commands such as
//! `redlatch dev` and `redlatch admit --new` can approve their own proposals.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use futures::future::try_join_all;
use redlatch_client::approve::{Approve, fetch_intent};
use redlatch_client::in_force::InForce;
use redlatch_client::{Client, Failure, Reporter, authenticator};
use redlatch_terminal::CommonOptions;
use redlatch_types::records::{ActorKind, ORGANISM_REALM, Owners};
use redlatch_types::{IntentDigest, SubjectId};

/// How long an approval may take to come into force.
pub(crate) const APPROVAL_TIMEOUT: Duration = Duration::from_secs(120);

/// The persons of the genesis whose authenticators are files in the organism's folder.
pub(crate) fn in_folder(organism: &Path, client: &Client) -> Vec<SubjectId> {
    let subjects = client.genesis.subjects.iter();
    let persons = subjects.filter(|it| it.actor_kind == ActorKind::Human);
    persons.map(|it| it.subject_id.clone()).filter(|it| has_authenticator(organism, it)).collect()
}

/// The persons from [`in_folder`] who can still approve.
pub(crate) fn active_in_folder(organism: &Path, client: &Client, rules: &InForce) -> Vec<SubjectId> {
    in_folder(organism, client).into_iter().filter(|it| is_active(it, rules)).collect()
}

/// Whether the persons in the folder are enough to approve a change.
pub(crate) fn suffice(organism: &Path, client: &Client, rules: &InForce) -> bool {
    active_in_folder(organism, client, rules).len() as u64 >= rules.constitution.human_approvals_required.max(1)
}

/// False if the person is revoked, or if all their keys are.
fn is_active(person: &SubjectId, rules: &InForce) -> bool {
    rules.subjects.iter().any(|subject| subject.subject_id == *person && subject.revoked_at.is_none())
        && rules.human_keys.iter().any(|passkey| passkey.subject_id == *person && passkey.revoked_at.is_none())
}

fn has_authenticator(organism: &Path, person: &SubjectId) -> bool {
    organism.join("clients").join(person.as_str()).join(authenticator::FILE).exists()
}

/// Approves an intent in the name of as many of `persons` as the rules require. If the intent needs owners, also
/// approves for those whose authenticators are in the folder. Does nothing if `organism` is `None`, or if none of
/// `persons` is active.
pub(crate) async fn approve(
    organism: Option<&Path>,
    caller: &Client,
    persons: &[&SubjectId],
    intent: IntentDigest,
    rules: &InForce,
) -> Result<(), Failure> {
    let persons = Vec::from_iter(persons.iter().copied().filter(|it| is_active(it, rules)));
    let (Some(organism), Some(first)) = (organism, persons.first()) else {
        return Ok(());
    };
    let client_of = |person: &SubjectId| {
        let client = CommonOptions::of_folder(organism).client(person.as_str());
        client.map(|client| client.with_deadline(caller.deadline()).with_reporter(Reporter::default()))
    };
    // Each group is a set of persons, and the number of approvals that the intent needs from them.
    let mut groups = Vec::new();
    if !rules.constitution.owner_rules().is_empty() {
        groups = fetch_intent(&client_of(first)?.for_call().await?, intent).await?.needed_owners();
    }
    let owners = groups.iter().flat_map(|it| &it.persons).filter(|it| has_authenticator(organism, it));
    let available = BTreeSet::from_iter(owners.chain(persons.iter().copied()).cloned());
    for group in groups.iter().filter(|group| approvals_of(&available, group) < group.approvals) {
        caller.reporter().notice(format!("this change waits for {group}, who approve {intent} in their console"));
    }
    // The usual number of approvals is one more group: the persons who may decide about the organism.
    let in_scope = available.iter().filter(|person| rules.may_answer_in(person.as_str(), ORGANISM_REALM)).cloned();
    groups.push(Owners::new(rules.constitution.human_approvals_required, in_scope));
    let chosen = without_surplus(&available, &groups);
    let request = Approve { intent, wait: APPROVAL_TIMEOUT, event_id: None };
    let approvals = chosen.iter().map(async |person| {
        let client = client_of(person)?;
        // The closure confirms without asking.
        client.approve(&request, |_: &_, _: &_| Ok(true)).await
    });
    try_join_all(approvals).await.map(drop)
}

/// Returns only those of the `available` persons whose approvals the groups need, because a surplus approval could
/// arrive after the decision, and would then fail. Persons are dropped in reverse order of their names.
fn without_surplus(available: &BTreeSet<SubjectId>, groups: &[Owners]) -> BTreeSet<SubjectId> {
    let mut chosen = available.clone();
    for person in available.iter().rev() {
        if groups.iter().all(|group| !group.persons.contains(person) || approvals_of(&chosen, group) > group.approvals)
        {
            chosen.remove(person);
        }
    }
    chosen
}

/// How many of `persons` belong to the group.
fn approvals_of(persons: &BTreeSet<SubjectId>, group: &Owners) -> u64 {
    group.persons.iter().filter(|it| persons.contains(*it)).count() as u64
}
