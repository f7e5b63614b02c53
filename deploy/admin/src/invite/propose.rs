//! The background task of the served console for invitations. When a newcomer has used a link to send public keys,
//! the task proposes to admit the newcomer, and follows that proposal to its end.
//!
//! The console proposes again only if another change of the organism has voided the intent. A decline, a RED or the
//! expiry ends the invitation, even while the console is down.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use redlatch_base::Ignore;
use redlatch_base::file;
use redlatch_base::keys::open_or_create_key;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::in_force::InForce;
use redlatch_client::propose::{await_change, propose_once};
use redlatch_client::{Client, ExitCode, Failure, FailureCause, Refusal, Reporter, Step};
use redlatch_types::{IntentDigest, PublicKey, SubjectId};

use super::change;
use super::store::{Invitation, InvitationProgress, InvitationStage, Invitations, NewcomerKeys, person_key};
use crate::admit::{self, AdmissionStep};

/// Pause between two searches for used links, and between two steps for one link.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long one step waits for persons.
const STEP_TIMEOUT: Duration = Duration::from_secs(600);

/// Looks for used links, and advances each one step by step, with at most one running step for each link. Never
/// returns. `open` returns the console's own client.
pub async fn propose_newcomers(store: &Invitations, open: impl Fn() -> Result<Client, Failure>) -> ! {
    let mut running_ids = BTreeSet::new();
    let mut running = FuturesUnordered::new();
    loop {
        for invitation in store.all() {
            if progress_if_waiting(store, &invitation).is_some() && running_ids.insert(invitation.id.clone()) {
                running.push(step_and_store(store, invitation, &open));
            }
        }
        // Drive the running steps for one `POLL_INTERVAL`. `work` never ends by itself, so the timeout is also the
        // pause.
        let work = async {
            while let Some(id) = running.next().await {
                running_ids.remove(&id);
            }
            std::future::pending::<()>().await;
        };
        world::timeout(POLL_INTERVAL, work).await.ignore("the next round repeats the work");
    }
}

/// The invitation's progress, if its link is used and the newcomer still waits. `None` if the console has nothing to
/// do.
fn progress_if_waiting(store: &Invitations, invitation: &Invitation) -> Option<InvitationProgress> {
    if invitation.is_over(world::now_unix_ms()) {
        return None;
    }
    store.progress(invitation).ok().filter(|progress| matches!(progress.stage, InvitationStage::Waiting(_)))
}

/// Takes one step, and stores the result. Returns the invitation's id.
async fn step_and_store(
    store: &Invitations,
    invitation: Invitation,
    open: &impl Fn() -> Result<Client, Failure>,
) -> String {
    if let (Some(mut progress), Ok(client)) = (progress_if_waiting(store, &invitation), open()) {
        let client = client.with_reporter(Reporter::default());
        match step(store, &invitation, &client, &mut progress).await {
            Ok(()) => {}
            Err(failure) if is_temporary(&failure) => {}
            // An operator can repair such an error, for example a full disk, so the invitation keeps waiting.
            Err(failure) if failure.code == ExitCode::Error => {
                progress.stage =
                    InvitationStage::Waiting(format!("waiting for a repair of the console: {}", failure.text));
            }
            Err(failure) => progress.stage = InvitationStage::Ended(failure.to_string()),
        }
        // Retry until the progress is stored. Otherwise the console would forget its intent, and could miss a decline.
        while store.set_progress(&invitation, &progress).is_err() {
            world::sleep(POLL_INTERVAL).await;
        }
    }
    invitation.id
}

fn is_temporary(failure: &Failure) -> bool {
    matches!(failure.code, ExitCode::Unavailable | ExitCode::Indeterminate) || is_voided(failure)
}

/// Whether the intent is void, because its epoch has ended or because the node does not know it. An intent is unknown
/// if the node is behind, or if a recovery has dropped the intent.
fn is_voided(failure: &Failure) -> bool {
    matches!(failure.refusal, Some(Refusal::EpochFenced | Refusal::UnknownIntent))
        || failure.cause == Some(FailureCause::EpochEnded)
}

/// Waits for the end of the intent. Returns `Ok` if its change is in force, or if the intent is void and no person had
/// declined it.
async fn await_end(client: &Client, intent: IntentDigest) -> Result<(), Failure> {
    // Below level 12, one decline leaves the intent open for the other persons. If the intent then becomes void, a new
    // intent would hide that decline from them. So note the first decline, and fail with it in that case.
    let first_decline = Arc::new(OnceLock::new());
    let noted = Arc::clone(&first_decline);
    let reporter = Reporter::new(move |progress| {
        if let redlatch_client::Progress::Step { step: Step::Declined(decline), .. } = progress {
            noted.get_or_init(|| decline);
        }
    });
    let client = client.for_call().await?.with_reporter(reporter);
    match await_change(&client, intent, Monotonic::now().plus(STEP_TIMEOUT)).await {
        Err(failure) if is_voided(&failure) => match first_decline.get() {
            Some(decline) => Err(Failure::new(ExitCode::Refused, decline.clone())),
            None => Ok(()),
        },
        ended => ended,
    }
}

/// Waits for the end of the last intent, and proposes what is still missing.
async fn step(
    store: &Invitations,
    invitation: &Invitation,
    client: &Client,
    progress: &mut InvitationProgress,
) -> Result<(), Failure> {
    let damaged = || Failure::new(ExitCode::Error, "the invitation's files are damaged");
    if let Some(intent) = &progress.proposed {
        let intent: IntentDigest = intent.parse().map_err(|_| damaged())?;
        match await_end(client, intent).await {
            // The journal freezes a replacement again after the reset.
            Err(failure) if invitation.replaces_passkey && failure.cause == Some(FailureCause::Stopped) => {}
            ended => ended?,
        }
    }
    let client = client.for_call().await?;
    let rules = client.in_force().await?;
    // A newer invitation for the same name may have replaced this one during the wait.
    let is_replaced = store.all().iter().all(|it| it.id != invitation.id);
    if is_replaced {
        return Ok(());
    }
    let next = match store.newcomer_keys(invitation)?.ok_or_else(damaged)? {
        NewcomerKeys::Passkey(passkey) => {
            let key = console_key(store, &passkey.subject_id, &rules)?;
            let change = change::of_person(invitation, &passkey, key, &rules)?;
            // A person installs nothing, so the file is empty.
            change.map_or(AdmissionStep::Install(Vec::new()), |payload| AdmissionStep::Propose(Box::new(payload)))
        }
        NewcomerKeys::Host(party) => {
            let realms = change::named_realms(invitation, &rules)?;
            admit::next_step(&client, *party, realms, &rules, invitation.created_at)?
        }
    };
    progress.stage = match next {
        AdmissionStep::Install(file) => InvitationStage::Joined(BASE64_STANDARD.encode(file)),
        AdmissionStep::Propose(_) if !rules.stops.is_empty() => InvitationStage::Waiting(
            "waiting for the reset of a stop, because every stop holds an admission".to_owned(),
        ),
        AdmissionStep::Propose(payload) => {
            progress.proposed = Some(propose_once(&client, *payload).await?.to_string());
            InvitationStage::Waiting("waiting for persons, who approve on their console".to_owned())
        }
    };
    Ok(())
}

/// The key with which the console acts for a person. Generates one if it is missing or revoked.
fn console_key(store: &Invitations, person: &SubjectId, rules: &InForce) -> Result<PublicKey, Failure> {
    let path = person_key(&store.console, person);
    file::create_private_folder(path.parent().unwrap_or(&store.console))?;
    let open = || open_or_create_key(&path, None, "", &mut world::rng()).map(|it| it.public_key());
    let key = open()?;
    if rules.subjects.iter().any(|subject| subject.public_key == key && subject.revoked_at.is_some()) {
        std::fs::remove_file(&path).map_err(file::FileError::io("remove", &path))?;
        return Ok(open()?);
    }
    Ok(key)
}
