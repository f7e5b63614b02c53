//! Invitations: a person joins with one link, and a host with one command.
//!
//! ```text
//!   invite ─▶ link ─▶ the newcomer sends a public key to the served console, once ─▶ the console proposes
//!                                └── the code, by another channel ──▶ persons compare it, and decide
//! ```
//!
//! The console runs on a server (`redlatch console serve`). The newcomer tells the persons the fingerprint of the new
//! keys as a code, so they notice if a thief has used the link instead.
//!
//! The journal knows no invitations. A link only makes the console propose what an operator could propose by hand.

mod change;
mod join;
mod propose;
mod store;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use redlatch_base::world;
use redlatch_client::answer::InvitedParty;
use redlatch_client::{Failure, Reporter};
use redlatch_types::limits::HOUR_MS;
use redlatch_types::records::EnrolledKey;
use redlatch_types::time::rfc3339;
use redlatch_types::{Name, SubjectId};

use crate::Advised;
use crate::found::enrolment::check_name;
pub use join::{Join, join};
pub use propose::propose_newcomers;
use store::NewcomerKeys;
pub use store::{Invitation, InvitationLookup, InvitationStage, Invitations, InvitedRole, person_key};

/// The default folder of the served console.
pub const CONSOLE_FOLDER: &str = "/var/lib/redlatch-console";
/// Default validity of a link.
const DEFAULT_HOURS: u64 = 24;
const HOURS_MAX: u64 = 7 * 24;
/// During a founding, the pause between two checks whether an invited person has sent a passkey.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Options of `redlatch invite`.
#[derive(Args)]
#[non_exhaustive]
pub struct Invite {
    /// Who joins.
    pub role: InvitedRole,
    /// The newcomer's name: a-z 0-9 . _ -. An enrolled person gets one more passkey, and a host renews its admission.
    pub name: String,
    /// Repository or realm in which the newcomer acts; may be repeated. Default: the only repository, or all for a
    /// person. If you name some, a person decides changes of the organism only if you also name `organism`.
    #[arg(long = "repository", value_name = "NAME")]
    pub repositories: Vec<Name>,
    /// The person has lost their passkey for this console. One change enrols the new passkey, and revokes the lost one.
    #[arg(long)]
    pub lost: bool,
    /// Hours for which the link works, at most 168.
    #[arg(long, value_name = "HOURS", default_value_t = DEFAULT_HOURS)]
    pub hours: u64,
    /// Folder of the served console.
    #[arg(long, value_name = "DIR", default_value = CONSOLE_FOLDER)]
    pub folder: PathBuf,
}

struct CreatedInvitation {
    invitation: Invitation,
    link: String,
}

impl Invite {
    /// A request without options.
    pub fn new(role: InvitedRole, name: &str, folder: &Path) -> Invite {
        Invite {
            role,
            name: name.to_owned(),
            repositories: Vec::new(),
            lost: false,
            hours: DEFAULT_HOURS,
            folder: folder.to_owned(),
        }
    }

    /// Stores a new invitation, which replaces any earlier one for this name.
    fn create(&self, origin: &str) -> Result<CreatedInvitation, Failure> {
        check_name(&self.name).map_err(Failure::usage)?;
        if !(1..=HOURS_MAX).contains(&self.hours) {
            return Err(Failure::usage(format!("--hours must be between 1 and {HOURS_MAX}")));
        }
        if self.lost && self.role != InvitedRole::Person {
            return Err(Failure::usage("only a person has a passkey to lose").hint("leave out --lost"));
        }
        let secret = redlatch_client::client::random().to_string();
        let created_at = world::now_unix_ms();
        let invitation = Invitation {
            id: store::id_of(&secret),
            role: self.role,
            name: self.name.clone(),
            repositories: self.repositories.iter().map(ToString::to_string).collect(),
            replaces_passkey: self.lost,
            created_at,
            expires_at: created_at + self.hours * HOUR_MS,
        };
        Invitations::of_console(&self.folder).add(&invitation)?;
        // The secret is the URL's fragment, after the `#`. Browsers do not send that part, so the secret reaches
        // neither a server's log nor a chat's link preview.
        Ok(CreatedInvitation { invitation, link: format!("{origin}{}{secret}", join::LINK_PATH) })
    }
}

/// Creates an invitation on the host of the served console.
///
/// # Errors
/// [`Failure`] if the request is invalid, or if no served console has used the folder.
pub fn invite(request: &Invite) -> Result<Advised<InvitedParty>, Failure> {
    let CreatedInvitation { invitation, link } = request.create(&Invitations::of_console(&request.folder).origin()?)?;
    let name = &request.name;
    let step = match request.role {
        InvitedRole::Person => format!("send the link to {name}"),
        InvitedRole::Agent | InvitedRole::Runner => format!("on the host of {name}, run redlatch join '{link}'"),
    };
    let answer = InvitedParty { party: invitation.party(), link, expires_at: rfc3339(invitation.expires_at) };
    Ok(Advised::new(answer).and(format!("next: {step}; persons then compare the code, and approve on their console")))
}

/// Invites the persons of a founding, and returns one passkey of each. `confirm` gets a person and a code, and says
/// whether that person sees this code. If not, the person gets a new link. A repeated call reuses the passkeys that
/// persons have already sent.
///
/// # Errors
/// [`Failure`] if the folder cannot be used, if a link expires, or from `confirm`.
pub async fn first_passkeys(
    folder: &Path,
    origin: &str,
    persons: &[SubjectId],
    reporter: &Reporter,
    mut confirm: impl FnMut(&SubjectId, &str) -> Result<bool, Failure>,
) -> Result<Vec<EnrolledKey>, Failure> {
    let store = Invitations::of_console(folder);
    let invite = |person: &SubjectId| {
        let CreatedInvitation { invitation, link } =
            Invite::new(InvitedRole::Person, person.as_str(), folder).create(origin)?;
        reporter.notice(format!("invitation for {person}: {link}"));
        Ok::<_, Failure>(invitation)
    };
    let received_passkey = |invitation: &Invitation| match store.newcomer_keys(invitation) {
        Ok(Some(NewcomerKeys::Passkey(key))) if key.app_host_identity.as_str() == origin => Some(*key),
        _ => None,
    };
    let mut invitations = Vec::new();
    for person in persons {
        let earlier = store
            .all()
            .into_iter()
            .find(|invitation| invitation.name == person.as_str() && received_passkey(invitation).is_some());
        invitations.push(earlier.map_or_else(|| invite(person), Ok)?);
    }
    let mut passkeys = Vec::new();
    for (person, mut invitation) in persons.iter().zip(invitations) {
        passkeys.push(loop {
            match received_passkey(&invitation) {
                Some(key) if confirm(person, &key.fingerprint())? => break key,
                Some(_) => {
                    reporter.notice(format!("the code differs, so that passkey is dropped: {person} gets a new link"));
                    invitation = invite(person)?;
                }
                None => {
                    invitation.check_unexpired(world::now_unix_ms())?;
                    world::sleep(POLL_INTERVAL).await;
                }
            }
        });
    }
    Ok(passkeys)
}
