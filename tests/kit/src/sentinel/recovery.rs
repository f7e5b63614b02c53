//! A journal that is lost and goes on in a new history, from a backup and an act of the root.

use redlatch_types::event::Event;
use redlatch_types::in_force::{GovernanceInForce, KeptLeaves, NewHistory, NotApplied};
use redlatch_watch::outbox::OutboxPosition;

use super::journal::World;
pub use super::journal::{Backup, LAST_NUMBER};

/// Begins history 1 after the leaves of the backup. All later leaves are lost. `last_red` is the
/// last RED that anyone knows.
pub fn recover(world: &mut World, backup: &Backup, last_red: OutboxPosition) {
    backup.recover(world, |it| {
        (it.outbox_epoch, it.outbox_root) = (last_red.number, last_red.hash);
    });
}

/// The governance of the genesis.
pub fn genesis_in_force(world: &World) -> GovernanceInForce {
    let Event::Bootstrapped { genesis, .. } = &world.events[0] else {
        panic!("the first event is the genesis");
    };
    GovernanceInForce::of_genesis(genesis)
}

/// The last history that these leaves begin, for a process that knows this governance.
pub fn last_history(
    genesis: GovernanceInForce,
    known: &GovernanceInForce,
    leaves: &[Vec<u8>],
) -> Result<Option<Box<NewHistory>>, NotApplied> {
    let mut kept = KeptLeaves::new(genesis, known);
    let mut last = None;
    for leaf in leaves {
        last = kept.take(leaf)?.or(last);
    }
    Ok(last)
}
