//! A *tail* is the leaves that one *survivor* (a surviving node) has beyond a backup. `recover collect` compares the
//! tails of all survivors, and keeps the best one.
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
pub(super) struct Tail {
    pub(super) leaves: Vec<Vec<u8>>,
    /// How many leaves at the start of `leaves` were certainly committed.
    pub(super) committed: usize,
    /// Term and index of the last entry in the Raft log from which the remaining leaves come. `None` if no log was
    /// read.
    pub(super) log_end: Option<(u64, u64)>,
}

impl Tail {
    /// Leaves that a node has applied.
    pub(super) fn applied(leaves: Vec<Vec<u8>>) -> Tail {
        Tail { committed: leaves.len(), leaves, log_end: None }
    }

    /// Index of the last leaf that begins a new history of the journal, and the number of that history.
    fn last_recovery(&self) -> Option<(usize, u64)> {
        let begun = |(index, leaf): (usize, &Vec<u8>)| {
            let event = Event::from_canonical(leaf).ok()?;
            Some((index, event.recovery()?.history))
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
        self.last_recovery().map(|(_, history)| history)
    }

    /// Drops the last history that begins in these leaves: the leaf of its recovery act, and all leaves after it.
    pub(super) fn leave_history(&mut self) {
        if let Some((act, _)) = self.last_recovery() {
            self.leaves.truncate(act);
            self.committed = self.committed.min(act);
        }
    }

    /// Chooses which of two tails a newly elected Raft leader would have. A tail with a later history always wins.
    /// Within one history, the winner is the tail that has all committed leaves, then the tail whose log ends later,
    /// and then the longer tail.
    ///
    /// # Errors
    /// The index of the first committed leaf in which the two differ.
    pub(super) fn or(self, other: Tail) -> Result<Tail, usize> {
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
        let rank = |tail: &Tail| {
            let has_all_committed = common_prefix >= committed || tail.committed == committed;
            (has_all_committed, tail.log_end, tail.leaves.len())
        };
        let chosen = if rank(&other) > rank(&self) { other } else { self };
        Ok(Tail { committed, ..chosen })
    }

    /// Continues `replay` with these leaves, which checks each leaf against the journal's rules. Also compares the
    /// leaves with `heads`, which maps the size of each signed head to its root. Stops at the first bad leaf.
    ///
    /// Returns how many leaves can be kept, and the replay. The kept leaves end where a Raft entry can end, so the
    /// replay may have taken more leaves than can be kept.
    ///
    /// # Errors
    /// [`Failure`] if a committed leaf is bad.
    pub(super) fn decide(&self, mut replay: Replay, heads: &BTreeMap<u64, Digest>) -> Result<(usize, Replay), Failure> {
        let mut usable = 0;
        for (count, leaf) in (1..).zip(&self.leaves) {
            let position = replay.state().kept().size;
            let taken = CheckedLeaf::of(leaf).and_then(|leaf| replay.take(leaf));
            let why = match taken {
                Err(fault) => fault.to_string(),
                Ok(_) => {
                    let head = replay.state().kept();
                    if heads.get(&head.size).is_none_or(|root| *root == head.root) {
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
        Ok((usable, replay))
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

    fn tail(leaves: &[u8], committed: usize, log_end: Option<(u64, u64)>) -> Tail {
        Tail { leaves: leaves.iter().map(|leaf| vec![*leaf]).collect(), committed, log_end }
    }

    #[track_caller]
    fn assert_chosen(one: &Tail, another: &Tail, expected: &Tail) {
        for (first, second) in [(one, another), (another, one)] {
            let chosen = first.clone().or(second.clone()).expect("no contradiction");
            assert_eq!(chosen, *expected);
        }
    }

    #[test]
    fn more_committed_leaves_win() {
        let (short, long) = (tail(&[1], 1, None), tail(&[1, 2], 2, None));
        assert_chosen(&short, &long, &long);
        assert_chosen(&Tail::default(), &long, &long);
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
        let mut later = Tail::applied(begun.expect("the act must follow").leaves);
        assert_eq!(later.history(), Some(1));
        assert_chosen(&tail(&[1, 2, 3], 3, None), &later, &later);
        later.leave_history();
        assert_eq!(later, Tail::default());
    }

    #[test]
    fn names_the_first_committed_leaf_that_differs() {
        let (one, another) = (tail(&[1, 2, 3], 3, None), tail(&[1, 7, 3], 3, None));
        assert_eq!(one.or(another), Err(1));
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
        let decide = |leaves: &[Vec<u8>], committed, heads: &BTreeMap<u64, Digest>| {
            let tail = Tail { leaves: leaves.to_vec(), committed, log_end: None };
            let decided = tail.decide(Replay::default(), heads);
            decided.map(|(usable, _)| usable)
        };
        assert_eq!(decide(&leaves, good, &none), Ok(good));
        let signed = BTreeMap::from([(1, Digest::ZERO)]);
        assert_eq!(decide(&leaves, 0, &signed), Ok(0));
        assert!(decide(&leaves, good, &signed).is_err());
        leaves.push(vec![0xff]);
        assert_eq!(decide(&leaves, good, &none), Ok(good));
        let refused = decide(&leaves, good + 1, &none).expect_err("a bad leaf");
        assert!(refused.text.contains(&format!("leaf {good} ")), "{refused}");
    }
}
