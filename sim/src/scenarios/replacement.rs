//! Scenarios in which servers are lost with their disks and keys, and the root replaces their parties.
//!
//! ```text
//!   a landing ─▶ the loss ─▶ act of the root ─▶ reset ─▶ the old servers return ─▶ the new ones land
//! ```
//!
//! A replaced party keeps its name and address, but gets new keys and an empty disk. The act lists each old and new
//! key. At the end the old servers return, and must be unable to permit anything. The simulated world has no TLS, so an
//! old server can call every process, and only signatures keep it out.

use std::collections::BTreeSet;
use std::time::Duration;

use redlatch_base::world::{sleep, timeout};
use redlatch_types::Envelope;
use redlatch_types::command::RawCommand;
use redlatch_types::records::{RedScope, RootAct, RootAllowance};

use super::expect;
use super::gates::{wait_until_gate_is_idle, wait_until_landed};
use super::organism::{
    FREE_AGENT, START_TIMEOUT, STEP_TIMEOUT, freeze, has_fact, is_committed, land, raise, run_outside, subject,
    wait_for_complete_stops,
};
use super::parties::begin;
use super::recovery::{Backup, quorum_has_key, recover_with};
use crate::faults::Fault;
use crate::forged_data::fork::Fork;
use crate::journal::Stop;
use crate::observations::Fact;
use crate::organism::{ACTUATOR, SENTINEL, VERIFIERS};
use crate::parties::{Installation, Parties};
use crate::party_faults::{Party, PartyFault, all_parties};
use crate::replacement::Server;
use crate::trace::Who;
use crate::workload::Workload;
use crate::world::{Failure, World};

/// Pause before a party that has exited is started again.
const RESTART_PAUSE: Duration = Duration::from_millis(500);
/// How long a scenario waits for a decision that must not come.
const DECISION_TIME: Duration = Duration::from_secs(5);
/// The agents whose work a RED stops.
const STOPPED_AGENTS: [u64; 2] = [2, 3];

/// Two verifiers are lost while the journal keeps running. A third verifier, the `sleeper`, is down during the act.
pub(super) async fn verifiers_lost(world: &mut World) -> Result<Workload, Failure> {
    let mut scenario = ReplacementScenario::begin(world).await?;
    let [first, second, sleeper, _] = scenario.verifiers();
    scenario.parties.kill(sleeper);
    let servers = scenario.lose(&[first, second]);
    // Restart all nodes. They keep witnessed heads only in memory, so afterwards no receipt has witnesses.
    for node in scenario.world.nodes() {
        scenario.world.apply_fault(Fault::Kill(node));
    }
    scenario.world.apply_fault(Fault::StartAll);

    // The list of replaced keys is stored in the actuator's entry of the roster.
    let mut without_key_list = scenario.draft(&servers).await?;
    without_key_list.roster.actuator.replacement = Default::default();
    scenario.expect_refusal("an act without a statement", scenario.sign(&without_key_list)).await?;
    if scenario.world.seed.0.is_multiple_of(2) {
        // The root first names new servers that never start, so the new verifiers never witness this extra act.
        scenario.replace(&[first, second].map(|party| Server { party, number: 2 })).await?;
    }
    let act = scenario.replace(&servers).await?;
    scenario.parties.start(second);
    scenario.start_and_show_fork(first).await?;

    scenario.reset().await?;
    scenario.expect_refusal("the same act again", act).await?;
    scenario.finish("the old verifiers confirm a key", scenario.load.clone().sign_as_old_verifiers()).await?;
    let restoration = scenario.load.clone().try_restoration(FREE_AGENT);
    let early_change = async move { timeout(DECISION_TIME, restoration).await.is_ok() };
    scenario.finish("persons approve a change before the ceremony", early_change).await?;
    scenario.parties.start(sleeper);
    scenario.end().await
}

/// The sentinel is lost with a RED that no node has. Then the actuator is lost in the middle of a stop.
pub(super) async fn stop_path_lost(world: &mut World) -> Result<Workload, Failure> {
    let mut scenario = ReplacementScenario::begin(world).await?;
    let [first, second] = STOPPED_AGENTS.map(|it| RedScope::Subject(subject(it)));
    scenario.raise_at_actuator_only(first).await?;
    let servers = scenario.lose(&[SENTINEL]);
    scenario.parties.apply_fault(PartyFault::Heal);
    scenario.replace(&servers).await?;
    scenario.parties.start(SENTINEL);
    scenario.reset().await?;

    // The slow disk keeps the actuator from completing the stop before the loss.
    scenario.parties.apply_fault(PartyFault::SlowDisk { who: ACTUATOR, ms: 400 });
    let leaves_before = scenario.world.context.observed().facts.len() as u64;
    raise(scenario.world, second, "red that the actuator begins").await?;
    let has_attempt = |world: &World| {
        let observed = world.context.observed();
        observed.journal.stops.range(leaves_before..).any(|(_, it)| matches!(it, Stop::Attempted(_))).then_some(())
    };
    scenario.world.until("the actuator has begun the stop", STEP_TIMEOUT, has_attempt).await?;
    let servers = scenario.lose(&[ACTUATOR]);
    scenario.parties.apply_fault(PartyFault::SlowDisk { who: ACTUATOR, ms: 0 });
    scenario.replace(&servers).await?;
    // With an odd seed, signing with the old keys also stores another attempt at the stop. With an even seed, the new
    // actuator finds the attempt that its predecessor has left.
    if !scenario.world.seed.0.is_multiple_of(2) {
        scenario.finish("the old keys sign", scenario.load.clone().sign_as_old_stop_path()).await?;
    }
    scenario.parties.start(ACTUATOR);
    scenario.reset().await?;
    scenario.end().await
}

/// The journal and two verifiers are lost together. With an odd seed, the sentinel and the latch of its RED are lost
/// too. With an even seed, the actuator is lost too.
pub(super) async fn servers_lost(world: &mut World) -> Result<Workload, Failure> {
    let mut scenario = ReplacementScenario::begin(world).await?;
    let (_, raft) = scenario.world.until("a leader", STEP_TIMEOUT, World::leader).await?;
    let backup = Backup::of(&raft)?;
    drop(raft);
    raise(scenario.world, RedScope::Subject(subject(STOPPED_AGENTS[0])), "red before the loss").await?;
    wait_for_complete_stops(scenario.world, 1).await?;
    let [first, second, ..] = scenario.verifiers();
    let third = if scenario.world.seed.0.is_multiple_of(2) { ACTUATOR } else { SENTINEL };
    let servers = scenario.lose(&[first, second, third]);
    recover_with(scenario.world, backup, servers).await?;
    scenario.parties.apply_fault(PartyFault::StartAll);
    scenario.reset().await?;
    scenario.end().await
}

/// The only server burns, so no party remembers anything. Only the nodes get their keys back, as in `server restore`.
pub(super) async fn one_server(world: &mut World) -> Result<Workload, Failure> {
    let mut scenario = ReplacementScenario::begin(world).await?;
    let (_, raft) = scenario.world.until("a leader", STEP_TIMEOUT, World::leader).await?;
    let backup = Backup::of(&raft)?;
    drop(raft);
    let lost = Vec::from_iter(scenario.verifiers().into_iter().chain([SENTINEL, ACTUATOR]));
    let servers = scenario.lose(&lost);
    recover_with(scenario.world, backup, servers).await?;
    scenario.parties.apply_fault(PartyFault::StartAll);
    scenario.reset().await?;
    scenario.land_after_old_servers().await?;

    // A second act replaces no party, and only forbids landings without persons.
    let mut act = scenario.draft(&[]).await?;
    act.kernel.set_allowance(RootAllowance::AgentsAlone, false);
    scenario.enact(act).await?;
    scenario.reset().await?;
    scenario.wait_until_ready().await?;
    let is_gated = scenario.finish("persons propose a higher mode", scenario.load.clone().stays_human_gated()).await?;
    expect(is_gated, || "agents can land alone, although the root forbids it".to_owned())?;
    Ok(scenario.load)
}

/// The state of one of these scenarios. Its methods are the steps that the scenarios share.
struct ReplacementScenario<'a> {
    world: &'a mut World,
    parties: Parties,
    load: Workload,
    /// The servers that were believed lost.
    lost: Vec<Installation>,
}

impl<'a> ReplacementScenario<'a> {
    async fn begin(world: &'a mut World) -> Result<ReplacementScenario<'a>, Failure> {
        let (parties, load) = begin(world).await?;
        let mut scenario = ReplacementScenario { world, parties, load, lost: Vec::new() };
        scenario.land("first").await?;
        Ok(scenario)
    }

    async fn land(&mut self, purpose: &'static str) -> Result<(), Failure> {
        let landing = land(self.world, &self.parties, &self.load, FREE_AGENT, purpose).await?;
        wait_until_landed(self.world, landing).await?;
        wait_until_gate_is_idle(self.world).await
    }

    /// Returns the verifiers in an order that depends on the seed. One verifier leads the key ceremony, and different
    /// seeds should give that verifier different parts in a scenario.
    fn verifiers(&self) -> [Party; 4] {
        let mut names = VERIFIERS.map(|(name, _)| name);
        names.rotate_right(usize::try_from(self.world.seed.0 % 4).unwrap_or_default());
        names
    }

    /// Gives these parties new servers, and remembers the old servers. Returns the new servers, which do not run yet.
    fn lose(&mut self, lost: &[Party]) -> Vec<Server> {
        let servers: Vec<Server> = lost.iter().map(|&party| Server { party, number: 1 }).collect();
        for server in &servers {
            let old = self.parties.install(Installation::new(*server));
            self.lost.push(Installation { is_replaced: true, ..old });
        }
        servers
    }

    /// Waits until `met` returns a value. Meanwhile it restarts parties, which exit after an act of the root.
    async fn supervise<T>(&mut self, what: &str, met: impl Fn(&World, &Parties) -> Option<T>) -> Result<T, Failure> {
        for _ in 0..START_TIMEOUT.as_millis() / RESTART_PAUSE.as_millis() {
            for who in all_parties().into_iter().filter(|who| self.parties.exit(who).is_some()) {
                self.parties.start(who);
            }
            self.world.run(RESTART_PAUSE).await?;
            if let Some(value) = met(self.world, &self.parties) {
                return Ok(value);
            }
        }
        Err(Failure::Stuck { what: what.to_owned(), span: START_TIMEOUT })
    }

    /// Runs a task outside the cluster to its end.
    async fn finish<T: Copy + Send + 'static>(
        &mut self,
        what: &str,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, Failure> {
        self.world.context.note(Who::World, what);
        let result = run_outside(self.world, task);
        self.supervise(what, |_, _| result()).await
    }

    /// Returns an unsigned act that puts these servers into the roster.
    async fn draft(&mut self, servers: &[Server]) -> Result<RootAct, Failure> {
        self.supervise("the act is drafted", |world, _| {
            let (_, raft) = world.leader()?;
            raft.read(|state| world.context.organism.replacing_act(state, servers))
        })
        .await
    }

    fn sign(&self, act: &RootAct) -> RawCommand {
        let organism = &self.world.context.organism;
        RawCommand::RootAct(Envelope::sign(organism.scope(), &organism.party_key("root"), act))
    }

    /// Has the root put these servers into the roster. Returns the command with the signed act.
    async fn replace(&mut self, servers: &[Server]) -> Result<RawCommand, Failure> {
        let act = self.draft(servers).await?;
        self.enact(act).await
    }

    /// Signs and submits the act, and waits until it is in force. Returns the command with the signed act.
    async fn enact(&mut self, act: RootAct) -> Result<RawCommand, Failure> {
        let command = self.sign(&act);
        self.finish("the root acts", self.load.clone().journal_accepts(command.clone())).await?;
        // Ignore the answer and watch the roster. If the first answer is lost, the command is repeated, and the journal
        // refuses the repeat although the act is in force.
        let load = self.load.clone();
        self.supervise("the act is in force", |_, _| load.roster().filter(|it| *it == act.roster)).await?;
        let organism = &self.world.context.organism;
        organism.begin_epoch(organism.scope().organism_epoch + 1);
        Ok(command)
    }

    async fn expect_refusal(&mut self, what: &str, command: RawCommand) -> Result<(), Failure> {
        let is_accepted = self.finish(what, self.load.clone().journal_accepts(command)).await?;
        expect(!is_accepted, || format!("the journal accepts {what}"))
    }

    /// Starts a new witness, and makes sure that the first head it sees belongs to a forged journal. All nodes have
    /// signed that head, but the witness must not cosign it.
    async fn start_and_show_fork(&mut self, witness: Party) -> Result<(), Failure> {
        let nodes: BTreeSet<u64> = self.world.nodes().collect();
        for node in &nodes {
            self.parties.apply_fault(PartyFault::HalfOpen(Who::Node(*node), Who::Party(witness)));
        }
        self.parties.start(witness);
        let fork =
            self.supervise("a signed head", |world, _| Fork::of(&world.context, &world.leader()?.1, &nodes)).await?;
        let context = self.world.context.clone();
        // Calls from the real nodes do not reach the witness, so call in the name of a further node.
        let other_node = nodes.len() as u64 + 1;
        let show = async move {
            loop {
                let answer = timeout(DECISION_TIME, fork.clone().show(context.clone(), other_node, witness)).await;
                if let Ok(Some(is_cosigned)) = answer {
                    return is_cosigned;
                }
                sleep(RESTART_PAUSE).await;
            }
        };
        let is_cosigned = self.finish("the new witness answers a forged head", show).await?;
        self.parties.apply_fault(PartyFault::Heal);
        expect(!is_cosigned, || "a new witness cosigned a journal without the kept head".to_owned())
    }

    /// Raises a RED while the sentinel is cut off from all nodes, so that only the actuator receives it.
    async fn raise_at_actuator_only(&mut self, scope: RedScope) -> Result<(), Failure> {
        self.parties.apply_fault(PartyFault::CutFromAllNodes(SENTINEL));
        raise(self.world, scope.clone(), "red that no node gets").await?;
        self.supervise("the actuator holds the scope", |world, _| {
            world.context.observed().gate.held.last()?.scopes.contains(&scope).then_some(())
        })
        .await?;
        let is_latched = has_fact(&self.world.context, |it| matches!(it, Fact::Latched { .. }));
        // Do not let the invariants expect the latch of this exact record, because the next sentinel signs another
        // record for the same stop. The invariant `reds_outlive_the_sentinel` follows this RED by its scope instead.
        let mut observed = self.world.context.observed();
        observed.promises.reds.pop();
        observed.raised.pop();
        expect(!is_latched, || "a node has got the RED".to_owned())
    }

    /// Persons reset as soon as the journal has a proof of the stop path again.
    async fn reset(&mut self) -> Result<(), Failure> {
        self.supervise("the stop path is proven", |world, parties| {
            let is_proven = world.leader()?.1.read(|state| state.authority.stop_path_proven_at > 0);
            (is_proven && parties.is_ready(SENTINEL)).then_some(())
        })
        .await?;
        self.finish("persons reset", self.load.clone().reset_stops()).await
    }

    async fn wait_until_ready(&mut self) -> Result<(), Failure> {
        self.supervise("all parties are ready, and the quorum has a key", |world, parties| {
            (quorum_has_key(world) && all_parties().into_iter().all(|who| parties.is_ready(who))).then_some(())
        })
        .await
    }

    /// Runs the old servers at the addresses of the new servers, and checks that no landing commits. Then it puts the
    /// new servers back, and lands a change.
    async fn land_after_old_servers(&mut self) -> Result<(), Failure> {
        self.wait_until_ready().await?;
        self.finish("persons restore a grant", self.load.clone().restore_grant(FREE_AGENT)).await?;
        // `install` returns the installation that it has displaced.
        let new_servers: Vec<Installation> = self.lost.iter().map(|old| self.parties.install(old.clone())).collect();
        let intent = freeze(self.world, &self.load, FREE_AGENT, "old servers'", STEP_TIMEOUT).await?;
        self.parties.apply_fault(PartyFault::StartAll);
        self.finish("the old servers run", sleep(DECISION_TIME)).await?;
        expect(!is_committed(&self.world.context, intent), || "the old servers have permitted a landing".to_owned())?;
        for installation in new_servers {
            self.parties.install(installation);
        }
        self.parties.apply_fault(PartyFault::StartAll);
        self.wait_until_ready().await?;
        self.land("last").await
    }

    async fn end(mut self) -> Result<Workload, Failure> {
        self.land_after_old_servers().await?;
        Ok(self.load)
    }
}
