//! The blocks page. It shows a card for each block, a named part of a repository with checks of its own. The card says
//! for each check whether it has a fresh signed result of a runner, or whether that is missing or stale.

use axum::extract::State;
use axum::response::Response;
use maud::{Html, html};
use redlatch_client::answer::{ListedBlock, ListedBlocks};

use crate::ConsoleContext;
use crate::brain::drift;
use crate::html::{Tone, badge, list, plain, short_id, table};
use crate::page::{page, update};
use crate::request::ConsoleState;

pub(super) const POLL: &str = "/live/blocks";

pub(super) async fn show(State(context): ConsoleState) -> Response {
    context.wait_for_first_view().await;
    let body = html! { h1 { "Blocks" } (parts(&context)) (drift::sections(&context)) };
    page(&context, "Blocks", POLL, body)
}

pub(super) async fn poll(State(context): ConsoleState) -> Response {
    update(&context, POLL, parts(&context))
}

fn parts(context: &ConsoleContext) -> Html {
    let view = context.live();
    cards(view.blocks.as_ref().filter(|_| view.is_current()))
}

/// A card for each block, or a warning if the console has no current list of the blocks.
fn cards(answer: Option<&ListedBlocks>) -> Html {
    html! {
        div #live {
            @if let Some(answer) = answer {
                @if answer.blocks.is_empty() { p.empty { "There are no blocks. " code { "redlatch block ratify" } " proposes one." } }
                @for block in &answer.blocks { (card(block)) }
            } @else {
                p.warning { "No node has said which gate receipts are fresh." }
            }
        }
    }
}

fn card(block: &ListedBlock) -> Html {
    let is_fresh = block.checks.iter().all(|it| it.receipt.is_some());
    let tone = if is_fresh { Tone::Good } else { Tone::Doubt };
    let checks = block.checks.iter().map(|check| {
        let receipt = match &check.receipt {
            Some(digest) => html! { (badge(Tone::Good, "fresh")) " " (short_id(digest)) },
            None => badge(Tone::Doubt, "missing or stale"),
        };
        [html! { (plain(&check.name)) }, html! { code { (plain(&check.command)) } }, receipt]
    });
    html! {
        section.card {
            h2 { (plain(&block.repository)) ": " (plain(&block.name)) " " (badge(tone, &block.summary)) }
            p { code { (list(&block.paths)) } }
            p.quiet { (plain(&block.branch)) " · boundary " (block.boundary_version.0) " · contract " (block.contract_version.0) @if let Some(risk) = &block.risk { " · cases of " (plain(risk)) " risk" } }
            (table(["Check", "Command", "Receipt"], checks))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shows_a_block_as_text_and_never_hides_a_missing_answer() {
        let answer = serde_json::json!({ "blocks": [{
            "repository": "app", "name": "pay", "branch": "main", "paths": ["<b>"], "boundary_version": "1", "contract_version": "1",
            "checks": [{ "name": "audit", "command": "<i>" }], "summary": "0 of 1 required gate receipts are fresh",
        }] });
        let page = cards(Some(&serde_json::from_value(answer).unwrap())).into_string();
        for part in ["&lt;b&gt;", "&lt;i&gt;", "0 of 1 required", "missing or stale"] {
            assert!(page.contains(part), "no {part:?} in {page}");
        }
        assert!(cards(None).into_string().contains("No node has said"));
    }
}
