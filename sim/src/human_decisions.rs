//! Builds the commands by which simulated people propose a change and get it decided. The workload sends them.
//!
//! ```text
//!   propose ─▶ frozen ─┬▶ ask ─▶ approve: a person with an authenticator ─┐
//!                      ├▶ a runner's receipts, where a policy decides     ├▶ decide     each step uses the present state
//!                      └▶ votes of the quorum ────────────────────────────┘
//! ```
//!
//! All signatures are real, including those of the persons' passkeys.

use redlatch_journal::Authority;
use redlatch_journal::authority::Governance;
use redlatch_journal::development::{WEBAUTHN_ORIGIN, WEBAUTHN_RP_ID};
use redlatch_journal::webauthn;
use redlatch_types::command::{HumanAuthorization, PolicyAuthorization, RawCommand};
use redlatch_types::limits::MINUTE_MS;
use redlatch_types::records::*;
use redlatch_types::*;

use crate::builds::listed_contents;
use crate::organism::{GATE, OFFICER, Organism, authenticator};
use crate::seed::Rng;

/// What a decision rests on.
#[derive(Clone, Debug)]
pub enum Basis {
    /// A person's approval.
    Approval(HumanApproval),
    /// A runner's signed test results, from which a policy decides.
    Receipts(Vec<Envelope>),
    /// Votes of the quorum.
    Votes,
}

/// The subject that signs a proposal.
struct Proposer {
    name: String,
    kind: ActorKind,
    grant: Option<GrantId>,
}

impl Organism {
    /// A proposal for a change of the present state. An agent proposes landings; the operator proposes
    /// everything else.
    pub fn propose_change(&self, authority: &Authority, payload: ActionPayload, rng: &mut Rng) -> RawCommand {
        let resource = payload.resource();
        let current = authority.resources.get(&resource.id());
        let now = authority.clock.state_time;
        let proposer = proposer(authority, &payload);
        let gate = payload.class().is_external().then(|| subject(GATE));
        let candidate = payload.land().map(LandPayload::candidate_digest);
        let evidence = candidate.map(|candidate| self.gate_receipt(candidate).evidence_digest());
        let proposal = ActionProposal {
            expected_store_version: current.map_or(0, |it| it.store_version),
            promotion_target_subject_id: promoted(&payload),
            applicable_grant_id: proposer.grant,
            executor_subject_id: gate,
            evidence: evidence.into_iter().collect(),
            contents: listed_contents(&payload),
            ..ActionProposal::new(
                Name::new(resource.realm()).expect("the name is valid"),
                payload,
                RollbackPlan::FreezeRef,
                now + 60 * MINUTE_MS,
                10 * MINUTE_MS,
            )
        };
        let proposal = proposal.to_canonical();
        let key = EventId(rng.digest());
        let signed_request = self.originate_as(&proposer.name, proposer.kind, now, key, &proposal);
        RawCommand::FreezeIntent { envelope: signed_request, payload: Bytes(proposal) }
    }

    /// A person's request for a challenge about an intent.
    pub fn ask_challenge(
        &self,
        authority: &Authority,
        person: &str,
        intent: IntentDigest,
        rng: &mut Rng,
    ) -> RawCommand {
        let request =
            ChallengeRequest { intent_digest: intent, approver_subject_id: subject(person), nonce: rng.digest() };
        let request = request.to_canonical();
        let (now, key) = (authority.clock.state_time, EventId(rng.digest()));
        let signed_request = self.originate_as(person, ActorKind::Human, now, key, &request);
        RawCommand::OpenChallenge { envelope: signed_request, payload: Bytes(request) }
    }

    /// The approval of the person who was asked. `None` if the challenge is unknown.
    pub fn approve(&self, authority: &Authority, challenge: ChallengeId) -> Option<HumanApproval> {
        self.answer(authority, challenge, None)
    }

    /// The decline of the person who was asked. `None` if the challenge is unknown.
    pub fn decline(&self, authority: &Authority, challenge: ChallengeId) -> Option<HumanDecline> {
        let reason = Text::lossy("simulated");
        let assertion = self.answer(authority, challenge, Some(&reason))?;
        Some(HumanDecline { assertion, reason })
    }

    /// The decision on this basis, with the sentinel's GREEN. `None` if the intent is unknown.
    pub fn decide(
        &self,
        authority: &Authority,
        intent: IntentDigest,
        basis: Basis,
        rng: &mut Rng,
    ) -> Option<RawCommand> {
        Some(match basis {
            Basis::Votes => {
                let authorization = self.authorization(authority, intent, rng)?;
                RawCommand::Authorize(Box::new(authorization))
            }
            Basis::Receipts(receipts) => RawCommand::AuthorizePolicy(Box::new(PolicyAuthorization {
                intent_digest: intent,
                green: self.green(authority, intent, rng)?,
                receipts,
            })),
            Basis::Approval(_) => self.decide_by_persons(authority, intent, rng)?,
        })
    }

    /// The decision of persons on the approvals that the journal has recorded. `None` if the intent is unknown.
    pub fn decide_by_persons(&self, authority: &Authority, intent: IntentDigest, rng: &mut Rng) -> Option<RawCommand> {
        Some(RawCommand::AuthorizeHuman(Box::new(HumanAuthorization {
            intent_digest: intent,
            green: self.green(authority, intent, rng)?,
            approvals: Vec::new(),
            confirmations: Vec::new(),
        })))
    }

    /// The authenticator's answer to a challenge: an approval, or a decline for this reason.
    fn answer(
        &self,
        authority: &Authority,
        challenge_id: ChallengeId,
        decline_reason: Option<&Text>,
    ) -> Option<HumanApproval> {
        let governance = authority.governance.as_ref()?;
        let content = authority.challenges.get(&challenge_id)?;
        let person = &content.approver_subject_id;
        let approval = webauthn::challenge(
            &governance.scope(),
            &content.nonce,
            &content.binding.intent_digest,
            &Digest::of(&content.canonical_summary.0),
            person,
        );
        let value = match decline_reason {
            Some(reason) => webauthn::decline_challenge(&approval, reason),
            None => approval,
        };
        self.assertion(governance, person.as_str(), challenge_id, &value)
    }

    /// The signature of a person's authenticator on this value. `None` if the person has no key.
    pub(crate) fn assertion(
        &self,
        governance: &Governance,
        person: &str,
        challenge_id: ChallengeId,
        value: &Digest,
    ) -> Option<HumanApproval> {
        // The first authenticator only supplies the credential id. The second one continues the key's stored counter.
        let for_lookup = authenticator(self.seed, person, 0);
        let mut keys = governance.human_keys.iter();
        let (key_id, key) = keys.find(|(_, enrolled)| enrolled.key.credential_id.0 == for_lookup.credential_id())?;
        let mut authenticator = authenticator(self.seed, person, key.counter);
        let assertion = authenticator.assert(WEBAUTHN_RP_ID, WEBAUTHN_ORIGIN, value);
        Some(HumanApproval {
            challenge_id,
            key_id: *key_id,
            user_presence_flags: *assertion.authenticator_data.get(32)?,
            counter: authenticator.counter(),
            authenticator_data: Bytes(assertion.authenticator_data),
            client_data_json: Bytes(assertion.client_data_json),
            signature: Bytes(assertion.signature),
            public_key: key.key.public_key.clone(),
        })
    }
}

/// Chooses an agent whose grant allows the action. If there is no such agent, chooses the operator, who needs no grant
/// where people decide.
fn proposer(authority: &Authority, payload: &ActionPayload) -> Proposer {
    let class = payload.class();
    let governance = authority.governance.as_ref();
    let matching_grant = governance.and_then(|governance| {
        let mode = governance.epoch.active_mode;
        let mut grants = governance.grants.iter();
        grants.find(|(_, held)| {
            let has_mode_and_tier = held.grant.mode == mode && held.grant.max_tier >= LANDS;
            has_mode_and_tier && held.grant.action_classes.contains(&class)
        })
    });
    match matching_grant {
        Some((id, held)) => {
            Proposer { name: held.grant.subject_id.to_string(), kind: ActorKind::Agent, grant: Some(*id) }
        }
        None => Proposer { name: OFFICER.to_owned(), kind: ActorKind::Operator, grant: None },
    }
}

/// The lowest tier at which an agent may land a change.
pub const LANDS: Tier = Tier::A3;

/// The subject that a change promotes.
fn promoted(payload: &ActionPayload) -> Option<SubjectId> {
    let ActionPayload::GrantChange(change) = payload else {
        return None;
    };
    match &**change {
        GrantPayload::Promote(promotion) => Some(promotion.grant.subject_id.clone()),
        GrantPayload::Demote { .. } | GrantPayload::Revoke(_) | GrantPayload::Renew(_) | GrantPayload::Restore(_) => {
            None
        }
    }
}

fn subject(name: &str) -> SubjectId {
    name.parse().expect("a constant name is valid")
}
