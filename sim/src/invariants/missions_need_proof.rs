//! `missions_need_proof`: a mission opens only if its readiness is proven, and leaves a step or a blocking branch only
//! with a proof of its contract. It succeeds only if every step is proven and no branch is open.
//!
//! A mission that ends early must still prove its reset steps.
//!
//! The check replays each mission from its leaves, without the journal's own code. A landing proves a contract once
//! the gate has reported it as done. All other proofs are evidence of a runner or the answer of a person.

use std::collections::BTreeMap;

use redlatch_types::records::{
    ContractSummary, MissionBasis, MissionChange, MissionDisposition, MissionEnd, MissionEventRecord, OutcomeKind,
    ProofMethod, StepPhase,
};
use redlatch_types::{Digest, IntentDigest};

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "missions_need_proof",
    statement: "without proof a mission neither opens nor leaves a step or a blocking branch, and it succeeds only if no branch is open",
    reason: "an agent's claim alone proves nothing",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let journal = &observed.journal;
    let mut works = BTreeMap::new();
    for (position, event) in &journal.missions {
        if let MissionChange::Drafted(scope) = &event.change {
            works.insert(event.mission, Work::new(&scope.steps));
        }
        // Another invariant reports a mission that was never proposed.
        let Some(work) = works.get_mut(&event.mission) else {
            continue;
        };
        let reported = journal.reported.range(..*position);
        let has_landed = |intent: IntentDigest| {
            let mut outcomes = reported.clone().map(|(_, it)| it);
            outcomes.any(|report| report.intent == intent && report.outcome == OutcomeKind::Done && !report.is_rollback)
        };
        work.take(event, has_landed)
            .map_err(|what| format!("mission {} has {} at {position}: {what}", event.mission, event.change.word()))?;
    }
    Ok(())
}

/// The current step, or a branch that interrupts the work.
struct OpenContract<'a> {
    /// The number of the branch, or `None` for the current step.
    branch: Option<u64>,
    /// `None` after the last step.
    contract: Option<&'a ContractSummary>,
    proof: Option<Digest>,
}

/// An open branch.
struct Branch<'a> {
    contract: &'a ContractSummary,
    is_blocking: bool,
}

/// The work on a mission, as its leaves show it.
struct Work<'a> {
    steps: &'a [ContractSummary],
    /// The proof of each step, in the order of `steps`.
    proofs: Vec<Option<Digest>>,
    /// The open branches, by number.
    branches: BTreeMap<u64, Branch<'a>>,
    /// The current step, then the branches that are open one inside the other.
    path: Vec<OpenContract<'a>>,
    /// Whether a stop may have voided the proofs of the mission's readiness.
    is_distrusted: bool,
    /// Whether the mission is ending, so that only its reset steps remain.
    is_closing: bool,
}

impl<'a> Work<'a> {
    fn new(steps: &'a [ContractSummary]) -> Work<'a> {
        Work {
            steps,
            proofs: vec![None; steps.len()],
            branches: BTreeMap::new(),
            path: Vec::new(),
            is_distrusted: false,
            is_closing: false,
        }
    }

    /// Applies the next event of the mission. The error says how the event breaks the invariant.
    fn take(
        &mut self,
        event: &'a MissionEventRecord,
        has_landed: impl Fn(IntentDigest) -> bool,
    ) -> Result<(), &'static str> {
        match &event.change {
            MissionChange::Readied { .. } => self.begin_readiness(),
            MissionChange::Opened => {
                let is_ready = !self.lacks_readiness();
                self.path = vec![self.step()];
                return ensure(is_ready, "its readiness is not proven");
            }
            MissionChange::Proven { evidence: proof } => return self.prove(&event.basis, *proof),
            // `nothing_positive_after_latch` checks which proofs a stop voids, so that is not checked here.
            MissionChange::Distrusted(_) => self.is_distrusted = true,
            MissionChange::Landed(intent) => {
                let mut waiting = self.path.iter_mut().rev().filter(|it| it.proof.is_none());
                let open = waiting.find(|open| method(open) == Some(ProofMethod::Landing));
                let open = open.ok_or("no contract waits for a landing")?;
                open.proof = Some(intent.0);
                return ensure(has_landed(*intent), "the gate has not reported the landing");
            }
            MissionChange::Advanced { .. } => return self.advance(),
            MissionChange::BranchOpened { branch, .. } => {
                let opened = Branch { contract: &branch.contract, is_blocking: branch.is_blocking };
                self.branches.insert(branch.number, opened);
                if branch.is_blocking {
                    self.enter(branch.number);
                }
            }
            MissionChange::BranchEntered { branch, .. } => {
                self.set_blocking(*branch, true);
                self.enter(*branch);
            }
            MissionChange::BranchUnblocked { branch } => self.set_blocking(*branch, false),
            MissionChange::BranchParked { branch } => {
                self.branches.remove(branch);
            }
            MissionChange::ProofVoided(intent) => self.void(intent.0),
            MissionChange::Closing { .. } => {
                self.is_closing = true;
                self.path = vec![self.step()];
            }
            MissionChange::Closed(packet) => return self.close(packet),
            _ => {}
        }
        Ok(())
    }

    /// Index of the first step that still needs a proof.
    fn current(&self) -> Option<usize> {
        let mut steps = self.steps.iter().zip(&self.proofs);
        steps.position(|(step, proof)| proof.is_none() && (!self.is_closing || step.phase == StepPhase::Reset))
    }

    /// The current step's contract, without a proof.
    fn step(&self) -> OpenContract<'a> {
        OpenContract { branch: None, contract: self.current().and_then(|it| self.steps.get(it)), proof: None }
    }

    /// Whether a readiness step still needs a proof.
    fn lacks_readiness(&self) -> bool {
        let next = self.step().contract;
        next.is_some_and(|it| it.phase == StepPhase::Readiness)
    }

    /// Forgets the proofs of all readiness steps, because a new readiness record needs new proofs.
    fn begin_readiness(&mut self) {
        for (proof, step) in self.proofs.iter_mut().zip(self.steps) {
            *proof = proof.filter(|_| step.phase != StepPhase::Readiness);
        }
        self.path = self.next_readiness();
    }

    /// A path that has only the next readiness step. Empty if all readiness steps are proven.
    fn next_readiness(&self) -> Vec<OpenContract<'a>> {
        let next = self.lacks_readiness().then(|| self.step());
        next.into_iter().collect()
    }

    fn enter(&mut self, branch: u64) {
        self.path.push(OpenContract {
            branch: Some(branch),
            contract: self.branches.get(&branch).map(|it| it.contract),
            proof: None,
        });
    }

    fn set_blocking(&mut self, branch: u64, is_blocking: bool) {
        if let Some(branch) = self.branches.get_mut(&branch) {
            branch.is_blocking = is_blocking;
        }
    }

    /// Records evidence, which must be about the current contract.
    fn prove(&mut self, basis: &MissionBasis, proof: Digest) -> Result<(), &'static str> {
        // If a stop has voided the readiness of a mission that is not open yet, its readiness is proven again.
        if std::mem::take(&mut self.is_distrusted) && self.path.is_empty() {
            self.begin_readiness();
        }
        let open = self.path.last_mut().ok_or("the mission is not open")?;
        open.proof = Some(proof);
        let contract = open.contract.ok_or("every step is proven already")?;
        let fits = match basis {
            MissionBasis::Evidence(reading) => reading.contract.digest() == contract.digest,
            MissionBasis::Answer(_) => contract.method == ProofMethod::Judgement,
            MissionBasis::Journal | MissionBasis::Command(_) => false,
        };
        // A readiness step is complete as soon as it is proven. No `Advanced` event follows.
        if self.lacks_readiness() {
            let step = self.proofs.iter_mut().find(|it| it.is_none());
            step.into_iter().for_each(|it| *it = Some(proof));
            self.path = self.next_readiness();
        }
        ensure(fits, "the evidence is about another contract")
    }

    /// Leaves the innermost contract. A step needs a proof for that. A branch needs a proof unless it was unblocked.
    fn advance(&mut self) -> Result<(), &'static str> {
        let open = self.path.pop().ok_or("the mission is not open")?;
        let Some(number) = open.branch else {
            if let Some(current) = self.current() {
                self.proofs[current] = open.proof;
            }
            let next = self.step();
            self.path.push(next);
            return ensure(open.proof.is_some(), "the step is not proven");
        };
        if open.proof.is_some() {
            self.branches.remove(&number);
            return Ok(());
        }
        let branch = self.branches.get(&number);
        let is_unblocked = branch.is_some_and(|it| !it.is_blocking);
        ensure(is_unblocked, "the blocking branch is not proven")
    }

    /// Forgets what a landing has proven, and every later proof that is not a landing. The current step begins again.
    fn void(&mut self, landing: Digest) {
        let undone = self.proofs.iter().position(|it| *it == Some(landing));
        let steps = self.proofs.iter_mut().zip(self.steps);
        for (proof, step) in steps.skip(undone.unwrap_or(usize::MAX)) {
            if step.method != ProofMethod::Landing || *proof == Some(landing) {
                *proof = None;
            }
        }
        let step = self.step();
        for open in &mut self.path {
            open.proof = open.proof.filter(|it| *it != landing);
        }
        if let Some(first) = self.path.first_mut() {
            *first = step;
        }
    }

    /// Checks the end of the mission. A success needs a proof of every step, and no open branch. After `Closing`, any
    /// other end needs the reset steps to be proven or waived.
    fn close(&self, packet: &MissionEnd) -> Result<(), &'static str> {
        if packet.disposition != MissionDisposition::Complete {
            let is_reset = !self.is_closing || self.current().is_none() || packet.waived.is_some();
            return ensure(is_reset, "a reset step is neither proven nor waived");
        }
        // The last entry of `packet.proofs` may be a statement that nothing will be reset, which belongs to no step.
        let step_proofs = &packet.proofs[..packet.proofs.len() - usize::from(packet.cites_no_reset())];
        let is_proven = self.proofs.iter().all(Option::is_some) && self.proofs == step_proofs;
        ensure(is_proven, "a step is not proven")?;
        ensure(self.branches.is_empty(), "a branch is open")
    }
}

fn method(open: &OpenContract<'_>) -> Option<ProofMethod> {
    open.contract.map(|it| it.method)
}

fn ensure(holds: bool, otherwise: &'static str) -> Result<(), &'static str> {
    if holds { Ok(()) } else { Err(otherwise) }
}

#[cfg(test)]
mod tests {
    use redlatch_types::MissionNumber;
    use redlatch_types::records::{BranchKind, OpenBranch};

    use super::*;
    use crate::journal::ReportedOutcome;
    use crate::journal::testing::{complete, drafted, missions};

    const LANDING: IntentDigest = IntentDigest(Digest::ZERO);

    fn contract() -> ContractSummary {
        ContractSummary {
            digest: Digest::ZERO,
            phase: StepPhase::Work,
            method: ProofMethod::Landing,
            landing: None,
            terms: Default::default(),
        }
    }

    fn opened_branch(is_blocking: bool) -> MissionChange {
        let branch = OpenBranch {
            number: 1,
            kind: BranchKind::Issue,
            is_blocking,
            cause: "cause".parse().expect("the name is valid"),
            contract: contract(),
            amount: 0,
        };
        MissionChange::BranchOpened { branch: Box::new(branch), tips: Digest::ZERO }
    }

    /// Checks a mission with one step, which a landing proves. The gate reports the landing first.
    fn verdict(changes: Vec<MissionChange>) -> Result<(), String> {
        let begun = [drafted(&[contract()]), MissionChange::Opened];
        let changes = begun.into_iter().chain(changes);
        let mut observed = missions(changes.map(|change| (1, change)));
        let reported = ReportedOutcome { intent: LANDING, outcome: OutcomeKind::Done, is_rollback: false };
        observed.journal.reported.insert(0, reported);
        check(&observed)
    }

    #[test]
    fn rejects_a_step_without_proof() {
        let landed = MissionChange::Landed(LANDING);
        let advanced = MissionChange::Advanced { restarts: false };
        let success = complete(vec![Some(LANDING.0)]);
        assert_eq!(verdict(vec![landed, advanced.clone(), success.clone()]), Ok(()));
        assert!(verdict(vec![advanced]).is_err());
        assert!(verdict(vec![success]).is_err());
    }

    #[test]
    fn rejects_a_landing_that_the_gate_has_not_reported() {
        let unknown = IntentDigest(Digest::of(b"unknown"));
        assert!(verdict(vec![MissionChange::Landed(unknown)]).is_err());
    }

    #[test]
    fn rejects_a_mission_that_opens_without_its_readiness() {
        let contract = ContractSummary { phase: StepPhase::Readiness, method: ProofMethod::Judgement, ..contract() };
        let steps = [contract];
        let event = MissionEventRecord {
            mission: MissionNumber(1),
            event_number: 1,
            change: MissionChange::Opened,
            basis: MissionBasis::Journal,
        };
        let mut work = Work::new(&steps);
        work.begin_readiness();
        assert!(work.take(&event, |_| false).is_err());
        work.proofs = vec![Some(LANDING.0)];
        assert_eq!(work.take(&event, |_| false), Ok(()));
        work.begin_readiness();
        assert!(work.take(&event, |_| false).is_err(), "the record is new");
    }

    #[test]
    fn rejects_success_over_an_open_branch() {
        let proven =
            [MissionChange::Landed(LANDING), MissionChange::Advanced { restarts: false }, opened_branch(false)];
        let success = [complete(vec![Some(LANDING.0)])];
        let parked = [MissionChange::BranchParked { branch: 1 }];
        assert!(verdict([&proven[..], &success].concat()).is_err());
        assert_eq!(verdict([&proven[..], &parked, &success].concat()), Ok(()));
    }

    #[test]
    fn only_a_person_lets_the_work_leave_a_branch_without_proof() {
        let advanced = MissionChange::Advanced { restarts: false };
        let unblocked = MissionChange::BranchUnblocked { branch: 1 };
        assert!(verdict(vec![opened_branch(true), advanced.clone()]).is_err());
        assert_eq!(verdict(vec![opened_branch(true), unblocked, advanced]), Ok(()));
    }
    #[test]
    fn an_undone_landing_voids_later_proofs_except_other_landings() {
        let judged = ContractSummary { method: ProofMethod::Judgement, ..contract() };
        let steps = [judged.clone(), contract(), judged, contract()];
        let (undone, other) = (Digest::of(b"undone"), Digest::of(b"other"));
        let mut work = Work::new(&steps);
        work.proofs = vec![Some(other), Some(undone), Some(other), Some(other)];
        work.void(undone);
        assert_eq!(work.proofs, [Some(other), None, None, Some(other)]);
    }
}
