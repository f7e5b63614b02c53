//! `redlatch server repair`: ends an emergency in which persons have pushed past redlatch. A restore ends the same way.
//!
//! It restores the forge's rule first, so that no commit can come between what persons see and what they adopt.

use redlatch_base::file;
use redlatch_base::world::Monotonic;
use redlatch_client::client::time_limit;
use redlatch_client::git::{Git, listed_refs};
use redlatch_client::propose::{Adoption, ProposalOptions, ProposedChange, await_change};
use redlatch_client::{Failure, Progress, Reporter};
use redlatch_types::Name;
use redlatch_types::records::{GitRef, Text};

use super::host::{self, RELAY_TOKEN, server_file};
use super::settings::{ServerSettings, invalid_settings};
use super::{Dialogue, forge, units};

/// Protects the repository again, and waits until persons have adopted its foreign commits.
///
/// # Errors
/// [`Failure`] of the first step that fails. A repeat continues there.
pub async fn repair(dialogue: &impl Dialogue, reporter: &Reporter) -> Result<(), Failure> {
    let _lock = host::begin_command()?;
    host::check_still_one_server().await?;
    let settings = ServerSettings::read_existing()?;
    let token = forge::ask_token(dialogue, forge::ADMINISTRATOR)?;
    protect(&settings, &token, reporter).await?;
    Box::pin(adopt(&settings, reporter)).await?;
    Box::pin(super::founding::finish(&settings, reporter)).await
}

/// Sets the forge's rules again.
pub(super) async fn protect(settings: &ServerSettings, admin_token: &str, reporter: &Reporter) -> Result<(), Failure> {
    units::stop_relay()?;
    let connected = forge::connect(settings, admin_token, reporter);
    // A wrong token must not leave the server without its relay.
    units::start_services(settings).await?;
    connected
}

/// Asks the persons to accept each protected branch that has moved without the git gate, or since the backup.
pub(super) async fn adopt(settings: &ServerSettings, reporter: &Reporter) -> Result<(), Failure> {
    let token = file::read_private(&server_file(RELAY_TOKEN))?;
    let fetched = forge::fetch_with(settings, &String::from_utf8_lossy(&token), "--no-tags")?;
    let clone = fetched.path().join("clone");
    let repository: Name = settings.repository_name().parse().map_err(invalid_settings)?;
    let client = host::operator().await?;
    let protection = client.in_force().await?.constitution.protection_of(&repository);
    let refs = listed_refs(&Git::of_directory(&clone).run(&["ls-remote", "--heads", "."])?);
    for (reference, tip) in refs.into_iter().filter(|(it, _)| protection.covers(it)) {
        let resource = GitRef { repository: repository.clone(), reference: Text::lossy(&reference) };
        // Skip a branch for which the journal has no tip, or the same tip as the forge.
        if client.nodes.resource(resource.id(), client.deadline()).await?.head.is_none_or(|it| it == tip) {
            continue;
        }
        let change = ProposedChange::Adopt(Adoption {
            reference: reference.clone(),
            repository: Some(repository.clone()),
            repo: clone.display().to_string(),
            source: clone.clone(),
        });
        ask_persons(&change, &format!("the present head of {reference}"), settings, reporter).await?;
    }
    Ok(())
}

/// Proposes `change`, and waits until it is in force. `what` names the change for the administrator.
pub(super) async fn ask_persons(
    change: &ProposedChange,
    what: &str,
    settings: &ServerSettings,
    reporter: &Reporter,
) -> Result<(), Failure> {
    // Pass on only notices. The other progress messages suggest commands and options that this command does not have.
    let outer_reporter = reporter.clone();
    let notices = Reporter::new(move |progress| {
        if let Progress::Notice(text) = progress {
            outer_reporter.notice(text);
        }
    });
    let client = host::operator().await?.with_reporter(notices);
    let intent = client.propose(change, ProposalOptions::default()).await?.answer.intent;
    reporter.notice(format!("waiting for persons, who approve {what} at {}", settings.origin()));
    client.restart_deadline();
    await_change(&client, intent, Monotonic::now().plus(time_limit(ProposalOptions::default().ttl))).await
}
