//! The commits, trees and changed lines that a landing adds to a branch. The journal compares them with work that a
//! person has declined or removed from the queue, or that a stop has rolled back. If they match, persons decide.

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::words;
use super::owned_paths::PathRules;
use crate::bytes::Bytes;
use crate::ids::{IntentDigest, SubjectId};
use crate::limits::{CHANGED_FILES_MAX, CHANGED_LINES_MAX};

/// The git objects that a landing adds to its branch. The journal cannot read git, so the proposer lists them. The gate
/// compares the list with the repository before it moves a ref without persons.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct LandingContents {
    /// The tree of the candidate.
    #[n(0)]
    pub tree: Bytes,
    /// What else the landing brings. `None` if the proposer cannot list all new ancestors.
    #[n(1)]
    pub listing: Option<ContentsListing>,
    /// The commit that the proposer has rebased to make the candidate. If the landing is declined, that commit counts
    /// as declined too.
    #[n(2)]
    pub rebased_from: Option<Bytes>,
}

/// The history and the changes that a landing brings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct ContentsListing {
    /// The candidate's ancestors that are new to the branch: each commit and then its tree, the newest commit first.
    pub ancestors: Vec<Bytes>,
    /// The owner rules that the landing touches. [`PathRules::listed_in`] reads them.
    pub touched_rules: Option<Bytes>,
    /// The changed lines, or their bytes if they are malformed or too many.
    pub lines: Option<Result<ChangedLines, Bytes>>,
}

impl LandingContents {
    /// The most ancestors that a proposal lists. Each ancestor takes two ids: its commit and its tree.
    pub const ANCESTORS_MAX: usize = 256;

    /// Contents that list only these ancestors, or nothing if the ancestors are unknown.
    pub fn new(tree: Bytes, ancestors: Option<Vec<Bytes>>) -> LandingContents {
        let listing = ancestors.map(|ancestors| ContentsListing { ancestors, ..ContentsListing::default() });
        LandingContents { tree, listing, rebased_from: None }
    }

    /// Whether these stated contents have the same tree as `actual`, and list all its ancestors. Returns `false` if
    /// either side lacks the list of ancestors.
    pub fn covers(&self, actual: &LandingContents) -> bool {
        let lists = self.ancestors().zip(actual.ancestors());
        self.tree == actual.tree && lists.is_some_and(|(stated, actual)| actual.iter().all(|it| stated.contains(it)))
    }

    /// The listed ancestors.
    pub fn ancestors(&self) -> Option<&[Bytes]> {
        Some(&self.listing.as_ref()?.ancestors)
    }

    /// The listed owner rules.
    pub fn touched_rules(&self) -> Option<&Bytes> {
        self.listing.as_ref()?.touched_rules.as_ref()
    }

    /// The listed lines.
    pub fn lines(&self) -> Option<&ChangedLines> {
        self.listing.as_ref()?.lines.as_ref()?.as_ref().ok()
    }

    /// Lists the owner rules that the `changed` paths touch. Does nothing if the ancestors are unknown.
    #[must_use]
    pub fn with_touched_rules(mut self, rules: &PathRules, changed: &[String]) -> LandingContents {
        if let Some(listing) = &mut self.listing {
            listing.touched_rules = Some(Bytes(rules.list(changed)));
        }
        self
    }

    /// Lists the changed lines. Does nothing if the ancestors are unknown.
    #[must_use]
    pub fn with_lines(mut self, lines: Option<&ChangedLines>) -> LandingContents {
        if let Some(listing) = &mut self.listing {
            listing.lines = lines.cloned().map(Ok);
        }
        self
    }
}

/// Fingerprints of the lines that a landing adds and removes. Unlike ids, they survive a rebase and a cherry-pick.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ChangedLines {
    /// The changed files, in git's order.
    #[n(0)]
    pub files: Vec<FileLines>,
}

/// The changed lines of one file. A fingerprint is the first four bytes of a SHA-256 digest.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct FileLines {
    /// Fingerprint of the path.
    #[n(0)]
    pub path: u32,
    /// Fingerprints of the lines that the new version has more often than the old one, ascending.
    #[n(1)]
    pub added: Vec<u32>,
    /// Fingerprints of the lines that the old version has more often than the new one, ascending.
    #[n(2)]
    pub removed: Vec<u32>,
}

impl ChangedLines {
    /// The number of added and removed lines.
    pub fn count(&self) -> usize {
        self.files.iter().map(|file| file.added.len() + file.removed.len()).sum()
    }

    /// Whether a landing may list this many files and lines.
    pub fn is_within_limits(&self) -> bool {
        self.files.len() <= CHANGED_FILES_MAX && self.count() <= CHANGED_LINES_MAX
    }
}

words! {
    /// How a landing relates to refused work.
    DeclineRelation {
        /// It has the same commit.
        1 Commit "commit",
        /// It has another commit with the same tree.
        2 Tree "tree",
        /// It contains an ancestor with the same commit or tree.
        3 Ancestor "ancestor",
        /// It is for the same step of a mission.
        4 Step "step",
        /// It does not list all its commits, so the journal cannot compare.
        5 Unknown "unknown",
        /// It changes mostly the same lines in a file.
        6 Lines "lines",
        /// It contains work that a person has taken out of the queue.
        7 Removed "removed",
        /// It contains work that a stop has undone.
        8 Undone "undone",
        /// It does not list all its commits and lines, so the journal cannot compare.
        9 Unlisted "unlisted",
        /// The journal's memory is full, and has dropped the lines of older refusals.
        10 Forgotten "forgotten",
        /// Its branch still has a landing that a stop has ordered to be undone.
        11 NotUndone "not_undone",
        /// The lines of some refused work are unknown, so the journal cannot compare. From level 12 on.
        12 Unread "unread",
    }
}

/// A person's decline of a landing.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct LandingDecline {
    /// The person. For undone work it is `sentinel`.
    #[n(0)]
    pub person: SubjectId,
    /// The declined or undone intent, or the id of the removed request.
    #[n(1)]
    pub intent_digest: IntentDigest,
}

/// Why an earlier decline sends a landing to persons.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct EarlierDecline {
    /// How the landing relates to the refused work.
    #[n(0)]
    pub relation: DeclineRelation,
    /// The decline. `None` if it is so old that the state keeps only a fingerprint of it.
    #[n(1)]
    pub decliner: Option<LandingDecline>,
}

const UNLISTED: &str = "this repository has refused work, and this landing cannot be compared with it: the landing is \
                        too large, or does not list its commits and lines";
const FORGOTTEN: &str = "the memory of refused work is full. If you approve, the oldest refusals in this repository are \
                         recognised only by their commits, and no longer by their lines";
const UNREAD: &str = "this landing may be a copy of refused work whose lines are unknown. If you approve, that work is \
                      recognised only by its commits";
const NOT_UNDONE: &str = "but the branch still has that work. This landing closes the order: approve it only if it \
                          reverts that work, or if you want to keep that work";

impl EarlierDecline {
    /// If a stop has ordered the rollback of an intent and the branch still has that work, returns that intent. Once
    /// this landing takes effect, it closes the rollback order.
    pub fn closed_rollback(&self) -> Option<IntentDigest> {
        let decliner = self.decliner.as_ref().filter(|_| self.relation == DeclineRelation::NotUndone);
        decliner.map(|it| it.intent_digest)
    }
}

/// Persons sign this sentence as a part of an intent's text, so it must never change.
impl fmt::Display for EarlierDecline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match (self.relation, &self.decliner) {
            (DeclineRelation::Commit, _) => "this commit",
            (DeclineRelation::Tree, _) => "a commit with the same files",
            (DeclineRelation::Ancestor, _) => "work that an earlier commit of this landing contains",
            (DeclineRelation::Step, _) => "an earlier attempt at this step",
            (DeclineRelation::Unknown, _) => "a landing in this repository",
            (DeclineRelation::Lines, _) => "a change with mostly the same lines",
            (DeclineRelation::Removed, Some(LandingDecline { person, intent_digest: id })) => {
                return write!(f, "{person} has taken work of this landing out of the queue (request {id})");
            }
            (DeclineRelation::Undone, Some(decline)) => {
                return write!(f, "a stop has undone work of this landing (intent {})", decline.intent_digest);
            }
            (DeclineRelation::NotUndone, Some(decline)) => {
                return write!(f, "a stop has ordered the rollback of intent {}, {NOT_UNDONE}", decline.intent_digest);
            }
            (DeclineRelation::Removed | DeclineRelation::Undone | DeclineRelation::NotUndone, None) => {
                "work of this landing"
            }
            (DeclineRelation::Unlisted, _) => return f.write_str(UNLISTED),
            (DeclineRelation::Forgotten, _) => return f.write_str(FORGOTTEN),
            (DeclineRelation::Unread, _) => return f.write_str(UNREAD),
        };
        match &self.decliner {
            Some(decline) => write!(f, "{} has declined {what} (intent {})", decline.person, decline.intent_digest)?,
            None => write!(f, "a person has probably declined {what} long ago")?,
        }
        if self.relation == DeclineRelation::Unknown {
            f.write_str(", and this proposal does not list all its commits")?;
        }
        Ok(())
    }
}
