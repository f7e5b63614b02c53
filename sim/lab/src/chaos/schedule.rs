//! Defines the faults of a chaos run, chooses which fault comes next, and says what landings must do during each fault.
//! This module does no I/O.
//!
//! The kinds come in a shuffled order, so a short run has many different ones. Each kind also goes through its targets
//! in a shuffled order.

use clap::ValueEnum;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum FaultKind {
    /// A host is cut off.
    Cut,
    /// A host receives, and cannot send.
    OneWay,
    /// The link between two hosts is cut.
    Pair,
    /// A host loses 5 % of its packets.
    Loss,
    /// A host is 150 ms away, there and back.
    Delay,
    /// A host is 150 ms away, behind 5 Mbit/s.
    Narrow,
    /// A follower returns behind such a link, and the majority needs it.
    SlowReturn,
    /// A host's processes are killed.
    Kill,
    /// A host's processes are paused.
    Pause,
    /// All processes are killed at once.
    KillAll,
    /// A disk is full.
    FullDisk,
    /// Every fsync of a process fails.
    Fsync,
    /// A host restarts with an old image of its disk.
    OldDisk,
    /// A host restarts with a clock that is 90 s ahead.
    Clock,
    /// All services restart, one after the other.
    Restart,
    /// A follower dies for good, and people admit a new node in its place.
    Replace,
}

/// The host that a fault hits. For [`FaultKind::Pair`], this is the host that is cut off from the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FaultTarget {
    Leader,
    Follower,
    Verifier,
    TwoVerifiers,
    Sentinel,
    Actuator,
    Gate,
    Runner,
    All,
}

/// What landings must do under a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ExpectedLandings {
    /// They go on.
    GoesOn,
    /// They may stop, and return without people when the fault ends.
    Returns,
    /// They stop for good.
    Stops,
}

impl ExpectedLandings {
    pub(super) fn word(self) -> &'static str {
        match self {
            ExpectedLandings::GoesOn => "goes_on",
            ExpectedLandings::Returns => "returns",
            ExpectedLandings::Stops => "stops",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PlannedFault {
    pub(super) kind: FaultKind,
    pub(super) target: FaultTarget,
}

impl PlannedFault {
    /// A sentinel that restarts with an old disk stops everything, so this can only be the last fault of a run.
    pub(super) const LAST: PlannedFault = PlannedFault { kind: FaultKind::OldDisk, target: FaultTarget::Sentinel };

    /// Replaces a follower by a new node. The regular rounds know only the names of the original nodes, so this fault
    /// comes only once, after all regular rounds.
    pub(super) const REPLACEMENT: PlannedFault =
        PlannedFault { kind: FaultKind::Replace, target: FaultTarget::Follower };

    pub(super) fn expected(self) -> ExpectedLandings {
        match (self.kind, self.target) {
            _ if self == PlannedFault::LAST => ExpectedLandings::Stops,
            (FaultKind::Loss | FaultKind::Delay | FaultKind::Narrow, _)
            | (FaultKind::Pair, FaultTarget::Sentinel | FaultTarget::Actuator)
            | (
                _,
                FaultTarget::Leader
                | FaultTarget::Follower
                | FaultTarget::Verifier
                | FaultTarget::TwoVerifiers
                | FaultTarget::Runner,
            ) => ExpectedLandings::GoesOn,
            _ => ExpectedLandings::Returns,
        }
    }
}

impl FaultKind {
    /// The name of this kind on the command line.
    pub(super) fn word(self) -> String {
        let value = self.to_possible_value();
        value.map_or_else(String::new, |it| it.get_name().to_owned())
    }

    fn targets(self) -> Vec<FaultTarget> {
        use FaultTarget::{Actuator, All, Follower, Gate, Leader, Runner, Sentinel, TwoVerifiers, Verifier};
        match self {
            FaultKind::Pair => vec![Follower, Verifier, TwoVerifiers, Sentinel, Actuator, Gate],
            // Without targets, the schedule skips this kind. The run injects `PlannedFault::REPLACEMENT` itself.
            FaultKind::Replace => Vec::new(),
            FaultKind::SlowReturn => vec![Follower],
            FaultKind::KillAll | FaultKind::Restart => vec![All],
            FaultKind::OldDisk => vec![Leader, Follower, Verifier, Actuator, Gate],
            FaultKind::Fsync => vec![Leader, Follower, Verifier, Sentinel, Actuator, Gate],
            _ => vec![Leader, Follower, Verifier, Sentinel, Actuator, Gate, Runner],
        }
    }
}

/// The endless series of faults of one seed.
pub(super) struct FaultSchedule {
    rng: ChaCha20Rng,
    /// Each kind with its targets. The first target is next.
    kinds: Vec<(FaultKind, Vec<FaultTarget>)>,
    /// How many faults the schedule has returned so far.
    returned: usize,
}

impl FaultSchedule {
    pub(super) fn new(seed: u64, kinds: &[FaultKind]) -> FaultSchedule {
        let mut rng = ChaCha20Rng::seed_from_u64(seed);
        let mut kinds: Vec<_> = kinds.iter().map(|kind| (*kind, kind.targets())).collect();
        kinds.retain(|(_, targets)| !targets.is_empty());
        for (_, targets) in &mut kinds {
            shuffle(targets, &mut rng);
        }
        FaultSchedule { rng, kinds, returned: 0 }
    }
}

impl Iterator for FaultSchedule {
    type Item = PlannedFault;

    /// Returns `None` only if the schedule has no kinds. Shuffles the kinds again before each pass through them.
    fn next(&mut self) -> Option<PlannedFault> {
        let index = self.returned.checked_rem(self.kinds.len())?;
        if index == 0 {
            shuffle(&mut self.kinds, &mut self.rng);
        }
        self.returned += 1;
        let (kind, targets) = &mut self.kinds[index];
        let fault = PlannedFault { kind: *kind, target: targets[0] };
        targets.rotate_left(1);
        Some(fault)
    }
}

fn shuffle<T>(items: &mut [T], rng: &mut ChaCha20Rng) {
    items.sort_by_cached_key(|_| rng.next_u64());
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn drawn(seed: u64, count: usize) -> Vec<PlannedFault> {
        FaultSchedule::new(seed, FaultKind::value_variants()).take(count).collect()
    }

    #[test]
    fn a_seed_gives_one_order() {
        assert_eq!(drawn(7, 40), drawn(7, 40));
        assert_ne!(drawn(7, 40), drawn(8, 40));
    }

    #[test]
    fn every_kind_comes_before_one_repeats_and_hits_all_its_targets() {
        let all = FaultKind::value_variants();
        let repeated = all.len() - 1;
        let kinds: BTreeSet<FaultKind> = drawn(1, repeated).iter().map(|it| it.kind).collect();
        assert_eq!(kinds.len(), repeated);
        let faults: BTreeSet<PlannedFault> = drawn(1, 7 * all.len()).into_iter().collect();
        assert_eq!(faults.len(), all.iter().map(|it| it.targets().len()).sum::<usize>());
        assert!(!faults.contains(&PlannedFault::LAST) && !faults.contains(&PlannedFault::REPLACEMENT));
        assert_eq!(FaultSchedule::new(1, &[]).next(), None);
    }
}
