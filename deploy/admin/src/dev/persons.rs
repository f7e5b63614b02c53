//! Adds the passkeys of `redlatch dev --person-key` to an existing organism. Its persons must approve each addition,
//! like any other change.
//!
//! If the persons with software authenticators, `approver` and `deputy`, are enough to decide, this module approves in
//! their name. Otherwise persons approve in their consoles.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::Path;

use redlatch_base::world::Monotonic;
use redlatch_client::client::time_limit;
use redlatch_client::propose::{await_change, propose_once};
use redlatch_client::{Client, Failure, Reporter};
use redlatch_terminal::{CommonOptions, output};
use redlatch_types::records::{ActionPayload, ActorKind, EnrolledKey, KeyPayload};

use super::reconfigure;
use crate::admit::{Admit, AdmitOptions, admit};
use crate::approvers;
use crate::found::enrolment::PartyRole;

/// How long persons may take to approve one change in their console.
const WAIT_SECONDS: u64 = 3_600;

/// If the software authenticators can approve now, adds the passkeys and empties `keys`. Otherwise leaves `keys` for
/// the caller to add once `dev` is ready, because only then can persons open their console or end a stop.
///
/// # Errors
/// [`Failure`] as from [`add`].
pub(super) async fn add_at_start(
    folder: &Path,
    keys: &mut Vec<EnrolledKey>,
    operator: &CommonOptions,
) -> Result<(), Failure> {
    if keys.is_empty() {
        return Ok(());
    }
    let client = quiet_client(operator).await?;
    let rules = client.in_force().await?;
    if rules.stops.is_empty() && approvers::suffice(folder, &client, &rules) {
        add(folder, &std::mem::take(keys), operator).await?;
    }
    Ok(())
}

/// Adds each passkey that the organism lacks, and its person if that person is new. A revoked passkey stays revoked.
///
/// # Errors
/// [`Failure`] if the journal or a person refuses a change. A repeated call adds what is still missing.
pub(super) async fn add(folder: &Path, keys: &[EnrolledKey], operator: &CommonOptions) -> Result<(), Failure> {
    for name in BTreeSet::from_iter(keys.iter().map(|it| it.subject_id.as_str())) {
        let person_keys = Vec::from_iter(keys.iter().filter(|it| it.subject_id.as_str() == name).cloned());
        admit_person(folder, &quiet_client(operator).await?, name, &person_keys).await?;
        for key in person_keys {
            enrol_key(folder, operator, key).await?;
        }
    }
    Ok(())
}

/// A client with a deadline of its own, which prints no progress.
async fn quiet_client(operator: &CommonOptions) -> Result<Client, Failure> {
    Ok(operator.current_client("operator").await?.with_reporter(Reporter::default()))
}

/// Admits a new person with these passkeys, or writes the files that an interrupted start has left out.
async fn admit_person(folder: &Path, client: &Client, name: &str, keys: &[EnrolledKey]) -> Result<(), Failure> {
    let rules = client.in_force().await?;
    let person_folder = folder.join("clients").join(name);
    let is_unfinished = person_folder.join("keys").exists() && !person_folder.join("client.toml").exists();
    match rules.subjects.iter().find(|it| it.subject_id.as_str() == name) {
        Some(subject) if subject.actor_kind != ActorKind::Human => {
            return Err(Failure::usage(format!("--person-key: {name} is the name of an agent or a service"))
                .hint("create the passkey again with another --person"));
        }
        // The person exists and has all files, so nothing is left to do.
        Some(_) if !is_unfinished => return Ok(()),
        _ => {}
    }
    let approval = if !rules.stops.is_empty() {
        "a stop holds that back: see redlatch red show"
    } else if approvers::suffice(folder, client, &rules) {
        "the stand-ins approver and deputy remain persons too"
    } else {
        "another person must approve that in their console"
    };
    output::note(&format!("adding the person {name}; {approval}"));
    let request = Admit {
        files: vec![name.into()],
        options: AdmitOptions::default(),
        out: None,
        wait: WAIT_SECONDS,
        new: Some(PartyRole::Person),
        address: Ipv4Addr::LOCALHOST.into(),
        passkeys: keys.to_vec(),
    };
    admit(client, &request, Some(folder)).await?;
    output::note(&format!("{name} can now approve in a browser: redlatch --as {name} console"));
    Ok(())
}

/// Adds a passkey to an existing person, and waits for the decision. Does nothing if the organism has or had this
/// passkey.
async fn enrol_key(folder: &Path, operator: &CommonOptions, key: EnrolledKey) -> Result<(), Failure> {
    let client = quiet_client(operator).await?;
    let shown = format!("the passkey {} of {}", key.fingerprint(), key.subject_id);
    let rules = client.in_force().await?;
    if let Some(enrolled) = rules.human_keys.iter().find(|it| it.id() == key.id()) {
        if enrolled.revoked_at.is_some() {
            output::note(&format!("warning: {shown} is revoked, and stays so"));
        }
        return Ok(());
    }
    output::note(&format!("adding {shown}"));
    let intent = propose_once(&client, ActionPayload::KeyChange(Box::new(KeyPayload::Enrol(key)))).await?;
    if approvers::suffice(folder, &client, &rules) {
        return reconfigure::approve_and_await(folder, &client, intent).await;
    }
    output::note(&format!("a person must approve this passkey in their console: {intent}"));
    await_change(&client, intent, Monotonic::now().plus(time_limit(WAIT_SECONDS))).await
}
