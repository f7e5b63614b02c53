//! Builds the records with which a policy clause approves landings on the branches under [`ROUTINE`] without a vote:
//! the clause of the constitution, and the receipts of the runner that the clause names.

use redlatch_types::records::{
    ActionClass, GateFindings, GateReceipt, GateVerdict, PolicyClause, ResourceScope, RiskClass, Text,
};
use redlatch_types::{Digest, Envelope, Name};

use crate::organism::{Organism, REPOSITORY};

/// Branches for routine changes.
pub const ROUTINE: &str = "refs/heads/routine/";
/// The test that routine changes must pass.
const REQUIRED_TEST: &str = "tests";
/// The runner of that test. It also verifies missions.
pub const RUNNER: &str = "runner";

impl Organism {
    /// The clause of the constitution for routine changes.
    pub fn routine_clause(&self) -> PolicyClause {
        PolicyClause {
            clause_id: name("routine"),
            action_classes: vec![ActionClass::Land],
            risk_domains: vec![RiskClass::Low],
            resource_environment_scope: vec![ResourceScope {
                repository: name(REPOSITORY),
                ref_prefix: Text::lossy(ROUTINE),
            }],
            required_gates: vec![name(REQUIRED_TEST)],
            runners: vec![self.party_key(RUNNER).public_key()],
        }
    }

    /// The runner's receipt that a candidate has passed. Every call returns the same bytes.
    pub fn gate_receipt(&self, candidate: Digest) -> Envelope {
        self.changed_gate_receipt(candidate, |_| {})
    }

    /// Like [`Organism::gate_receipt`], after `change` has altered the receipt.
    pub fn changed_gate_receipt(&self, candidate: Digest, change: impl FnOnce(&mut GateReceipt)) -> Envelope {
        let mut receipt = passed_receipt(candidate);
        change(&mut receipt);
        Envelope::sign(self.scope(), &self.party_key(RUNNER), &receipt)
    }
}

/// An unsigned receipt that a candidate has passed `make test`.
pub(crate) fn passed_receipt(candidate: Digest) -> GateReceipt {
    GateReceipt {
        gate_id: name(REQUIRED_TEST),
        spec_version: Text::lossy("1"),
        harness_fixture_digest: Digest::of(b"harness"),
        environment_digest: Digest::of(b"environment"),
        command: Text::lossy("make test"),
        verdict_and_findings: GateFindings {
            verdict: GateVerdict::Passed,
            exit_code: Some(0),
            started_at_clock: 1,
            ended_at_clock: 2,
            log_digest: Digest::of(b"log"),
            log_bytes: 3,
            findings: Vec::new(),
            metric: None,
        },
        provider_key_version: 1,
        receipt_id: Digest::of_parts(&[b"receipt", &candidate.0]),
        release_candidate_digest: candidate,
        artifact_digests: Vec::new(),
        generated_at_clock: 3,
        evidence_refs: Vec::new(),
        check: None,
    }
}

fn name(text: &str) -> Name {
    Name::new(text).expect("a constant name is valid")
}
