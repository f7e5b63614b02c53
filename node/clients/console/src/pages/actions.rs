//! The pieces with which the list pages show an action: its title, its state, and the link to its receipt.
//!
//! In this file, a *subject* is the first line of a commit message, and not a registered client. The title of a landing
//! is the subject of its commit.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use maud::{Html, html};
use redlatch_base::world;

use crate::ConsoleContext;
use crate::change::clones;
use crate::history::History;
use crate::history::index::{Action, Outcome};
use crate::html::{self, Tone, badge, plain, quoted_title, sentence, short_id, spaced, time};
use crate::page::console_link;

/// How long a list waits for git to read the subjects. After that, the list shows commit ids instead.
const SUBJECTS_TIMEOUT: Duration = Duration::from_millis(500);

/// The subjects of commits, by id.
#[derive(Default)]
pub(super) struct Subjects(BTreeMap<String, String>);

impl Subjects {
    /// Reads the subjects of the actions' commits from the console's clones. Empty for the shared page, which has no
    /// clones.
    pub(super) async fn of(context: &ConsoleContext, actions: &[&Action]) -> Subjects {
        let mut commits: BTreeMap<&str, Vec<_>> = BTreeMap::new();
        for it in actions {
            // Fetch a missing commit only if its landing is open or done. The repository soon drops the other commits.
            let is_wanted = matches!(it.outcome, Outcome::Open | Outcome::Done);
            commits.entry(&it.realm).or_default().extend(it.commit.as_ref().map(|it| (&*it.0, is_wanted)));
        }
        Subjects::of_commits(context, commits).await
    }

    /// Like [`Subjects::of`], for a list of commit ids for each repository. If a commit's flag is set and the clone
    /// lacks the commit, it is fetched in the background, so that a later list can show its subject.
    pub(super) async fn of_commits(context: &ConsoleContext, commits: BTreeMap<&str, Vec<(&[u8], bool)>>) -> Subjects {
        let commits = commits.iter().filter(|_| !context.shows_only);
        let reading = join_all(commits.map(|(name, commits)| clones::subjects(context, name, commits)));
        let read = world::timeout(SUBJECTS_TIMEOUT, reading).await.unwrap_or_default();
        Subjects(read.into_iter().flatten().flatten().collect())
    }

    /// The subject of a commit, or else its id.
    pub(super) fn commit(&self, id: &str) -> Html {
        let subject = self.0.get(id).filter(|it| !it.is_empty());
        subject.map_or_else(|| html! { "Commit " (short_id(id)) }, |it| quoted_title(it))
    }

    /// The link to an action, and below it what it is about.
    pub(super) fn title(&self, context: &ConsoleContext, action: &Action) -> Html {
        let commit = action.commit.as_ref().map(|it| hex::encode(&it.0));
        let text = match &commit {
            Some(id) => self.commit(id),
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
pub(super) fn state(word: &str) -> Html {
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

pub(super) fn table(context: &ConsoleContext, subjects: &Subjects, actions: &[Action]) -> Html {
    let rows = actions.iter().map(|it| {
        [
            subjects.title(context, it),
            html! { (state(it.outcome.word())) @if it.mark.is_some() { " " (badge(Tone::Bad, "marked as wrong")) } },
            html! { (plain(&it.proposer)) },
            time(it.frozen_at),
            receipt(context, it.receipt),
        ]
    });
    html::table(["Action", "Outcome", "By", "Proposed", "Proof"], rows)
}

/// Warns if the index of the history is incomplete, so that lists may lack entries.
pub(super) fn gaps(context: &ConsoleContext, history: &History) -> Html {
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
