//! The pieces with which the list pages show an action: its title, its state, and the link to its receipt.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use maud::{Html, html};
use redlatch_base::world;

use crate::ConsoleContext;
use crate::change::clones::{self, CommitTitleRequest};
use crate::history::CachedHistory;
use crate::history::index::{ActionOutcome, ActionRow};
use crate::html::{self, Tone, badge, plain, quoted_title, sentence, short_id, spaced, time};
use crate::page::console_link;

/// How long a list waits for git to read the titles. After that, the list shows commit ids instead.
const TITLES_TIMEOUT: Duration = Duration::from_millis(500);

/// The first line of each commit's message, by the commit's id.
#[derive(Default)]
pub(super) struct CommitTitles(BTreeMap<String, String>);

impl CommitTitles {
    /// Reads the titles of the actions' commits from the console's clones. Empty for the shared page, which has no
    /// clones.
    pub(super) async fn read_for_actions(context: &ConsoleContext, actions: &[&ActionRow]) -> CommitTitles {
        let mut commits: BTreeMap<&str, Vec<_>> = BTreeMap::new();
        for action in actions {
            // Fetch a missing commit only if its landing is open or done. The repository soon drops the other commits.
            let should_prefetch = matches!(action.outcome, ActionOutcome::Open | ActionOutcome::Done);
            let commit = action.commit.as_ref().map(|id| CommitTitleRequest { id: &id.0, should_prefetch });
            commits.entry(&action.realm).or_default().extend(commit);
        }
        CommitTitles::read(context, commits).await
    }

    /// Like [`CommitTitles::read_for_actions`], for a list of commits of each repository.
    pub(super) async fn read(
        context: &ConsoleContext,
        commits: BTreeMap<&str, Vec<CommitTitleRequest<'_>>>,
    ) -> CommitTitles {
        let commits = commits.iter().filter(|_| !context.is_read_only);
        let lookups = join_all(commits.map(|(name, commits)| clones::commit_titles(context, name, commits)));
        let read = world::timeout(TITLES_TIMEOUT, lookups).await.unwrap_or_default();
        CommitTitles(read.into_iter().flatten().flatten().collect())
    }

    /// The title of a commit, or else its id.
    pub(super) fn of_commit(&self, id: &str) -> Html {
        let title = self.0.get(id).filter(|it| !it.is_empty());
        title.map_or_else(|| html! { "Commit " (short_id(id)) }, |it| quoted_title(it))
    }

    /// The link to an action, and below it what it is about.
    pub(super) fn action_link(&self, context: &ConsoleContext, action: &ActionRow) -> Html {
        let commit = action.commit.as_ref().map(|it| hex::encode(&it.0));
        let text = match &commit {
            Some(id) => self.of_commit(id),
            None => sentence(&action.what),
        };
        html! {
            span.title { (console_link(context, &format!("/intents/{}", action.intent), text)) }
            span.about {
                @if commit.is_some() { @if action.is_review { "review of a " } "landing on " (branch(&action.what)) " in " (plain(&action.realm)) }
                @else if action.class.is_external() { (spaced(action.class)) " in " (plain(&action.realm)) }
                @else { "change of the organism" }
                @if !action.reason.is_empty() { " · " (quoted_title(&action.reason)) }
            }
        }
    }
}

/// A ref as people name it. A branch whose name could pass for another kind of ref keeps its full name.
pub(super) fn branch(reference: &str) -> Html {
    let short = reference.strip_prefix("refs/heads/").filter(|it| !it.starts_with("refs/"));
    html! { code { (plain(short.unwrap_or(reference))) } }
}

/// A coloured badge for the state of an intent, a mission, a step or a check.
pub(super) fn state_badge(word: &str) -> Html {
    let word = word.to_lowercase();
    let tone = match &*word {
        "done" | "in_force" | "complete" | "proven" | "passed" | "landed" | "approved" => Tone::Good,
        "declined" | "refused" | "stopped" | "withheld" | "failed" | "not_undone" | "outcome_unknown"
        | "nothing_checked" | "proof_voided" => Tone::Bad,
        "not_run" | "undecided" | "being_undone" | "undone" | "blocking" | "branch_opened" => Tone::Doubt,
        _ => Tone::Plain,
    };
    badge(tone, &spaced(word))
}

/// A link to the receipt of a leaf.
pub(super) fn receipt(context: &ConsoleContext, position: u64) -> Html {
    console_link(
        context,
        &format!("/receipts/{position}"),
        html! { "Receipt" span.visually-hidden { " of leaf " (position) } },
    )
}

pub(super) fn table(context: &ConsoleContext, titles: &CommitTitles, actions: &[ActionRow]) -> Html {
    let rows = actions.iter().map(|action| {
        [
            titles.action_link(context, action),
            html! { (state_badge(action.outcome.word())) @if action.error_report.is_some() { " " (badge(Tone::Bad, "marked as wrong")) } },
            html! { (plain(&action.proposer)) },
            time(action.frozen_at),
            receipt(context, action.receipt),
        ]
    });
    html::table(["Action", "Outcome", "By", "Proposed", "Proof"], rows)
}

/// Warns if the index of the history is incomplete, so that lists may lack entries.
pub(super) fn gap_warnings(context: &ConsoleContext, history: &CachedHistory) -> Html {
    let journal_size = context.live().status.nodes.iter().map(|it| it.tree_size.0).fold(history.size, u64::max);
    html! {
        @if !history.is_caught_up {
            p.warning data-reading { "The console has read " (history.size) " of at least " (journal_size) " leaves of the journal. Later events are missing here." }
        }
        @if history.has_gaps {
            p.warning { "This build cannot read some leaves of the journal. Install the version that the nodes run." }
        }
    }
}
