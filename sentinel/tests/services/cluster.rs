//! The fake nodes of these tests. They count the commands that they receive, and check who sent them.

use redlatch_base::Role;
use redlatch_fakes::cluster::{Cluster, Shared};
use redlatch_journal::development::{DevSubject, genesis};
use redlatch_kit::{id, key, parties};
use redlatch_types::Canonical;
use redlatch_types::command::RawCommand;
use redlatch_types::records::ActorKind;

/// The safety officer's key.
pub(crate) const OPERATOR: u8 = 13;

/// A new organism with a safety officer. Its world sends test pulses, so a test needs no actuator for a decision.
pub(crate) fn new() -> Cluster {
    found(&[], true)
}

/// The same, but only sentinel and actuator prove the stop path.
pub(crate) fn with_real_pulses() -> Cluster {
    with_runners(&[])
}

/// The same, with these runners.
pub(crate) fn with_runners(runners: &[&str]) -> Cluster {
    found(runners, false)
}

fn found(runners: &[&str], world_sends_pulses: bool) -> Cluster {
    let mut parties = parties();
    parties.subjects.push(DevSubject {
        subject_id: id("operator"),
        actor_kind: ActorKind::Operator,
        public_key: key(OPERATOR).public_key(),
    });
    parties.subjects.extend(runners.iter().zip(230..).map(|(name, seed)| DevSubject {
        subject_id: id(name),
        actor_kind: ActorKind::Runner,
        public_key: key(seed).public_key(),
    }));
    let cluster = Cluster::new(genesis(parties));
    cluster.world(|world| {
        world.sends_pulses = world_sends_pulses;
        world.activate_first_key();
    });
    cluster.lock().cosigned_at_s = None;
    cluster.lock().before_command = before_command;
    cluster
}

/// Counts a command by its kind. `safety` stands for all commands of the actuator.
fn before_command(shared: &mut Shared, node: u64, role: Role, command: &[u8]) {
    let command = RawCommand::from_canonical(command).unwrap();
    let (kind, sender) = match command {
        RawCommand::LatchRed(_) => ("latch_red", Role::Sentinel),
        RawCommand::AcknowledgeOutbox(_) => ("acknowledge_outbox", Role::Sentinel),
        _ => ("safety", Role::Actuator),
    };
    assert_eq!(role, sender, "the sender of {kind}");
    shared.count_request(kind, node);
    if matches!(command, RawCommand::ProveStopPath { .. }) {
        // A leader adds a tick before the command. A test may have replaced the first voters.
        let world = &mut shared.world;
        let roster = world.governance().roster;
        let voters = roster.voters().map(|it| u8::try_from(it.node_id.0).unwrap());
        let readings = world.readings(&Vec::from_iter(voters.map(|it| (it, world.now() + 1))));
        let number = world.state.authority.clock.tick.next();
        world.ok(RawCommand::Tick { tick: number, readings });
    }
}
