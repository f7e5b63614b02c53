//! `redlatch approve` and `redlatch decline`: a person decides about a frozen intent with their authenticator.
//!
//! ```text
//!   Question ─▶ shown ─▶ yes? ─▶ assertion ─▶ leader ─┬─▶ approved: wait for the outcome
//!                                                     └─▶ declined: done
//! ```
//!
//! A challenge is the text that one person must sign for one intent. The journal issues it.
//!
//! The commands do not trust the nodes. [`person`] verifies intent and challenge with the trust policy, and renders
//! the text itself. The authenticator signs exactly that text. The [screen](crate::screen) shows the same facts,
//! ordered for the decision.

pub(crate) mod authenticator;
pub(crate) mod decline;
pub(crate) mod person;
pub(crate) mod reason;

use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use redlatch_journal::IndexKey;
use redlatch_journal::development::authenticator::SoftAssertion;
use redlatch_link::exit::{ExitCode, Failure};
use redlatch_link::file::{self, Access, Destination};
use redlatch_link::world::{self, Monotonic};
use redlatch_proto::v1::leaf_at::At;
use redlatch_proto::v1::support_request::Support;
use redlatch_types::event::Event;
use redlatch_types::records::{
    HumanApprovalV1, HumanKeyV1, OwnerChallengeV1, SovereignActionIntentV1, Text,
};
use redlatch_types::{Canonical, ChallengeId, Digest, EventId, IntentDigest, Refusal, SubjectId};

use crate::answer::{Approved, CreatedAuthenticator};
use crate::client::{Client, refused, time_limit};
use crate::output::{Format, note};
use crate::watch::{Completion, Watch};
use crate::{Common, Done, output, screen, show};
use person::{Answer, Person, Question, Recorded};

/// How often the approval is sent again while other approvals are missing. Below the feature level at which the
/// journal records approvals, a new leader does not have it.
const RESEND_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Args)]
pub(crate) struct Approve {
    /// The intent to approve.
    intent: IntentDigest,
    /// Do not ask for confirmation. Use this only if the intent was already read.
    #[arg(long)]
    yes: bool,
    /// How long to wait until the intent takes effect, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 120)]
    wait: u64,
    /// Event id of an earlier attempt: continue with the challenge that it opened.
    #[arg(long, value_name = "HEX")]
    event_id: Option<EventId>,
}

/// Options of `redlatch authenticator`.
#[derive(Args)]
pub(crate) struct NewAuthenticator {
    /// The person who owns the authenticator.
    #[arg(long, value_name = "NAME")]
    person: SubjectId,
    /// File for the authenticator, readable only by its owner. Its public record is written to FILE.key.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

/// Creates a software authenticator. It must be enrolled before it counts.
pub(crate) fn create_authenticator(arguments: &NewAuthenticator, format: Format) -> Done {
    if Destination::of(&arguments.out)?.file().is_none() {
        let text = format!("{} is not a regular file", arguments.out.display());
        return Err(Failure::new(ExitCode::Usage, text)
            .hint("the authenticator stores a counter in its file: name a new, regular file"));
    }
    let person = arguments.person.clone();
    let key = authenticator::create(&arguments.out, person, &mut world::rng())?;
    let record = file::beside(&arguments.out, ".key");
    file::create_file(&record, &key.to_canonical(), Access::Public)?;
    let answer = CreatedAuthenticator {
        person: key.subject_id.to_string(),
        key: key.id().to_string(),
        authenticator: arguments.out.display().to_string(),
        record: record.display().to_string(),
    };
    output::print(format, &answer, |answer| {
        output::lines(&[
            ("key", answer.key.clone()),
            ("of", answer.person.clone()),
            ("authenticator", answer.authenticator.clone()),
            ("record", answer.record.clone()),
        ])
    })?;
    note(&format!(
        "next: redlatch propose key enrol {}",
        answer.record
    ));
    Ok(0)
}

pub(crate) async fn run(arguments: &Approve, common: &Common) -> Done {
    let client = Client::current(common, "approver").await?;
    let decider = Decider::new(&client, arguments.yes).await?;
    let intent = fetch_intent(&client, arguments.intent).await?;
    show::cause::check_approvable(&client, arguments.intent, &intent).await?;
    let question = decider
        .question(arguments.intent, arguments.event_id, common)
        .await?;
    if !arguments.yes && !ask_for("approve", &question.challenge)? {
        let text = "not approved: nothing was signed";
        return Err(Failure::new(ExitCode::Refused, text));
    }
    let answer = Answer::Approve;
    let assertion = decider.sign(&question, &answer)?;
    let approval = question.support(&answer, &decider.key, assertion);
    let until = Monotonic::now().plus(time_limit(arguments.wait));
    decider.send_approval(&question, &approval, until).await?;
    let completion = decider.wait(arguments.intent, &approval, until).await?;
    let answer = Approved {
        intent: arguments.intent.to_string(),
        approver: question.challenge.approver_subject_id.to_string(),
        challenge: question.challenge.id().to_string(),
        stage: completion.word().to_owned(),
        position: completion.position().into(),
    };
    output::print(common.output, &answer, |answer| {
        output::lines(&[
            ("approved", answer.intent.clone()),
            ("by", answer.approver.clone()),
            ("stage", answer.stage.clone()),
            ("position", answer.position.to_string()),
        ])
    })?;
    Ok(0)
}

/// The intent in a proven freeze.
///
/// # Errors
/// [`Failure`] if no node proves it.
pub(crate) async fn fetch_intent(
    client: &Client,
    digest: IntentDigest,
) -> Result<SovereignActionIntentV1, Failure> {
    let at = At::IndexKey(IndexKey::Frozen(digest).to_bytes());
    match client.proven(at).await?.0 {
        Event::Frozen(found, _, intent, _) if found == digest && intent.digest() == digest => {
            Ok(*intent)
        }
        other => Err(unexpected_answer(&other)),
    }
}

fn unexpected_answer(event: &Event) -> Failure {
    let text = format!("unexpected leaf from a node: {}", event.word());
    Failure::new(ExitCode::Error, text)
}

/// A person who decides in the terminal, with the key of their software authenticator.
pub(crate) struct Decider<'a> {
    client: &'a Client,
    person: Person<'a>,
    key: HumanKeyV1,
}

impl<'a> Decider<'a> {
    /// `yes` means that the person need not confirm in the terminal.
    ///
    /// # Errors
    /// [`Failure`] if the person has no terminal for that, or no enrolled authenticator.
    pub(crate) async fn new(client: &'a Client, yes: bool) -> Result<Decider<'a>, Failure> {
        let person = Person::new(client).await?;
        if !yes {
            // Check this before opening a challenge, because each intent allows only a few.
            screen::check_terminal()?;
        }
        let (owner, credential_id) = authenticator::identity(client.authenticator()?)?;
        let key = person.in_force().human_keys.iter().find(|key| {
            key.subject_id == owner
                && key.credential_id.0 == credential_id
                && key.revoked_at_optional.is_none()
        });
        let key = key.cloned().ok_or_else(|| {
            let text =
                format!("this authenticator's key is not enrolled for {owner}, or is revoked");
            Failure::new(ExitCode::Refused, text)
                .hint("enrol it with redlatch propose key enrol; persons must approve that")
        })?;
        Ok(Decider {
            client,
            person: person.with_name(owner),
            key,
        })
    }

    /// Gets the question, and shows it.
    async fn question(
        &self,
        intent: IntentDigest,
        event_id: Option<EventId>,
        common: &Common,
    ) -> Result<Question, Failure> {
        let digest = common.request_content.digest()?;
        let (request, first) = self.person.request(event_id, digest).await?;
        let question = match first {
            None => self.person.question(intent, &request).await?,
            Some(_) => self.person.earlier_question(intent, &request).await?,
        };
        note(&challenge_text(&question.challenge, &question.intent));
        show::advice::print(self.client, intent).await;
        Ok(question)
    }

    /// Signs the answer with the authenticator.
    fn sign(&self, question: &Question, answer: &Answer) -> Result<SoftAssertion, Failure> {
        let relying_party = self.relying_party()?;
        if !self
            .person
            .keys(question.intent.action)
            .contains(&&self.key)
        {
            return Err(refused(Refusal::ApproverExcluded));
        }
        self.ask_authenticator(relying_party, &question.to_sign(answer))
    }

    /// Signs a value that is not about an intent. The value is its own challenge, and the journal judges the key.
    ///
    /// # Errors
    /// [`Failure`] if the authenticator cannot be used.
    pub(crate) fn sign_value(&self, value: &Digest) -> Result<HumanApprovalV1, Failure> {
        let assertion = self.ask_authenticator(self.relying_party()?, value)?;
        Ok(person::record(ChallengeId(*value), &self.key, assertion))
    }

    /// The person who decides.
    pub(crate) fn name(&self) -> &SubjectId {
        self.person.name()
    }

    /// The relying party for which the key was made, and an origin of it.
    fn relying_party(&self) -> Result<(&Text, &Text), Failure> {
        let constitution = &self.person.in_force().constitution;
        let relying_party = constitution.relying_party_of(&self.key);
        let with_origin = relying_party.and_then(|(id, origins)| Some((id, origins.first()?)));
        with_origin.ok_or_else(|| {
            let text = "the constitution lists no origin for this authenticator's key";
            Failure::new(ExitCode::Refused, text)
                .hint("add one with redlatch propose constitution, or approve with another key")
        })
    }

    fn ask_authenticator(
        &self,
        (rp_id, origin): (&Text, &Text),
        value: &Digest,
    ) -> Result<SoftAssertion, Failure> {
        let file = self.client.authenticator()?;
        authenticator::answer(file, rp_id.as_str(), origin.as_str(), value)
    }

    /// Sends the approval to the leader.
    async fn send_approval(
        &self,
        question: &Question,
        approval: &Support,
        until: Monotonic,
    ) -> Result<(), Failure> {
        let response = match self.person.submit(approval.clone(), until).await? {
            Ok(Recorded {
                persons, required, ..
            }) => {
                note(&format!(
                    "approval accepted: {persons} of {required} persons have approved"
                ));
                return Ok(());
            }
            Err(response) => response,
        };
        let decision = IndexKey::Authorized(question.digest);
        match response.refusal.parse::<Refusal>() {
            // Other approvals were enough. Continue, and report their result.
            Ok(Refusal::UnknownChallenge | Refusal::AlreadySpent)
                if self.person.find(&decision).await.is_some() =>
            {
                note("other persons have already approved this intent");
                Ok(())
            }
            // An earlier attempt with the same event id has answered the challenge.
            Ok(Refusal::AlreadySpent) => {
                note("this challenge is answered already: waiting for the decision");
                Ok(())
            }
            _ => Err(reason::failure(&response, &self.key.id())),
        }
    }

    /// Waits until the intent takes effect. Meanwhile, sends the approval again and again.
    async fn wait(
        &self,
        intent: IntentDigest,
        approval: &Support,
        until: Monotonic,
    ) -> Result<Completion, Failure> {
        let mut watch = Watch::new(self.client, intent).await?;
        tokio::select! {
            biased;
            completion = watch.await_effect(until) => completion,
            never = self.resend(approval) => match never {},
        }
    }

    async fn resend(&self, approval: &Support) -> Infallible {
        loop {
            world::sleep(RESEND_INTERVAL).await;
            // The leader refuses it once a decision exists. The journal then shows the outcome.
            let sent = self.client.nodes.support(approval.clone(), RESEND_INTERVAL);
            let _ = sent.await;
        }
    }
}

/// The text that the person reads before they decide.
fn challenge_text(challenge: &OwnerChallengeV1, intent: &SovereignActionIntentV1) -> String {
    let summary = String::from_utf8_lossy(&challenge.canonical_summary.0);
    let until = output::time(challenge.expires_at);
    let approver = format!("{}, valid until {until}", challenge.approver_subject_id);
    screen::approval(&summary, intent, &approver)
}

/// Asks the person to type `approve` or `decline`.
fn ask_for(word: &str, challenge: &OwnerChallengeV1) -> Result<bool, Failure> {
    let person = &challenge.approver_subject_id;
    screen::is_confirmed(&format!("type `{word}` to {word} as {person}"), word)
}
