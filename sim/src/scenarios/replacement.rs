//! Scenarios in which servers are lost with their disks and keys, and the root replaces their parties.
//!
//! ```text
//!   a landing ─▶ the loss ─▶ act of the root ─▶ reset ─▶ the old servers return ─▶ the new ones land
//! ```
//!
//! A replaced party keeps its name and address, but gets a new *generation* of keys and an empty disk. The act contains
//! a *statement* that names each old and new key. At the end the old servers return, and must be unable to permit
//! anything. The simulated world has no TLS, so an old server can call every process, and only signatures keep it out.

use std::collections::BTreeSet;
use std::time::Duration;

use redlatch_base::world::{sleep, timeout};
use redlatch_types::Envelope;
use redlatch_types::command::RawCommand;
use redlatch_types::records::{RootAllowance, RedScope, RootAct};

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
use crate::history::Fact;
use crate::journal::Stop;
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
    let mut story = Story::begin(world).await?;
    let [first, second, sleeper, _] = story.verifiers();
    story.parties.kill(sleeper);
    let servers = story.lose(&[first, second]);
    // Restart all nodes. They keep witnessed heads only in memory, so afterwards no receipt has witnesses.
    for node in story.world.nodes() {
        story.world.apply_fault(Fault::Kill(node));
    }
    story.world.apply_fault(Fault::StartAll);

    // The statement is stored among the actuator's policies, so clearing that list removes it.
    let mut without_statement = story.draft(&servers).await?;
    without_statement.roster.actuator.replacement = Default::default();
    story.expect_refusal("an act without a statement", story.sign(&without_statement)).await?;
    if story.world.seed.0.is_multiple_of(2) {
        // The root first names new servers that never start, so the new verifiers never witness this extra act.
        story.replace(&[first, second].map(|party| Server { party, generation: 2 })).await?;
    }
    let act = story.replace(&servers).await?;
    story.parties.start(second);
    story.start_and_show_fork(first).await?;

    story.reset().await?;
    story.expect_refusal("the same act again", act).await?;
    story.finish("the old verifiers confirm a key", story.load.clone().sign_as_old_verifiers()).await?;
    let restoration = story.load.clone().try_restoration(FREE_AGENT);
    let early_change = async move { timeout(DECISION_TIME, restoration).await.is_ok() };
    story.finish("persons approve a change before the ceremony", early_change).await?;
    story.parties.start(sleeper);
    story.end().await
}

/// The sentinel is lost with a RED that no node has. Then the actuator is lost in the middle of a stop.
pub(super) async fn stop_path_lost(world: &mut World) -> Result<Workload, Failure> {
    let mut story = Story::begin(world).await?;
    let [first, second] = STOPPED_AGENTS.map(|it| RedScope::Subject(subject(it)));
    story.raise_at_actuator_only(first).await?;
    let servers = story.lose(&[SENTINEL]);
    story.parties.apply_fault(PartyFault::Heal);
    story.replace(&servers).await?;
    story.parties.start(SENTINEL);
    story.reset().await?;

    // The slow disk keeps the actuator from completing the stop before the loss.
    story.parties.apply_fault(PartyFault::SlowDisk(ACTUATOR, 400));
    let leaves_before = story.world.stage.history().facts.len() as u64;
    raise(story.world, second, "red that the actuator begins").await?;
    let has_attempt = |world: &World| {
        let history = world.stage.history();
        history.journal.stops.range(leaves_before..).any(|(_, it)| matches!(it, Stop::Attempted(_))).then_some(())
    };
    story.world.until("the actuator has begun the stop", STEP_TIMEOUT, has_attempt).await?;
    let servers = story.lose(&[ACTUATOR]);
    story.parties.apply_fault(PartyFault::SlowDisk(ACTUATOR, 0));
    story.replace(&servers).await?;
    // With an odd seed, signing with the old keys also stores another attempt at the stop. With an even seed, the new
    // actuator finds the attempt that its predecessor has left.
    if !story.world.seed.0.is_multiple_of(2) {
        story.finish("the old keys sign", story.load.clone().sign_as_old_stop_path()).await?;
    }
    story.parties.start(ACTUATOR);
    story.reset().await?;
    story.end().await
}

/// The journal and two verifiers are lost together. With an odd seed, the sentinel and the latch of its RED are lost
/// too. With an even seed, the actuator is lost too.
pub(super) async fn servers_lost(world: &mut World) -> Result<Workload, Failure> {
    let mut story = Story::begin(world).await?;
    let (_, raft) = story.world.until("a leader", STEP_TIMEOUT, World::leader).await?;
    let backup = Backup::of(&raft)?;
    drop(raft);
    raise(story.world, RedScope::Subject(subject(STOPPED_AGENTS[0])), "red before the loss").await?;
    wait_for_complete_stops(story.world, 1).await?;
    let [first, second, ..] = story.verifiers();
    let third = if story.world.seed.0.is_multiple_of(2) { ACTUATOR } else { SENTINEL };
    let servers = story.lose(&[first, second, third]);
    recover_with(story.world, backup, servers).await?;
    story.parties.apply_fault(PartyFault::StartAll);
    story.reset().await?;
    story.end().await
}

/// The only server burns, so no party remembers anything. Only the nodes get their keys back, as in `server restore`.
pub(super) async fn one_server(world: &mut World) -> Result<Workload, Failure> {
    let mut story = Story::begin(world).await?;
    let (_, raft) = story.world.until("a leader", STEP_TIMEOUT, World::leader).await?;
    let backup = Backup::of(&raft)?;
    drop(raft);
    let lost = Vec::from_iter(story.verifiers().into_iter().chain([SENTINEL, ACTUATOR]));
    let servers = story.lose(&lost);
    recover_with(story.world, backup, servers).await?;
    story.parties.apply_fault(PartyFault::StartAll);
    story.reset().await?;
    story.land_after_old_servers().await?;

    // A second act replaces no party, and only forbids landings without persons.
    let mut act = story.draft(&[]).await?;
    act.kernel.set_allowance(RootAllowance::AgentsAlone, false);
    story.enact(act).await?;
    story.reset().await?;
    story.wait_until_ready().await?;
    let is_gated = story.finish("persons propose a higher mode", story.load.clone().stays_human_gated()).await?;
    expect(is_gated, || "agents can land alone, although the root forbids it".to_owned())?;
    Ok(story.load)
}

/// The state of one of these scenarios. Its methods are the steps that the scenarios share.
struct Story<'a> {
    world: &'a mut World,
    parties: Parties,
    load: Workload,
    /// The servers that were believed lost.
    lost: Vec<Installation>,
}

impl<'a> Story<'a> {
    async fn begin(world: &'a mut World) -> Result<Story<'a>, Failure> {
        let (parties, load) = begin(world).await?;
        let mut story = Story { world, parties, load, lost: Vec::new() };
        story.land("first").await?;
        Ok(story)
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
        let servers: Vec<Server> = lost.iter().map(|&party| Server { party, generation: 1 }).collect();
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
        self.world.stage.note(Who::World, what);
        let result = run_outside(self.world, task);
        self.supervise(what, |_, _| result()).await
    }

    /// Returns an unsigned act that puts these servers into the roster.
    async fn draft(&mut self, servers: &[Server]) -> Result<RootAct, Failure> {
        self.supervise("the act is drafted", |world, _| {
            let (_, raft) = world.leader()?;
            raft.read(|state| world.stage.organism.replacing_act(state, servers))
        })
        .await
    }

    fn sign(&self, act: &RootAct) -> RawCommand {
        let organism = &self.world.stage.organism;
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
        let organism = &self.world.stage.organism;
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
        let fork = self.supervise("a signed head", |it, _| Fork::of(&it.stage, &it.leader()?.1, &nodes)).await?;
        let stage = self.world.stage.clone();
        // Calls from the real nodes do not reach the witness, so call in the name of a further node.
        let other_node = nodes.len() as u64 + 1;
        let show = async move {
            loop {
                let answer = timeout(DECISION_TIME, fork.clone().show(stage.clone(), other_node, witness)).await;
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
            world.stage.history().gate.held.last()?.scopes.contains(&scope).then_some(())
        })
        .await?;
        let is_latched = has_fact(&self.world.stage, |it| matches!(it, Fact::Latched { .. }));
        // Do not let the invariants expect the latch of this exact record, because the next sentinel signs another
        // record for the same stop. The invariant `reds_outlive_the_sentinel` follows this RED by its scope instead.
        let mut history = self.world.stage.history();
        history.promises.reds.pop();
        history.raised.pop();
        expect(!is_latched, || "a node has got the RED".to_owned())
    }

    /// Persons reset as soon as the journal has a proof of the stop path again.
    async fn reset(&mut self) -> Result<(), Failure> {
        self.supervise("the stop path is proven", |world, parties| {
            let is_proven = world.leader()?.1.read(|it| it.authority.stop_path_proven_at > 0);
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
        expect(!is_committed(&self.world.stage, intent), || "the old servers have permitted a landing".to_owned())?;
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
