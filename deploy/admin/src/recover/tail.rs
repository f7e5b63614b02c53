//! The leaves that one surviving node has beyond a backup. `recover collect` compares these tails, and keeps the best.
//!
//! Leaves that a node has applied are certainly committed. The Raft log of a stopped node may end with further entries,
//! whose leaves may or may not have been committed.
//!
//! ```text
//!   backup  0 ……… 100
//!   n1               └─ 101 ─ 102 ─ 103              applied, so committed
//!   n3, stopped      └─ 101 ─ 102 ┄ 103 ┄ 104        ┄ from the end of its log: committed, unless a later log differs
//! ```

use std::cmp::Ordering;
use std::collections::BTreeMap;

use redlatch_base::exit::ExitCode;
use redlatch_client::Failure;
use redlatch_journal::replay::{CheckedLeaf, Replay};
use redlatch_types::event::Event;
use redlatch_types::{Canonical, Digest};

/// Leaves after those of a backup.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct SurvivorTail {
    pub(super) leaves: Vec<Vec<u8>>,
    /// How many leaves at the start of `leaves` were certainly committed.
    pub(super) committed: usize,
    /// Term and index of the last entry in the Raft log from which the remaining leaves come. `None` if no log was
    /// read.
    pub(super) log_end: Option<(u64, u64)>,
}

struct RecoveryLeaf {
    index: usize,
    /// The number of the history that the leaf begins.
    history: u64,
}

/// How far the replay of a tail has come.
pub(super) struct TailProgress {
    /// How many leaves can be kept. They end where a Raft entry can end, so `replay` may have taken more.
    pub(super) usable: usize,
    pub(super) replay: Replay,
}

impl SurvivorTail {
    /// Leaves that a node has applied.
    pub(super) fn applied(leaves: Vec<Vec<u8>>) -> SurvivorTail {
        SurvivorTail { committed: leaves.len(), leaves, log_end: None }
    }

    /// The last leaf that begins a new history of the journal.
    fn last_recovery(&self) -> Option<RecoveryLeaf> {
        let begun = |(index, leaf): (usize, &Vec<u8>)| {
            let event = Event::from_canonical(leaf).ok()?;
            Some(RecoveryLeaf { index, history: event.recovery()?.history })
        };
        self.leaves.iter().enumerate().rev().find_map(begun)
    }

    /// The events of these leaves.
    pub(super) fn events(&self) -> impl Iterator<Item = Event> {
        let leaves = self.leaves.iter();
        leaves.filter_map(|leaf| Event::from_canonical(leaf).ok())
    }

    /// The last history that begins in these leaves.
    pub(super) fn history(&self) -> Option<u64> {
        self.last_recovery().map(|it| it.history)
    }

    /// Drops the last history that begins in these leaves: the leaf of its recovery act, and all leaves after it.
    pub(super) fn drop_last_history(&mut self) {
        if let Some(RecoveryLeaf { index, .. }) = self.last_recovery() {
            self.leaves.truncate(index);
            self.committed = self.committed.min(index);
        }
    }

    /// Chooses which of two tails a newly elected Raft leader would have. A tail with a later history always wins.
    /// Within one history, the winner is the tail that has all committed leaves, then the tail whose log ends later,
    /// and then the longer tail.
    ///
    /// # Errors
    /// The index of the first committed leaf in which the two differ.
    pub(super) fn better_of(self, other: SurvivorTail) -> Result<SurvivorTail, usize> {
        match self.history().cmp(&other.history()) {
            Ordering::Less => return Ok(other),
            Ordering::Greater => return Ok(self),
            Ordering::Equal => {}
        }
        let pairs = self.leaves.iter().zip(&other.leaves);
        let common_prefix = pairs.take_while(|(one, another)| one == another).count();
        if common_prefix < self.committed.min(other.committed) {
            return Err(common_prefix);
        }
        let committed = self.committed.max(other.committed);
        let rank = |tail: &SurvivorTail| {
            let has_all_committed = common_prefix >= committed || tail.committed == committed;
            (has_all_committed, tail.log_end, tail.leaves.len())
        };
        let chosen = if rank(&other) > rank(&self) { other } else { self };
        Ok(SurvivorTail { committed, ..chosen })
    }

    /// Continues `replay` with these leaves, which checks each leaf against the journal's rules. Also compares the
    /// leaves with `tree_heads`, which maps each signed size to its root. Stops at the first bad leaf.
    ///
    /// # Errors
    /// [`Failure`] if a committed leaf is bad.
    pub(super) fn replay_onto(
        &self,
        mut replay: Replay,
        tree_heads: &BTreeMap<u64, Digest>,
    ) -> Result<TailProgress, Failure> {
        let mut usable = 0;
        for (count, leaf) in (1..).zip(&self.leaves) {
            let position = replay.state().size_and_root().size;
            let taken = CheckedLeaf::of(leaf).and_then(|leaf| replay.take(leaf));
            let why = match taken {
                Err(fault) => fault.to_string(),
                Ok(_) => {
                    let tree_head = replay.state().size_and_root();
                    if tree_heads.get(&tree_head.size).is_none_or(|root| *root == tree_head.root) {
                        if replay.is_complete() {
                            usable = count;
                        }
                        continue;
                    }
                    "the witnesses have signed another journal here".to_owned()
                }
            };
            // A bad leaf is a contradiction if it was committed. Otherwise it only ends the usable leaves.
            if count <= self.committed {
                return Err(contradiction(position, &why));
            }
            break;
        }
        Ok(TailProgress { usable, replay })
    }
}

/// The failure if survivors contradict the backup or each other.
pub(super) fn contradiction(position: u64, why: &str) -> Failure {
    let text = format!("leaf {position} of a survivor is bad: {why}");
    Failure::new(ExitCode::Error, text)
        .hint("there are two journals, or a disk was changed: keep all disks, and call the holder of the root key")
}

#[cfg(test)]
mod tests {
    use redlatch_base::setup;
    use redlatch_journal::{EntryId, State};
    use redlatch_types::command::RawCommand;

    use super::*;
    use crate::found::init;
    use redlatch_kit::{World, recovery_act};

    fn tail(leaves: &[u8], committed: usize, log_end: Option<(u64, u64)>) -> SurvivorTail {
        SurvivorTail { leaves: leaves.iter().map(|leaf| vec![*leaf]).collect(), committed, log_end }
    }

    #[track_caller]
    fn assert_chosen(one: &SurvivorTail, another: &SurvivorTail, expected: &SurvivorTail) {
        for (first, second) in [(one, another), (another, one)] {
            let chosen = first.clone().better_of(second.clone()).expect("no contradiction");
            assert_eq!(chosen, *expected);
        }
    }

    #[test]
    fn more_committed_leaves_win() {
        let (short, long) = (tail(&[1], 1, None), tail(&[1, 2], 2, None));
        assert_chosen(&short, &long, &long);
        assert_chosen(&SurvivorTail::default(), &long, &long);
    }

    #[test]
    fn the_end_of_a_log_adds_leaves() {
        let (applied, log) = (tail(&[1, 2], 2, None), tail(&[1, 2, 3], 1, Some((1, 9))));
        assert_chosen(&applied, &log, &tail(&[1, 2, 3], 2, Some((1, 9))));
    }

    #[test]
    fn a_log_that_lacks_committed_leaves_loses() {
        let (applied, log) = (tail(&[1, 2, 3], 3, None), tail(&[1, 7, 8, 9], 1, Some((5, 9))));
        assert_chosen(&applied, &log, &applied);
    }

    #[test]
    fn the_later_of_two_logs_wins_even_if_it_is_shorter() {
        let (old, new) = (tail(&[1, 2, 3], 1, Some((4, 9))), tail(&[1, 5], 1, Some((5, 8))));
        assert_chosen(&old, &new, &new);
    }

    #[test]
    fn a_later_history_replaces_an_earlier_one() {
        let mut world = World::new();
        let act = recovery_act(&world, |_| {});
        let begun = world.state.begin_history(&act);
        let mut later = SurvivorTail::applied(begun.expect("the act must follow").leaves);
        assert_eq!(later.history(), Some(1));
        assert_chosen(&tail(&[1, 2, 3], 3, None), &later, &later);
        later.drop_last_history();
        assert_eq!(later, SurvivorTail::default());
    }

    #[test]
    fn names_the_first_committed_leaf_that_differs() {
        let (one, another) = (tail(&[1, 2, 3], 3, None), tail(&[1, 7, 3], 3, None));
        assert_eq!(one.better_of(another), Err(1));
    }

    /// The first leaves of a new organism.
    fn first_leaves() -> Vec<Vec<u8>> {
        let folder = tempfile::tempdir().expect("a folder");
        let organism = folder.path().join("organism");
        init::make_for_tests(&organism);
        let genesis = setup::read_genesis(&organism.join("genesis.cbor")).expect("signed");
        let commands = [RawCommand::Bootstrap(genesis.envelope().clone()), RawCommand::Checkpoint];
        let commands = commands.map(|it| it.to_canonical());
        State::new().apply(EntryId::default(), &commands).leaves
    }

    #[test]
    fn keeps_leaves_only_up_to_the_first_bad_one() {
        let mut leaves = first_leaves();
        let good = leaves.len();
        let none = BTreeMap::new();
        let usable_leaves = |leaves: &[Vec<u8>], committed, tree_heads: &BTreeMap<u64, Digest>| {
            let tail = SurvivorTail { leaves: leaves.to_vec(), committed, log_end: None };
            tail.replay_onto(Replay::default(), tree_heads).map(|it| it.usable)
        };
        assert_eq!(usable_leaves(&leaves, good, &none), Ok(good));
        let signed = BTreeMap::from([(1, Digest::ZERO)]);
        assert_eq!(usable_leaves(&leaves, 0, &signed), Ok(0));
        assert!(usable_leaves(&leaves, good, &signed).is_err());
        leaves.push(vec![0xff]);
        assert_eq!(usable_leaves(&leaves, good, &none), Ok(good));
        let refused = usable_leaves(&leaves, good + 1, &none).expect_err("a bad leaf");
        assert!(refused.text.contains(&format!("leaf {good} ")), "{refused}");
    }
}
