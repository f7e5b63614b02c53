//! Blocks: named parts of a repository, with the checks that a landing needs if it touches them.
//!
//! A block has two versions: one of its paths (`boundary_version`), and one of its checks (`contract_version`).
//!
//! ```text
//!   persons ──RepositoryBlock──▶ constitution ──▶ runner ──BlockScope──▶ journal ──BlockReceipt──▶ intent, marker
//! ```

use minicbor::{Decode, Encode};

use super::action::{ActionPayload, GitRef};
use super::base::{RiskClass, Text};
use super::check::{CheckRule, path_matcher};
use super::client::ActionProposal;
use super::governance::Constitution;
use crate::bytes::Digest;
use crate::codec::Canonical;
use crate::ids::Name;
use crate::limits::{BLOCKS_BYTES_MAX, CHECK_LISTED_MAX};
use crate::pattern::Pattern;

/// The boundary version and the contract version of a resource that never had a block.
pub const FIRST_VERSIONS: (u64, u64) = (1, 1);

/// A named part of a repository. An archived block has no paths and no checks, and keeps its versions.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RepositoryBlock {
    /// Name of the block, unique in the repository.
    #[n(0)]
    pub name: Name,
    /// The repository, and the branch for which the journal keeps the block's latest receipts. The block's checks can
    /// apply to other refs too, because each check lists its own refs.
    #[n(1)]
    pub branch: GitRef,
    /// Patterns of its files and folders.
    #[n(2)]
    pub paths: Vec<Text>,
    /// The checks that the block adds.
    #[n(3)]
    pub checks: Vec<CheckRule>,
    /// Begins at 1, and rises with each change of `branch` or `paths`.
    #[n(4)]
    pub boundary_version: u64,
    /// Begins at 1, and rises with each change of `checks`.
    #[n(5)]
    pub contract_version: u64,
    /// If `high`, a case that touches the block counts as a high-risk case for the evidence rule. It changes neither
    /// the risk of a landing nor who decides it.
    #[n(6)]
    pub risk: Option<RiskClass>,
}

/// Changes one block of the constitution. Persons decide it in every mode.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum BlockPayload {
    /// Add a block, or replace the block of this name. It must have the next versions.
    #[n(1)]
    Ratify(#[n(0)] RepositoryBlock),
    /// Archive a block.
    #[n(2)]
    Archive {
        /// Its repository.
        #[n(0)]
        repository: Name,
        /// Its name.
        #[n(1)]
        name: Name,
    },
}

/// What a runner signs about one block in a candidate. Verifiers compute it again.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct BlockScope {
    /// Name of the block.
    #[n(0)]
    pub name: Name,
    /// Version of its paths.
    #[n(1)]
    pub boundary_version: u64,
    /// Version of its checks.
    #[n(2)]
    pub contract_version: u64,
    /// Digest of path, mode and object id of the block's files. [`Digest::ZERO`] if no runner has seen the candidate.
    #[n(3)]
    pub resolution_hash: Digest,
    /// Whether a file of the block, or a defining path of one of its checks, differs from the base.
    #[n(4)]
    pub is_touched: bool,
}

/// What a landing has shown about one block. Only the journal composes it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct BlockReceipt {
    /// The block in the candidate.
    #[n(0)]
    pub scope: BlockScope,
    /// Each passed check of the block, with the digest of its gate receipt. A waived check is missing.
    #[n(1)]
    pub checks: Vec<(Name, Digest)>,
}

/// Why a change of a block is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadBlock {
    /// `paths` is empty or too long, or has an invalid pattern.
    #[error("it needs 1 to {CHECK_LISTED_MAX} paths, each relative and without empty, `.` or `..` parts")]
    Paths,
    /// `checks` is empty, or one of the checks does not cover the block's branch.
    #[error("it needs at least one check, and each check must cover its branch")]
    Checks,
    /// The versions are not the next ones.
    #[error("its versions do not follow those in force")]
    Versions,
    /// The block is in force already.
    #[error("it is ratified already, with the same paths and checks")]
    Unchanged,
    /// There is nothing to archive.
    #[error("the repository has no such block")]
    Unknown,
    /// All blocks together would be too large to fit into an amendment of the constitution.
    #[error("all blocks together can have {BLOCKS_BYTES_MAX} bytes")]
    Size,
}

impl RepositoryBlock {
    /// Whether persons have archived the block.
    pub fn is_archived(&self) -> bool {
        self.paths.is_empty()
    }

    /// The checks that the block adds to a landing on this ref.
    pub fn checks_of<'a>(&'a self, branch: &'a GitRef) -> impl Iterator<Item = &'a CheckRule> {
        self.checks.iter().filter(|it| it.covers(branch))
    }

    /// Returns a function that tells whether a file belongs to the block.
    pub fn matcher(&self) -> impl Fn(&str) -> bool + use<> {
        path_matcher(&self.paths)
    }

    /// Whether `scope` is about this block, and names the block's present versions.
    pub fn has_scope(&self, scope: &BlockScope) -> bool {
        self.name == scope.name
            && self.boundary_version == scope.boundary_version
            && self.contract_version == scope.contract_version
    }

    /// Computes the block's scope in a candidate commit. `changed` lists the paths that differ from the base, and
    /// `listing` is the output of `git ls-tree -r -z` for the candidate.
    pub fn resolve(&self, changed: &[String], listing: &str) -> BlockScope {
        let is_member = self.matcher();
        let changed = || changed.iter().map(String::as_str);
        let entries = listing.split_inclusive('\0');
        let members: String = entries
            .filter(|entry| entry.split_once('\t').is_some_and(|(_, path)| is_member(path.trim_end_matches('\0'))))
            .collect();
        BlockScope {
            resolution_hash: Digest::of_parts(&[b"redlatch/v1/block-resolution\0", members.as_bytes()]),
            is_touched: changed().any(is_member)
                || self.checks.iter().any(|check| check.first_defining(changed()).is_some()),
            // This supplies the block's name and versions.
            ..self.scope_in(&[])
        }
    }

    /// Picks this block's scope from the scopes that runners have `signed`, and prefers a scope that says "touched". If
    /// no runner has signed a scope for the block's present versions, the block counts as touched.
    pub fn scope_in(&self, signed: &[BlockScope]) -> BlockScope {
        let of_this_block = signed.iter().filter(|it| self.has_scope(it));
        of_this_block.max_by_key(|it| it.is_touched).cloned().unwrap_or_else(|| BlockScope {
            name: self.name.clone(),
            boundary_version: self.boundary_version,
            contract_version: self.contract_version,
            resolution_hash: Digest::ZERO,
            is_touched: true,
        })
    }

    fn is_named(&self, repository: &Name, name: &Name) -> bool {
        self.branch.repository == *repository && self.name == *name
    }
}

impl Constitution {
    /// The block of this name. It may be archived.
    pub fn block(&self, repository: &Name, name: &Name) -> Option<&RepositoryBlock> {
        self.blocks.iter().find(|it| it.is_named(repository, name))
    }

    /// The blocks that can add a check to a landing on this ref.
    pub fn blocks_of<'a>(&'a self, branch: &'a GitRef) -> impl Iterator<Item = &'a RepositoryBlock> {
        self.blocks.iter().filter(|block| block.checks.iter().any(|check| check.covers(branch)))
    }

    /// The blocks whose checks a landing needs. `signed` has the scopes that runners have signed in the receipts of the
    /// checks that every landing needs.
    pub fn touched_blocks<'a>(&'a self, branch: &'a GitRef, signed: &[BlockScope]) -> Vec<&'a RepositoryBlock> {
        self.blocks_of(branch).filter(|it| it.scope_in(signed).is_touched).collect()
    }

    /// The blocks of a repository that are not archived. Each receipt of a named check has a scope for each of them.
    pub fn ratified_blocks<'a>(&'a self, repository: &'a Name) -> impl Iterator<Item = &'a RepositoryBlock> {
        self.blocks.iter().filter(|block| block.branch.repository == *repository && !block.is_archived())
    }

    /// All named checks, including those of blocks.
    pub fn all_checks(&self) -> impl Iterator<Item = &CheckRule> {
        self.checks.iter().chain(self.blocks.iter().flat_map(|it| &it.checks))
    }

    /// The checks that a landing on this ref needs if it touches every block.
    pub fn possible_checks_of<'a>(&'a self, branch: &'a GitRef) -> impl Iterator<Item = &'a CheckRule> {
        self.all_checks().filter(|it| it.covers(branch))
    }

    /// Returns the boundary version and the contract version of a whole repository. Each is 1 plus the sum over the
    /// repository's blocks, so a change of any block raises it. That is needed because a new boundary can include files
    /// of any candidate.
    pub fn block_versions(&self, repository: &Name) -> (u64, u64) {
        let blocks = self.blocks.iter().filter(|block| block.branch.repository == *repository);
        blocks.fold(FIRST_VERSIONS, |(boundary, contract), block| {
            (boundary.saturating_add(block.boundary_version), contract.saturating_add(block.contract_version))
        })
    }

    /// The boundary version and the contract version that a proposal of this action must expect.
    pub fn versions_for(&self, payload: &ActionPayload) -> (u64, u64) {
        payload.land().map_or(FIRST_VERSIONS, |land| self.block_versions(&land.resource.repository))
    }

    /// Returns `block` with the versions that its ratification must state. A version rises by one if its part differs
    /// from the block in force. A new block gets 1 for both.
    pub fn with_next_versions(&self, block: RepositoryBlock) -> RepositoryBlock {
        let old = self.block(&block.branch.repository, &block.name);
        let next = |version: u64, has_changed: bool| version.saturating_add(has_changed.into());
        RepositoryBlock {
            boundary_version: old
                .map_or(1, |old| next(old.boundary_version, old.paths != block.paths || old.branch != block.branch)),
            contract_version: old.map_or(1, |old| next(old.contract_version, old.checks != block.checks)),
            ..block
        }
    }

    /// The next constitution, with one block changed. The caller must validate the block's checks.
    pub fn after_block_change(&self, change: &BlockPayload) -> Result<Constitution, BadBlock> {
        let block = match change {
            BlockPayload::Ratify(block) => self.check_ratification(block).map(|()| block.clone())?,
            BlockPayload::Archive { repository, name } => {
                let old = self.block(repository, name).filter(|it| !it.is_archived()).ok_or(BadBlock::Unknown)?;
                self.with_next_versions(RepositoryBlock { paths: Vec::new(), checks: Vec::new(), ..old.clone() })
            }
        };
        let mut next = self.successor();
        next.blocks.retain(|other| !other.is_named(&block.branch.repository, &block.name));
        next.blocks.push(block);
        next.blocks.sort_by_key(|block| (block.branch.repository.clone(), block.name.clone()));
        (next.blocks.to_canonical().len() <= BLOCKS_BYTES_MAX).then_some(next).ok_or(BadBlock::Size)
    }

    fn check_ratification(&self, block: &RepositoryBlock) -> Result<(), BadBlock> {
        let are_patterns = block.paths.iter().all(|it| Pattern::new(it.as_str()).is_ok());
        if !are_patterns || !(1..=CHECK_LISTED_MAX).contains(&block.paths.len()) {
            Err(BadBlock::Paths)
        } else if block.checks.is_empty() || !block.checks.iter().all(|it| it.covers(&block.branch)) {
            Err(BadBlock::Checks)
        } else if self.with_next_versions(block.clone()) != *block {
            Err(BadBlock::Versions)
        } else if self.blocks.contains(block) {
            Err(BadBlock::Unchanged)
        } else {
            Ok(())
        }
    }
}

impl ActionProposal {
    /// Returns the block id that the causal envelope of a landing states: a digest of the repository's name and both
    /// expected versions. Returns `None` for other actions, and if the proposal expects a repository that never had a
    /// block.
    pub fn block_id(&self) -> Option<Digest> {
        let versions = (self.expected_boundary_version, self.expected_contract_version);
        let land = self.payload.land().filter(|_| versions != FIRST_VERSIONS)?;
        let named = (land.resource.repository.clone(), versions).to_canonical();
        Some(Digest::of_parts(&[b"redlatch/v1/blocks\0", &named]))
    }
}
