//! Settings of the evaluator `cedar`.

use std::path::PathBuf;

use redlatch_base::setup::SetupFailure;
use redlatch_base::{setup, text};
use redlatch_cedar::Policies;
use serde::{Deserialize, Serialize};

use super::{CedarEvaluator, SCHEMA};

/// The section `[evaluate.cedar]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct CedarConfig {
    /// File with the policies, in Cedar's syntax.
    pub policies: PathBuf,
}

impl CedarConfig {
    /// Reads and validates the policies, and creates the evaluator.
    ///
    /// # Errors
    /// [`SetupFailure`] if the file cannot be read or a policy is invalid.
    pub(in crate::evaluate) fn evaluator(&self) -> Result<CedarEvaluator, SetupFailure> {
        let key = "evaluate.cedar.policies";
        if self.policies.as_os_str().is_empty() {
            return Err(SetupFailure::setting(key, "not set"));
        }
        let bytes = setup::read_file("cedar policies", &self.policies)?;
        let parse = |text: &str| Policies::parse(text.as_bytes(), SCHEMA);
        // `//` begins a comment in Cedar.
        let policies = text::parse(&bytes, "//", parse).map_err(|fault| SetupFailure::setting(key, fault))?;
        Ok(CedarEvaluator::new(policies))
    }
}
