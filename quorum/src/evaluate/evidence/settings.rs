//! Settings of the evaluator `evidence`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use redlatch_base::setup::SetupFailure;
use redlatch_types::OrganismId;
use serde::{Deserialize, Serialize};

use super::{AttestationRequirement, EvidenceEvaluator};
use crate::evaluate::git::Quarantine;
use crate::evaluate::keys;

/// The section `[evaluate.evidence]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct EvidenceConfig {
    /// Public keys of the runners whose gate receipts count, in hex.
    pub runner_keys: Vec<String>,
    /// Whether receipts also count from the runners that persons have admitted for the repository. `config check`
    /// demands this key. Default: false.
    #[serde(serialize_with = "unset_as_false")]
    pub admitted_runners: Option<bool>,
    /// Whether receipts also count from the runners that the constitution names for the checks of a landing.
    /// `config check` demands this key. Default: false.
    #[serde(serialize_with = "unset_as_false")]
    pub constitution_runners: Option<bool>,
    /// Minimum number of passed receipts. May be 0 only if attestations are required.
    pub receipts_min: usize,
    /// The kinds of in-toto attestations that a landing needs. It needs one attestation of each kind.
    pub attestations: Vec<AttestationConfig>,
}

/// The roster pins the digest of the printed settings. So writing `false` for a missing key must not change them.
fn unset_as_false<S: serde::Serializer>(value: &Option<bool>, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bool(*value == Some(true))
}

impl Default for EvidenceConfig {
    fn default() -> EvidenceConfig {
        EvidenceConfig {
            runner_keys: Vec::new(),
            admitted_runners: None,
            constitution_runners: None,
            receipts_min: 1,
            attestations: Vec::new(),
        }
    }
}

/// One kind of required attestation.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct AttestationConfig {
    /// The exact predicate type, which is a URI.
    pub predicate_type: String,
    /// Public keys whose signatures count, in hex.
    pub keys: Vec<String>,
    /// Minimum number of different signers.
    pub signatures_min: usize,
    /// Maps a JSON pointer to the text that the predicate must have at that position.
    pub says: BTreeMap<String, String>,
}

impl Default for AttestationConfig {
    fn default() -> AttestationConfig {
        AttestationConfig { predicate_type: String::new(), keys: Vec::new(), signatures_min: 1, says: BTreeMap::new() }
    }
}

impl EvidenceConfig {
    /// Creates the evaluator.
    pub(in crate::evaluate) fn evaluator(
        &self,
        quarantine: &Arc<Quarantine>,
        organism: OrganismId,
    ) -> Result<EvidenceEvaluator, SetupFailure> {
        let key = "evaluate.evidence.runner_keys";
        let runners = keys::parse(key, &self.runner_keys)?;
        let admitted_runners = self.admitted_runners == Some(true);
        let constitution_runners = self.constitution_runners == Some(true);
        if runners.is_empty() && !admitted_runners && !constitution_runners && self.receipts_min > 0 {
            let what = "not set: list the runners whose receipts count";
            return Err(SetupFailure::setting(key, what));
        }
        if self.receipts_min == 0 && self.attestations.is_empty() {
            let what = "0 is allowed only if attestations are required";
            return Err(SetupFailure::setting("evaluate.evidence.receipts_min", what));
        }
        let mut evaluator = EvidenceEvaluator::new(
            Arc::clone(quarantine),
            organism,
            runners,
            self.receipts_min,
            requirements(&self.attestations)?,
        );
        evaluator.receipts.admitted_runners = admitted_runners;
        evaluator.receipts.constitution_runners = constitution_runners;
        Ok(evaluator)
    }
}

fn requirements(configs: &[AttestationConfig]) -> Result<Vec<AttestationRequirement>, SetupFailure> {
    let key = "evaluate.evidence.attestations";
    let mut kinds = BTreeSet::new();
    let mut requirements = Vec::new();
    for config in configs {
        let kind = &config.predicate_type;
        let refuse = |what: &str| Err(SetupFailure::setting(key, format!("{kind}: {what}")));
        if !kind.contains(':') {
            return refuse("`predicate_type` is not a URI");
        }
        if !kinds.insert(kind) {
            return refuse("it is listed twice");
        }
        let keys = keys::parse(key, &config.keys)?;
        if !(1..=keys.len()).contains(&config.signatures_min) {
            return refuse("`signatures_min` must be from 1 to the number of its `keys`");
        }
        if config.says.keys().any(|at| !at.starts_with('/')) {
            return refuse("each name in `says` is a JSON pointer and begins with /");
        }
        let mut requirement = AttestationRequirement::new(kind, keys);
        requirement.signatures_min = config.signatures_min;
        requirement.required_texts.extend(config.says.clone());
        requirements.push(requirement);
    }
    Ok(requirements)
}
