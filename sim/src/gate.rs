//! The simulated git server on which the git gate runs. Clients push committed landings, and the product's gate allows
//! or refuses each push. The gate's service regularly reports the outcomes of interrupted pushes, and
//! carries out the rollbacks that stops have ordered.
//!
//! ```text
//!   COMMIT ─▶ push ─▶ ask actuator, permit, claim, ask nodes ─▶ git moves the ref ─▶ outcome
//!               └─ retried later, if the answer was unclear       service: claims left by killed pushes, rollbacks
//! ```
//!
//! [`Refs`] takes the place of git. If the repository is on a forge, two relays run in place of the hooks. In a world
//! with guarded calls, two effectors do.
//! This file records what the gate allows and which refs move.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::Role;
use redlatch_base::exit::Failure;
use redlatch_base::key_value::StoreError;
use redlatch_base::transport::Dialer;
use redlatch_base::world;
use redlatch_gate::effector::{execute_call, open_calls};
use redlatch_gate::relay::relay;
use redlatch_gate::rules::binding::{GateIdentity, RequestedMove};
use redlatch_gate::state::{GateState, PusherId};
use redlatch_gate::{
    ExecutorHost, Gate, GateError, GateParts, GateRefusal, GateTimeLimits, check_tip, is_due, let_through, reconcile,
    settle,
};
use redlatch_service::store::{SimDisk, SimStore};
use redlatch_types::roster_chain::RosterChain;
use redlatch_types::{IntentDigest, Refusal};

use crate::effector::SimPrograms;
use crate::forge::SimForge;
use crate::observations::AllowedPush;
use crate::organism::{GATE, REPOSITORY};
use crate::parties::{HOLD_LINE, nodes};
use crate::process::{RunContext, credentials};
use crate::refs::Remote;
use crate::seed::Rng;
use crate::trace::Who;

/// Number of clients that push at the same time.
const CLIENTS: u64 = 2;
/// Pause between two searches for committed landings.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Pause between two passes of the service, in milliseconds.
const SERVICE_PAUSE_MS: u64 = 3_000;
/// Longest pause between two passes of an effector, in milliseconds.
const EFFECTOR_PAUSE_MS: u64 = 500;
/// In every fifth pass the service checks everything, even if no rollback is open.
const FULL_PASS_EVERY: u64 = 5;
/// The longest time that git takes to move an allowed ref, in milliseconds.
const GIT_MS: u64 = 40;

/// The host of the gate, which remembers the rosters.
#[derive(Clone)]
pub(crate) struct GateHost {
    context: RunContext,
    rosters: Arc<Mutex<RosterChain>>,
}

impl GateHost {
    /// A host that knows only the roster of the genesis.
    pub(crate) fn new(context: &RunContext) -> GateHost {
        let first = RosterChain::of_genesis(&context.organism.genesis);
        GateHost { context: context.clone(), rosters: Arc::new(Mutex::new(first.expect("the genesis has a roster"))) }
    }

    /// The address at which the gate asks the actuator. With an odd seed the gate has no such address, and
    /// the nodes alone must stop it.
    fn actuator(&self) -> Option<&'static str> {
        let knows_actuator = self.context.organism.seed.0.is_multiple_of(2);
        (knows_actuator || self.context.observed().gate.has_effectors).then_some(HOLD_LINE)
    }
}

impl ExecutorHost for GateHost {
    fn store_rosters(&self, rosters: &RosterChain) -> Result<(), Failure> {
        let mut kept = self.rosters.lock().unwrap_or_else(PoisonError::into_inner);
        kept.clone_from(rosters);
        Ok(())
    }

    fn notify(&self, what: &str) {
        self.context.note(Who::Party(GATE), what);
    }
}

/// The running host, from its start until it is killed.
struct Running {
    host: GateHost,
    /// The disk with the gate's state. Only one process at a time can open it.
    disk: SimDisk,
    /// Landings that need no further push: they have landed, or never will.
    finished_landings: Mutex<BTreeSet<IntentDigest>>,
}

/// Runs the host until it is killed. `run_effector` and `run_relay` never return, so the clients and the service start
/// only in a world that has neither effectors nor a forge.
///
/// # Errors
/// The reason for which the service ended.
pub(crate) async fn run(host: GateHost, disk: SimDisk) -> Result<(), String> {
    Remote::new(&host.context).boot();
    let running = Arc::new(Running { host, disk, finished_landings: Mutex::default() });
    let has_effectors = running.context().observed().gate.has_effectors;
    if has_effectors {
        // A second effector competes with the first. It gets an empty disk at each start.
        let second = Arc::clone(&running);
        world::spawn(async move { second.run_effector(&SimDisk::new(), "second effector").await });
        running.run_effector(&running.disk, "effector").await;
    }
    if running.context().refs.are_on_a_forge() {
        // A second relay competes with the first. It gets an empty disk at each start.
        let second = Arc::clone(&running);
        world::spawn(async move { second.run_relay(&SimDisk::new(), "second relay").await });
        running.run_relay(&running.disk, "relay").await;
    }
    for client in 0..CLIENTS {
        let clients = Arc::clone(&running);
        let mut rng = running.rng(&format!("client {client}"));
        world::spawn(async move { clients.push_committed_landings(&mut rng).await });
    }
    running.run_service().await
}

impl Running {
    fn context(&self) -> &RunContext {
        &self.host.context
    }

    /// A random generator for one purpose. It depends on the current time, so it differs after each restart.
    fn rng(&self, purpose: &str) -> Rng {
        let context = self.context();
        let purpose = format!("{purpose} of the gate since {}", context.now_us());
        context.organism.seed.rng(&purpose)
    }

    fn remote(&self) -> Remote {
        Remote::new(self.context())
    }

    /// Loads the gate, as each of its processes does.
    fn gate(&self) -> Result<Gate, Failure> {
        let organism = &self.context().organism;
        let rosters = self.host.rosters.lock();
        let rosters = rosters.unwrap_or_else(PoisonError::into_inner).clone();
        Gate::new(GateParts {
            identity: GateIdentity {
                organism: organism.id(),
                repository: REPOSITORY.parse().expect("a constant name is valid"),
                subject: GATE.parse().expect("a constant name is valid"),
            },
            key: organism.party_key(GATE),
            dialer: Dialer::new(credentials(organism, Role::Gate, GATE)),
            policy: organism.policy(),
            rosters,
            nodes: nodes(organism),
            actuator: self.host.actuator().map(str::to_owned),
            time_limits: GateTimeLimits::default(),
            host: Box::new(self.host.clone()),
        })
    }

    /// Opens the gate's state, which only one process can hold at a time.
    async fn lock_state(&self, wait: Duration) -> Result<GateState<SimStore>, StoreError> {
        GateState::lock(|| self.disk.open(), wait).await
    }

    /// Pushes one landing after another, and repeats pushes with an unclear answer.
    async fn push_committed_landings(&self, rng: &mut Rng) {
        loop {
            world::sleep(POLL_INTERVAL).await;
            let Some((intent, wanted)) = rng.one_of(&self.open_landings()) else {
                continue;
            };
            let git_time = Duration::from_millis(rng.below(GIT_MS));
            let result = self.push(intent, &wanted, git_time).await;
            let what = match &result {
                Ok(()) => "landed".to_owned(),
                Err(error) => error.to_string(),
            };
            let what = format_args!("push to {}: {what}", wanted.reference);
            self.context().note(Who::Party(GATE), what);
            let should_retry = result.is_err_and(|error| may_pass_later(&error));
            if !should_retry {
                let mut finished_landings = self.finished_landings.lock().unwrap_or_else(PoisonError::into_inner);
                finished_landings.insert(intent);
            }
        }
    }

    /// Committed landings that may still be pushed.
    fn open_landings(&self) -> Vec<(IntentDigest, RequestedMove)> {
        let finished_landings = self.finished_landings.lock().unwrap_or_else(PoisonError::into_inner);
        let observed = self.context().observed();
        let landings = observed.journal.landings.iter();
        let open = landings.filter(|(intent, landing)| landing.is_committed && !finished_landings.contains(intent));
        open.map(|(intent, it)| (*intent, it.wanted.clone())).collect()
    }

    /// One `git push`, with both hooks.
    async fn push(&self, intent: IntentDigest, wanted: &RequestedMove, git_time: Duration) -> Result<(), GateError> {
        let refs = self.remote();
        let push = refs.begin();
        let landed = self.land(intent, wanted, git_time, &push).await;
        refs.end(&push);
        landed
    }

    /// Asks the gate for permission, moves the ref, and reports the outcome.
    async fn land(
        &self,
        intent: IntentDigest,
        wanted: &RequestedMove,
        git_time: Duration,
        push: &PusherId,
    ) -> Result<(), GateError> {
        let (context, refs) = (self.context(), &self.remote());
        let mut gate = self.gate()?;
        let possible_holds = gate.check_holds_early(intent).await?;
        gate.catch_up().await?;
        check_tip(refs, wanted)?;
        let permit = gate.permit(wanted, intent).await;
        let permit = permit.map_err(|error| possible_holds.explain(error))?;
        let deadline = gate.time_limits().deadline;
        let state = self.lock_state(deadline).await?;
        let_through(&mut gate, refs, &state, &permit, push.clone()).await?;
        drop(state);
        let at_us = context.now_us();
        context.note(Who::Party(GATE), format_args!("allows the push of {intent}"));
        let allowed = AllowedPush { at_us, intent, asks_actuator: self.host.actuator().is_some() };
        context.observed().gate.let_through.push(allowed);
        world::sleep(git_time).await;
        if !refs.push(wanted, intent) {
            return Err(Refusal::StaleHead.into());
        }
        let reported = match self.lock_state(deadline).await {
            Ok(state) => settle(&gate, refs, &state).await.map(drop),
            Err(error) => Err(error.into()),
        };
        // The service later reports what cannot be reported now.
        if let Err(error) = reported {
            context.note(Who::Party(GATE), format_args!("not reported yet: {error}"));
        }
        Ok(())
    }

    /// Runs a relay until its host is killed.
    async fn run_relay(&self, disk: &SimDisk, name: &str) {
        let (forge, mut rng) = (SimForge::new(self.context(), self.host.actuator().is_some()), self.rng(name));
        loop {
            world::sleep(Duration::from_millis(rng.below(SERVICE_PAUSE_MS))).await;
            let pass = async {
                let mut gate = self.gate()?;
                gate.catch_up().await?;
                let survey = gate.compare_refs(|| Ok(forge.deliver().all())).await?;
                assert_eq!(survey.moved, [], "only the relays move refs");
                gate.report_comparison(&survey, |it| it.is_relay = true).await?;
                let state = GateState::lock(|| disk.open(), gate.time_limits().deadline).await?;
                relay(&mut gate, &forge, &state).await
            };
            match pass.await {
                Ok(pending_work) => self.remote().record_pending_work(pending_work),
                Err(error) => self.context().note(Who::Party(GATE), format_args!("{name}: {error}")),
            }
        }
    }

    /// Runs an effector until its host is killed.
    async fn run_effector(&self, disk: &SimDisk, name: &str) {
        let (programs, mut rng) = (SimPrograms(self.context().clone()), self.rng(name));
        loop {
            world::sleep(Duration::from_millis(rng.below(EFFECTOR_PAUSE_MS))).await;
            let pass = async {
                let mut gate = self.gate()?;
                gate.catch_up().await?;
                let state = GateState::lock(|| disk.open(), gate.time_limits().deadline).await?;
                for intent in open_calls(&gate, &state).await?.due {
                    // Wait until the other effector has seen the call too, so that both try to claim it.
                    world::sleep(Duration::from_millis(EFFECTOR_PAUSE_MS)).await;
                    execute_call(&mut gate, &programs, &state, intent).await?;
                }
                Ok::<(), GateError>(())
            };
            if let Err(error) = pass.await {
                self.context().note(Who::Party(GATE), format_args!("{name}: {error}"));
            }
        }
    }

    /// Runs the passes of the gate's service.
    async fn run_service(&self) -> Result<(), String> {
        let mut gate = self.gate().map_err(|failure| failure.text)?;
        let mut rng = self.rng("rounds");
        // Delay the first pass at random, so that a new push may arrive before an interrupted push is settled.
        world::sleep(Duration::from_millis(rng.below(SERVICE_PAUSE_MS))).await;
        let mut pass = 0_u64;
        loop {
            let is_full = pass.is_multiple_of(FULL_PASS_EVERY);
            if let Err(error) = self.reconcile_once(&mut gate, is_full).await {
                let what = format_args!("not settled yet: {error}");
                self.context().note(Who::Party(GATE), what);
            }
            world::sleep(Duration::from_millis(SERVICE_PAUSE_MS)).await;
            pass += 1;
        }
    }

    /// Reports the outcomes of interrupted pushes, and carries out ordered rollbacks. A full pass also updates the
    /// roster. Any other pass does nothing unless a rollback is due.
    async fn reconcile_once(&self, gate: &mut Gate, is_full: bool) -> Result<(), GateError> {
        if is_full {
            gate.follow_roster().await.ignore("the known roster stays valid");
        }
        let refs = &self.remote();
        let open = gate.rollbacks().await?;
        if !is_full && !is_due(refs, &open)? {
            return Ok(());
        }
        let state = self.lock_state(gate.time_limits().deadline).await?;
        let pending_work = reconcile(gate, refs, &state).await?;
        refs.record_pending_work(pending_work);
        Ok(())
    }
}

/// Whether the same push may pass later: the answer was unclear, or the process that answered is behind.
fn may_pass_later(error: &GateError) -> bool {
    match error {
        GateError::Refused(refused) => {
            matches!(
                refused,
                GateRefusal::NotCommitted | GateRefusal::NotProven | GateRefusal::Journal(Refusal::UnknownIntent)
            )
        }
        _ => true,
    }
}
