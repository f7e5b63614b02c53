//! Persons and changes of the organism: proposals, challenges, approvals and activations.

use redlatch_journal::development::{WEBAUTHN_ORIGIN, WEBAUTHN_RP_ID};
use redlatch_types::command::{HumanAuthorization, RawCommand};
use redlatch_types::event::Acceptance;

use super::*;

/// A person with their authenticator.
pub struct Person {
    pub name: &'static str,
    pub client_key: u8,
    pub authenticator: SoftAuthenticator,
}

pub fn alice() -> Person {
    Person { name: "alice", client_key: OWNER, authenticator: authenticator(OWNER) }
}
pub fn bob() -> Person {
    Person { name: "bob", client_key: DEPUTY, authenticator: authenticator(DEPUTY) }
}

/// The command that records an approval.
pub fn record(approval: &HumanApproval) -> RawCommand {
    RawCommand::RecordApproval(Box::new(approval.clone()))
}

/// The person's assertion that signs this value.
pub(super) fn sign(
    challenge: ChallengeId,
    person: &mut Person,
    rp_id: &str,
    origin: &str,
    value: &Digest,
) -> HumanApproval {
    let asserted = person.authenticator.assert(rp_id, origin, value);
    let key = human_key(person.name, person.client_key);
    HumanApproval {
        challenge_id: challenge,
        key_id: key.id(),
        user_presence_flags: asserted.authenticator_data[32],
        counter: person.authenticator.counter(),
        authenticator_data: Bytes(asserted.authenticator_data),
        client_data_json: Bytes(asserted.client_data_json),
        signature: Bytes(asserted.signature),
        public_key: key.public_key,
    }
}

/// The revocation of a subject's grant. A person decides it.
pub fn revoke(world: &World, subject: &str) -> ActionPayload {
    let grant = world.grant(subject);
    ActionPayload::GrantChange(Box::new(GrantPayload::Revoke(grant)))
}

/// A world with a frozen change that waits for an approval.
pub fn world_awaiting_approval() -> (World, IntentDigest) {
    let mut world = World::new();
    let digest = world.freeze_revocation("other");
    (world, digest)
}

impl World {
    /// Alice with her latest counter. The caller puts her authenticator back.
    pub fn take_alice(&mut self) -> Person {
        self.alice.take().map_or_else(alice, |authenticator| Person { name: "alice", client_key: OWNER, authenticator })
    }

    /// The key of the sentinel in force.
    pub fn sentinel(&self) -> SigningKey {
        private_key(&self.governance().roster.sentinel.key)
    }
    pub fn governance(&self) -> redlatch_journal::authority::Governance {
        self.state.authority.governance.clone().expect("the genesis must be applied")
    }

    /// Changes the organism's terms without a decision.
    pub fn governance_mut(&mut self) -> &mut redlatch_journal::authority::Governance {
        let governance = self.state.authority.governance.as_mut();
        governance.expect("the genesis must be applied")
    }

    /// A change of the organism, proposed by the governor.
    pub fn change(&self, payload: ActionPayload) -> ActionProposal {
        let resource = payload.resource().id();
        let version = self.state.authority.resources.get(&resource);
        let target = match &payload {
            ActionPayload::GrantChange(change) => match &**change {
                GrantPayload::Promote(p) => Some(p.grant.subject_id.clone()),
                _ => None,
            },
            _ => None,
        };
        ActionProposal {
            expected_store_version: version.map_or(0, |r| r.store_version),
            promotion_target_subject_id: target,
            ..ActionProposal::new(
                id("organism"),
                payload,
                RollbackPlan::FreezeRef,
                self.now() + 60 * MINUTE,
                10 * MINUTE,
            )
        }
    }
    /// Freezes a change of the organism, proposed by the governor.
    pub fn freeze_change(&mut self, payload: ActionPayload) -> IntentDigest {
        let proposal = self.change(payload);
        let command = self.freeze_command(GOVERNOR, "governor", &proposal);
        self.freeze(command)
    }
    /// Freezes the revocation of a subject's grant, which persons decide.
    pub fn freeze_revocation(&mut self, subject: &str) -> IntentDigest {
        let change = revoke(self, subject);
        self.freeze_change(change)
    }

    /// The refusal of a change that must not be frozen.
    pub fn refused_change(&mut self, payload: ActionPayload) -> Refusal {
        let proposal = self.change(payload);
        let command = self.freeze_command(GOVERNOR, "governor", &proposal);
        self.refused(command)
    }

    pub fn challenge_command(&mut self, digest: IntentDigest, person: &Person) -> RawCommand {
        let request = ChallengeRequest {
            intent_digest: digest,
            approver_subject_id: id(person.name),
            nonce: self.unused_digest(),
        };
        let payload = request.to_canonical();
        let record = self.envelope_record(person.name, &payload);
        let envelope = Envelope::sign(self.scope(), &key(person.client_key), &record);
        RawCommand::OpenChallenge { envelope, payload: Bytes(payload) }
    }
    pub fn challenge(&mut self, digest: IntentDigest, person: &Person) -> ChallengeId {
        let command = self.challenge_command(digest, person);
        match self.ok(command) {
            Acceptance::ChallengeIssued(id) => id,
            other => panic!("{other:?}"),
        }
    }
    pub fn approve(&self, challenge: ChallengeId, person: &mut Person) -> HumanApproval {
        self.approve_at(challenge, person, WEBAUTHN_RP_ID, WEBAUTHN_ORIGIN)
    }
    /// An approval with another WebAuthn relying party or origin.
    pub fn approve_at(&self, challenge: ChallengeId, person: &mut Person, rp_id: &str, origin: &str) -> HumanApproval {
        let value = self.approval_challenge(challenge, person);
        sign(challenge, person, rp_id, origin, &value)
    }
    /// The person's decline for this reason, not sent yet.
    pub fn decline(&self, challenge: ChallengeId, person: &mut Person, reason: &str) -> HumanDecline {
        let reason = Text::lossy(reason);
        let approval = self.approval_challenge(challenge, person);
        let value = redlatch_journal::webauthn::decline_challenge(&approval, &reason);
        HumanDecline { assertion: sign(challenge, person, WEBAUTHN_RP_ID, WEBAUTHN_ORIGIN, &value), reason }
    }
    /// What the person signs to approve.
    fn approval_challenge(&self, challenge: ChallengeId, person: &Person) -> Digest {
        let record = &self.state.authority.challenges[&challenge];
        redlatch_journal::webauthn::challenge(
            &self.scope(),
            &record.nonce,
            &record.binding.intent_digest,
            &Digest::of(&record.canonical_summary.0),
            &id(person.name),
        )
    }
    pub fn human_authorization(&mut self, digest: IntentDigest, mut approvals: Vec<HumanApproval>) -> RawCommand {
        approvals.sort_by_key(|a| a.challenge_id);
        let green = self.green_record(digest);
        RawCommand::AuthorizeHuman(Box::new(HumanAuthorization {
            intent_digest: digest,
            green: Envelope::sign(self.scope(), &self.sentinel(), &green),
            approvals,
            confirmations: Vec::new(),
        }))
    }
    /// The command that decides by these approvals. Records them first, if the journal records approvals.
    pub fn decision_by(&mut self, digest: IntentDigest, mut approvals: Vec<HumanApproval>) -> RawCommand {
        if self.state.authority.records_approvals() {
            for approval in approvals.drain(..) {
                self.ok(record(&approval));
            }
        }
        self.human_authorization(digest, approvals)
    }
    /// Decides a frozen change by Alice's approval.
    pub fn decide(&mut self, digest: IntentDigest) -> CapabilityId {
        let mut alice = self.take_alice();
        let challenge = self.challenge(digest, &alice);
        let approval = self.approve(challenge, &mut alice);
        self.alice = Some(alice.authenticator);
        let command = self.decision_by(digest, vec![approval]);
        match self.ok(command) {
            Acceptance::Authorized(capability) => capability,
            other => panic!("{other:?}"),
        }
    }
    /// Proposes a change and commits it.
    pub fn commit_change(&mut self, payload: ActionPayload) -> TransactionId {
        let digest = self.freeze_change(payload);
        let capability = self.decide(digest);
        let transaction = match self.ok(RawCommand::Prepare { intent_digest: digest, capability_id: capability }) {
            Acceptance::Prepared(id) => id,
            other => panic!("{other:?}"),
        };
        self.ok(RawCommand::Commit(transaction));
        transaction
    }
    /// Proposes a change and activates it.
    pub fn make_change(&mut self, payload: ActionPayload) -> AutonomyEpoch {
        let transaction = self.commit_change(payload);
        match self.ok(RawCommand::Activate(transaction)) {
            Acceptance::Activated { autonomy_epoch: epoch, .. } => epoch,
            other => panic!("{other:?}"),
        }
    }

    /// An amendment with the next constitution, after `change` has altered it.
    pub fn amendment(&self, change: impl FnOnce(&mut Constitution)) -> ActionPayload {
        let current = self.governance().constitution;
        let mut next = Constitution {
            constitution_epoch: current.constitution_epoch.next(),
            previous_constitution_digest: current.digest(),
            old_runtime_approval_digest: Digest::ZERO,
            effective_at: self.now(),
            ..current
        };
        change(&mut next);
        ActionPayload::ConstitutionAmend(Box::new(AmendPayload { constitution: next }))
    }
    /// A promotion of the agent's grant by one tier.
    pub fn promotion(&self, change: impl FnOnce(&mut PromotionPayload)) -> ActionPayload {
        let replaced = self.grant("agent");
        let current = self.governance().grants[&replaced].grant.clone();
        let mut promotion = PromotionPayload {
            grant: AutonomyGrant { max_tier: Tier::A4, promotion_receipt_id: Digest::ZERO, ..current },
            replaces: Some(replaced),
            dataset_digest: digest("dataset"),
            rollback_digest: digest("rollback"),
        };
        change(&mut promotion);
        ActionPayload::GrantChange(Box::new(GrantPayload::Promote(promotion)))
    }
}
