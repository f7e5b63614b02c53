//! What a mission has landed, and on which commits the commands of its steps have passed. With this record, the journal
//! repeats a step whose command has passed on another commit than the landed one. The record also says at which steps a
//! person has declined a landing.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};
use redlatch_types::records::{LandingDecline, ProofMethod, candidate_digest};
use redlatch_types::{Bytes, Canonical, Digest, Name};

use super::Mission;
use crate::planted::Bug;

/// What a mission has landed, and what has passed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct MissionDelivery {
    /// The commit of the last landing in each repository.
    #[n(0)]
    pub landed: BTreeMap<Name, Bytes>,
    /// The commit on which each step's command has last passed, by the index of the step.
    #[n(1)]
    pub passed: BTreeMap<u64, PassedStep>,
    /// Number of the last event that has voided a proof. 0 if there is none.
    #[n(2)]
    pub voided_at: u64,
    /// The last decline of a landing at each step or in its branches, by the index of the step. The key `None` is for a
    /// decline after the last step. Not encoded if empty.
    #[n(3)]
    #[cbor(skip_if = "BTreeMap::is_empty")]
    pub declined: BTreeMap<Option<u64>, LandingDecline>,
}

/// The commit on which the command of a step has passed.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct PassedStep {
    /// The repository.
    #[n(0)]
    pub repository: Name,
    /// Digest of the candidate.
    #[n(1)]
    pub candidate: Digest,
}

/// A step that is proven, but whose command has passed on another commit than the one that has landed.
pub(crate) struct StaleStep {
    pub(crate) step: u64,
    /// The candidate digest of the landed commit.
    pub(crate) landed: Digest,
}

impl MissionDelivery {
    pub(crate) fn is_empty(&self) -> bool {
        *self == MissionDelivery::default()
    }

    /// Returns the delivery's part of the reference that a runner's receipt must contain. This part changes with each
    /// landing and each voided proof, so older receipts stop counting. It is empty until one of these has happened.
    pub(crate) fn reference(&self) -> Vec<u8> {
        if self.landed.is_empty() && self.voided_at == 0 {
            Vec::new()
        } else {
            (self.landed.clone(), self.voided_at).to_canonical()
        }
    }
}

impl Mission {
    /// The last decline of a landing at the current step. If there is one, persons decide every landing of that step.
    pub fn decline_at_step(&self) -> Option<&LandingDecline> {
        self.delivery.declined.get(&self.current_step().map(|it| it as u64))
    }

    /// Sends all later landings of the current step to persons.
    pub(crate) fn decline_step(&mut self, decliner: LandingDecline) {
        let step = self.current_step().map(|it| it as u64);
        self.delivery.declined.insert(step, decliner);
    }

    /// Whether some step needs a landing as its proof, and is not proven yet.
    pub fn has_open_landing_step(&self) -> bool {
        let mut steps = self.scope.steps.iter().zip(&self.proofs);
        steps.any(|(step, proof)| step.method == ProofMethod::Landing && proof.is_none())
    }

    /// Finds the first step that must be repeated. No step is stale while the mission is closing, or still has a
    /// landing to make.
    pub(crate) fn stale_step(&self) -> Option<StaleStep> {
        if self.closing.is_some() || self.has_open_landing_step() || Bug::DeliversUnchecked.planted() {
            return None;
        }
        self.delivery.passed.iter().find_map(|(step, passed)| {
            // Skip a step that has no proof.
            self.proofs.get(usize::try_from(*step).ok()?)?.as_ref()?;
            let landed = candidate_digest(&passed.repository, self.delivery.landed.get(&passed.repository)?);
            (landed != passed.candidate).then_some(StaleStep { step: *step, landed })
        })
    }
}
