//! Keeps the approvals and gate receipts that callers send for an undecided intent. The coordinator puts them into the
//! command that decides the intent. Pure.
//!
//! The node stores an approval only if the journal would accept it now, and a receipt only if the
//! intent names it as evidence. So forgeries cannot crowd out valid ones. The node deletes them all when it
//! stops leading, and callers who wait for a decision send theirs again.
//!
//! At higher feature levels the journal records approvals itself. This node then keeps only receipts.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_journal::admit::SignedApproval;
use redlatch_journal::authority::IntentStage;
use redlatch_journal::decide::ValidAnswer;
use redlatch_journal::{Authority, check_approval};
use redlatch_types::limits::POLICY_RECEIPTS_MAX;
use redlatch_types::records::{AuthorityVariant, GateReceipt, HumanApproval};
use redlatch_types::{Canonical, ChallengeId, Digest, Envelope, IntentDigest, Refusal, SubjectId};

/// Most bytes of one receipt.
const RECEIPT_BYTES_MAX: usize = 64 << 10;
/// Most intents for which the node stores receipts.
const INTENTS_MAX: usize = 256;

/// The approvals and receipts for undecided intents.
#[derive(Debug, Default)]
pub(crate) struct DecisionInputs {
    intents: BTreeMap<IntentDigest, IntentInputs>,
}

/// The approvals and receipts for one intent.
#[derive(Debug, Default)]
struct IntentInputs {
    /// The approvals by their challenge, each with the person who has approved.
    approvals: BTreeMap<ChallengeId, (SubjectId, SignedApproval)>,
    receipts: BTreeMap<Digest, Envelope>,
}

impl DecisionInputs {
    /// Stores an approval if the journal would count it now. Returns its intent.
    ///
    /// # Errors
    /// The [`Refusal`] that a decision with this approval would get.
    pub(crate) fn approve(&mut self, authority: &Authority, approval: HumanApproval) -> Result<IntentDigest, Refusal> {
        let signed = SignedApproval::check(approval)?;
        let ValidAnswer { intent, person } = check_approval(authority, &signed)?;
        let challenge = signed.record().challenge_id;
        let inputs = self.intents.entry(intent).or_default();
        // There is one approval per challenge, and the journal limits the challenges of an intent.
        inputs.approvals.insert(challenge, (person, signed));
        Ok(intent)
    }

    /// Stores receipts. The intent must name each of them as evidence.
    ///
    /// # Errors
    /// - [`Refusal::UnknownIntent`] if the intent is not frozen here.
    /// - [`Refusal::WrongVariant`] if no policy decides the intent.
    /// - [`Refusal::CandidateMismatch`] if one of the receipts is not among the intent's evidence.
    /// - [`Refusal::NotCanonical`] or [`Refusal::BadSignature`] for an invalid receipt.
    /// - [`Refusal::LimitExceeded`] if there is no room.
    pub(crate) fn add_receipts(
        &mut self,
        authority: &Authority,
        intent: IntentDigest,
        receipts: &[Vec<u8>],
    ) -> Result<(), Refusal> {
        let live = authority.intents.get(&intent);
        let live = live.filter(|it| it.stage == IntentStage::Frozen).ok_or(Refusal::UnknownIntent)?;
        if live.intent.required_authority_variant != AuthorityVariant::Policy {
            return Err(Refusal::WrongVariant);
        }
        let has_room = self.intents.contains_key(&intent) || self.intents.len() < INTENTS_MAX;
        let is_within_limits =
            receipts.len() <= POLICY_RECEIPTS_MAX && receipts.iter().all(|it| it.len() <= RECEIPT_BYTES_MAX);
        if !has_room || !is_within_limits {
            return Err(Refusal::LimitExceeded);
        }
        let mut valid = BTreeMap::new();
        for bytes in receipts {
            let envelope = Envelope::from_canonical(bytes).map_err(|_| Refusal::NotCanonical)?;
            envelope.open::<GateReceipt>().map_err(|_| Refusal::BadSignature)?;
            let digest = envelope.evidence_digest();
            if !live.intent.evidence.contains(&digest) {
                return Err(Refusal::CandidateMismatch);
            }
            valid.insert(digest, envelope);
        }
        self.intents.entry(intent).or_default().receipts.extend(valid);
        Ok(())
    }

    /// Number of persons whose approvals count for the next decision: those that the journal has
    /// recorded, or those that this node keeps if the journal records none.
    pub(crate) fn approvers(&self, authority: &Authority, intent: &IntentDigest) -> usize {
        if authority.records_approvals() { authority.approvals_of(*intent).count() } else { self.persons(intent) }
    }

    /// Number of persons who have approved a live intent.
    ///
    /// For a decided intent this returns the required number, because the decision has consumed the approvals.
    pub(crate) fn approvals_given(&self, authority: &Authority, intent: &IntentDigest) -> u64 {
        let is_decided = authority.intents.get(intent).is_some_and(|it| it.stage != IntentStage::Frozen);
        if is_decided { authority.approvals_needed(*intent) } else { self.approvers(authority, intent) as u64 }
    }

    /// Number of persons whose approvals this node keeps.
    pub(crate) fn persons(&self, intent: &IntentDigest) -> usize {
        self.kept_approvers(intent).len()
    }

    /// The persons whose approvals this node keeps.
    pub(crate) fn kept_approvers(&self, intent: &IntentDigest) -> BTreeSet<SubjectId> {
        let inputs = self.intents.get(intent);
        let approvals = inputs.into_iter().flat_map(|it| it.approvals.values());
        approvals.map(|(person, _)| person.clone()).collect()
    }

    /// The stored approvals, in ascending order of challenge.
    pub(crate) fn approvals(&self, intent: &IntentDigest) -> Vec<HumanApproval> {
        let inputs = self.intents.get(intent);
        let approvals = inputs.into_iter().flat_map(|it| it.approvals.values());
        approvals.map(|(_, approval)| approval.record().clone()).collect()
    }

    /// The stored receipts, in ascending order of digest.
    pub(crate) fn receipts(&self, intent: &IntentDigest) -> Vec<Envelope> {
        let inputs = self.intents.get(intent);
        inputs.map_or_else(Vec::new, |inputs| inputs.receipts.values().cloned().collect())
    }

    /// Deletes everything that no longer counts. One outdated approval would make the journal
    /// refuse the others too.
    pub(crate) fn prune(&mut self, authority: &Authority) {
        self.intents.retain(|digest, inputs| {
            inputs.approvals.retain(|_, (_, approval)| check_approval(authority, approval).is_ok());
            let live = authority.intents.get(digest);
            let frozen = live.is_some_and(|it| it.stage == IntentStage::Frozen);
            frozen && !(inputs.approvals.is_empty() && inputs.receipts.is_empty())
        });
    }

    /// Deletes everything.
    pub(crate) fn forget(&mut self) {
        self.intents.clear();
    }
}
