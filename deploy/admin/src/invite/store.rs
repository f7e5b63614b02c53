//! Stores the invitations as files in the folder of a served console, where `redlatch invite` and the console share
//! them. Each file has only one writer, and no file contains a link's secret. `ID` is the digest of that secret.
//!
//! ```text
//!   NAME.invitation   written by `invite`. A new invitation replaces it, which voids the earlier link.
//!   ID.claim          the newcomer's public keys. It is never replaced, so a link works once.
//!   ID.progress       how far the console's proposal has come
//! ```

use std::path::{Path, PathBuf};

use redlatch_base::file::{self, Access, FileError};
use redlatch_base::transport::HttpService;
use redlatch_client::{ExitCode, Failure};
use redlatch_types::limits::DAY_MS;
use redlatch_types::records::EnrolledKey;
use redlatch_types::{Canonical, Digest, SubjectId};
use serde::{Deserialize, Serialize};

use crate::found::enrolment::{Enrolment, PartyRole, check_name};
use crate::found::system::HostSystem;

const INVITATION_EXTENSION: &str = "invitation";
const ORIGIN_FILE: &str = "origin";
const ASK_AGAIN: &str = "ask for a new invitation";

/// The file with the key by which the served console acts for a person. That key cannot approve anything.
pub fn person_key(folder: &Path, person: &SubjectId) -> PathBuf {
    // A name may contain a slash.
    folder.join("persons").join(format!("{}.key", person.as_str().replace('/', "%")))
}

/// Who an invitation is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum InvitedRole {
    /// A person, who opens the link in a browser.
    Person,
    /// The host of an agent.
    Agent,
    /// The host of a runner.
    Runner,
}

impl InvitedRole {
    pub(super) fn party_role(self) -> PartyRole {
        match self {
            InvitedRole::Person => PartyRole::Person,
            InvitedRole::Agent => PartyRole::Agent,
            InvitedRole::Runner => PartyRole::Runner,
        }
    }
}

/// What the inviter has fixed. The newcomer chooses only the keys.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Invitation {
    /// The digest of the link's secret.
    pub id: String,
    /// Who joins.
    pub role: InvitedRole,
    /// The newcomer's name.
    pub name: String,
    pub(super) repositories: Vec<String>,
    /// Whether the new passkey takes the place of a lost one.
    #[serde(default)]
    pub(super) replaces_passkey: bool,
    pub(super) created_at: u64,
    pub(super) expires_at: u64,
}

impl Invitation {
    /// Role and name, for example `agent/sam`.
    pub(super) fn party(&self) -> String {
        format!("{}/{}", self.role.party_role(), self.name)
    }

    pub(super) fn check_unexpired(&self, now: u64) -> Result<(), Failure> {
        if now < self.expires_at {
            return Ok(());
        }
        Err(Failure::new(ExitCode::Refused, format!("the invitation for {} has expired", self.name)).hint(ASK_AGAIN))
    }

    /// Whether the console has given up this invitation. That begins a day after the link expires, so that persons have
    /// a day to decide about a link that was used at the last moment.
    pub(super) fn is_over(&self, now: u64) -> bool {
        now >= self.expires_at.saturating_add(DAY_MS)
    }
}

pub(super) fn id_of(secret: &str) -> String {
    Digest::of(secret.as_bytes()).to_string()
}

/// The public keys of the newcomer who has used a link.
pub(super) enum NewcomerKeys {
    Passkey(Box<EnrolledKey>),
    Host(Box<Enrolment>),
}

impl NewcomerKeys {
    /// Parses the newcomer's keys. Refuses keys whose role or name differs from the invitation.
    fn read(invitation: &Invitation, bytes: &[u8]) -> Result<NewcomerKeys, Failure> {
        let claim = if invitation.role == InvitedRole::Person {
            let key = EnrolledKey::from_canonical(bytes).ok();
            key.filter(|key| key.subject_id.as_str() == invitation.name).map(|key| NewcomerKeys::Passkey(Box::new(key)))
        } else {
            let party = serde_json::from_slice::<Box<Enrolment>>(bytes).ok();
            party.filter(|party| party.party() == invitation.party() && party.check().is_ok()).map(NewcomerKeys::Host)
        };
        claim.ok_or_else(|| Failure::usage(format!("these are no valid keys for {}", invitation.party())))
    }
}

/// The stage of an invitation, as every holder of its link can see it.
///
/// It leaves out the code, which is the fingerprint of the claimed keys. If a thief has used the link, the invited
/// person must never see the thief's code, and read it out as their own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", content = "detail", rename_all = "lowercase")]
pub enum InvitationStage {
    /// The link is unused.
    Open,
    /// The link is used. The text says what the newcomer waits for.
    Waiting(String),
    /// The newcomer is enrolled. For a host, the text is the file of its admission in base64.
    Joined(String),
    /// The newcomer was not enrolled, for this reason.
    Ended(String),
}

/// The result of [`Invitations::find`].
pub struct InvitationLookup {
    /// The invitation with the link's secret.
    pub invitation: Invitation,
    /// How far the newcomer has come.
    pub stage: InvitationStage,
}

/// What the console remembers about a used link.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct InvitationProgress {
    pub(super) stage: InvitationStage,
    /// The digest of the last intent that the console has proposed for this link.
    pub(super) proposed: Option<String>,
}

/// The invitations of one served console.
#[derive(Clone)]
pub struct Invitations {
    pub(super) console: PathBuf,
}

impl Invitations {
    /// The invitations of the console with this folder.
    pub fn of_console(folder: &Path) -> Invitations {
        Invitations { console: std::path::absolute(folder).unwrap_or_else(|_| folder.to_owned()) }
    }

    fn folder(&self) -> PathBuf {
        self.console.join("invitations")
    }

    fn claim_file(&self, invitation: &Invitation) -> PathBuf {
        self.folder().join(format!("{}.claim", invitation.id))
    }

    /// Writes `content` as JSON to the file `name`. The Unix user root writes as the folder's owner, because the
    /// console could have put a symbolic link there.
    fn write(&self, name: &str, content: &impl Serialize) -> Result<(), Failure> {
        let path = self.folder().join(name);
        let bytes = serde_json::to_vec(content).expect("texts and numbers are JSON");
        if let Some(owner) = HostSystem::local().owner(&self.console, &self.console) {
            return owner.store(&path, &bytes);
        }
        file::create_private_folder(&self.folder())?;
        Ok(file::replace_file(&path, &bytes, Access::Private)?)
    }

    /// Stores the console's address, with which each link begins.
    ///
    /// # Errors
    /// [`Failure`] if the folder cannot be written.
    pub fn set_origin(&self, origin: &str) -> Result<(), Failure> {
        self.write(ORIGIN_FILE, &origin)
    }

    pub(super) fn origin(&self) -> Result<String, Failure> {
        let stored = file::read_file(&self.folder().join(ORIGIN_FILE)).unwrap_or_default();
        // People paste the link into a shell, so accept only harmless characters.
        let is_plain = |text: &str| {
            text.chars().all(|character| character.is_ascii_alphanumeric() || "/.-:[]".contains(character))
        };
        let origin = serde_json::from_slice::<String>(&stored).ok();
        origin.filter(|origin| is_plain(origin) && HttpService::parse_url(origin).is_ok()).ok_or_else(|| {
            Failure::usage(format!("cannot find a served console in {}", self.console.display()))
                .hint("run this command as root on the host of redlatch console serve, with the same --folder")
        })
    }

    pub(super) fn add(&self, invitation: &Invitation) -> Result<(), Failure> {
        self.write(&format!("{}.{INVITATION_EXTENSION}", invitation.name), invitation)
    }

    /// The last invitation for each name. Unreadable or invalid files are skipped.
    pub(super) fn all(&self) -> Vec<Invitation> {
        let files = std::fs::read_dir(self.folder()).into_iter().flatten().flatten().map(|it| it.path());
        let files = files.filter(|path| path.extension().is_some_and(|it| it == INVITATION_EXTENSION));
        let read = files.filter_map(|path| serde_json::from_slice::<Invitation>(&file::read_file(&path).ok()?).ok());
        read.filter(|invitation| invitation.id.parse::<Digest>().is_ok() && check_name(&invitation.name).is_ok())
            .collect()
    }

    /// Returns the invitation with this secret, and its stage at the time `now`.
    ///
    /// # Errors
    /// [`Failure`] if the link is wrong, replaced or expired.
    pub fn find(&self, secret: &str, now: u64) -> Result<InvitationLookup, Failure> {
        let id = id_of(secret);
        let invitation =
            self.all().into_iter().find(|invitation| invitation.id == id && !invitation.is_over(now)).ok_or_else(
                || Failure::new(ExitCode::Refused, "this link is incomplete, expired or replaced").hint(ASK_AGAIN),
            )?;
        let stage = self.progress(&invitation)?.stage;
        if stage == InvitationStage::Open {
            invitation.check_unexpired(now)?;
        }
        Ok(InvitationLookup { invitation, stage })
    }

    /// Stores the newcomer's keys, which uses the link up. `keys` is the record of a passkey, or a host's enrolment as
    /// JSON. Repeating the call with the same keys succeeds.
    ///
    /// # Errors
    /// As [`Invitations::find`], or if the keys do not fit, or if other keys have used the link.
    pub fn claim(&self, secret: &str, keys: &[u8], now: u64) -> Result<(), Failure> {
        let invitation = self.find(secret, now)?.invitation;
        NewcomerKeys::read(&invitation, keys)?;
        let path = self.claim_file(&invitation);
        match file::create_file(&path, keys, Access::Private) {
            Err(FileError::Exists { .. }) if file::read_file(&path)? == keys => Ok(()),
            Err(FileError::Exists { .. }) => Err(Invitations::already_used()),
            created => Ok(created?),
        }
    }

    /// The failure for the second user of a link.
    pub fn already_used() -> Failure {
        Failure::new(ExitCode::Refused, "this link is already used")
            .hint(format!("if you have not used it, tell your team to decline the proposal, and {ASK_AGAIN}"))
    }

    pub(super) fn newcomer_keys(&self, invitation: &Invitation) -> Result<Option<NewcomerKeys>, Failure> {
        file::read_if_exists(&self.claim_file(invitation))?
            .map(|bytes| NewcomerKeys::read(invitation, &bytes))
            .transpose()
    }

    pub(super) fn progress(&self, invitation: &Invitation) -> Result<InvitationProgress, Failure> {
        if let Some(bytes) = file::read_if_exists(&self.claim_file(invitation).with_extension("progress"))? {
            let damaged = |_| Failure::new(ExitCode::Error, "the invitation's file is damaged").hint(ASK_AGAIN);
            return serde_json::from_slice(&bytes).map_err(damaged);
        }
        let is_used = self.claim_file(invitation).exists();
        let stage =
            if is_used { InvitationStage::Waiting("waiting for your team".to_owned()) } else { InvitationStage::Open };
        Ok(InvitationProgress { stage, proposed: None })
    }

    pub(super) fn set_progress(&self, invitation: &Invitation, progress: &InvitationProgress) -> Result<(), Failure> {
        if self.progress(invitation).is_ok_and(|it| it == *progress) {
            return Ok(());
        }
        self.write(&format!("{}.progress", invitation.id), progress)
    }
}
