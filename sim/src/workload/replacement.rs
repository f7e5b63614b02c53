//! The steps for the scenarios in `scenarios/replacement.rs`. Some are what persons do after the root has replaced a
//! party. Others sign commands with the keys of the lost servers, which are the keys from the founding. The journal
//! must not let those keys permit anything.

use redlatch_base::Role;
use redlatch_journal::Authority;
use redlatch_types::Refusal;
use redlatch_types::command::RawCommand;
use redlatch_types::records::{Mode, RedScope};

use super::Workload;
use crate::goals::terms::{find_grant, restoration};
use crate::goals::{Goal, NextStep, reset};
use crate::human_decisions::LANDS;
use crate::organism::{ACTUATOR, OFFICER, agent_name};

impl Workload {
    /// Proposes a command, and returns whether the journal accepts it.
    pub(crate) async fn journal_accepts(self, command: RawCommand) -> bool {
        self.propose_until_answered(command).await.is_some()
    }

    /// Persons reset every stop, and promote no agent.
    pub(crate) async fn reset_stops(self) {
        let mut rng = self.rng(&format!("reset at {}", self.context.now_us()));
        self.change_until_done(|state| reset(state).unwrap_or(NextStep::Done), &mut rng).await;
    }

    /// Persons restore the grant of an agent.
    pub(crate) async fn restore_grant(self, agent: u64) {
        self.change_until_done(|state| restoration_of(state, agent), &mut self.rng("restoration")).await;
    }

    /// Persons try once to restore the grant of an agent. `None` if no restoration is due, or if a step is refused.
    pub(crate) async fn try_restoration(self, agent: u64) -> Option<()> {
        let NextStep::Change(payload) = self.wait_for(|state| Some(restoration_of(state, agent))).await else {
            return None;
        };
        self.try_change(payload, &mut self.rng("early restoration")).await
    }

    /// Proposes the mode POLICY_AUTONOMOUS. Returns true if the organism is not in that mode yet, and the journal
    /// refuses the proposal because the kernel forbids it.
    pub(crate) async fn stays_human_gated(self) -> bool {
        let organism = &self.context.organism;
        let mut rng = self.rng("higher mode");
        let raise = Goal::Mode(Mode::PolicyAutonomous);
        let NextStep::Change(payload) = self.wait_for(|state| Some(raise.next_step(organism, state))).await else {
            return false;
        };
        let command = self.wait_for(|state| Some(organism.propose_change(state, payload.clone(), &mut rng))).await;
        self.submit_by(Role::Operator, OFFICER, |_, _| command.clone(), &mut rng).await == Err(Refusal::KernelFloor)
    }

    /// Confirms a quorum key in the present epoch, with the old verifiers' keys. The invariants check the result.
    pub(crate) async fn sign_as_old_verifiers(self) {
        let confirmations = self.wait_for(|state| self.context.organism.next_key(state)).await;
        self.propose_until_answered(confirmations).await;
    }

    /// Signs an attempt at the pending stop, a RED and a test pulse in the present epoch, with the keys of the old
    /// sentinel and actuator. It submits them all, and the invariants check the result.
    pub(crate) async fn sign_as_old_stop_path(self) {
        let organism = &self.context.organism;
        let mut rng = self.rng("old stop path");
        let build = |state: &Authority| {
            let latch = state.pending_latches().next()?.receipt.latch_epoch;
            let attempt = organism.attempt(state, latch, rng.digest(), rng.digest())?;
            let mut outbox = organism.outbox();
            outbox.sign(&RedScope::Everything, state.clock.state_time, &mut rng);
            let prepare = organism.prepare_stop(&attempt, ACTUATOR);
            let store = RawCommand::StoreSafetyIntent(Box::new(attempt));
            Some([store, prepare, outbox.latch_command()?, organism.prove_stop_path(state)])
        };
        for command in self.wait_for(build).await {
            self.propose_until_answered(command).await;
        }
    }
}

fn restoration_of(state: &Authority, agent: u64) -> NextStep {
    let grant = state.governance.as_ref().and_then(|it| find_grant(it, &agent_name(agent)));
    grant.map_or(NextStep::Wait, |it| restoration(it, LANDS))
}
