//! Approves intents in a development organism, whose persons have their authenticators in its folder.

use std::path::Path;
use std::time::Duration;

use futures::future::try_join_all;
use redlatch_client::approve::Approve;
use redlatch_client::in_force::InForce;
use redlatch_client::{Client, Failure, Reporter, authenticator};
use redlatch_terminal::Common;
use redlatch_types::records::ActorKind;
use redlatch_types::{IntentDigest, SubjectId};

/// How long an approval may take to come into force.
pub(crate) const APPROVAL_TIMEOUT: Duration = Duration::from_secs(120);

/// The founding persons whose authenticators are files.
pub(crate) fn in_folder(organism: &Path, client: &Client) -> Vec<SubjectId> {
    let has_file = |it: &SubjectId| {
        let folder = organism.join("clients").join(it.as_str());
        folder.join(authenticator::FILE).exists()
    };
    let subjects = client.genesis.subjects.iter();
    let persons = subjects.filter(|it| it.actor_kind == ActorKind::Human);
    persons.map(|it| it.subject_id.clone()).filter(has_file).collect()
}

/// Approves an intent in the name of as many of these persons as the rules require. Does nothing without a folder.
pub(crate) async fn approve(
    organism: Option<&Path>,
    deadline: Duration,
    persons: &[&SubjectId],
    intent: IntentDigest,
    rules: &InForce,
) -> Result<(), Failure> {
    let Some(organism) = organism else {
        return Ok(());
    };
    let required = usize::try_from(rules.constitution.human_approvals_required).unwrap_or(usize::MAX);
    let request = Approve { intent, wait: APPROVAL_TIMEOUT, event_id: None };
    let approvals = persons.iter().take(required).map(async |person| {
        let client = Common::of_folder(organism)
            .client(person.as_str())?
            .with_deadline(deadline)
            .with_reporter(Reporter::default());
        // The closure confirms without asking.
        client.approve(&request, |_: &_, _: &_| Ok(true)).await
    });
    try_join_all(approvals).await.map(drop)
}
