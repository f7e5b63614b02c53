//! What a landing changes: its commits, files and lines, and the routes on which a page loads more of them.
//!
//! The page of a landing contains only the first part of a large change. Its script loads the rest from `/git/…` when
//! the person asks for it. The logs of checks and runs load in the same way, because the gated repository (the one
//! behind the git gate) stores them too.
//!
//! ```text
//!   gated repository ─▶ clones ─▶ compare: commits, files ─▶ view ─┬─▶ first part in the page
//!                                    └─▶ diff: lines ─────▶ lines ─┴─▶ /git/…, on demand
//! ```

pub(crate) mod clones;
pub(crate) mod compare;
mod diff;
pub(crate) mod lines;
mod syntax;
#[cfg(test)]
mod tests;
pub(crate) mod view;

use axum::Router;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use http::Uri;
use maud::{Html, html};
use redlatch_client::git::ObjectFormat;
use redlatch_client::{Failure, logs};
use redlatch_types::{Digest, Name};

use crate::html::{listing, optional_loader};
use crate::page::{download, json_problem};
use crate::request::{ConsoleState, UrlQuery, invalid, run_blocking};
use crate::{ConsoleContext, Routes};
use clones::BareClone;
use compare::{CommitRange, PatchWindow};

pub(crate) fn routes() -> Routes {
    Router::new().route("/git/{part}", get(show))
}

async fn show(State(context): ConsoleState, Path(part): Path<String>, uri: Uri) -> Response {
    run_blocking(load(&context, &part, &UrlQuery::of(&uri))).unwrap_or_else(|it| json_problem(&it))
}

/// Answers `/git/{part}`. The part is a `log`, further `commits` or `files`, the `lines` of one file, or that file's
/// `old` or `new` content as a download.
async fn load(context: &ConsoleContext, part: &str, query: &UrlQuery) -> Result<Response, Failure> {
    if part == "log" {
        let format = ObjectFormat::of_name(&query.require::<String>("format")?)?;
        let repository = BareClone::of(context, &query.require("repository")?, format)?;
        let log = repository.log(&query.require("digest")?).await;
        let log = log.map_err(|failure| {
            failure.hint("only a runner service stores its logs, and only in the gated repository")
        })?;
        return Ok(stored_log(&String::from_utf8_lossy(&log)).into_response());
    }
    let range = CommitRange::of_query(query)?;
    let comparison = range.open(context).await?;
    let skip = query.get("skip")?.unwrap_or(0);
    if part == "commits" {
        return Ok(view::commits(&range, &comparison.commits(skip).await?, skip).into_response());
    }
    let files = comparison.files().await?;
    if part == "files" {
        return Ok(view::files(&comparison, &files, skip).await?.into_response());
    }
    let file_number: usize = query.require("file")?;
    let file = files.get(file_number).ok_or_else(|| invalid("file"))?;
    Ok(match part {
        "old" => download(&file.old_id, comparison.content(&file.old_id).await?),
        "new" => download(&file.new_id, comparison.content(&file.new_id).await?),
        "lines" => {
            let window = PatchWindow::on_demand(skip, query.get("whole")?.unwrap_or(false));
            view::more_rows(query, file, &comparison.patch(file, window).await?, skip).into_response()
        }
        _ => return Err(invalid("part")),
    })
}

/// Shows a log with sentences in place of a coding agent's JSON events. That leaves details out, so the whole log
/// follows in a collapsed section if it differs.
fn stored_log(log: &str) -> Html {
    let readable = logs::readable_lines(log);
    let whole = logs::without_colours(log);
    html! {
        (listing("the program", &readable.join("\n")))
        @if whole.lines().ne(&readable) { details { summary { "The whole log" } (listing("the program", &whole)) } }
    }
}

/// A collapsed section that loads the log of a check or a run when it is opened.
pub(crate) fn log(repository: &Name, commit: &str, digest: &Digest, summary: Html) -> Html {
    let format = if commit.len() == ObjectFormat::Sha256.digits() { "sha256" } else { "sha1" };
    let url =
        UrlQuery::default().with("repository", repository).with("format", format).with("digest", digest).at("/git/log");
    html! { details.log { summary { (summary) " " span.link { "log" } } (optional_loader(&url, "Load the log")) } }
}
