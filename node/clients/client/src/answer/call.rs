//! JSON answers of `effect`: the commands that an effector offers to run with its own credentials, and the outcome of
//! one approved run.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `effect actions`.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Actions {
    /// The defined actions.
    pub actions: Vec<DefinedAction>,
    /// Why an effector has not answered, by realm.
    pub unanswered: BTreeMap<String, String>,
}

/// An action, as its effector describes it.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DefinedAction {
    /// Its name.
    pub action: String,
    /// The effector's realm.
    pub realm: String,
    /// What it does.
    pub about: String,
    /// As realm:path.
    pub resource: String,
    /// What each argument accepts.
    pub arguments: BTreeMap<String, String>,
    /// What each input file may be.
    pub inputs: BTreeMap<String, String>,
}

/// `effect call` and `effect wait`.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Called")]
pub struct CallOutcomeView {
    /// Digest of the intent.
    pub intent: String,
    /// The state of the intent, in one word.
    pub state: String,
    /// `HUMAN`, `POLICY` or `AGENT_QUORUM`.
    pub decided_by: String,
    /// The state in a sentence, or the effector's reason for the outcome.
    pub detail: String,
    /// The program's exit code.
    pub exit_code: Option<u32>,
    /// SHA-256 of the whole output. The receipt of the outcome has it too.
    pub output_digest: Option<String>,
    /// What the program has written, with the credentials masked.
    pub output: Option<String>,
    /// If this is a second call: the intent of the same call that has ended before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeats: Option<String>,
}

/// `effect config check` and `effect serve --check`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct CheckedActions {
    /// The names of the actions.
    pub checked: Vec<String>,
}
