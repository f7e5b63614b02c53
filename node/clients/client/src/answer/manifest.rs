//! The JSON answer of `manifest`: facts about the organism, each with its source and age, and the connected agents.
//!
//! The manifest of a release is a different thing, and is in `release.rs`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Decimal, Problem};

/// `manifest`: what is known about the organism, and how well.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Manifest {
    /// Always `OrganismManifestV1`.
    pub schema: String,
    /// Id of the organism.
    pub organism_id: String,
    /// RFC 3339 in UTC.
    pub generated_at: String,
    /// The facts.
    pub facts: Vec<Fact>,
    /// The agents that have an MCP or REST server running.
    pub present: Vec<ConnectedAgent>,
    /// Why the organism is not green, and what else needs attention.
    #[serde(default)]
    pub problems: Vec<Problem>,
    /// SHA-256 of this object as one line of JSON, with this member empty.
    pub manifest_sha256: String,
}

/// One fact, as its source has reported it. Nothing proves it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Fact {
    /// Its name.
    pub name: String,
    /// `fresh`, `stale` or `unknown`.
    pub freshness: String,
    /// Absent if it is unknown, like all later members but `source`.
    pub value: Option<String>,
    /// Who has reported it.
    pub source: String,
    /// An epoch, or the size of the journal.
    #[schemars(with = "Option<String>")]
    pub revision: Option<Decimal>,
    /// SHA-256 of the record or the binary, or else of `value`.
    pub digest: Option<String>,
    /// Age of the report.
    #[schemars(with = "Option<String>")]
    pub age_ms: Option<Decimal>,
}

/// One connection of an agent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Present")]
pub struct ConnectedAgent {
    /// Name of the subject.
    pub subject: String,
    /// Tells the connections of one subject apart.
    pub instance: String,
    /// `mcp` or `rest`.
    pub ingress: String,
    /// What the agent says that it does.
    pub activity: String,
    /// Age of its last sign of life.
    #[schemars(with = "String")]
    pub age_ms: Decimal,
    /// How long that counts.
    #[schemars(with = "String")]
    pub time_to_live_ms: Decimal,
}
