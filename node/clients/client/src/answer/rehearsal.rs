//! The JSON answer of `gate rehearse`, which tests the relay's assumptions about a forge on a scratch repository.

use serde::{Deserialize, Serialize};

/// `gate rehearse`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ForgeRehearsal {
    /// The URL of the scratch repository.
    pub url: String,
    /// `github`, `gitlab` or `gitea`.
    pub forge: String,
    /// What the relay assumes of the forge, in the order in which the assumptions were tested.
    pub assumptions: Vec<TriedAssumption>,
    /// Whether the rehearsal has removed its rules, its access and its refs.
    pub cleaned_up: bool,
}

/// One assumption of the relay about a forge.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct TriedAssumption {
    /// A short name for scripts, such as `storage`.
    pub name: String,
    /// The assumption, for people.
    pub text: String,
    /// `holds`, `limited` (the relay works, but with a limitation), `fails`, `unknown` (the forge has not answered) or
    /// `skipped`.
    pub result: String,
    /// The reason for any result but `holds`.
    pub reason: Option<String>,
}
