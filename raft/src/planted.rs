//! Planted bugs: checks of this crate that a simulated run can switch off. They prove that the
//! simulation notices a missing check. A real node never switches them off.
//!
//! A simulated run can also make a leader leave out REDs, or hold the journal's clock
//! back. Such runs test that the other nodes depose it.

use redlatch_types::Canonical;
use redlatch_types::command::RawCommand;

redlatch_types::planted_bugs! {
    /// Bugs that a node can have outside the journal.
    pub enum Bug {
        /// A node votes for two candidates in one term.
        VoteGivenTwice,
        /// A restart does not apply the log again, and leaves that to Raft.
        StartFromSnapshot,
        /// A restart does not rebuild the first outcomes of commands.
        OutcomesForgotten,
        /// One cosignature suffices for receipts.
        OneCosigner,
        /// A candidate gets votes although it lacks committed entries.
        ShortLogElected,
        /// The hashes of an inclusion proof are in the wrong order.
        ProofReversed,
        /// A node cosigns a tree head with a positive marker while it holds a RED.
        CosignedUnderRed,
        /// Every tick counts, even if state time does not move.
        AnyTickCounts,
        /// A snapshot is accepted although only its sender has signed the tree head.
        SnapshotOfOne,
        /// A node accepts a membership that no roster asks for.
        AnyMembership,
        /// A node answers, counts answers, commits and applies without waiting for its own fsync.
        PromisesUnsynced,
        /// A node accepts calls and answers of another history of the journal.
        AnyHistoryJoins,
        /// A restored disk takes part before every other voter has confirmed it.
        RestoredUnconfirmed,
        /// A node opens a store whose restore was interrupted.
        HalfRestoredOpens,
        /// A node deletes old leaves from its store without reading their files.
        MovedUnread,
        /// A leader sends an append again that has taken longer than a heartbeat.
        SlowAppendsRepeated,
        /// A node campaigns without asking a majority first.
        CampaignsUnasked,
        /// A leader that cannot do its work keeps the lead.
        UnfitLeaderStays,
    }
}

redlatch_types::planted_bugs! {
    /// Actions of a hostile leader.
    pub enum Hostile {
        /// Node [`HOSTILE`] latches no RED.
        KeepsReds,
        /// No node latches a RED.
        AllKeepReds,
        /// Node [`HOSTILE`] writes no tick.
        KeepsTime,
        /// Node [`HOSTILE`] reports that its clock stands still, and chooses the clocks of each
        /// tick so that this reading counts.
        HoldsTimeBack,
    }
}

/// The hostile node.
pub const HOSTILE: u64 = 1;

impl Hostile {
    /// Whether this hostile action is switched on, and `node` is the hostile node.
    pub(crate) fn applies_to(self, node: u64) -> bool {
        self.planted() && node == HOSTILE
    }

    /// The clock reading that this node reports, if its clock shows `real_ms`.
    pub(crate) fn clock_ms(node: u64, real_ms: u64) -> u64 {
        if Hostile::HoldsTimeBack.applies_to(node) { 0 } else { real_ms }
    }

    /// Whether `node` is hostile, and keeps this command out of the journal.
    pub(crate) fn leaves_out(node: u64, is_red: bool, command: &[u8]) -> bool {
        let is_tick = || matches!(RawCommand::from_canonical(command), Ok(RawCommand::Tick { .. }));
        let keeps_reds = Hostile::KeepsReds.applies_to(node) || Hostile::AllKeepReds.planted();
        let keeps_ticks = Hostile::KeepsTime.applies_to(node) || Hostile::HoldsTimeBack.applies_to(node);
        let leaves_out_red = is_red && keeps_reds;
        leaves_out_red || keeps_ticks && is_tick()
    }
}
