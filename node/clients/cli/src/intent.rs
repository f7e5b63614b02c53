//! `redlatch intent`: freezes, withdraws, lists and shows intents. A frozen intent is stored in the journal, and can no
//! longer change.

mod report;

use clap::{Args, Subcommand};
use redlatch_client::answer::{LiveIntent, LiveIntents, SubmittedIntent};
use redlatch_client::intent::{self, NOT_WANTED};
use redlatch_client::lookup::ShortId;
use redlatch_model::view::shorten;
use redlatch_terminal::output::progress::short_id;
use redlatch_terminal::{CommonOptions, ExitResult, output};
use redlatch_types::{EventId, Name, SubjectId};

#[derive(Subcommand)]
pub(crate) enum IntentCommand {
    /// Freeze an intent to land a commit on a branch.
    Freeze(FreezeArguments),
    /// Withdraw an intent that is not committed yet.
    Withdraw {
        /// Digest of the intent, or its first digits.
        #[arg(long, value_name = "DIGEST")]
        intent: ShortId,
        /// Reason for the withdrawal, for people.
        #[arg(long, default_value = NOT_WANTED)]
        reason: String,
        /// Event id of an earlier attempt: get its outcome instead of withdrawing again.
        #[arg(long, value_name = "HEX")]
        event_id: Option<EventId>,
    },
    /// List the intents that are not over, the latest first.
    List,
    /// Show what happened to an intent: who decided what and why, and what is missing.
    Show {
        /// Digest of the intent, or its first digits.
        intent: ShortId,
    },
}

#[derive(Args)]
pub(crate) struct FreezeArguments {
    /// Name of the repository, as used in grants.
    #[arg(long)]
    repo: Name,
    /// The branch: main, or refs/heads/main.
    #[arg(long = "ref")]
    reference: String,
    /// The branch's current head, named like --new. Leave it empty if the branch must not exist.
    #[arg(long, default_value = "")]
    old: String,
    /// The commit to land: a full id, or a name such as HEAD in the repository of the current folder.
    #[arg(long)]
    new: String,
    /// Subject name of the git gate that moves the branch. Not needed if the repository has only one gate.
    #[arg(long)]
    executor: Option<SubjectId>,
    /// How long the intent is valid, in seconds of state time.
    #[arg(long, value_name = "SECONDS", default_value_t = 86_400)]
    ttl: u64,
    /// Event id of an earlier attempt: get its outcome instead of freezing again.
    #[arg(long, value_name = "HEX")]
    event_id: Option<EventId>,
}

impl From<FreezeArguments> for intent::LandingFreeze {
    fn from(arguments: FreezeArguments) -> intent::LandingFreeze {
        intent::LandingFreeze {
            repo: arguments.repo,
            reference: arguments.reference,
            old: arguments.old,
            new: arguments.new,
            executor: arguments.executor,
            ttl: arguments.ttl,
            event_id: arguments.event_id,
        }
    }
}

pub(crate) async fn run(command: IntentCommand, common: &CommonOptions) -> ExitResult {
    let client = common.client("agent")?;
    match command {
        IntentCommand::Freeze(it) => common.print(&client.freeze(&it.into()).await?, text),
        IntentCommand::Withdraw { intent, reason, event_id } => {
            let intent = client.find_intent(&intent).await?;
            common.print(&client.withdraw(intent, &reason, event_id).await?, text)
        }
        IntentCommand::List => common.print_with_follow_up(&client.intents().await?, list_text),
        IntentCommand::Show { intent } => {
            let shown = client.intent(client.find_intent(&intent).await?).await?;
            common.print(&shown, |it| report::of(it, common.verbose))
        }
    }
}

fn text(answer: &SubmittedIntent) -> String {
    let mut pairs = vec![
        ("result", answer.result.clone()),
        ("intent", answer.intent.to_string()),
        ("event id", answer.event_id.to_string()),
    ];
    if let Some(position) = answer.position {
        pairs.push(("position", position.to_string()));
    }
    output::outcome_lines(&pairs)
}

/// The table cuts the description of a change to this many characters. JSON has the whole text.
const CHANGE_CHARS_MAX: usize = 100;

fn list_text(answer: &LiveIntents) -> String {
    if answer.intents.is_empty() {
        return "no live intents\n".to_owned();
    }
    let rows: Vec<Vec<String>> = answer.intents.iter().map(row).collect();
    let headings = ["INTENT", "STAGE", "DECIDED BY", "APPROVALS", "UNTIL", "PROPOSER", "RESOURCE", "WHAT", "WAITS FOR"];
    output::table(&headings, &rows)
}

fn row(intent: &LiveIntent) -> Vec<String> {
    // Show the count only while persons still decide. Afterwards the journal drops the approvals, so it would be wrong.
    let approvals = if intent.waits_for_persons() {
        format!("{} of {}", intent.approvers.len(), intent.required)
    } else {
        String::new()
    };
    let change = format!("{}: {}", intent.action, intent.change);
    vec![
        short_id(&intent.intent),
        // Avoid the journal's word `frozen`, which a reader would take to mean "stopped".
        if intent.stage == "frozen" { "undecided".to_owned() } else { intent.stage.clone() },
        intent.decided_by.clone(),
        approvals,
        intent.expires_at.clone(),
        intent.proposer.clone(),
        intent.resource.clone(),
        shorten(change, CHANGE_CHARS_MAX),
        if intent.waits_for_persons() { intent.awaited.join(" ") } else { String::new() },
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn intent(stage: &str) -> LiveIntent {
        LiveIntent {
            intent: "1a".repeat(32),
            stage: stage.to_owned(),
            decided_by: "HUMAN".to_owned(),
            action: "land".to_owned(),
            change: "from 0b to 1c".to_owned(),
            resource: "demo refs/heads/m\u{430}in".to_owned(),
            proposer: "agent".to_owned(),
            risk: "low".to_owned(),
            approvers: vec!["approver".to_owned()],
            required: 2,
            decliners: Vec::new(),
            awaited: vec!["deputy".to_owned()],
            expires_at: output::time(0),
        }
    }

    #[test]
    fn shows_the_approvals_and_escapes_texts() {
        let intents = vec![intent("frozen")];
        let shown = list_text(&LiveIntents { intents, is_cut: false });
        let words = ["undecided", "1 of 2", "deputy", "m\\u{430}in", "land: from 0b to 1c", "1970-01-01"];
        assert!(words.iter().all(|it| shown.contains(it)), "{shown}");
        assert_eq!(row(&intent("frozen"))[0], "1a".repeat(6));
        for stage in ["committed", "void"] {
            assert_eq!(row(&intent(stage))[3], "", "{stage}");
        }
        let intents = Vec::new();
        assert_eq!(list_text(&LiveIntents { intents, is_cut: false }), "no live intents\n");
    }
}
