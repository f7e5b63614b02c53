//! Shows the brain's estimate of which tests, dependent files, documents and blocks a landing may affect beyond its
//! diff.
//!
//! The page of a landing shows one summary line, which unfolds to a table of the files with the reason for each. The
//! brain works in the background, and the page's script asks `poll` until the answer is there.

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::Uri;
use maud::{Html, html};
use redlatch_client::Failure;
use redlatch_client::brain::Brain;
use redlatch_client::brain::model::{BrainAnswer, Confidence, Hit, HitKind, Impact, LimitKind, Request};
use redlatch_client::git::ObjectId;
use redlatch_types::records::RepositoryBlock;

use super::{AnswerRequester, TIME_LIMIT, limits, missing_program, polled_part};
use crate::ConsoleContext;
use crate::change::clones::BareClone;
use crate::change::compare::CommitRange;
use crate::change::lines::escaped_path;
use crate::html::{Tone, badge, counted, list, plain, quoted, table};
use crate::page::json_problem;
use crate::request::{ConsoleState, UrlQuery, invalid};

pub(super) const POLL: &str = "/live/impact";
/// The most affected files that the brain is asked to list.
const FILES_MAX: u32 = 200;
/// The kinds of affected files with their labels, in the order in which the table lists them.
const KINDS: [(HitKind, &str); 4] = [
    (HitKind::Test, "test"),
    (HitKind::Dependant, "dependant"),
    (HitKind::Document, "document"),
    (HitKind::CoChange, "may need a change"),
];

/// Returns the impact of the change in the query, or a placeholder while the brain is still working.
pub(super) async fn poll(State(context): ConsoleState, uri: Uri) -> Response {
    match CommitRange::of_query(&UrlQuery::of(&uri)) {
        Ok(range) => section(&context, &range, AnswerRequester::Poll).into_response(),
        Err(failure) => json_problem(&failure),
    }
}

/// The impact of a change, as far as it is known now.
pub(crate) fn section(context: &ConsoleContext, range: &CommitRange, requester: AnswerRequester) -> Html {
    let poll = range.query().at(POLL);
    let outcome = missing_program(context).or_else(|| match ask_brain(context, range) {
        Ok(work) => context.brain.get(poll.clone(), requester, work),
        Err(failure) => Some(Err(failure)),
    });
    let view = context.live();
    let blocks = view.rules.iter().flat_map(|it| &it.constitution.blocks);
    let blocks = blocks.filter(|block| block.branch.repository == range.branch.repository);
    polled_part("impact", &poll, &outcome, |it| show(it, blocks))
}

/// Returns a future that fetches both commits of the range, and asks `redlatch-brain` for the impact.
fn ask_brain(
    context: &ConsoleContext,
    range: &CommitRange,
) -> Result<impl Future<Output = Result<BrainAnswer, Failure>> + use<>, Failure> {
    let (new, format) = ObjectId::of_bytes(&range.new.0).ok_or_else(|| invalid("new"))?;
    let old = ObjectId::of_bytes(&range.old.0).map(|(id, _)| id);
    let repository = BareClone::of(context, &range.branch.repository, format)?;
    let request =
        Request::Impact(Impact { target: format!("{}..{new}", hex::encode(&range.old.0)), limit: Some(FILES_MAX) });
    Ok(async move {
        for commit in old.iter().chain([&new]) {
            repository.fetch_commit(commit).await?;
        }
        let brain = Brain::of_clone(repository.folder())?;
        brain.ask(&request, TIME_LIMIT).await
    })
}

fn show<'a>(answer: &BrainAnswer, blocks: impl Iterator<Item = &'a RepositoryBlock>) -> Html {
    let hits_of_kind = |kind| answer.hits.iter().filter(move |it| it.kind == kind);
    // The blocks that the change touches or affects, each with one of its files as the example.
    let blocks = Vec::from_iter(blocks.filter_map(|block| Some((block, first_member(answer, block)?))));
    let file_rows = KINDS.iter().flat_map(|(kind, label)| {
        hits_of_kind(*kind).map(move |hit| {
            let hops = hit.hops.filter(|it| *it > 1);
            [
                html! { code { (escaped_path(hit.anchor.path.as_bytes())) } },
                html! { (label) @if let Some(hops) = hops { ", " (hops) " hops" } },
                quoted(&hit.reason),
            ]
        })
    });
    let block_rows = blocks.iter().map(|(block, hit)| {
        let verb = match hit.kind {
            HitKind::Target => "the change touches ",
            _ => "the change reaches ",
        };
        [
            html! { strong { (plain(&block.name)) } },
            html! { "block" },
            html! { (verb) code { (escaped_path(hit.anchor.path.as_bytes())) } },
        ]
    });
    let rows = Vec::from_iter(block_rows.chain(file_rows));
    html! {
        details {
            summary {
                (headline(answer))
                @if !blocks.is_empty() { " · in " (counted(blocks.len(), "block")) ": " strong { (list(blocks.iter().map(|(block, _)| &block.name))) } }
                " " span.quiet { "(an estimate)" } " " span.link { "reasons" }
            }
            @if !rows.is_empty() { (table(["Name", "Kind", "Reason"], rows)) }
            (limits(answer))
        }
    }
}

/// The summary line: how many files of each kind the change affects. The line never says that a change is safe.
fn headline(answer: &BrainAnswer) -> Html {
    let count_of = |kind: HitKind| answer.hits.iter().filter(|hit| hit.kind == kind).count();
    let counts = KINDS.iter().filter_map(|(kind, label)| match count_of(*kind) {
        0 => None,
        count if *kind == HitKind::CoChange => {
            Some(format!("{} that may need a change", counted(count, "related file")))
        }
        count => Some(counted(count, label)),
    });
    let counts = Vec::from_iter(counts).join(", ");
    let is_truncated = answer.limits.iter().any(|it| it.kind == LimitKind::Truncated);
    html! {
        @if answer.verdict == Confidence::Abstain { (badge(Tone::Doubt, "not known")) " " (quoted(&answer.reason)) }
        @else if counts.is_empty() { "No reference to the change was found. It may still reach other files." }
        @else { (counts) @if is_truncated { ", and more" } }
    }
}

/// The first file of the block that the change touches (`Target`), or else the first that it affects. Ignores files
/// that only tend to change together with the touched files (`CoChange`). `None` if the block has no such file.
fn first_member<'a>(answer: &'a BrainAnswer, block: &RepositoryBlock) -> Option<&'a Hit> {
    let is_member = block.matcher();
    let hits = answer.hits.iter().filter(|it| it.kind != HitKind::CoChange);
    hits.filter(|it| is_member(&it.anchor.path)).min_by_key(|it| it.kind != HitKind::Target)
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::{GitRef, Text};
    use serde_json::json;

    use super::*;

    fn shown(verdict: &str, hits: &[(&str, &str)]) -> String {
        let hit = |(kind, path): &(&str, &str)| {
            let anchor = json!({ "commit": "", "path": path, "lines": { "first": 1, "last": 1 }, "digest": "" });
            json!({ "kind": kind, "anchor": anchor, "score": 0, "reason": "uses <i>", "hops": 2 })
        };
        let answer = json!({
            "verdict": verdict, "reason": "cannot read <u>", "commit": "", "snapshot": "", "generation": 1,
            "hits": Vec::from_iter(hits.iter().map(hit)), "limits": [{ "kind": "truncated", "text": "more <s>" }],
        });
        let block = |name: &str| RepositoryBlock {
            name: redlatch_kit::id(name),
            branch: GitRef { repository: redlatch_kit::id("demo"), reference: Text::lossy("refs/heads/main") },
            paths: vec![Text::lossy(name)],
            checks: Vec::new(),
            boundary_version: 1,
            contract_version: 1,
            risk: None,
        };
        let blocks = ["pay", "shop"].map(block);
        show(&serde_json::from_value(answer).unwrap(), blocks.iter()).into_string()
    }

    #[test]
    fn shows_each_file_and_block_with_its_reason_as_text() {
        let hits = [
            ("target", "money.py"),
            ("dependant", "pay/<b>\u{202e}.py"),
            ("test", "a_test.py"),
            ("document", "a.md"),
            ("co_change", "shop/a.py"),
        ];
        let page = shown("verify", &hits);
        for part in [
            "1 test, 1 dependant, 1 document, 1 related file that may need a change, and more",
            "in 1 block: <strong>pay<",
            "the change reaches <code>pay/&lt;b&gt;",
            "dependant, 2 hops",
            "uses &lt;i&gt;",
            "more &lt;s&gt;",
            "(an estimate)",
        ] {
            assert!(page.contains(part), "no {part:?} in {page}");
        }
        assert!(!page.contains('\u{202e}'), "{page}");
    }

    #[test]
    fn an_empty_or_unknown_impact_does_not_read_as_safe() {
        let changed = [("target", "money.py")];
        assert!(shown("verify", &changed).contains("may still reach other files"));
        let unknown = shown("abstain", &changed);
        assert!(unknown.contains(">not known<") && unknown.contains("cannot read &lt;u&gt;"));
    }
}
