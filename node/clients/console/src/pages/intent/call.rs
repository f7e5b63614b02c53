//! The content of an intent's page for a guarded call, which is a command that an effector runs once it is approved.
//! Shows the call's program, arguments and inputs, and how the effector's operator has defined it.

use maud::{Html, html};
use redlatch_client::Client;
use redlatch_client::call::preview::InputPreview;
use redlatch_types::SubjectId;
use redlatch_types::records::{CallInput, CallPayload};

use super::IntentContent;
use crate::html::{listing, plain, problem, row, short_id};

pub(super) async fn content(client: &Client, payload: &CallPayload, proposer: &SubjectId) -> IntentContent {
    let call = &payload.call;
    let resource = &payload.swap.resource;
    let preview = client.call_preview(payload, proposer).await;
    let concern = match &preview {
        Err(_) => Some("This page cannot show what the call does."),
        Ok(shown) if shown.inputs.iter().any(|input| matches!(input, InputPreview::Unreadable(_))) => {
            Some("This page shows only the digest of an input.")
        }
        Ok(_) => None,
    };
    let body = html! {
        div.card #call data-unread[concern.is_some()] {
            dl {
                @if let Ok(shown) = &preview {
                    (row("program", html! { @for word in &shown.command { code.word { (plain(word)) } " " } }))
                    @if let Some(tool) = &shown.tool { (row("its tool", html! { code { (plain(tool)) } })) }
                }
                @for it in call.arguments.iter() { (row("argument", html! { code { (plain(&it.name)) } " = " code.word { (plain(&it.value)) } })) }
                @for (number, call_input) in call.inputs.iter().enumerate() {
                    (row("input", input(call_input, preview.as_ref().ok().and_then(|it| it.inputs.get(number)), proposer)))
                }
            }
        }
        @match &preview {
            Ok(it) => { h2 { "The definition" } (listing("the effector's operator", &it.definition)) }
            Err(failure) => (problem(failure)),
        }
    };
    IntentContent {
        title: None,
        about: html! { "a guarded call on " code { (plain(&resource.path)) } " in " strong { (plain(&resource.realm)) } },
        concerns: Vec::from_iter(concern.map(|it| html! { (it) })),
        checks: None,
        impact: None,
        body,
    }
}

/// One input of the call: its name, size and digest, and its text if the preview has it.
fn input(input: &CallInput, preview: Option<&InputPreview>, proposer: &SubjectId) -> Html {
    html! {
        code { (plain(&input.name)) } ", " (input.bytes) " bytes, SHA-256 " (short_id(input.digest))
        @match preview {
            Some(InputPreview::Text(text)) => (listing(proposer.as_str(), text)),
            Some(InputPreview::Output(text)) => { ". An earlier call has made it, and printed:" (listing("that call", text)) }
            Some(InputPreview::Unreadable(why)) => { ". Not shown: " (plain(why)) }
            None => {}
        }
    }
}
