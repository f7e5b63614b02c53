//! JSON answers of the commands that set up a party or its tools: `install`, `join`, `invite` and `attach`.

use serde::{Deserialize, Serialize};

/// `install` and `join`: the files of one party on its host.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct InstalledParty {
    /// Role and name, for example `node/n1`.
    pub party: String,
    /// Id of the organism.
    pub organism: String,
    /// Fingerprint of the bundle.
    pub fingerprint: String,
    /// The folder with the party's files.
    pub folder: String,
    /// Files that this run has written, relative to the folder. Empty if the run only repeats an installation.
    pub written: Vec<String>,
    /// Configuration files that were kept, because a person has changed them. The new version of each file is beside
    /// it, with the ending `.new`.
    pub kept: Vec<String>,
    /// Whether the party's program accepts its configuration. `None` if the program is not on this host.
    pub checked: Option<bool>,
}

/// `invite`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct InvitedParty {
    /// Role and name, for example `agent/sam`.
    pub party: String,
    /// The invitation link. It works once.
    pub link: String,
    /// When an unused link expires.
    pub expires_at: String,
}

/// `attach`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct AttachedProject {
    /// The program in which the agent runs.
    pub host: String,
    /// The files that were written or removed, below the project's root.
    pub changed: Vec<String>,
}
