//! The refs of a repository: which are protected, and what its gate has seen of them.

use minicbor::{Decode, Encode};

use super::action::{GitRef, LandPayload};
use super::base::Text;
use super::governance::Constitution;
use crate::bytes::{Bytes, Digest};
use crate::codec::Canonical;
use crate::ids::Name;

/// The prefix of the helper branches with which a relay makes delayed pushes fail. They are always protected, and no
/// landing moves them.
pub const FENCES: &str = "refs/heads/redlatch-fence/";
/// The prefix of tags. A landing can create a tag, but never moves one.
pub const TAGS: &str = "refs/tags/";

/// What persons have decided about the refs of one repository. It is a part of the constitution.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RefProtection {
    /// The repository.
    #[n(0)]
    pub repository: Name,
    /// Prefixes of the full names of the protected branches and tags. If the list is empty, all refs are protected.
    #[n(1)]
    pub ref_prefixes: Vec<Text>,
    /// Whether a landing may contain submodule entries.
    #[n(2)]
    pub allows_submodules: bool,
}

impl RefProtection {
    /// Whether any tag is protected.
    pub fn has_tags(&self) -> bool {
        self.ref_prefixes.is_empty() || self.ref_prefixes.iter().any(|prefix| prefix.as_str().starts_with(super::TAGS))
    }

    /// Whether the list is within its limit, and every prefix begins with `refs/heads/` or `refs/tags/`.
    pub fn is_valid(&self) -> bool {
        let is_prefix = |prefix: &Text| ["refs/heads/", TAGS].iter().any(|kind| prefix.as_str().starts_with(kind));
        self.ref_prefixes.len() <= crate::limits::CHECK_LISTED_MAX && self.ref_prefixes.iter().all(is_prefix)
    }

    /// Whether the ref is protected, so that only a decision moves it. Letter case is ignored, because some file
    /// systems ignore it.
    ///
    /// Besides the refs with a listed prefix, this protects every ref that could hide or block one of them. Reserved
    /// names are always protected, and so are all refs that are not branches, tags or notes.
    pub fn covers(&self, reference: &str) -> bool {
        let reference = reference.to_lowercase();
        let begins = |prefix: &str| reference.starts_with(&prefix.to_lowercase());
        // Git reads a name such as `main` or `origin/main` as a tag before it reads it as a branch. So a tag with such
        // a name would hide the protected branch.
        let hides = |prefix: &str| {
            let short = prefix.trim_start_matches("refs/heads/");
            let is_hidden_by = |namespace: &&str| begins(&format!("{TAGS}{namespace}{short}"));
            !short.is_empty() && ["", "heads/", "origin/", "remotes/origin/"].iter().any(is_hidden_by)
        };
        // While a branch `release` exists, git cannot create `release/1`. So that branch would block the prefix
        // `release/`.
        let blocks = |prefix: &str| prefix.to_lowercase().starts_with(&format!("{reference}/"));
        let is_known_kind = ["refs/heads/", TAGS, "refs/notes/"].into_iter().any(begins);
        let is_reserved = [FENCES.trim_end_matches('/'), "refs/heads/refs/", "refs/tags/refs/"].into_iter().any(begins);
        self.ref_prefixes.is_empty()
            || !is_known_kind
            || is_reserved
            || self
                .ref_prefixes
                .iter()
                .any(|prefix| begins(prefix.as_str()) || hides(prefix.as_str()) || blocks(prefix.as_str()))
    }
}

impl Constitution {
    /// Whether the ref is protected, so that only a decision moves it.
    pub fn protects(&self, reference: &GitRef) -> bool {
        self.protection_of(&reference.repository).covers(reference.reference.as_str())
    }

    /// The protection of a repository. Unless persons have decided otherwise, it covers all refs.
    pub fn protection_of(&self, repository: &Name) -> RefProtection {
        let decided = self.protections.iter().find(|it| it.repository == *repository);
        decided.cloned().unwrap_or(RefProtection {
            repository: repository.clone(),
            ref_prefixes: Vec::new(),
            allows_submodules: false,
        })
    }
}

impl GitRef {
    /// Whether the ref is a tag.
    pub fn is_tag(&self) -> bool {
        self.reference.as_str().starts_with(TAGS)
    }
}

/// The pull request on a forge that a landing is for.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct PullRequestLink {
    /// Its number.
    #[n(0)]
    pub number: u64,
    /// Full object id of its last commit. The candidate is this commit, or contains it.
    #[n(1)]
    pub head: Bytes,
}

/// What a gate has seen of its repository. The gate signs a new report whenever that changes.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct GateReport {
    /// The repository.
    #[n(0)]
    pub repository: Name,
    /// Digest of the report that this one replaces. Zero for the first one.
    #[n(1)]
    pub previous_digest: Digest,
    /// Whether the gate pushes to a forge by itself.
    #[n(2)]
    pub is_relay: bool,
    /// The refs that have moved without the gate, each from its head in the journal to the one in the repository.
    #[n(3)]
    pub moved: Vec<LandPayload>,
    /// A weakness that lets others than the gate move a protected ref. Empty if the gate knows of none.
    #[n(4)]
    pub weakness: Text,
    /// The parts of the repository's protection that the gate cannot read, and so cannot check.
    #[n(5)]
    pub unknown: Text,
}

impl GateReport {
    /// Returns the report that is assumed before a gate has sent its first one: the gate uses hooks and is no relay, no
    /// ref has moved, and no weakness is known.
    pub fn first(repository: Name) -> GateReport {
        GateReport {
            repository,
            previous_digest: Digest::ZERO,
            is_relay: false,
            moved: Vec::new(),
            weakness: Text::default(),
            unknown: Text::default(),
        }
    }

    /// The digest that the next report names.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ordinary_refs_outside_the_prefixes_are_free() {
        let mut protection = RefProtection {
            repository: "demo".parse().expect("a name"),
            ref_prefixes: ["refs/heads/main", "refs/heads/release/"].map(Text::lossy).into(),
            allows_submodules: false,
        };
        let protected = [
            "heads/main",
            "heads/MAIN",
            "heads/main/x",
            "heads/redlatch-fence",
            "heads/redlatch-fence/1",
            "tags/main",
            "tags/origin/main",
            "heads/refs/heads/main",
            "heads/release",
            "tags/heads/main",
            "tags/refs/heads/main",
            "replace/1",
            "redlatch/x",
            "main",
        ];
        for name in protected {
            assert!(protection.covers(&format!("refs/{name}")), "{name}");
        }
        for name in ["refs/heads/topic", "refs/heads/a/main", "refs/tags/v1", "refs/notes/commits"] {
            assert!(!protection.covers(name), "{name}");
        }
        protection.ref_prefixes.clear();
        assert!(protection.covers("refs/heads/topic") && protection.covers("refs/tags/v1"));
    }
}
