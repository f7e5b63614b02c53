//! The page of the landing queue: the requests of each branch, what each request waits for, and a form with which a
//! person takes a request out of the queue.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::response::Response;
use maud::{Html, html};
use redlatch_client::answer::QueueEntry;

use super::actions::{CommitTitles, branch};
use crate::ConsoleContext;
use crate::change::clones::CommitTitleRequest;
use crate::html::{plain, sentence, short_id, table};
use crate::page::{console_link, outcome_lines, page, update};
use crate::request::ConsoleState;

pub(super) const POLL: &str = "/live/queue";

pub(super) async fn show(State(context): ConsoleState) -> Response {
    context.wait_for_first_view().await;
    page(&context, "Queue", POLL, html! { h1 { "Queue" } (outcome_lines()) (parts(&context).await) })
}

pub(super) async fn poll(State(context): ConsoleState) -> Response {
    update(&context, POLL, parts(&context).await)
}

async fn parts(context: &ConsoleContext) -> Html {
    let view = context.live();
    let queue = view.queue.as_ref().filter(|_| view.is_current());
    let entries = queue.map_or(&[][..], |it| &it.entries);
    let tips = Vec::from_iter(entries.iter().map(|entry| hex::decode(&entry.head).unwrap_or_default()));
    let mut branches = BTreeMap::<_, Vec<_>>::new();
    let mut commits = BTreeMap::<_, Vec<_>>::new();
    for (request, tip) in entries.iter().zip(&tips) {
        branches.entry((&request.repository, &request.r#ref)).or_default().push(request);
        commits.entry(&*request.repository).or_default().push(CommitTitleRequest { id: tip, should_prefetch: true });
    }
    let titles = CommitTitles::read(context, commits).await;
    html! {
        div #live .queue {
            @if queue.is_none() { p.warning { "No leader has listed the queue, so the console does not know what waits." } }
            @else if entries.is_empty() { p.empty { "No landing request is open." } }
            @for ((repository, reference), entries) in branches {
                h2 { (branch(reference)) " in " (plain(repository)) }
                (table(["Change", "By", "State", "Expires"], entries.iter().map(|it| cells(context, &titles, it))))
            }
        }
    }
}

fn cells(context: &ConsoleContext, titles: &CommitTitles, entry: &QueueEntry) -> [Html; 4] {
    let id = &entry.request;
    let title = titles.of_commit(&entry.head);
    [
        html! {
            span.title { @if let Some(it) = &entry.intent { (console_link(context, &format!("/intents/{it}"), title)) } @else { (title) } }
            span.about { "request " (short_id(id)) " · " (plain(&entry.method)) }
        },
        html! { (plain(&entry.agent)) },
        html! {
            (sentence(&entry.summary))
            @if !context.is_read_only {
                details id={ "remove-" (id) } {
                    summary { span.link { "Take it out" } }
                    form data-propose={ "/queue/" (id) "/remove" } {
                        label { "Why? The agent will read this" input id={ "cause-" (id) } type="text" required maxlength="500" autocomplete="off"; }
                        button id={ "end-" (id) } type="submit" { "End the request" }
                    }
                }
            }
        },
        sentence(&entry.expires_at),
    ]
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::live::tests::running;
    use crate::tests::context;

    #[tokio::test]
    async fn the_shared_page_lists_requests_without_a_form_and_hides_no_missing_answer() {
        let queue = serde_json::json!({ "carriers": [], "entries": [{
            "request": "ab", "agent": "zed", "repository": "app", "ref": "refs/heads/<b>", "method": "rebase",
            "head": "cd", "expires_at": "", "state": "persons", "waits_for": [], "summary": "waits for persons: bob",
        }] });
        let mut view = running();
        view.queue = Some(Arc::new(serde_json::from_value(queue).unwrap()));
        let page = parts(&context(true, view.clone())).await.into_string();
        assert!(page.contains("&lt;b&gt;") && page.contains("persons: bob") && !page.contains("<form"), "{page}");
        view.problem = Some("no node answers".to_owned());
        for view in [view, running()] {
            assert!(parts(&context(true, view)).await.into_string().contains("does not know"));
        }
    }
}
