//! Checks two promises about what counts as landed. The journal makes them from [`SCOPE_LEVEL`] on.
//!
//! First, a new branch must start at the tip of a protected branch, and that branch must have got there by a landing or
//! an adoption while it was protected. Second, a release must come from a protected branch, and must not publish a
//! commit whose rollback was ordered.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::event::Event;
use redlatch_types::limits::SCOPE_LEVEL;
use redlatch_types::records::{BaseBranch, GitRef, LandPayload, OutcomeKind, RefProtection};
use redlatch_types::{Bytes, IntentDigest, TransactionId};

use crate::facts::{Fact, fact_of_event};

/// Follows the refs through a journal.
#[derive(Clone, Debug, Default)]
pub struct BranchTracker {
    /// The first broken promise, as a sentence.
    pub finding: Option<String>,
    feature_level: u64,
    protections: Vec<RefProtection>,
    /// The tips of protected refs.
    tips: BTreeMap<GitRef, Bytes>,
    landings: BTreeMap<IntentDigest, LandPayload>,
    /// The intent of each committed transaction. For a rollback, it is the intent of the undone landing.
    transactions: BTreeMap<TransactionId, IntentDigest>,
    rolled_back: BTreeSet<IntentDigest>,
    /// The commits that were undone on a branch, and have not landed there again.
    undone: BTreeSet<BranchCommit>,
    /// By promotion: the branch and the commit of its release.
    promotions: BTreeMap<IntentDigest, BranchCommit>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BranchCommit {
    branch: GitRef,
    commit: Bytes,
}

impl BranchTracker {
    /// Reads the next event of the journal. Sets `finding` if the event is the first to break a promise.
    pub fn take(&mut self, position: u64, event: &Event) {
        self.apply(event);
        let finding = self.violation(event);
        if let Some(what) = finding.filter(|_| self.feature_level >= SCOPE_LEVEL) {
            let finding = format!("{} at {position} {what}", event.word());
            self.finding.get_or_insert(finding);
        }
    }

    /// Updates the known refs. Returns an `Option` only so that the body can use `?`, and the caller ignores it.
    fn apply(&mut self, event: &Event) -> Option<()> {
        match event {
            Event::Bootstrapped { genesis, .. } => {
                self.feature_level = genesis.feature_level;
                self.protections.clone_from(&genesis.constitution.protections);
            }
            Event::FeatureLevelRaised { level, .. } => self.feature_level = *level,
            Event::ConstitutionAmended { constitution } => self.protections.clone_from(&constitution.protections),
            Event::Frozen { digest, intent, .. } => match intent.promoted_manifest() {
                Some(manifest) => {
                    let released =
                        BranchCommit { branch: manifest.terms.branch.clone(), commit: manifest.commit.clone() };
                    self.promotions.insert(*digest, released);
                }
                None => drop(self.landings.insert(*digest, intent.payload.land()?.clone())),
            },
            Event::Committed { marker } => {
                self.transactions.insert(marker.transaction_id, marker.intent_digest);
            }
            Event::RollbackOrdered { order } => {
                let branch = order.resource.git_ref()?.clone();
                self.transactions.insert(order.transaction_id, order.intent_digest);
                self.rolled_back.insert(order.intent_digest);
                self.undone.insert(BranchCommit { branch, commit: order.new.clone() });
            }
            Event::EffectReported { transaction_id, outcome: OutcomeKind::Done, observed_head, .. }
            | Event::EffectResolved { transaction_id, outcome: OutcomeKind::Done, observed_head } => {
                let intent = self.transactions.get(transaction_id)?;
                let branch = self.landings.get(intent)?.resource.clone();
                // The commit has landed again, unless this outcome belongs to an intent whose rollback was ordered.
                if !self.rolled_back.contains(intent) {
                    self.undone.remove(&BranchCommit { branch: branch.clone(), commit: observed_head.clone() });
                }
                self.tips.insert(branch, observed_head.clone());
            }
            Event::HeadAdopted { land } => drop(self.tips.insert(land.resource.clone(), land.new.clone())),
            _ => return None,
        }
        self.tips.retain(|branch, _| is_protected(&self.protections, branch));
        Some(())
    }

    fn violation(&self, event: &Event) -> Option<String> {
        match (event, fact_of_event(event)) {
            (Event::CheckRequested { job, .. }, _) => {
                self.base_violation(&job.request.land, job.request.base.as_ref()?)
            }
            (Event::Frozen { digest, intent, .. }, _) => match intent.payload.land() {
                Some(land) => self.base_violation(land, intent.base.as_ref()?),
                None => self.release_violation(digest),
            },
            (_, Fact::Positive { intent, .. }) => self.release_violation(&intent),
            (_, Fact::Claimed(id)) => self.release_violation(self.transactions.get(&id)?),
            _ => None,
        }
    }

    /// Describes the violation if `base` is not the known tip of a protected branch.
    fn base_violation(&self, land: &LandPayload, base: &BaseBranch) -> Option<String> {
        let branch = GitRef { repository: land.resource.repository.clone(), reference: base.reference.clone() };
        (self.tips.get(&branch) != Some(&base.head))
            .then(|| format!("has a base on {} that was not reached under protection", base.reference))
    }

    /// Describes the violation if the intent promotes a release of an undone commit, or of an unprotected branch.
    fn release_violation(&self, intent: &IntentDigest) -> Option<String> {
        let released = self.promotions.get(intent)?;
        let branch = &released.branch;
        let reference = &branch.reference;
        if self.undone.contains(released) {
            return Some(format!("promotes a commit that was undone on {reference}"));
        }
        (!is_protected(&self.protections, branch)).then(|| format!("promotes a commit of the free branch {reference}"))
    }
}

/// In a repository without an entry in `protections`, every branch is protected.
fn is_protected(protections: &[RefProtection], branch: &GitRef) -> bool {
    let mut of_repository = protections.iter().filter(|it| it.repository == branch.repository);
    of_repository.all(|protection| protection.covers(branch.reference.as_str()))
}
