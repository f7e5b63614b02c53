//! What the state keeps about landings that a person has declined or removed from the queue, or that a stop has undone.
//! [`crate::declined`] has the rules.
//!
//! The latest refused landings are kept in full. Of older ones, a Bloom filter keeps only the git ids of their commits
//! and trees, so their changed lines are lost. The journal compares each new landing with both, and persons decide a
//! landing that matches.

mod lines;

use std::collections::BTreeSet;

use minicbor::{Decode, Encode};
use redlatch_types::records::{
    ChangedLines, DeclineRelation, EarlierDecline, LandPayload, LandingContents, LandingDecline, candidate_digest,
};
use redlatch_types::{Bytes, Digest, IntentDigest, Name};

use crate::planted::Bug;
use lines::LineIndex;

/// How many refused landings the state keeps with their person and intent.
pub const RECENT_MAX: usize = 256;
/// How many changed lines the state keeps of these landings together.
pub const LINES_MAX: usize = 32_768;
/// Size of the filter. With 5,000 landings in it, about one in 100,000 other ids matches.
const FILTER_BYTES: usize = 32 * 1_024;

/// The landings that persons have declined or removed, or that a stop has undone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RefusedWork {
    /// The latest refused landings, the oldest first.
    #[n(0)]
    recent: Vec<RefusedLanding>,
    /// A Bloom filter with the commits and trees of all older refused landings. Empty until the first landing moves
    /// here.
    #[n(1)]
    filter: Bytes,
    /// The repositories of all refused landings.
    #[n(2)]
    pub(crate) repositories: BTreeSet<Name>,
    /// The repositories whose oldest refusals have lost their lines. A repository stays here until persons accept that
    /// loss, by approving a landing in it. Not encoded if empty.
    #[n(3)]
    #[cbor(skip_if = "BTreeSet::is_empty")]
    pub(crate) with_dropped_lines: BTreeSet<Name>,
    /// The same for repositories with a refusal whose lines were never known.
    #[n(4)]
    #[cbor(skip_if = "BTreeSet::is_empty")]
    pub(crate) with_unknown_lines: BTreeSet<Name>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub(crate) struct RefusedLanding {
    #[n(0)]
    pub(crate) repository: Name,
    /// The commit, its tree if the proposal has listed it, and the commit from which it was made.
    #[n(1)]
    pub(crate) objects: Vec<Bytes>,
    #[n(2)]
    pub(crate) decliner: LandingDecline,
    /// Says if a person has removed the landing from the queue, or a stop has undone it. `None` for a decline.
    #[n(3)]
    pub(crate) cause: Option<DeclineRelation>,
    /// The changed lines. `None` if they are unknown, as they are below feature level 11.
    #[n(4)]
    pub(crate) lines: Option<ChangedLines>,
    /// The files with a tiny change that persons have since approved in other work. They match only under their own path.
    #[n(5)]
    #[cbor(skip_if = "BTreeSet::is_empty")]
    pub(crate) common_files: BTreeSet<u32>,
}

impl RefusedLanding {
    /// Returns how a new landing matches this refused one, or `None` if it does not match. If this landing was removed
    /// or undone, the result names that cause in place of the kind of match.
    fn relation_to(
        &self,
        commit: &Bytes,
        contents: Option<&LandingContents>,
        lines: Option<&LineIndex>,
    ) -> Option<DeclineRelation> {
        let ancestors = contents.and_then(LandingContents::ancestors).unwrap_or_default();
        let relation = if self.objects.contains(commit) {
            DeclineRelation::Commit
        } else if contents.is_some_and(|it| self.objects.contains(&it.tree)) {
            DeclineRelation::Tree
        } else if self.objects.iter().any(|it| ancestors.contains(it)) {
            DeclineRelation::Ancestor
        } else if lines?.repeats(self.lines.as_ref()?, &self.common_files) && !Bug::RefusedLinesLand.planted() {
            DeclineRelation::Lines
        } else {
            return None;
        };
        Some(self.cause.unwrap_or(relation))
    }
}

struct FilterBit {
    byte_index: usize,
    mask: u8,
}

/// The ten bits of the Bloom filter that represent a commit or tree.
fn filter_bits(repository: &Name, object: &Bytes) -> [FilterBit; 10] {
    let Digest(hash) = candidate_digest(repository, object);
    std::array::from_fn(|n| {
        let index = u16::from_be_bytes([hash[3 * n], hash[3 * n + 1]]);
        FilterBit { byte_index: usize::from(index) % FILTER_BYTES, mask: 1 << (hash[3 * n + 2] % 8) }
    })
}

impl RefusedWork {
    pub(crate) fn is_empty(&self) -> bool {
        self.repositories.is_empty()
    }

    /// The candidate digests of the latest refused commits in a repository. Its git gate keeps these commits.
    pub fn candidates<'a>(&'a self, repository: &'a Name) -> impl Iterator<Item = Digest> + 'a {
        let in_repository = self.recent.iter().filter(move |it| it.repository == *repository);
        in_repository.filter_map(move |refused| Some(candidate_digest(repository, refused.objects.first()?)))
    }

    /// Remembers a refused landing. If the memory is then too full, moves the oldest landings into the filter.
    pub(crate) fn insert(&mut self, landing: RefusedLanding) {
        self.repositories.insert(landing.repository.clone());
        self.recent.retain(|older| older.repository != landing.repository || older.objects != landing.objects);
        self.recent.push(landing);
        if !self.is_fuller_than(RECENT_MAX, LINES_MAX) {
            return;
        }
        // Persons must accept each loss of lines. So once lines must be dropped, free a quarter of the memory in one
        // step. Then persons are rarely asked.
        let has_lost_lines = self.move_oldest_to_filter() || self.is_fuller_than(RECENT_MAX, LINES_MAX);
        while has_lost_lines && self.is_fuller_than(RECENT_MAX * 3 / 4, LINES_MAX * 3 / 4) {
            self.move_oldest_to_filter();
        }
    }

    /// Records that persons have approved these lines, although they were warned of the refusal by `decliner`.
    pub(crate) fn approved_despite(&mut self, decliner: &LandingDecline, approved: &ChangedLines) {
        let approved = LineIndex::of(approved);
        for refused in self.recent.iter_mut().filter(|it| it.decliner == *decliner) {
            let files = refused.lines.iter().flat_map(|it| &it.files);
            refused.common_files.extend(files.filter(|it| approved.contains_tiny_change(it)).map(|it| it.path));
        }
    }

    fn is_fuller_than(&self, landings: usize, lines: usize) -> bool {
        let kept = self.recent.iter().flat_map(|it| &it.lines).map(ChangedLines::count);
        self.recent.len() > landings || kept.sum::<usize>() > lines
    }

    /// Moves the ids of the oldest landing into the filter. Returns whether its lines are lost.
    fn move_oldest_to_filter(&mut self) -> bool {
        let oldest = self.recent.remove(0);
        self.filter.0.resize(FILTER_BYTES, 0);
        for bit in oldest.objects.iter().flat_map(|object| filter_bits(&oldest.repository, object)) {
            self.filter.0[bit.byte_index] |= bit.mask;
        }
        if oldest.lines.is_some() {
            self.with_dropped_lines.insert(oldest.repository);
        }
        oldest.lines.is_some()
    }

    /// Returns a match with the given `relation` if one of these objects belongs to refused work. The match names who
    /// refused it last, unless only the filter remembers the object.
    fn find(&self, repository: &Name, objects: &[Bytes], relation: DeclineRelation) -> Option<EarlierDecline> {
        let recent = self.recent.iter().rfind(|refused| {
            refused.repository == *repository && refused.objects.iter().any(|id| objects.contains(id))
        });
        let is_set = |bit: FilterBit| self.filter.0.get(bit.byte_index).is_some_and(|byte| byte & bit.mask != 0);
        let is_in_filter = |object| filter_bits(repository, object).into_iter().all(is_set);
        (recent.is_some() || objects.iter().any(is_in_filter))
            .then(|| EarlierDecline { relation, decliner: recent.map(|it| it.decliner.clone()) })
    }

    /// Compares a landing with refused work by ids only: first its commit, then its tree, then its ancestors. Returns
    /// the first match. In a repository with refused work, a landing that does not list its ancestors might contain
    /// that work, so it matches with the relation `Unknown`.
    pub(crate) fn match_by_ids(
        &self,
        land: &LandPayload,
        contents: Option<&LandingContents>,
    ) -> Option<EarlierDecline> {
        let repository = self.repositories.get(&land.resource.repository)?;
        let find = |object, relation| self.find(repository, std::slice::from_ref(object), relation);
        let find_in_ancestors = || match contents.and_then(LandingContents::ancestors) {
            Some(ancestors) => self.find(repository, ancestors, DeclineRelation::Ancestor),
            None => {
                let latest = self.recent.iter().rfind(|it| it.repository == *repository);
                Some(EarlierDecline {
                    relation: DeclineRelation::Unknown,
                    decliner: latest.map(|it| it.decliner.clone()),
                })
            }
        };
        find(&land.new, DeclineRelation::Commit)
            .or_else(|| find(&contents?.tree, DeclineRelation::Tree))
            .or_else(find_in_ancestors)
            .filter(|_| !Bug::DeclinedWorkLands.planted())
    }

    /// Returns the refused intents that a landing with these changed `lines` reverts. A landing reverts an intent if
    /// the inverse of the landing's change repeats that intent's change.
    pub(crate) fn reverted_by(&self, mut lines: ChangedLines) -> Vec<IntentDigest> {
        lines.files.iter_mut().for_each(|file| std::mem::swap(&mut file.added, &mut file.removed));
        let inverse = LineIndex::of(&lines);
        let matching = self
            .recent
            .iter()
            .filter(|landing| landing.lines.as_ref().is_some_and(|refused| inverse.repeats(refused, &BTreeSet::new())));
        matching.map(|it| it.decliner.intent_digest).collect()
    }

    /// Like [`Self::match_by_ids`], by the rules of feature level 11: changed lines are compared too, and the result is
    /// the latest refusal that matches. A landing also matches if it cannot be compared, because it does not list its
    /// commits or lines, or because the memory has dropped lines.
    pub(crate) fn match_by_ids_and_lines(
        &self,
        land: &LandPayload,
        contents: Option<&LandingContents>,
    ) -> Option<EarlierDecline> {
        let repository = self.repositories.get(&land.resource.repository)?;
        let mut refusals = self.recent.iter().rev().filter(|it| it.repository == *repository);
        let lines = contents.and_then(LandingContents::lines).map(LineIndex::of);
        let latest = refusals.find_map(|refused| {
            let relation = refused.relation_to(&land.new, contents, lines.as_ref())?;
            Some(EarlierDecline { relation, decliner: Some(refused.decliner.clone()) })
        });
        let without_decliner = |relation| Some(EarlierDecline { relation, decliner: None });
        // A new ref has no old commit, so it has no changed lines.
        let moves_ref = !land.old.0.is_empty();
        match latest.filter(|_| !Bug::DeclinedWorkLands.planted()).or_else(|| self.match_by_ids(land, contents)) {
            Some(found) if found.relation == DeclineRelation::Unknown => without_decliner(DeclineRelation::Unlisted),
            Some(found) => Some(found),
            None if self.with_dropped_lines.contains(repository) => without_decliner(DeclineRelation::Forgotten),
            None if moves_ref && lines.is_none() => without_decliner(DeclineRelation::Unlisted),
            None if moves_ref && self.with_unknown_lines.contains(repository) => {
                without_decliner(DeclineRelation::Unread)
            }
            None => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::Canonical;

    use super::*;

    #[test]
    fn the_state_stays_bounded_and_forgets_no_decline() {
        let repository: Name = "repo".parse().expect("a name");
        let object = |n: usize| Bytes(Digest::of(&n.to_be_bytes()).0[..20].to_vec());
        let mut declined = RefusedWork::default();
        for n in 0..2_000 {
            declined.insert(RefusedLanding {
                common_files: BTreeSet::new(),
                repository: repository.clone(),
                objects: vec![object(2 * n), object(2 * n + 1)],
                decliner: LandingDecline {
                    person: "alice".parse().expect("a name"),
                    intent_digest: IntentDigest(Digest::ZERO),
                },
                cause: None,
                lines: None,
            });
        }
        assert!(declined.to_canonical().len() < 2 * FILTER_BYTES);
        let find = |n| declined.find(&repository, &[object(n)], DeclineRelation::Commit);
        assert!((0..4_000).all(|n| find(n).is_some()));
        assert!((4_000..6_000).all(|n| find(n).is_none()));
        let is_named = |n| find(n).is_some_and(|it| it.decliner.is_some());
        assert!(!is_named(0) && is_named(3_999));
    }
}
