//! Checks two promises about what counts as landed. The journal makes them from [`SCOPE_LEVEL`] on.
//!
//! First, the *base* that a new branch names must be the head of a protected branch, and that branch must have got
//! there by a landing or an adoption while it was protected. Second, a release must come from a protected branch, and
//! must not publish a commit whose rollback was ordered.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::event::Event;
use redlatch_types::limits::SCOPE_LEVEL;
use redlatch_types::records::{BaseBranch, GitRef, LandPayload, OutcomeKind, RefProtection};
use redlatch_types::{Bytes, IntentDigest, TransactionId};

use crate::facts::{Fact, fact_of_event};

/// Follows the refs through a journal.
#[derive(Clone, Debug, Default)]
pub struct Heads {
    /// The first broken promise, as a sentence.
    pub finding: Option<String>,
    feature_level: u64,
    protections: Vec<RefProtection>,
    /// The heads of protected refs.
    heads: BTreeMap<GitRef, Bytes>,
    landings: BTreeMap<IntentDigest, LandPayload>,
    /// The intent of each committed transaction. For a rollback, it is the intent of the undone landing.
    transactions: BTreeMap<TransactionId, IntentDigest>,
    rolled_back: BTreeSet<IntentDigest>,
    /// The commits that were undone on a branch, and have not landed there again.
    undone: BTreeSet<(GitRef, Bytes)>,
    /// By promotion: the branch and the commit of its release.
    promotions: BTreeMap<IntentDigest, (GitRef, Bytes)>,
}

impl Heads {
    /// Reads the next event of the journal. Sets `finding` if the event is the first to break a promise.
    pub fn take(&mut self, position: u64, event: &Event) {
        self.follow(event);
        let finding = self.contradiction(event);
        if let Some(what) = finding.filter(|_| self.feature_level >= SCOPE_LEVEL) {
            let finding = format!("{} at {position} {what}", event.word());
            self.finding.get_or_insert(finding);
        }
    }

    /// Updates the known refs. Returns an `Option` only so that the body can use `?`, and the caller ignores it.
    fn follow(&mut self, event: &Event) -> Option<()> {
        match event {
            Event::Bootstrapped(genesis, _) => {
                self.feature_level = genesis.feature_level;
                self.protections.clone_from(&genesis.constitution.protections);
            }
            Event::FeatureLevelRaised(level, _) => self.feature_level = *level,
            Event::ConstitutionAmended(it) => self.protections.clone_from(&it.protections),
            Event::Frozen(digest, _, intent, _) => match intent.promoted_manifest() {
                Some(it) => {
                    let released = (it.terms.branch.clone(), it.commit.clone());
                    self.promotions.insert(*digest, released);
                }
                None => drop(self.landings.insert(*digest, intent.payload.land()?.clone())),
            },
            Event::Committed(it) => {
                self.transactions.insert(it.transaction_id, it.intent_digest);
            }
            Event::RollbackOrdered(it) => {
                let branch = it.resource.git_ref()?.clone();
                self.transactions.insert(it.transaction_id, it.intent_digest);
                self.rolled_back.insert(it.intent_digest);
                self.undone.insert((branch, it.new.clone()));
            }
            Event::EffectReported(id, OutcomeKind::Done, head, _)
            | Event::EffectResolved(id, OutcomeKind::Done, head) => {
                let intent = self.transactions.get(id)?;
                let branch = self.landings.get(intent)?.resource.clone();
                // The commit has landed again, unless this outcome belongs to an intent whose rollback was ordered.
                if !self.rolled_back.contains(intent) {
                    self.undone.remove(&(branch.clone(), head.clone()));
                }
                self.heads.insert(branch, head.clone());
            }
            Event::HeadAdopted(it) => drop(self.heads.insert(it.resource.clone(), it.new.clone())),
            _ => return None,
        }
        self.heads.retain(|it, _| is_protected(&self.protections, it));
        Some(())
    }

    fn contradiction(&self, event: &Event) -> Option<String> {
        match (event, fact_of_event(event)) {
            (Event::CheckRequested(job, _), _) => self.false_base(&job.request.land, job.request.base.as_ref()?),
            (Event::Frozen(digest, _, intent, _), _) => match intent.payload.land() {
                Some(land) => self.false_base(land, intent.base.as_ref()?),
                None => self.false_release(digest),
            },
            (_, Fact::Positive { intent, .. }) => self.false_release(&intent),
            (_, Fact::Claimed(id)) => self.false_release(self.transactions.get(&id)?),
            _ => None,
        }
    }

    /// Describes the violation if `base` is not the known head of a protected branch.
    fn false_base(&self, land: &LandPayload, base: &BaseBranch) -> Option<String> {
        let branch = GitRef { repository: land.resource.repository.clone(), reference: base.reference.clone() };
        (self.heads.get(&branch) != Some(&base.head))
            .then(|| format!("has a base on {} that was not reached under protection", base.reference))
    }

    /// Describes the violation if the intent promotes a release of an undone commit, or of an unprotected branch.
    fn false_release(&self, intent: &IntentDigest) -> Option<String> {
        let released = self.promotions.get(intent)?;
        let (branch, _) = released;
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
    of_repository.all(|it| it.covers(branch.reference.as_str()))
}
