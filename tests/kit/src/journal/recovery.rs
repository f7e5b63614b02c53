//! The act of the root with which a new history begins after the nodes have lost the journal.

use redlatch_journal::founding::on_one_server;
use redlatch_journal::{EntryResults, State};

use super::*;

/// A number that the first history never reaches in the tests.
pub const LAST_NUMBER: u64 = 1_000;

/// The act that begins history 1 after the leaves of `world`. `change` alters its recovery.
pub fn recovery_act(world: &World, change: impl FnOnce(&mut JournalRecovery)) -> Signed<RootAct> {
    let (kept, outbox) = (world.state.size_and_root(), &world.state.authority.outbox);
    let mut recovery = JournalRecovery {
        history: 1,
        kept,
        last_seen: kept,
        last_number: LAST_NUMBER,
        outbox_epoch: outbox.number,
        outbox_root: outbox.root.unwrap_or(Digest::ZERO),
        root_acts: world.governance().root_acts,
        earlier_acts: Vec::new(),
        subjects: Vec::new(),
        revoked_keys: Vec::new(),
    };
    change(&mut recovery);
    let last = recovery.last_number;
    let mut act = RootAct { number: last + 1, recovery: Some(recovery), ..next_root_act(world) };
    act.roster.roster_epoch = RosterEpoch(last + 1);
    let scope = SignatureScope { organism_epoch: last, ..world.scope() };
    let envelope = Envelope::sign(scope, &key(ROOT), &act);
    envelope.open().expect("the act must be signed")
}

/// A production genesis in the class "one server".
pub fn one_server_genesis() -> Genesis {
    on_one_server(production_genesis(), &[RootAllowance::ServedPasskeys])
}

/// The move to three servers. The first one keeps a node, two verifiers and the sentinel.
pub fn growth_act(world: &World, change: impl FnOnce(&mut RootAct)) -> Signed<RootAct> {
    let recovery = recovery_act(world, |_| {});
    let mut act = recovery.record().clone();
    act.roster.nodes = [1, 4, 5].map(|n| roster_node(n, NodeSeat::Voter)).into();
    for (seat, (n, domain)) in act.roster.verifiers.iter_mut().zip([(160, "b"), (162, "c")]) {
        seat.vote_key = key(n).public_key();
        seat.witness_key = key(n + 1).public_key();
        seat.failure_domain = id(domain);
    }
    act.roster.actuator.key = key(164).public_key();
    act.grow();
    change(&mut act);
    act.kernel.safety_actuator_identity_binary_policy_digest = act.roster.actuator.pin_digest();
    act.record_replacement(&world.governance().roster, world.state.size_and_root(), None, None);
    Envelope::sign(*recovery.scope(), &key(ROOT), &act).open().expect("signed")
}

/// A backup of a journal.
pub struct Backup {
    state: State,
    leaves: usize,
}

impl Backup {
    pub fn of(world: &World) -> Backup {
        Backup { state: world.state.clone(), leaves: world.leaves.len() }
    }

    /// Loses all leaves after this backup, and begins history 1. `change` alters the recovery.
    pub fn recover(&self, world: &mut World, change: impl FnOnce(&mut JournalRecovery)) -> EntryResults {
        let last_seen = world.state.size_and_root();
        world.state = self.state.clone();
        world.leaves.truncate(self.leaves);
        world.events.truncate(self.leaves);
        let applied = recover(world, |it| {
            it.last_seen = last_seen;
            change(it);
        });
        applied.expect("the act must follow the backup")
    }
}

/// Begins history 1 after the leaves of `world`.
pub fn recover(world: &mut World, change: impl FnOnce(&mut JournalRecovery)) -> Result<EntryResults, Refusal> {
    let act = recovery_act(world, change);
    let applied = world.state.begin_history(&act)?;
    world.leaves.extend(applied.leaves.iter().cloned());
    world.events.extend(applied.events().cloned());
    world.keep_stop_path_proven();
    Ok(applied)
}
