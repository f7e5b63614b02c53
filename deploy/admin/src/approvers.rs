//! Approves intents in a development organism, whose persons have their authenticators in its folder.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use futures::future::try_join_all;
use redlatch_client::approve::{Approve, fetch_intent};
use redlatch_client::in_force::InForce;
use redlatch_client::{Client, Failure, Reporter, authenticator};
use redlatch_terminal::Common;
use redlatch_types::records::{ActorKind, ORGANISM_REALM, Owners};
use redlatch_types::{IntentDigest, SubjectId};

/// How long an approval may take to come into force.
pub(crate) const APPROVAL_TIMEOUT: Duration = Duration::from_secs(120);

/// The founding persons whose authenticators are files.
pub(crate) fn in_folder(organism: &Path, client: &Client) -> Vec<SubjectId> {
    let subjects = client.genesis.subjects.iter();
    let persons = subjects.filter(|it| it.actor_kind == ActorKind::Human);
    persons.map(|it| it.subject_id.clone()).filter(|it| has_authenticator(organism, it)).collect()
}

/// Those of [`in_folder`] that can still approve.
pub(crate) fn active_in_folder(organism: &Path, client: &Client, rules: &InForce) -> Vec<SubjectId> {
    in_folder(organism, client).into_iter().filter(|it| is_active(it, rules)).collect()
}

/// Whether the persons in the folder are enough to approve a change.
pub(crate) fn suffice(organism: &Path, client: &Client, rules: &InForce) -> bool {
    active_in_folder(organism, client, rules).len() as u64 >= rules.constitution.human_approvals_required.max(1)
}

/// False if the person is revoked, or if all their keys are.
fn is_active(person: &SubjectId, rules: &InForce) -> bool {
    rules.subjects.iter().any(|it| it.subject_id == *person && it.revoked_at_optional.is_none())
        && rules.human_keys.iter().any(|it| it.subject_id == *person && it.revoked_at_optional.is_none())
}

fn has_authenticator(organism: &Path, person: &SubjectId) -> bool {
    organism.join("clients").join(person.as_str()).join(authenticator::FILE).exists()
}

/// Approves an intent in the name of as many of these persons as the rules require, and of the owners that it needs.
/// Does nothing without a folder.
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
        let client = Common::of_folder(organism).client(person.as_str());
        client.map(|it| it.with_deadline(caller.deadline()).with_reporter(Reporter::default()))
    };
    let mut groups = Vec::new();
    if !rules.constitution.owner_rules().is_empty() {
        groups = fetch_intent(&client_of(first)?.for_call().await?, intent).await?.needed_owners();
    }
    let owners = groups.iter().flat_map(|it| &it.persons).filter(|it| has_authenticator(organism, it));
    let present = BTreeSet::from_iter(owners.chain(persons.iter().copied()).cloned());
    for group in groups.iter().filter(|it| approvals_of(&present, it) < it.approvals) {
        caller.reporter().notice(format!("this change waits for {group}, who approve {intent} in their console"));
    }
    let in_scope = present.iter().filter(|it| rules.answers_in(it.as_str(), ORGANISM_REALM)).cloned();
    groups.push(Owners::new(rules.constitution.human_approvals_required, in_scope));
    let chosen = necessary(&present, &groups);
    let request = Approve { intent, wait: APPROVAL_TIMEOUT, event_id: None };
    let approvals = chosen.iter().map(async |person| {
        let client = client_of(person)?;
        // The closure confirms without asking.
        client.approve(&request, |_: &_, _: &_| Ok(true)).await
    });
    try_join_all(approvals).await.map(drop)
}

/// Leaves out each person that no group needs, the last one first. An approval after the decision would fail.
fn necessary(present: &BTreeSet<SubjectId>, groups: &[Owners]) -> BTreeSet<SubjectId> {
    let mut chosen = present.clone();
    for person in present.iter().rev() {
        if groups.iter().all(|it| !it.persons.contains(person) || approvals_of(&chosen, it) > it.approvals) {
            chosen.remove(person);
        }
    }
    chosen
}

fn approvals_of(persons: &BTreeSet<SubjectId>, group: &Owners) -> u64 {
    group.persons.iter().filter(|it| persons.contains(*it)).count() as u64
}
