//! `redlatch queue`: shows the landing queue, and removes, moves or sends back an agent's request in it.

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use redlatch_client::answer::QueueEntry;
use redlatch_client::intent::NOT_WANTED;
use redlatch_client::lookup::ShortId;
use redlatch_terminal::output::{self, Format};
use redlatch_terminal::{CommonOptions, ExitResult};

/// How many digits of an id the table shows.
const SHORT_DIGITS: usize = 12;

/// Without a command, lists the open requests in their order, and then the last ones that have ended.
#[derive(Args)]
pub(crate) struct QueueArguments {
    #[command(subcommand)]
    command: Option<QueueCommand>,
}

#[derive(Subcommand)]
enum QueueCommand {
    /// Show what a request waits for, or how it has ended.
    Show {
        /// Id of the request. The first digits are enough.
        request: ShortId,
    },
    /// Take a request out of the queue. An agent can remove only its own. Work that a person has removed needs an
    /// approval before it can land.
    Remove {
        /// Id of the request. The first digits are enough.
        request: ShortId,
        /// Why. The agent reads it.
        #[arg(long, value_name = "TEXT", default_value = NOT_WANTED)]
        reason: String,
        /// The work itself is fine, so it can land without persons if the agent asks again.
        #[arg(long)]
        may_ask_again: bool,
    },
    /// Move a request to the front of the queue.
    Front {
        /// Id of the request. The first digits are enough.
        request: ShortId,
    },
    /// Ask the agent of a request for changes. One person is enough.
    SendBack {
        /// Id of the request. The first digits are enough.
        request: ShortId,
        /// What to change, such as "src/lib.rs:12: keep the old name"; may be repeated.
        #[arg(long = "comment", value_name = "TEXT", required = true)]
        comments: Vec<String>,
    },
}

pub(crate) async fn run(arguments: QueueArguments, common: &CommonOptions) -> ExitResult {
    let is_review = matches!(arguments.command, Some(QueueCommand::SendBack { .. }));
    let client = common.client(if is_review { "approver" } else { "operator" })?;
    let entry = match arguments.command {
        None => {
            let queue = client.timed_queue().await?;
            let mut text = String::new();
            if common.output != Format::Json {
                text = table(&queue.entries, &client.commit_titles(&queue.entries).await);
                let ended = client.ended_requests().await;
                if !ended.is_empty() {
                    text += &format!("\nrecently ended:\n{}", table(&ended, &client.commit_titles(&ended).await));
                }
            }
            return common.print(&queue, |_| text);
        }
        Some(QueueCommand::Show { request }) => {
            let entry = client.landing_request(client.find_request(&request).await?).await?;
            Ok(client.with_check_times(entry).await)
        }
        Some(QueueCommand::Remove { request, reason, may_ask_again: false }) => {
            client.remove_request(client.find_request(&request).await?, &reason).await
        }
        Some(QueueCommand::Remove { request, reason, may_ask_again: true }) => {
            client.withdraw_request(client.find_request(&request).await?, &reason).await
        }
        Some(QueueCommand::Front { request }) => {
            client.move_request_to_front(client.find_request(&request).await?).await
        }
        Some(QueueCommand::SendBack { request, comments }) => {
            client.send_back(client.find_request(&request).await?, &comments).await
        }
    };
    print(&entry?, common)
}

fn table(entries: &[QueueEntry], titles: &BTreeMap<String, String>) -> String {
    if entries.is_empty() {
        return "the queue is empty\n".to_owned();
    }
    let short = |id: &str| String::from_iter(id.chars().take(SHORT_DIGITS));
    let row = |entry: &QueueEntry| {
        let branch = format!("{} {}", entry.repository, entry.r#ref.trim_start_matches("refs/heads/"));
        let change = format!("{} {}", entry.method, short(&entry.head));
        let intent = entry.intent.as_deref().unwrap_or("-");
        let state = entry.summary.lines().next().unwrap_or_default().to_owned();
        // The agent has written the commit's title. Quote it, so that a reader sees where the agent's words end.
        let title = titles.get(&entry.head).map_or("-".to_owned(), |title| format!("\"{}\"", title.replace('"', "'")));
        vec![short(&entry.request), entry.agent.clone(), title, branch, change, short(intent), state]
    };
    output::table(
        &["REQUEST", "AGENT", "TITLE", "REF", "CHANGE", "INTENT", "STATE"],
        &Vec::from_iter(entries.iter().map(row)),
    )
}

/// Prints one request.
pub(crate) fn print(entry: &QueueEntry, common: &CommonOptions) -> ExitResult {
    let mut lines = vec![
        ("request", entry.request.clone()),
        ("agent", entry.agent.clone()),
        ("ref", format!("{} of {}", entry.r#ref, entry.repository)),
        ("change", format!("{} {}", entry.method, entry.head)),
        ("expires", entry.expires_at.clone()),
    ];
    lines.extend(entry.commit.iter().map(|it| ("commit", it.clone())));
    lines.extend(entry.intent.iter().map(|it| ("intent", it.clone())));
    // The summary can have several lines, and only the first gets a label.
    let labels = ["state"].into_iter().chain(std::iter::repeat(""));
    lines.extend(labels.zip(entry.summary.lines().map(|it| it.trim().to_owned())));
    lines.extend(entry.next.iter().map(|next| ("next", common.repeat_dir_in(next, &["queue", "land"]))));
    common.print(entry, |_| output::lines(&lines))
}
