//! The input of evaluators: one frozen intent, and what this verifier knows about it.

use std::collections::BTreeSet;
use std::sync::Arc;

use redlatch_ballot::FrozenIntent;
use redlatch_types::records::{AutonomyGrant, CheckRule, Intent, PathRules, RefProtection, RepositoryBlock, Text};
use redlatch_types::{Digest, Name, PublicKey};

/// One intent to judge. Each field is either proven by the journal or is this verifier's own data. No field trusts a
/// single node.
#[derive(Clone, Debug)]
pub struct EvaluatorInput {
    /// The intent, as it is frozen in the journal.
    pub frozen: Arc<FrozenIntent>,
    /// The grant that the intent relies on. `None` if there is none, or if this verifier has not read it yet.
    pub grant: Option<AutonomyGrant>,
    /// Keys of revoked subjects and replaced keys, as far as this verifier has read the journal.
    pub invalid_keys: BTreeSet<PublicKey>,
    /// Path or URL of a landing's repository, if persons have added it.
    pub repository_url: Option<Text>,
    /// Keys of the runners that persons have admitted for a landing's repository.
    pub admitted_runners: BTreeSet<PublicKey>,
    /// The checks that the constitution can require of a landing, each with the keys of its runners.
    pub checks: Vec<(CheckRule, BTreeSet<PublicKey>)>,
    /// The ratified blocks of a landing's repository.
    pub blocks: Vec<RepositoryBlock>,
    /// Who owns the paths of a landing's repository.
    pub path_rules: PathRules,
    /// Whether the constitution allows submodule entries in a landing's repository.
    pub allows_submodules: bool,
    /// Which refs of a landing's repository are protected. `None` means that all refs are protected.
    pub protection: Option<RefProtection>,
    /// This verifier's earlier ballots on similar intents.
    pub past: BallotHistory,
    /// A fresh random value. If the answer of an external judge contains this value, the answer cannot be a replay.
    pub nonce: Digest,
}

impl EvaluatorInput {
    /// An input with an intent and nothing else.
    pub fn new(frozen: FrozenIntent) -> EvaluatorInput {
        EvaluatorInput {
            frozen: Arc::new(frozen),
            grant: None,
            invalid_keys: BTreeSet::new(),
            repository_url: None,
            admitted_runners: BTreeSet::new(),
            checks: Vec::new(),
            blocks: Vec::new(),
            path_rules: PathRules::default(),
            allows_submodules: false,
            protection: None,
            past: BallotHistory::default(),
            nonce: Digest::ZERO,
        }
    }

    /// Whether this ref of the landing's repository is unprotected, so that it can move without the journal's
    /// permission.
    pub fn is_unprotected(&self, reference: &str) -> bool {
        self.protection.as_ref().is_some_and(|it| !it.covers(reference))
    }

    /// The intent.
    pub fn intent(&self) -> &Intent {
        self.frozen.intent()
    }
}

/// A landing that may soon be frozen. Only one node has announced it, without proof. So the verifier uses it for
/// nothing but a prefetch.
#[derive(Clone, Debug)]
pub struct AnnouncedLanding {
    /// The repository.
    pub repository: Name,
    /// Its path or URL, if persons have added it. The verifier has proven this itself.
    pub repository_url: Option<Text>,
    /// Object id of the commit.
    pub candidate: Vec<u8>,
    /// Digests of the evidence files that exist so far.
    pub evidence: Vec<Digest>,
}

/// Counts of this verifier's earlier ballots whose intents were frozen within an hour, or within a day, of this intent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BallotHistory {
    /// Intents of the same proposer, within an hour.
    pub proposer_hour: BallotCount,
    /// Intents of the same proposer, within a day.
    pub proposer_day: BallotCount,
    /// Intents on the same resource, within an hour.
    pub resource_hour: BallotCount,
    /// Intents on the same resource, within a day.
    pub resource_day: BallotCount,
}

/// A number of ballots. Counting stops at [`BallotCount::MAX`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BallotCount {
    /// All ballots.
    pub ballots: u64,
    /// Ballots on which this verifier approved.
    pub approved: u64,
}

impl BallotCount {
    /// The highest count. It means this many or more.
    pub const MAX: usize = 1_000;
}
