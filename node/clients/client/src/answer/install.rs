//! The answer of `redlatch install`.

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
    /// Files that this run has written, relative to the folder. Empty for a repeat.
    pub written: Vec<String>,
    /// Configuration files that a person has changed. The new version is beside each, with the ending `.new`.
    pub kept: Vec<String>,
    /// Whether the process accepts its configuration. `None` if the program is not on this host.
    pub checked: Option<bool>,
}

/// `invite`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Invited {
    /// Role and name, for example `agent/sam`.
    pub party: String,
    /// The link. It works once.
    pub link: String,
    /// When an unused link expires.
    pub expires_at: String,
}

/// `attach`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Attached {
    /// The agent's host program.
    pub host: String,
    /// The files that were written or removed, below the project's root.
    pub changed: Vec<String>,
}
