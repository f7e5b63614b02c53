//! The content of an intent's page for publishing a release in a channel. Shows what the release's files have passed,
//! the program that publishes them, and the rollback plan.

use maud::{Html, html};
use redlatch_client::call::call_of;
use redlatch_client::call::preview::InputPreview;
use redlatch_client::{Client, ExitCode, Failure};
use redlatch_types::records::{CandidateManifest, Intent, ResourceRef};

use super::IntentContent;
use crate::html::{Tone, badge, counted, listing, plain, problem, short_id};
use crate::pages::release;

/// The content for the promotion of `manifest`. It always shows the checks as passed, because the journal stores such
/// an intent only after the required release tests and the review have passed.
pub(super) async fn content(client: &Client, intent: &Intent, manifest: &CandidateManifest) -> IntentContent {
    let terms = &manifest.terms;
    let digest = manifest.digest().to_string();
    let mission = intent.mission_id.as_ref().and_then(|it| it.number());
    let report = client.release(mission).await.and_then(|report| {
        if report.manifest.digest == digest {
            Ok(report)
        } else {
            Err(Failure::new(ExitCode::Error, "a node has sent the results of another candidate")
                .hint("tell the operators"))
        }
    });
    let channel = match intent.payload.resource() {
        ResourceRef::External(it) => terms.channel_of(&it),
        _ => None,
    };
    let publication = publication(client, intent, manifest).await;
    let mut concerns = Vec::from_iter(report.iter().flat_map(release::concerns));
    if report.is_err() || publication.is_err() {
        concerns.push(html! { "This page cannot show every part of the release." });
    }
    IntentContent {
        title: channel
            .map(|channel| html! { "Promote " (plain(&terms.name)) " " (plain(&manifest.version)) " to " (channel) }),
        about: html! { "the manifest " (short_id(digest)) " in " strong { (plain(&terms.realm)) } },
        concerns,
        checks: Some(
            html! { (badge(Tone::Good, "passed")) " " (counted(terms.required().count(), "required gate")) " and the review" },
        ),
        impact: None,
        body: html! {
            (release::results(Some(&report)))
            (publication.unwrap_or_else(|failure| html! { div data-unread { (problem(&failure)) } }))
        },
    }
}

/// Shows the rollback plan, and the definition of the guarded call that publishes the release.
async fn publication(client: &Client, intent: &Intent, manifest: &CandidateManifest) -> Result<Html, Failure> {
    let proposer = &intent.proposer_subject_id;
    let payload = call_of(intent).ok_or_else(|| Failure::new(ExitCode::Error, "the promotion names no channel"))?;
    let preview = client.call_preview(&payload, proposer).await?;
    let mut inputs = payload.call.inputs.iter().zip(&preview.inputs);
    let plan = inputs.rfind(|(input, _)| input.digest == manifest.rollback_plan.digest);
    Ok(html! {
        h2 { "The rollback plan" }
        @match plan {
            Some((_, InputPreview::Text(text))) => (listing(proposer.as_str(), text)),
            _ => p.warning data-unread { "This page cannot show it. " code { "redlatch release show --out DIR" } " saves all files." },
        }
        h2 { "What publishes it" }
        (listing("the effector's operator", &preview.definition))
    })
}
