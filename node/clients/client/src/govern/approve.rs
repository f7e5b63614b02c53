//! A person approves or declines a frozen intent with their software authenticator.
//!
//! ```text
//!   Question ─▶ shown ─▶ yes? ─▶ assertion ─▶ leader ─┬─▶ approved: wait for the outcome
//!                                                     └─▶ declined: done
//! ```
//!
//! The journal issues a challenge with the text that one person must sign for one intent. The authenticator answers
//! with a WebAuthn assertion.
//!
//! The calls do not trust the nodes. [`person`] verifies intent and challenge with the trust policy, and renders
//! the text itself. The authenticator signs exactly that text. The caller shows it to the person.

pub mod amendment;
pub mod decline;
pub mod person;
pub(crate) mod reason;

use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::IndexKey;
use redlatch_journal::development::authenticator::SoftAssertion;
use redlatch_proto::v1::support_request::Support;
use redlatch_types::records::{ActionPayload, EnrolledKey, HumanApproval, Text};
use redlatch_types::{ChallengeId, Digest, EventId, IntentDigest, Refusal, SubjectId};

use crate::answer::{ApprovedIntent, VerifierAdvice};
use crate::authenticator::{self, AuthenticatorIdentity};
use crate::client::request::RequestContent;
use crate::client::{Client, TIME_LIMIT_MAX};
use crate::failure::{Failure, refused};
use crate::intent::cause::check_approvable;
use crate::intent::report::fetch_advice;
use crate::intent::watch::{IntentCompletion, IntentWatch};
use crate::progress::Progress;

use person::{ApprovalAnswer, ApprovalQuestion, ApprovalTally, Person};

pub use crate::intent::frozen::fetch_intent;

/// How often the approval is sent again while other approvals are missing. At low feature levels the journal does not
/// record approvals, so a new leader would otherwise lack this approval.
const RESEND_INTERVAL: Duration = Duration::from_secs(2);

/// A person's approval of an intent.
#[derive(Clone, Debug)]
pub struct Approve {
    /// The intent to approve.
    pub intent: IntentDigest,
    /// How long to wait until the intent takes effect.
    pub wait: Duration,
    /// Event id of an earlier attempt: continue with the challenge that it opened.
    pub event_id: Option<EventId>,
}

/// Shows the person a proven question and the verifiers' advice. Returns whether the person wants to sign.
pub trait Confirm: FnOnce(&ApprovalQuestion, &[VerifierAdvice]) -> Result<bool, Failure> {}

impl<F: FnOnce(&ApprovalQuestion, &[VerifierAdvice]) -> Result<bool, Failure>> Confirm for F {}

impl Client {
    /// Approves an intent if `confirm` agrees, and waits until the intent takes effect.
    ///
    /// # Errors
    /// [`Failure`] if the journal refuses the approval, or if the intent does not take effect in time.
    pub async fn approve(&self, request: &Approve, confirm: impl Confirm) -> Result<ApprovedIntent, Failure> {
        let client = &self.for_call().await?;
        let answer = approve(client, request, confirm).await;
        let Err(mut failure) = answer else { return answer };
        // If the intent's landing request has gone on without this intent, tell the person what to do instead.
        if failure.code == ExitCode::Refused
            && let Ok(intent) = fetch_intent(client, request.intent).await
        {
            failure.hint = client.replacement_hint(&intent).await.or(failure.hint);
        }
        Err(client.with_event_id(failure))
    }
}

async fn approve(client: &Client, request: &Approve, confirm: impl Confirm) -> Result<ApprovedIntent, Failure> {
    let approver = SoftwareApprover::new(client).await?;
    let intent = fetch_intent(client, request.intent).await?;
    check_approvable(client, request.intent, &intent).await?;

    let content = RequestContent::of("approve").text("intent", request.intent);
    let question = approver.question(request.intent, request.event_id, content).await?;
    if !confirm(&question, &fetch_advice(client, request.intent).await)? {
        let text = "not approved: nothing was signed";
        return Err(Failure::new(ExitCode::Refused, text));
    }
    let answer = ApprovalAnswer::Approve;
    let assertion = approver.sign(&question, &answer)?;
    let approval = question.support(&answer, &approver.key, assertion);
    let until = Monotonic::now().plus(request.wait.min(TIME_LIMIT_MAX));
    approver.send_approval(&question, &approval, until).await?;
    let completion = approver.wait(request.intent, &approval, until).await?;
    // After a reset, say how to restore the grants that need it.
    if let ActionPayload::ResetFrozen(reset) = &intent.payload
        && let Some(step) = approver.person.in_force().restoration_notice(reset)
    {
        client.reporter().notice(step);
    }
    Ok(ApprovedIntent {
        intent: request.intent.to_string(),
        approver: question.challenge.approver_subject_id.to_string(),
        challenge: question.challenge.id().to_string(),
        stage: completion.word().to_owned(),
        position: completion.position().into(),
    })
}

/// A person who decides with the key of their software authenticator.
pub(crate) struct SoftwareApprover<'a> {
    client: &'a Client,
    person: Person<'a>,
    key: EnrolledKey,
}

struct RelyingPartyOrigin<'a> {
    id: &'a Text,
    origin: &'a Text,
}

impl<'a> SoftwareApprover<'a> {
    /// Finds the owner of the client's authenticator, and the authenticator's enrolled key.
    ///
    /// # Errors
    /// [`Failure`] if the person has no enrolled authenticator.
    pub(crate) async fn new(client: &'a Client) -> Result<SoftwareApprover<'a>, Failure> {
        let person = Person::new(client).await?;

        let AuthenticatorIdentity { owner, credential_id } = authenticator::identity(client.authenticator()?)?;
        let key =
            person.in_force().human_keys.iter().find(|key| {
                key.subject_id == owner && key.credential_id.0 == credential_id && key.revoked_at.is_none()
            });
        let key = key.cloned().ok_or_else(|| {
            let text = format!("this authenticator's key is not enrolled for {owner}, or is revoked");
            Failure::new(ExitCode::Refused, text)
                .hint("enrol it with redlatch propose key enrol; persons must approve that")
        })?;
        Ok(SoftwareApprover { client, person: person.with_name(owner), key })
    }

    /// Opens a challenge, and returns the question. If an earlier attempt with `event_id` has already opened a
    /// challenge, returns the question with that challenge.
    async fn question(
        &self,
        intent: IntentDigest,
        event_id: Option<EventId>,
        content: RequestContent,
    ) -> Result<ApprovalQuestion, Failure> {
        let digest = content.digest()?;
        let (request, earlier_outcome) = self.person.request(event_id, digest).await?;
        match earlier_outcome {
            None => self.person.question(intent, &request).await,
            Some(_) => self.person.earlier_question(intent, &request).await,
        }
    }

    /// Signs the answer with the authenticator.
    fn sign(&self, question: &ApprovalQuestion, answer: &ApprovalAnswer) -> Result<SoftAssertion, Failure> {
        let relying_party = self.relying_party()?;
        if !self.person.keys(question.intent.action).contains(&&self.key) {
            return Err(refused(Refusal::ApproverExcluded));
        }
        self.ask_authenticator(relying_party, &question.to_sign(answer))
    }

    /// Signs a value that is not about an intent. The value itself serves as the challenge. This function does not
    /// check whether the key may sign it, because the journal does.
    ///
    /// # Errors
    /// [`Failure`] if the authenticator cannot be used.
    pub(crate) fn sign_value(&self, value: &Digest) -> Result<HumanApproval, Failure> {
        let assertion = self.ask_authenticator(self.relying_party()?, value)?;
        Ok(person::record(ChallengeId(*value), &self.key, assertion))
    }

    /// The person who decides.
    pub(crate) fn name(&self) -> &SubjectId {
        self.person.name()
    }

    /// The relying party for which the key was made, with the first web origin that the constitution lists for it.
    fn relying_party(&self) -> Result<RelyingPartyOrigin<'_>, Failure> {
        let constitution = &self.person.in_force().constitution;
        let relying_party = constitution.relying_party_of(&self.key);
        let with_origin =
            relying_party.and_then(|site| Some(RelyingPartyOrigin { id: site.rp_id, origin: site.origins.first()? }));
        with_origin.ok_or_else(|| {
            let text = "the constitution lists no origin for this authenticator's key";
            Failure::new(ExitCode::Refused, text)
                .hint("add one with redlatch propose constitution, or approve with another key")
        })
    }

    fn ask_authenticator(
        &self,
        relying_party: RelyingPartyOrigin<'_>,
        value: &Digest,
    ) -> Result<SoftAssertion, Failure> {
        let file = self.client.authenticator()?;
        authenticator::sign(file, relying_party.id.as_str(), relying_party.origin.as_str(), value)
    }

    /// Sends the approval to the leader. A refusal counts as success if it only means that the approval is not needed
    /// any more, or has arrived before.
    async fn send_approval(
        &self,
        question: &ApprovalQuestion,
        approval: &Support,
        until: Monotonic,
    ) -> Result<(), Failure> {
        let response = match self.person.submit(approval.clone(), until).await? {
            Ok(ApprovalTally { persons, required, .. }) => {
                self.client.report(Progress::Approved { persons, required });
                if question.intent.is_review() {
                    self.client.reporter().notice(if persons < required {
                        "the change needs more approvals: see redlatch queue"
                    } else {
                        "the change is approved, and the queue goes on with it: see redlatch queue"
                    });
                }
                return Ok(());
            }
            Err(response) => response,
        };
        let decision = IndexKey::Authorized(question.digest);
        match response.refusal.parse::<Refusal>() {
            // Other approvals were enough. Continue, and report their result.
            Ok(Refusal::UnknownChallenge | Refusal::AlreadySpent) if self.person.find(&decision).await.is_some() => {
                self.client.reporter().notice("other persons have already approved this intent");
                Ok(())
            }
            // An earlier attempt with the same event id has answered the challenge.
            Ok(Refusal::AlreadySpent) => {
                self.client.reporter().notice("this challenge is answered already: waiting for the decision");
                Ok(())
            }
            _ => Err(reason::failure(&response, &self.key.id())),
        }
    }

    /// Waits until the intent takes effect or, for a review, until it is approved. Meanwhile, sends the approval again
    /// and again.
    async fn wait(
        &self,
        intent: IntentDigest,
        approval: &Support,
        until: Monotonic,
    ) -> Result<IntentCompletion, Failure> {
        let mut watch = IntentWatch::new(self.client, intent).await?;
        let completed = async {
            if watch.record().is_review() {
                watch.await_approval(self.name(), until).await
            } else {
                watch.await_effect(until).await
            }
        };
        tokio::select! {
            biased;
            completion = completed => completion,
            never = self.resend(approval) => never,
        }
    }

    async fn resend(&self, approval: &Support) -> ! {
        loop {
            world::sleep(RESEND_INTERVAL).await;
            // Ignore the reply. The leader refuses the approval once a decision exists, and `wait` then finds the
            // outcome in the journal.
            let sent = self.client.nodes.support(approval.clone(), RESEND_INTERVAL);
            sent.await.ignore("the journal shows whether the approval has arrived");
        }
    }
}
