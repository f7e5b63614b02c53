//! Shows where the code at the tip of a branch differs from the definitions of its ratified blocks, such as a file that
//! no block owns.
//!
//! The program `redlatch-brain` finds this drift in the background. A page includes `sections`, and its script then
//! asks `poll` until the answer is there.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::Uri;
use maud::{Html, html};
use redlatch_client::brain::Brain;
use redlatch_client::brain::model::report::{Blocks, DriftKind};
use redlatch_client::brain::model::{BrainAnswer, LimitKind, Request};
use redlatch_client::git::ObjectId;
use redlatch_client::{ExitCode, Failure};
use redlatch_types::Digest;
use redlatch_types::records::{GitRef, Text};

use super::{AnswerRequester, TIME_LIMIT, limits, missing_program, polled_part};
use crate::ConsoleContext;
use crate::change::clones::BareClone;
use crate::change::lines::escaped_path;
use crate::html::{plain, quoted, short_id, table};
use crate::page::json_problem;
use crate::request::{ConsoleState, UrlQuery};

pub(super) const POLL: &str = "/live/drift";

/// Returns the drift of the branch in the query, or a placeholder while the brain is still working.
pub(super) async fn poll(State(context): ConsoleState, uri: Uri) -> Response {
    let query = UrlQuery::of(&uri);
    let branch = query.require("repository").and_then(|repository| {
        let reference = Text::lossy(&query.require::<String>("ref")?);
        Ok(GitRef { repository, reference })
    });
    match branch {
        Ok(branch) => drift_of(&context, &branch, AnswerRequester::Poll).into_response(),
        Err(failure) => json_problem(&failure),
    }
}

/// A section for each branch that has blocks. The shared page (`console watch`) gets no sections, because that page
/// shows no code.
pub(crate) fn sections(context: &Arc<ConsoleContext>) -> Html {
    let view = context.live();
    let blocks = view.rules.iter().flat_map(|it| &it.constitution.blocks);
    let mut seen_branches = BTreeSet::new();
    let mut branches = Vec::new();
    for block in blocks {
        if !context.is_read_only && !block.is_archived() && seen_branches.insert(block.branch.id()) {
            branches.push(&block.branch);
        }
    }
    html! {
        @for branch in branches {
            section {
                h2 { "Drift in " (plain(&branch.repository)) ", " (plain(&branch.reference)) }
                (drift_of(context, branch, AnswerRequester::Load))
            }
        }
    }
}

/// The drift of one branch, as far as it is known. Starts the brain in the background if necessary.
fn drift_of(context: &Arc<ConsoleContext>, branch: &GitRef, requester: AnswerRequester) -> Html {
    let query = UrlQuery::default().with("repository", &branch.repository);
    let poll_url = query.with("ref", &branch.reference).at(POLL);
    // All sessions share the stored answers, so check this person's scopes before looking an answer up.
    let refused = context.check_may_read(branch.repository.as_str()).err().map(Err);
    let outcome = refused.or_else(|| missing_program(context)).or_else(|| {
        let work = ask(Arc::clone(context), branch.clone());
        context.brain.get(poll_url.clone(), requester, work)
    });
    let id = format!("drift-{}", Digest::of(poll_url.as_bytes()));
    polled_part(&id, &poll_url, &outcome, show)
}

/// Fetches the branch's tip, and asks `redlatch-brain` for its drift. That program reads the blocks from the nodes, so
/// it gets the console's client configuration.
async fn ask(context: Arc<ConsoleContext>, branch: GitRef) -> Result<BrainAnswer, Failure> {
    let common = &context.common;
    let client = common.current_client("approver").await?;
    let state = client.nodes.resource(branch.id(), client.left()).await?;
    let nothing_landed = || Failure::new(ExitCode::Refused, "nothing has landed on this branch yet");
    let (tip, format) = ObjectId::of_bytes(state.head()).ok_or_else(nothing_landed)?;
    let repository = BareClone::of(&context, &branch.repository, format)?;
    repository.fetch_commit(&tip).await?;
    let brain = Brain::of_clone(repository.folder())?
        .option("--at", tip.to_string())
        .option("--repository", branch.repository.as_str())
        .with_variables();
    let subject = common.subject.as_deref().unwrap_or("approver");
    let brain = match (&common.config, &common.dir) {
        (Some(file), _) => brain.option("--config", file),
        (None, Some(dir)) => brain.option("--dir", dir).option("--as", subject),
        (None, None) => brain,
    };
    brain.ask(&Request::Blocks(Blocks::default()), TIME_LIMIT).await
}

fn show(answer: &BrainAnswer) -> Html {
    // The answer has the limit `Lag` if `redlatch-brain` could not read the blocks. The drift is then unknown.
    let is_current = answer.limits.iter().all(|it| it.kind != LimitKind::Lag);
    let drift = answer.xray.as_ref().filter(|_| is_current).map(|it| &it.drift);
    let rows = drift.into_iter().flatten().map(|found| {
        let kind = match found.kind {
            DriftKind::MovedMember => "moved member",
            DriftKind::EmptyPath => "empty path",
            DriftKind::Unowned => "unowned",
            DriftKind::UndeclaredDependency => "undeclared dependency",
        };
        [
            html! { code { (escaped_path(found.path.as_bytes())) } },
            html! { (kind) },
            html! { @if let Some(block) = &found.block { (plain(block)) } },
            quoted(&found.reason),
        ]
    });
    html! {
        p.quiet { "An estimate for commit " (short_id(&answer.commit)) "." }
        @match drift {
            None => { p { "The drift is not known." } }
            Some(drift) if drift.is_empty() => { p { "The brain has found no drift." } }
            Some(_) => { (table(["Path", "Drift", "Block", "Reason"], rows)) }
        }
        (limits(answer))
    }
}

#[cfg(test)]
mod tests {
    use redlatch_client::brain::model::Limit;
    use redlatch_client::brain::model::report::{BlockReport, Drift};

    use super::*;

    #[test]
    fn shows_drift_as_text_and_claims_nothing_without_the_blocks() {
        let drift = vec![Drift {
            kind: DriftKind::MovedMember,
            block: Some("pay".into()),
            path: "<b>".into(),
            reason: "<i>".into(),
        }];
        let mut answer =
            BrainAnswer { xray: Some(BlockReport { drift, suggestions: Vec::new() }), ..BrainAnswer::default() };
        let page = show(&answer).into_string();
        for part in ["&lt;b&gt;", "&lt;i&gt;", "moved member", "An estimate"] {
            assert!(page.contains(part), "no {part:?} in {page}");
        }
        let (kind, text) = (LimitKind::Lag, "no blocks".to_owned());
        answer.limits.push(Limit { kind, text });
        assert!(show(&answer).into_string().contains("not known"));
    }
}
