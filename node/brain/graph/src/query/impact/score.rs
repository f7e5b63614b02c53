//! Scores the files that may have to change together with the targets of an `impact`, which lists them by this score.
//!
//! The score is a weighted sum of signals from the history, the links and the paths. Each signal is a fixed-point
//! number from 0 to [`ONE`].

use std::collections::{BTreeMap, BTreeSet};

use super::name_matches::ReachedFile;
use crate::error::Error;
use crate::kinds::{self, FileRole};
use crate::query::rank::{self, ONE};
use crate::snapshot::{FileId, IndexField, Snapshot};
use crate::words;

/// Links and paths are compared for at most this many targets. Further targets affect the scores mainly through their
/// history and the files that they reach.
const COMPARED_TARGETS_MAX: usize = 32;
/// File stems that say nothing about the content. For such a file, the name of its folder is used instead.
const FOLDER_STEMS: [&str; 6] = ["index", "mod", "__init__", "lib", "main", "tests"];

/// The evidence that a file has to change too. With several targets, each signal has its highest value for any of them.
#[derive(Clone, Copy, Default)]
pub(super) struct ImpactSignals {
    /// The share of the target's commits that have changed the file too. This is the benchmark's baseline.
    pub(super) co_change: u64,
    pub(super) partner: Option<CoChangePartner>,
    /// Like `co_change`, but small commits count most.
    small_co_change: u64,
    /// Like `co_change`, but the target's last commits count most.
    recent_co_change: u64,
    /// The share of the file's commits that have changed the target too.
    reverse_co_change: u64,
    /// The file has changed often.
    activity: u64,
    /// The file has changed in the last few commits.
    recent_activity: u64,
    /// The file uses a target, directly or through other files. The value falls with each step in between.
    closeness: u64,
    /// Only some symbols of the targets have changed, and the file uses one of them. This outweighs the history, which
    /// only knows whole files.
    pub(super) uses_symbol: bool,
    /// The file's share of all uses of the target.
    usage: u64,
    /// The file's share of all that the target uses.
    dependency: u64,
    /// The file uses the same files as the target. Files that have few other users count more.
    shared_dependencies: u64,
    /// The file's name suggests that it is the target's test or header, or the file that the target tests.
    pub(super) is_named_alike: bool,
    /// The share of the target's path that is in the file's path. Rare words count more.
    path_overlap: u64,
    /// How likely a file of this role changes with the targets. A test gets `ONE` if any target is not a test, and 0
    /// otherwise, because a test rarely changes with another test. Other files get a fixed value.
    role_prior: u64,
    /// The file and the target are linked, and exactly one of them is a test.
    test_link: u64,
}

/// The target with which a file has changed most often.
#[derive(Clone, Copy)]
pub(super) struct CoChangePartner {
    pub(super) target: FileId,
    pub(super) commits: usize,
}

/// The commits that have changed both a target and another file: their number, and three weighted sums.
#[derive(Default)]
struct SharedCommits {
    count: usize,
    weight: u64,
    small_weight: u64,
    recent_weight: u64,
}

fn raise(signal: &mut u64, value: u64) {
    *signal = value.max(*signal);
}

/// The square root of `part / whole`, as a fixed-point number. The root gives small shares more weight.
fn share_root(part: u64, whole: u64) -> u64 {
    (part * ONE * ONE / whole).isqrt()
}

impl ImpactSignals {
    /// The weighted sum of the signals, reduced by a third for a file that is neither code nor a test. The weights are
    /// fitted on the benchmark's training repositories.
    pub(super) fn score(&self, role: FileRole) -> u32 {
        let history = 20 * self.small_co_change + 12 * self.recent_co_change + 24 * self.reverse_co_change;
        let links =
            self.closeness + 7 * self.usage + 11 * self.dependency + 11 * self.shared_dependencies + 8 * self.test_link;
        let paths = 16 * self.path_overlap + 9 * self.role_prior + ONE * u64::from(self.is_named_alike);
        let sum = history
            + links
            + paths
            + 23 * self.activity
            + 9 * self.recent_activity
            + 100 * ONE * u64::from(self.uses_symbol);
        let is_source = matches!(role, FileRole::Code | FileRole::Test);
        u32::try_from(if is_source { sum } else { sum * 2 / 3 }).unwrap_or(u32::MAX)
    }

    /// How the file resembles a target, or `None` if it does not. This is the reason shown for a file that is neither
    /// reached nor has a commit in common with a target.
    pub(super) fn similarity_reason(&self) -> Option<&'static str> {
        let reasons = [
            (self.is_named_alike, "is named like a target"),
            (self.dependency > 0, "a target may use it"),
            (self.usage > 0, "has a name in common with a target"),
            (self.path_overlap > ONE / 3, "has a path like that of a target"),
            (self.shared_dependencies > 0, "uses the same files as a target"),
            (self.activity + self.recent_activity > ONE / 2, "has changed lately"),
        ];
        reasons.into_iter().find(|(applies, _)| *applies).map(|(_, reason)| reason)
    }
}

/// The signals of every file in the snapshot, by `FileId`.
pub(super) fn gather(
    snapshot: &Snapshot,
    targets: &BTreeSet<FileId>,
    reached: &BTreeMap<FileId, ReachedFile>,
) -> Result<Vec<ImpactSignals>, Error> {
    let mut all = vec![ImpactSignals::default(); snapshot.files().len()];
    add_history(snapshot, targets, &mut all)?;
    for (file, found) in reached {
        all[*file].closeness = ONE / u64::from(found.hops * found.hops);
        // The user of a removed name must change, so it outranks all others.
        all[*file].usage = 20 * ONE * u64::from(found.through.is_none());
    }
    for target in targets.iter().take(COMPARED_TARGETS_MAX) {
        add_links(snapshot, *target, &mut all)?;
        add_path(snapshot, *target, &mut all)?;
    }
    let names = BTreeSet::from_iter(targets.iter().map(|it| topic(&snapshot.files()[*it].path)));
    let has_code = targets.iter().any(|target| snapshot.files()[*target].role != FileRole::Test);
    for (file, signals) in snapshot.files().iter().zip(&mut all) {
        signals.role_prior = if file.role == FileRole::Test { ONE * u64::from(has_code) } else { ONE * 4 / 9 };
        signals.is_named_alike = names.contains(&topic(&file.path));
    }
    Ok(all)
}

/// What a file is about, by its name: `cart` for `cart.h`, `CartTest.java` and `cart/index.ts`.
fn topic(path: &str) -> String {
    let stem = kinds::tested_stem(path);
    words::fold(if FOLDER_STEMS.contains(&stem) { kinds::file_name(kinds::folder(path)) } else { stem })
}

fn add_history(snapshot: &Snapshot, targets: &BTreeSet<FileId>, all: &mut [ImpactSignals]) -> Result<(), Error> {
    // The weight of all commits of each file. It starts above zero, so that a single commit does not give a full share.
    let mut totals = vec![ONE / 2; all.len()];
    // Keyed by target and file. The entry of a target with itself covers all commits of that target.
    let mut shared = BTreeMap::<(FileId, FileId), SharedCommits>::new();
    for (age, change) in snapshot.changes()?.iter().enumerate() {
        let size = change.files.len() as u64;
        let recency = rank::recency(age);
        // A small commit says more about its files.
        let weight = recency * 10 / (size + 8);
        for file in &change.files {
            totals[*file] += weight;
            all[*file].recent_activity += ONE * 4 / (age as u64 + 2).pow(2);
        }
        for target in change.files.iter().filter(|it| targets.contains(it)) {
            let later_target_commits = shared.get(&(*target, *target)).map_or(0, |it| it.count as u64);
            for file in &change.files {
                let commits = shared.entry((*target, *file)).or_default();
                commits.count += 1;
                commits.weight += weight;
                commits.small_weight += recency * 2 / size.max(2);
                commits.recent_weight += ONE * 40 / ((later_target_commits + 2).pow(2) * (size + 8));
            }
        }
    }
    for (&(target, file), commits) in &shared {
        let signals = &mut all[file];
        let of_target = &shared[&(target, target)];
        let share = share_root(commits.weight, totals[target]).max(1);
        if share > signals.co_change {
            signals.co_change = share;
            signals.partner = Some(CoChangePartner { target, commits: commits.count });
        }
        raise(&mut signals.small_co_change, share_root(commits.small_weight, of_target.small_weight + ONE / 2));
        raise(&mut signals.recent_co_change, share_root(commits.recent_weight, of_target.recent_weight + ONE / 2));
        raise(&mut signals.reverse_co_change, share_root(commits.weight, totals[file]));
    }
    for (signals, activity) in all.iter_mut().zip(rank::activity(snapshot)?) {
        signals.activity = activity;
        signals.recent_activity = signals.recent_activity.min(ONE);
    }
    Ok(())
}

fn add_links(snapshot: &Snapshot, target: FileId, all: &mut [ImpactSignals]) -> Result<(), Error> {
    let users = snapshot.dependants(target)?;
    let used = snapshot.dependencies(target)?;
    let [incoming, outgoing] =
        [&users, &used].map(|links| links.iter().fold(24, |sum, link| sum + u64::from(link.weight)));
    let is_test = |file: FileId| snapshot.files()[file].role == FileRole::Test;
    for link in users.iter().chain(&used).filter(|link| is_test(link.file) != is_test(target)) {
        raise(&mut all[link.file].test_link, ONE * u64::from(link.weight) / (u64::from(link.weight) + 48));
    }
    for link in &users {
        raise(&mut all[link.file].usage, share_root(link.weight.into(), incoming));
    }
    let mut shared = BTreeMap::<FileId, u64>::new();
    let mut total = ONE / 10;
    for link in used {
        raise(&mut all[link.file].dependency, share_root(link.weight.into(), outgoing));
        let others = snapshot.dependants(link.file)?;
        let rarity = ONE / others.len().max(1) as u64;
        for other in &others {
            *shared.entry(other.file).or_default() += rarity;
        }
        total += rarity;
    }
    for (file, sum) in shared {
        raise(&mut all[file].shared_dependencies, ONE * sum / total);
    }
    Ok(())
}

fn add_path(snapshot: &Snapshot, target: FileId, all: &mut [ImpactSignals]) -> Result<(), Error> {
    let path = &snapshot.files()[target].path;
    let mut shared = BTreeMap::<FileId, u64>::new();
    let mut total = 1;
    let terms = [kinds::folder(path), kinds::tested_stem(path)].into_iter().flat_map(words::terms);
    for term in BTreeSet::from_iter(terms) {
        let files = snapshot.postings(IndexField::Path, &term)?;
        // A word that only the target's path has would get the highest rarity, but cannot tell the other files apart.
        // So it gets a small fixed weight.
        let rarity = if files.len() > 1 { rank::log2(ONE * all.len() as u64 / files.len() as u64) } else { ONE };
        for (file, _) in &files {
            *shared.entry(*file).or_default() += rarity;
        }
        total += rarity;
    }
    for (file, sum) in shared {
        raise(&mut all[file].path_overlap, ONE * sum / total);
    }
    Ok(())
}
