//! `redlatch trust-policy`: updates the trust policy, the file that says whose signatures a journal receipt needs.
//!
//! A user runs this command after the roster has changed. The client library does the work, and this file prints the
//! answer.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use redlatch_client::answer::PolicyUpdated;
use redlatch_terminal::{CommonOptions, ExitResult, output};

#[derive(Subcommand)]
pub(crate) enum TrustPolicyCommand {
    /// Follow the changes of the roster, and write the policy of the newest proven one.
    Update(PolicyUpdateArguments),
}

#[derive(Args)]
pub(crate) struct PolicyUpdateArguments {
    /// The policy file to update. Default: the configured one.
    #[arg(long, value_name = "FILE")]
    policy: Option<PathBuf>,
}

pub(crate) async fn run(command: &TrustPolicyCommand, common: &CommonOptions) -> ExitResult {
    let TrustPolicyCommand::Update(PolicyUpdateArguments { policy }) = command;
    let client = common.client("operator")?;
    common.print(&client.update_trust_policy(policy.as_deref()).await?, text)
}

fn text(answer: &PolicyUpdated) -> String {
    let list = |names: &[String]| match names {
        [] => "-".to_owned(),
        names => names.join(" "),
    };
    let file_label = if answer.changed { "updated" } else { "current" };
    let mut pairs = vec![
        (file_label, answer.policy.clone()),
        ("roster", answer.roster_epoch.to_string()),
        ("nodes", answer.nodes.clone()),
    ];
    // The history is 0 until the first recovery, and is not shown until then.
    if answer.history.0 > 0 {
        pairs.insert(1, ("history", answer.history.to_string()));
    }
    if !answer.witnesses.is_empty() {
        pairs.push(("witnesses", answer.witnesses.clone()));
    }
    pairs.push(("added", list(&answer.added)));
    pairs.push(("removed", list(&answer.removed)));
    output::lines(&pairs)
}
