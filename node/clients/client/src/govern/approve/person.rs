//! A person who decides an intent: gets the question from the journal, and sends the signed answer.
//!
//! ```text
//!   freeze receipt ─▶ summary, rendered here ─┐
//!   OpenChallenge ─▶ challenge receipt ───────┴─▶ same bytes? ─▶ Question ─▶ authenticator ─▶ leader
//! ```
//!
//! The journal's challenge has a summary of the intent, and a nonce for one person. The client renders the summary
//! itself, and accepts the challenge only if both texts are equal.
//!
//! This module has no authenticator and no screen. Its callers show the question, and let the person sign.

use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::Monotonic;
use redlatch_journal::development::authenticator::SoftAssertion;
use redlatch_journal::summary::summary;
use redlatch_journal::{IndexKey, webauthn};
use redlatch_link::nodes::SubmitOutcome;
use redlatch_proto::v1;
use redlatch_proto::v1::leaf_at::At;
use redlatch_proto::v1::support_request::Support;
use redlatch_types::event::Event;
use redlatch_types::records::{
    ActionClass, ApprovalChallenge, ChallengeRequest, CommonBindingSet, EnrolledKey, HumanApproval, HumanDecline,
    Intent, Text,
};
use redlatch_types::{Bytes, Canonical, ChallengeId, Digest, EventId, IntentDigest, SignatureScope, SubjectId};

use super::{amendment, reason};
use crate::client::request::RequestIdentity;
use crate::client::{Client, Stamp, SubjectSigner, random};
use crate::failure::{Failure, refused};
use crate::in_force::InForce;
use crate::intent::frozen::{fetch_intent, unexpected_answer};

/// How long the request for a challenge is valid, in state time.
const REQUEST_TTL_MS: u64 = 10 * 60 * 1_000;

/// A person who decides with their own client.
pub struct Person<'a> {
    name: SubjectId,
    client: &'a Client,
    signer: SubjectSigner,
    in_force: InForce,
}

/// What one person is asked: a proven intent, and the journal's challenge about it.
pub struct ApprovalQuestion {
    /// Digest of the intent.
    pub digest: IntentDigest,
    /// The intent, from its proven freeze.
    pub intent: Intent,
    /// The text that the person signs, with its nonce.
    pub challenge: ApprovalChallenge,
    /// For an amendment, the text with only its changes: see [`amendment::short_summary`].
    pub short_summary: Option<String>,
    scope: SignatureScope,
}

/// A person's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApprovalAnswer {
    /// The person approves.
    Approve,
    /// The person declines, with this reason.
    Decline(Text),
}

/// What the journal knows after it has recorded an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ApprovalTally {
    /// Number of persons who have approved.
    pub persons: u32,
    /// Number of persons who must approve.
    pub required: u32,
    /// Whether the intent is over.
    pub ended: bool,
}

impl<'a> Person<'a> {
    /// The person for whom the client's subject acts. Needs no authenticator file.
    ///
    /// # Errors
    /// [`Failure`] if the client's key is not enrolled, or if no node answers.
    pub async fn new(client: &'a Client) -> Result<Person<'a>, Failure> {
        let (signer, in_force) = client.signer().await?;
        Ok(Person { name: signer.subject.person().clone(), client, signer, in_force })
    }

    /// Replaces the person's name by the name of an authenticator's owner. If that owner is not the client's person,
    /// the journal will refuse to issue a challenge.
    pub(super) fn with_name(self, name: SubjectId) -> Person<'a> {
        Person { name, ..self }
    }

    /// The name of the person, which may differ from the name of the client's subject.
    pub fn name(&self) -> &SubjectId {
        &self.name
    }

    /// The rules and parties when this value was made.
    pub fn in_force(&self) -> &InForce {
        &self.in_force
    }

    /// The person's keys that may decide this action.
    pub fn keys(&self, action: ActionClass) -> Vec<&EnrolledKey> {
        let mut keys = self.usable_keys();
        keys.retain(|key| self.in_force.may_decide(key, action));
        keys
    }

    /// The person's keys that are valid now, whatever actions they may decide.
    pub fn usable_keys(&self) -> Vec<&EnrolledKey> {
        let is_own = |key: &&EnrolledKey| key.subject_id == *self.name();
        let keys = self.in_force.human_keys.iter().filter(is_own);
        keys.filter(|key| self.in_force.is_usable(key)).collect()
    }

    /// Opens a challenge for this person, or gets the challenge that is already open. Proves intent and challenge with
    /// the trust policy, and compares the challenge's text with the summary that this client renders.
    ///
    /// # Errors
    /// [`Failure`] if the person may not decide the intent, or if a proof or the text is wrong.
    pub async fn question(&self, intent: IntentDigest, request: &RequestIdentity) -> Result<ApprovalQuestion, Failure> {
        let record = fetch_intent(self.client, intent).await?;
        self.open_challenge(intent, request).await?;
        self.opened_question(intent, record, request).await
    }

    /// The question whose challenge an earlier attempt with this request has opened.
    pub(super) async fn earlier_question(
        &self,
        intent: IntentDigest,
        request: &RequestIdentity,
    ) -> Result<ApprovalQuestion, Failure> {
        let record = fetch_intent(self.client, intent).await?;
        self.opened_question(intent, record, request).await
    }

    /// Starts a request, or repeats the request with this event id. Also returns the outcome of the earlier attempt, if
    /// there is an outcome.
    ///
    /// # Errors
    /// [`Failure`] if no node answers, or if the earlier attempt asked for something else.
    pub(super) async fn request(
        &self,
        event_id: Option<EventId>,
        digest: Digest,
    ) -> Result<(RequestIdentity, Option<SubmitOutcome>), Failure> {
        self.client.request(&self.signer, event_id, digest).await
    }

    /// Asks the journal for a challenge for this person.
    async fn open_challenge(&self, intent: IntentDigest, request: &RequestIdentity) -> Result<(), Failure> {
        let question =
            ChallengeRequest { intent_digest: intent, approver_subject_id: self.name().clone(), nonce: random() };
        let open = |stamp: &Stamp| self.signer.challenge(stamp, request, &question);
        let client = self.client;
        let submitted = client.submit_stamped(&self.signer, request, REQUEST_TTL_MS, open);
        submitted.await?.accepted().map_err(refused)?;
        Ok(())
    }

    /// The question with the challenge that this request has opened. Fails if the journal's text differs from the
    /// summary that this client renders.
    async fn opened_question(
        &self,
        digest: IntentDigest,
        intent: Intent,
        request: &RequestIdentity,
    ) -> Result<ApprovalQuestion, Failure> {
        let origin = IndexKey::Origin { sender: self.signer.subject.subject_id.clone(), event_id: request.event };
        let (event, _) = self.client.proven_event(At::IndexKey(origin.to_bytes())).await?;
        let challenge = match event {
            Event::ChallengeIssued { challenge_id: id, challenge, .. } if challenge.id() == id => *challenge,
            other => return Err(unexpected_answer(&other)),
        };
        if !is_about(&digest, &intent, self.name(), &challenge) {
            return Err(Failure::new(
                ExitCode::Error,
                "the journal's challenge does not match the intent: nothing was signed",
            )
            .hint("the tool and the nodes must have the same version; if they do, report this to an auditor"));
        }
        let scope = *self.client.signed_status().await?.scope();
        let short_summary = amendment::short_summary(&intent, &self.in_force.constitution);
        Ok(ApprovalQuestion { digest, intent, challenge, short_summary, scope })
    }

    /// Sends the signed answer to the leader.
    ///
    /// # Errors
    /// [`Failure`] if the journal refuses the answer, or if no leader answers in time.
    pub async fn send(
        &self,
        question: &ApprovalQuestion,
        answer: &ApprovalAnswer,
        key: &EnrolledKey,
        assertion: SoftAssertion,
        until: Monotonic,
    ) -> Result<ApprovalTally, Failure> {
        let support = question.support(answer, key, assertion);
        match self.submit(support, until).await? {
            Ok(recorded) => Ok(recorded),
            // The leader has refused a retry, because this same decline has already ended the intent. Only the reply to
            // the first attempt was lost, so report success.
            Err(_) if self.has_ended(question.digest, answer).await => {
                Ok(ApprovalTally { persons: 0, required: self.required(), ended: true })
            }
            Err(response) => Err(reason::failure(&response, &key.id())),
        }
    }

    /// Sends an answer to the leader. The inner error is the response of a leader that refuses the answer.
    pub(super) async fn submit(
        &self,
        support: Support,
        until: Monotonic,
    ) -> Result<Result<ApprovalTally, v1::SupportResponse>, Failure> {
        let reply = self.client.nodes.support(support, time_left(until)).await?;
        if !reply.refusal.is_empty() {
            return Ok(Err(reply));
        }
        Ok(Ok(ApprovalTally { persons: reply.persons, required: reply.required, ended: reply.ended }))
    }

    /// Whether `answer` is a decline, and the journal shows that exactly this decline has ended the intent.
    async fn has_ended(&self, intent: IntentDigest, answer: &ApprovalAnswer) -> bool {
        let ApprovalAnswer::Decline(given) = answer else {
            return false;
        };
        match self.find(&IndexKey::Ended(intent)).await {
            Some(Event::Declined { person, reason, .. }) => person == *self.name() && reason == *given,
            _ => false,
        }
    }

    /// The leaf with this key, unproven. `None` if the node that answers does not have it.
    pub(super) async fn find(&self, key: &IndexKey) -> Option<Event> {
        let at = At::IndexKey(key.to_bytes());
        let leaf = async |time_left| self.client.nodes.leaf(at, time_left).await;
        let (_, bytes) = self.client.ask(leaf).await.ok()?;
        Event::from_canonical(&bytes).ok()
    }

    /// How many persons must approve, according to the constitution.
    fn required(&self) -> u32 {
        let required = self.in_force.constitution.human_approvals_required.max(1);
        u32::try_from(required).unwrap_or(u32::MAX)
    }
}

impl ApprovalQuestion {
    /// The 32 bytes that the authenticator signs for this answer.
    pub fn to_sign(&self, answer: &ApprovalAnswer) -> Digest {
        let challenge = &self.challenge;
        let approval = webauthn::challenge(
            &self.scope,
            &challenge.nonce,
            &challenge.binding.intent_digest,
            &Digest::of(&challenge.canonical_summary.0),
            &challenge.approver_subject_id,
        );
        match answer {
            ApprovalAnswer::Approve => approval,
            ApprovalAnswer::Decline(reason) => webauthn::decline_challenge(&approval, reason),
        }
    }

    /// The signed answer, as the leader expects it.
    pub(super) fn support(&self, answer: &ApprovalAnswer, key: &EnrolledKey, assertion: SoftAssertion) -> Support {
        let assertion = record(self.challenge.id(), key, assertion);
        match answer {
            ApprovalAnswer::Approve => Support::Approval(assertion.to_canonical()),
            ApprovalAnswer::Decline(reason) => {
                let reason = reason.clone();
                Support::Decline(HumanDecline { assertion, reason }.to_canonical())
            }
        }
    }
}

/// The record of an authenticator's answer to a challenge.
pub fn record(challenge_id: ChallengeId, key: &EnrolledKey, assertion: SoftAssertion) -> HumanApproval {
    let data = &assertion.authenticator_data;
    // WebAuthn's layout: 32 bytes of the relying party's hash, one byte of flags, four bytes of counter.
    let counter = data.get(33..37).and_then(|it| it.try_into().ok());
    HumanApproval {
        challenge_id,
        key_id: key.id(),
        user_presence_flags: data.get(32).copied().unwrap_or_default(),
        counter: counter.map_or(0, u32::from_be_bytes),
        authenticator_data: Bytes(assertion.authenticator_data),
        client_data_json: Bytes(assertion.client_data_json),
        signature: Bytes(assertion.signature),
        public_key: key.public_key.clone(),
    }
}

/// Whether the challenge is for this intent and this person, and contains the summary that this client renders.
fn is_about(digest: &IntentDigest, intent: &Intent, person: &SubjectId, challenge: &ApprovalChallenge) -> bool {
    challenge.binding == CommonBindingSet::of(intent, *digest)
        && challenge.approver_subject_id == *person
        && challenge.canonical_summary.0 == summary(intent, digest).into_bytes()
}

fn time_left(until: Monotonic) -> Duration {
    until.since(Monotonic::now())
}
