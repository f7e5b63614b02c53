//! A person declines a frozen intent with their software authenticator, and signs the reason. The steps are those of an
//! approval, which the parent module describes.

use redlatch_base::exit::ExitCode;
use redlatch_base::world::Monotonic;
use redlatch_types::records::Text;
use redlatch_types::{EventId, IntentDigest, Refusal};

use super::person::ApprovalAnswer;
use super::{Confirm, SoftwareApprover, fetch_intent};
use crate::answer::DeclinedIntent;
use crate::client::Client;
use crate::client::request::RequestContent;
use crate::failure::Failure;
use crate::intent::report::fetch_advice;

/// Parses the reason that a person gives for a decline. Fails if the trimmed text is empty, or cannot be signed
/// unchanged.
pub fn reason(text: &str) -> Result<Text, String> {
    match text.trim() {
        "" => Err("say why you decline, so that others know what to change".to_owned()),
        text => Text::new(text).map_err(|error| error.to_string()),
    }
}

/// What a person reads after their decline. `ended` says whether the intent has ended.
pub fn what_follows(ended: bool) -> &'static str {
    if ended { "the request has ended" } else { "other persons can still approve it" }
}

/// A person's request to decline an intent.
#[derive(Clone, Debug)]
pub struct Decline {
    /// The intent to decline.
    pub intent: IntentDigest,
    /// Why the person declines. The proposer sees it.
    pub reason: Text,
    /// Event id of an earlier attempt: continue with the challenge that it opened.
    pub event_id: Option<EventId>,
}

impl Client {
    /// Declines an intent if `confirm` agrees. The decline ends the intent if the intent belongs to a landing request
    /// in the queue, or if too few persons remain who could approve.
    ///
    /// # Errors
    /// [`Failure`] if the journal refuses the decline, or if no node answers.
    pub async fn decline(&self, request: &Decline, confirm: impl Confirm) -> Result<DeclinedIntent, Failure> {
        let client = &self.for_call().await?;
        let answer = decline(client, request, confirm).await;
        let Err(mut failure) = answer else { return answer };
        // The usual hint of a refusal is for the proposer. A person needs to know what has become of the intent.
        if failure.refusal.is_some()
            && let Ok(intent) = fetch_intent(client, request.intent).await
        {
            let is_over = matches!(failure.refusal, Some(Refusal::UnknownIntent | Refusal::StaleHead));
            let over =
                is_over.then(|| format!("nothing is left to decline: see redlatch intent show {}", request.intent));
            failure.hint = client.replacement_hint(&intent).await.or(over).or(failure.hint);
        }
        Err(client.with_event_id(failure))
    }
}

async fn decline(client: &Client, arguments: &Decline, confirm: impl Confirm) -> Result<DeclinedIntent, Failure> {
    let Decline { intent, reason, event_id } = arguments;
    let approver = SoftwareApprover::new(client).await?;
    let content = RequestContent::of("decline").text("intent", intent).text("reason", reason);
    let question = approver.question(*intent, *event_id, content).await?;
    if !confirm(&question, &fetch_advice(client, *intent).await)? {
        let text = "not declined: nothing was signed";
        return Err(Failure::new(ExitCode::Refused, text));
    }
    let answer = ApprovalAnswer::Decline(arguments.reason.clone());
    let assertion = approver.sign(&question, &answer)?;
    let until = Monotonic::now().plus(client.deadline());
    let sent = approver.person.send(&question, &answer, &approver.key, assertion, until);
    let recorded = sent.await?;
    Ok(DeclinedIntent {
        intent: arguments.intent.to_string(),
        person: approver.person.name().to_string(),
        reason: arguments.reason.to_string(),
        ended: recorded.ended,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decline_needs_a_reason_that_can_be_signed() {
        assert_eq!(reason(" too late ").map(|it| it.to_string()), Ok("too late".to_owned()));
        for text in ["", "  ", "two\nlines"] {
            assert!(reason(text).is_err(), "{text:?}");
        }
    }
}
