//! The history page, which searches all actions in the console's index, and the download of journal receipts.

use axum::extract::{Path, State};
use axum::response::Response;
use http::Uri;
use maud::{Html, html};
use redlatch_client::receipt::LeafOf;
use redlatch_client::{ExitCode, Failure};
use redlatch_types::receipt::Receipt;

use super::actions::{self, CommitTitles};
use crate::ConsoleContext;
use crate::history::index::{ActionFilter, ActionOutcome, HistoryIndex};
use crate::html::{counted, plain};
use crate::page::{STATUS_LINE_URL, download, or_failure, page};
use crate::request::{ConsoleState, UrlQuery, parse, run_blocking};

/// How many actions one page lists.
const ROWS_MAX: usize = 50;

pub(super) async fn show(State(context): ConsoleState, uri: Uri) -> Response {
    context.wait_for_first_view().await;
    or_failure(&context, search(&context, UrlQuery::of(&uri)).await)
}

async fn search(context: &ConsoleContext, query: UrlQuery) -> Result<Response, Failure> {
    let search = ActionFilter {
        realm: query.get("repository")?,
        proposer: query.get("agent")?,
        outcome: query.get("outcome")?,
        from: query.get("from")?,
        until: query.get("until")?,
    };
    // For paging: list only the actions whose index is below `before`. `older` is that bound for the next page.
    let before = query.get("before")?.unwrap_or(usize::MAX);
    let (top, shown, older) = {
        let history = context.history.read();
        let found = history.index.actions.iter().enumerate().rev().filter(|(_, it)| search.matches(it));
        let top = html! {
            (form(&history.index, &search))
            (actions::gap_warnings(context, &history))
            p.quiet #found { (counted(found.clone().count(), "action")) ", as a node reports. Journal receipts are the proof." }
        };
        let mut found = found.skip_while(|(index, _)| *index >= before);
        let shown = Vec::from_iter(found.by_ref().take(ROWS_MAX).map(|(_, it)| it.clone()));
        (top, shown, found.next().map(|(index, _)| index + 1))
    };
    let titles = CommitTitles::read_for_actions(context, &Vec::from_iter(&shown)).await;
    let body = html! {
        h1 { "History" }
        (top)
        @if !shown.is_empty() { (actions::table(context, &titles, &shown)) }
        @if let Some(older) = older { p { a href=(query.with("before", older).at("/history")) { "Older actions" } } }
    };
    Ok(page(context, "History", STATUS_LINE_URL, body))
}

/// The search form. The script converts the chosen days to milliseconds, because only the browser knows the reader's
/// time zone.
fn form(index: &HistoryIndex, search: &ActionFilter) -> Html {
    html! {
        form #search role="search" {
            (choice("Repository", index.realms.iter().map(String::as_str), search.realm.as_deref()))
            (choice("Agent", index.proposers.iter().map(String::as_str), search.proposer.as_deref()))
            (choice("Outcome", ActionOutcome::WORDS.into_iter(), search.outcome.as_deref()))
            label { "From" input type="date" name="from" data-ms=[search.from]; }
            label { "Until" input type="date" name="until" data-ms=[search.until]; }
            button type="submit" { "Search" }
        }
    }
}

/// A drop-down list of the `known` values. The `chosen` value is listed even if it is not among them.
fn choice<'a>(label: &str, known: impl Iterator<Item = &'a str> + Clone, chosen: Option<&'a str>) -> Html {
    let unknown = chosen.filter(|chosen| known.clone().all(|it| it != *chosen));
    html! {
        label {
            (label)
            select name=(label.to_lowercase()) {
                option value="" { "all" }
                @for value in known.chain(unknown) { option value=(value) selected[chosen == Some(value)] { (plain(value)) } }
            }
        }
    }
}

/// Offers the receipt of a leaf as a download, after verifying it against the person's trust policy.
pub(super) async fn receipt(State(context): ConsoleState, Path(position): Path<String>) -> Response {
    let fetching = async {
        let position = parse(&position, "position")?;
        let client = context.common.current_client("approver").await?;
        let receipt = client.receipt(LeafOf::Position(position), client.deadline()).await?.receipt;
        client.verify_receipt(&receipt)?;
        if !Receipt::parse(receipt.as_bytes()).is_ok_and(|it| it.proof.index == position) {
            return Err(
                Failure::new(ExitCode::Error, "a node has sent the receipt of another leaf").hint("tell the operators")
            );
        }
        Ok(download(&format!("leaf-{position}.tlog-proof"), receipt.into_bytes()))
    };
    or_failure(&context, run_blocking(fetching))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::index::ActionRow;

    #[tokio::test]
    async fn older_pages_keep_the_search_and_list_each_action_once() {
        let mut world = redlatch_kit::World::new();
        let digest = world.freeze_landing(redlatch_kit::MAIN, 0, 1);
        let action = |at: u64| ActionRow {
            realm: format!("r{}", at % 2),
            ..ActionRow::new(digest, at, &world.intent(digest), at)
        };
        let context = crate::tests::context(true, Default::default());
        context.history.change(|it| it.index.actions = (0..240).map(action).collect());
        let (mut next, mut listed) = (Some("repository=r1".to_owned()), Vec::new());
        while let Some(query) = next {
            let answer = search(&context, UrlQuery::of(&format!("/?{query}").parse().unwrap())).await.unwrap();
            let bytes = axum::body::to_bytes(answer.into_body(), usize::MAX).await.unwrap();
            let page = str::from_utf8(&bytes).unwrap();
            assert!(page.contains("120 actions") && page.contains("Later events are missing"));
            listed.extend(page.split(" of leaf ").filter_map(|it| it.split('<').next()?.parse::<u64>().ok()));
            next = page.split("/history?").nth(1).and_then(|it| Some(it.split('"').next()?.replace("&amp;", "&")));
        }
        assert_eq!(listed, Vec::from_iter((0..240).rev().step_by(2)));
    }
}
