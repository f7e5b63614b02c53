//! `redlatch approve`, `redlatch decline` and `redlatch authenticator`: how a person decides an intent in the terminal.
//!
//! The client opens a challenge in the journal, with a summary of the intent and a deadline. The person reads it, and
//! signs the answer with their authenticator.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use redlatch_base::world;
use redlatch_client::answer::{ApprovedIntent, DeclinedIntent, LatchView, VerifierAdvice};
use redlatch_client::approve;
use redlatch_client::approve::decline::{self, what_follows};
use redlatch_client::approve::person::ApprovalQuestion;
use redlatch_client::call::call_of;
use redlatch_client::call::preview::InputPreview;
use redlatch_client::lookup::ShortId;
use redlatch_client::red::show::latches;
use redlatch_client::{Client, ExitCode, Failure, authenticator, escape};
use redlatch_terminal::output::{self, Format, note};
use redlatch_terminal::{CommonOptions, ExitResult, screen};
use redlatch_types::event::{StopCause, StopInForce};
use redlatch_types::records::{ActionPayload, ApprovalChallenge, Intent, ResetPayload, Text};
use redlatch_types::{EventId, IntentDigest, SubjectId};

use crate::advice;

/// How long `approve` searches the journal for the reasons of the stops that a reset would end.
const REASONS_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Args)]
pub(crate) struct ApproveArguments {
    /// The intent to approve: its digest, or without --yes its first digits.
    intent: ShortId,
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

#[derive(Args)]
pub(crate) struct DeclineArguments {
    /// The intent to decline: its digest, or without --yes its first digits.
    intent: ShortId,
    /// Why you decline. The proposer sees it.
    #[arg(long, value_name = "TEXT", value_parser = decline::reason)]
    reason: Text,
    /// Do not ask for confirmation. Use this only if the intent was already read.
    #[arg(long)]
    yes: bool,
    /// Event id of an earlier attempt: continue with the challenge that it opened.
    #[arg(long, value_name = "HEX")]
    event_id: Option<EventId>,
}

/// Creates a software authenticator. The journal accepts its signatures only after its key has been enrolled.
pub(crate) fn create_authenticator(arguments: &NewAuthenticator, format: Format) -> ExitResult {
    let answer = authenticator::create_with_record(&arguments.out, arguments.person.clone())?;
    output::print(format, &answer, |answer| {
        output::lines(&[
            ("key", answer.key.clone()),
            ("of", answer.person.clone()),
            ("authenticator", answer.authenticator.clone()),
            ("record", answer.record.clone()),
        ])
    })?;
    note(&format!("next: redlatch propose key enrol {}", answer.record));
    Ok(0)
}

pub(crate) async fn approve(arguments: &ApproveArguments, common: &CommonOptions) -> ExitResult {
    let client = client_to_decide(&arguments.intent, arguments.yes, common)?;
    let intent = client.find_intent_to_answer(&arguments.intent).await?;
    let request = approve::Approve { intent, wait: Duration::from_secs(arguments.wait), event_id: arguments.event_id };
    let frozen = approve::fetch_intent(&client.for_call().await?, intent).await?;
    show_call(&client, &frozen).await;
    let stops = match &frozen.payload {
        ActionPayload::ResetFrozen(reset) if !arguments.yes => describe_stops(&client.for_call().await?, reset).await,
        _ => Vec::new(),
    };
    let approved = client.approve(&request, confirm("approve", arguments.yes, common.verbose, stops));
    common.print(&approved.await?, approved_text)
}

pub(crate) async fn decline(arguments: DeclineArguments, common: &CommonOptions) -> ExitResult {
    let client = client_to_decide(&arguments.intent, arguments.yes, common)?;
    let intent = client.find_intent_to_answer(&arguments.intent).await?;
    let request = decline::Decline { intent, reason: arguments.reason, event_id: arguments.event_id };
    let declined = client.decline(&request, confirm("decline", arguments.yes, common.verbose, Vec::new()));
    common.print(&declined.await?, declined_text)
}

/// Returns the person's client. With `yes`, `typed` must be the intent's whole digest: the person then signs without
/// reading the question, and an agent could make two intents that start with the same digits.
fn client_to_decide(typed: &ShortId, yes: bool, common: &CommonOptions) -> Result<Client, Failure> {
    if yes && typed.whole::<IntentDigest>().is_none() {
        return Err(Failure::new(ExitCode::Usage, "--yes needs the whole digest of the intent").hint(
            "give all 64 digits, which `redlatch -o json intent list` prints, or leave out --yes and read the intent",
        ));
    }
    client_of_person(yes, common)
}

/// If the intent is a guarded call or the promotion of a release, shows its inputs and the definition of its action.
async fn show_call(client: &Client, intent: &Intent) {
    let Some(payload) = &call_of(intent) else {
        return;
    };
    let is_promotion = intent.promoted_manifest().is_some();
    match client.call_preview(payload, &intent.proposer_subject_id).await {
        Ok(preview) => {
            let show = |title: String, text| note(&format!("{title}:\n{}", crate::effect::framed(text)));
            for (input, content) in payload.call.inputs.iter().zip(&preview.inputs) {
                let name = escape::value(input.name.as_str());
                match content {
                    InputPreview::Text(text) if is_promotion => show(format!("The rollback plan {name}"), text),
                    // A promotion's last input is the rollback plan. Its other inputs are files that the summary lists,
                    // so they need no remark here.
                    InputPreview::Unreadable(_) if is_promotion && Some(input) != payload.call.inputs.last() => {}
                    InputPreview::Text(text) => show(format!("The input {name}"), text),
                    InputPreview::Output(text) => show(format!("The output of the call that made {name}"), text),
                    InputPreview::Unreadable(why) => {
                        note(&format!("The input {name} is not shown: {}", escape::value(why)))
                    }
                }
            }
            show(format!("The definition of {}", payload.call.action), &preview.definition);
        }
        Err(failure) => note(&format!("WARNING: cannot show what this call does: {}", escape::value(&failure.text))),
    }
}

/// Describes each stop that a reset would end. The facts come from a node's report, and no receipt proves them.
async fn describe_stops(client: &Client, reset: &ResetPayload) -> Vec<String> {
    let in_force = client.in_force().await.map(|it| it.stops).unwrap_or_default();
    let latches = world::timeout(REASONS_TIMEOUT, latches(client)).await;
    let latches = latches.ok().and_then(Result::ok).unwrap_or_default();
    let texts = reset.grounds.iter().map(|number| match in_force.iter().find(|it| it.number == *number) {
        Some(stop) => stop_text(stop, &latches),
        None => format!("no node has said which stop ground {number} is; run: redlatch red show"),
    });
    texts.collect()
}

/// What a stop covers, and why it was raised.
fn stop_text(stop: &StopInForce, latches: &[LatchView]) -> String {
    let scopes = Vec::from_iter(stop.scopes.iter().map(ToString::to_string)).join(", ");
    let heading = format!("ground {} is the stop of {}, as a node reports it", stop.number, escape::value(&scopes));
    let StopCause::Latch(number) = &stop.cause else {
        return format!("{heading}; cause: {}", stop.cause);
    };
    let Some(latch) = latches.iter().find(|it| it.latch.0 == number.0) else {
        return format!("{heading}; for its reason, run: redlatch red show");
    };
    let author = latch.ordered_by.as_deref().unwrap_or("the sender of the stop");
    let reason = screen::frame(author, &[("reason", latch.reason.as_str())], screen::columns(std::io::stderr()));
    format!("{heading}\n{}", reason.trim_end())
}

/// Returns the client of a person. Unless `yes` is set, fails if there is no terminal in which the person can confirm.
pub(crate) fn client_of_person(yes: bool, common: &CommonOptions) -> Result<Client, Failure> {
    let client = common.client("approver")?;
    if !yes {
        // Check this before opening a challenge, because each intent allows only a few challenges.
        screen::check_terminal()?;
    }
    Ok(client)
}

/// Returns the callback that the client calls before it signs. It shows the question, the `stops` that a reset would
/// end and the verifiers' advice. Then it asks the person to type `word`, unless `yes` is set.
fn confirm(word: &'static str, yes: bool, verbose: bool, stops: Vec<String>) -> impl approve::Confirm {
    move |question: &ApprovalQuestion, advice: &[VerifierAdvice]| {
        let short_summary = question.short_summary.as_deref().filter(|_| !verbose);
        note(&challenge_text(question, short_summary));
        if short_summary.is_some() {
            note("these are only the changes; --verbose shows the whole constitution");
        }
        for stop in &stops {
            note(stop);
        }
        if !advice.is_empty() {
            note(advice::text(advice, std::io::stderr()).trim_end());
        }
        Ok(yes || ask_for(word, &question.challenge)?)
    }
}

/// The text that the person reads before they decide.
fn challenge_text(question: &ApprovalQuestion, short_summary: Option<&str>) -> String {
    let challenge = &question.challenge;
    let summary = String::from_utf8_lossy(&challenge.canonical_summary.0);
    let until = output::time(challenge.expires_at);
    let approver = format!("{}, if you answer before {until}", challenge.approver_subject_id);
    screen::approval(short_summary.unwrap_or(&summary), &question.intent, &approver)
}

/// Asks the person to type `approve` or `decline`.
fn ask_for(word: &str, challenge: &ApprovalChallenge) -> Result<bool, Failure> {
    let person = &challenge.approver_subject_id;
    screen::is_confirmed(&format!("type `{word}` to {word} as {person}"), word)
}

fn approved_text(answer: &ApprovedIntent) -> String {
    let state = match answer.stage.as_str() {
        "in_force" => "the change is in force",
        "committed" => "committed: the decision is final",
        other => other,
    };
    output::outcome_lines(&[
        ("approved", answer.intent.clone()),
        ("by", answer.approver.clone()),
        ("state", state.to_owned()),
        ("position", answer.position.to_string()),
    ])
}

fn declined_text(answer: &DeclinedIntent) -> String {
    output::lines(&[
        ("declined", answer.intent.clone()),
        ("by", answer.person.clone()),
        ("reason", answer.reason.clone()),
        ("state", what_follows(answer.ended).to_owned()),
    ])
}
