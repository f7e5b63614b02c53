//! What counts as landed. A base is a head that a landing has reached under protection, and a commit whose rollback was
//! ordered is not released. The journal promises this from [`SCOPE_LEVEL`] on.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::event::Event;
use redlatch_types::limits::SCOPE_LEVEL;
use redlatch_types::records::{BaseV1, GitRef, LandPayload, OutcomeKind, ProtectionV1};
use redlatch_types::{Bytes, IntentDigest, TransactionId};

use crate::facts::{Fact, fact_of_event};

/// Follows the refs through a journal.
#[derive(Clone, Debug, Default)]
pub struct Heads {
    /// The first contradiction.
    pub finding: Option<String>,
    feature_level: u64,
    protections: Vec<ProtectionV1>,
    /// The heads of protected refs.
    heads: BTreeMap<GitRef, Bytes>,
    landings: BTreeMap<IntentDigest, LandPayload>,
    /// The landings and their rollbacks.
    transactions: BTreeMap<TransactionId, IntentDigest>,
    rolled_back: BTreeSet<IntentDigest>,
    /// The commits that were undone on a branch, and have not landed there again.
    undone: BTreeSet<(GitRef, Bytes)>,
    /// By promotion: the branch and the commit of its release.
    promotions: BTreeMap<IntentDigest, (GitRef, Bytes)>,
}

impl Heads {
    /// Takes the next event.
    pub fn take(&mut self, position: u64, event: &Event) {
        self.follow(event);
        let finding = self.contradiction(event);
        if let Some(what) = finding.filter(|_| self.feature_level >= SCOPE_LEVEL) {
            let finding = format!("{} at {position} {what}", event.word());
            self.finding.get_or_insert(finding);
        }
    }

    /// Updates the known refs. The result only serves `?`: `None` means that the event changes nothing here.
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
            (Event::CheckRequested(job, _), _) => {
                self.false_base(&job.request.land, job.request.base_optional.as_ref()?)
            }
            (Event::Frozen(digest, _, intent, _), _) => match intent.payload.land() {
                Some(land) => self.false_base(land, intent.base_optional.as_ref()?),
                None => self.false_release(digest),
            },
            (_, Fact::Positive { intent, .. }) => self.false_release(&intent),
            (_, Fact::Claimed(id)) => self.false_release(self.transactions.get(&id)?),
            _ => None,
        }
    }

    fn false_base(&self, land: &LandPayload, base: &BaseV1) -> Option<String> {
        let branch = GitRef { repository: land.resource.repository.clone(), reference: base.reference.clone() };
        (self.heads.get(&branch) != Some(&base.head))
            .then(|| format!("has a base on {} that was not reached under protection", base.reference))
    }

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
fn is_protected(protections: &[ProtectionV1], branch: &GitRef) -> bool {
    let mut own = protections.iter().filter(|it| it.repository == branch.repository);
    own.all(|it| it.covers(branch.reference.as_str()))
}
