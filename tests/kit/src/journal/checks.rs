//! A named check, its requests and its results.

use redlatch_types::command::RawCommand;
use redlatch_types::{Bytes, Canonical, Envelope};

use super::*;

/// The check `unit`, for all branches that begin with `main`.
pub fn unit_check() -> CheckRule {
    CheckRule {
        repository: id("repo"),
        name: id("unit"),
        ref_prefixes: vec![Text::lossy(MAIN)],
        command: Text::lossy("make test"),
        time_limit_seconds: 60,
        runners: vec![id("runner")],
        defining_paths: vec![Text::lossy("Makefile")],
        options: CheckOptions::NONE,
        terms: redlatch_types::records::CheckTerms::default(),
    }
}

impl World {
    /// An organism whose persons have decided [`unit_check`].
    pub fn with_check() -> World {
        World::with_check_at(LATEST_LEVEL)
    }

    pub fn with_check_at(feature_level: u64) -> World {
        let mut world = World::with_runner_at(feature_level);
        world.make_change(world.amendment(|it| it.checks = vec![unit_check()]));
        world
    }

    /// An organism whose first run waits for a check that may reach the host `listed`.
    pub fn awaiting_check_with_host() -> World {
        let (mut world, mut check) = (World::with_crew(), unit_check());
        check.terms.hosts = vec![id("listed")];
        world.make_change(world.amendment(|it| it.checks = vec![check]));
        world.start_mission(brief_with_step(work_contract(|_| {})));
        world.run_until(RunPhase::Gate);
        world
    }

    /// The request for the check `unit` as persons have decided it.
    fn check_request(&self, proposal: &ActionProposal) -> CheckRequest {
        let unit = unit_check();
        let decided = self.state.authority.governance.iter().flat_map(|it| &it.constitution.checks);
        let with_terms = decided.filter(|it| !it.terms.is_empty()).find(|it| it.name == unit.name);
        CheckRequest {
            land: proposal.payload.land().expect("a landing").clone(),
            base: proposal.base.clone(),
            definition_digest: with_terms.unwrap_or(&unit).digest(),
            pull_request: None,
        }
    }

    /// The agent's request for [`unit_check`] of a proposed landing.
    pub fn request_check(&mut self, proposal: &ActionProposal) -> RawCommand {
        let payload = self.check_request(proposal).to_canonical();
        let record = self.envelope_record("agent", &payload);
        RawCommand::RequestCheck {
            envelope: Envelope::sign(self.scope(), &key(AGENT), &record),
            payload: Bytes(payload),
        }
    }

    /// A passed receipt with the key `n` for the last request about a proposed landing, after `change` has altered it.
    pub fn check_receipt(&self, proposal: &ActionProposal, n: u8, change: impl FnOnce(&mut GateReceipt)) -> Envelope {
        let request = self.check_request(proposal);
        let checked = CheckReport {
            definition_digest: request.definition_digest,
            notes: None,
            base_commit: request.base_commit().clone(),
            is_redefined: false,
            traffic: None,
            old_tests: None,
            blocks: Vec::new(),
            request_id: self.state.authority.checks[&request.job_id()].request_id,
        };
        let answer = |it: &mut GateReceipt| {
            it.check = Some(checked);
            change(it);
        };
        gate_receipt(self, request.land.new.0[0], answer, n)
    }

    /// Requests the check, reports a receipt, and returns the proposal with that evidence.
    pub fn checked(&mut self, mut proposal: ActionProposal, change: impl FnOnce(&mut GateReceipt)) -> ActionProposal {
        let request = self.request_check(&proposal);
        self.ok(request);
        let receipt = self.check_receipt(&proposal, RUNNER, change);
        proposal.evidence = vec![receipt.evidence_digest()];
        self.ok(RawCommand::ReportCheck(receipt));
        proposal
    }
}
