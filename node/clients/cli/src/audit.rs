//! `redlatch audit`: proves offline, from the journal receipts in a clone, that each landing, adoption and rollback on
//! a branch was decided. The client library does the audit, and this file prints its result.

use std::path::PathBuf;

use clap::Args;
use redlatch_client::answer::{AuditedBranch, AuditedCheck, AuditedCommit, AuditedMove};
use redlatch_client::audit::BranchAudit;
use redlatch_terminal::{CommonOptions, ExitResult, output};
use redlatch_types::Name;
use redlatch_types::checkpoint::{DeploymentStage, Origin};

#[derive(Args)]
pub(crate) struct AuditArguments {
    /// The branch in this clone, such as main or origin/main.
    branch: String,
    /// The trust policy, which says whose signatures count.
    #[arg(long, value_name = "FILE")]
    policy: PathBuf,
    /// Accept this commit and its ancestors. Default: the commit before the first decided move.
    #[arg(long, value_name = "COMMIT")]
    since: Option<String>,
    /// The repository's name in the organism. Default: the one that the journal receipts name.
    #[arg(long, value_name = "NAME")]
    repository: Option<Name>,
    /// The clone.
    #[arg(long, value_name = "DIR", default_value = ".")]
    source: PathBuf,
}

pub(crate) async fn run(arguments: AuditArguments, common: &CommonOptions) -> ExitResult {
    let AuditArguments { branch, policy, since, repository, source } = arguments;
    common.print_result(BranchAudit { source, branch, policy, since, repository }.run().await, text)
}

fn text(answer: &AuditedBranch) -> String {
    let mut pairs = vec![
        (
            "branch",
            format!("{} of {}", answer.reference, answer.repository.as_deref().unwrap_or("an unknown repository")),
        ),
        ("origin", answer.origin.clone()),
        ("since", answer.since.clone().unwrap_or_else(|| "its creation".to_owned())),
        ("head", answer.head.clone()),
    ];
    pairs.extend(class(&answer.origin).map(|it| ("class", it)));
    pairs.extend(answer.seen_at.clone().map(|it| ("signed at", it)));
    let commit = |audited: &AuditedCommit| format!("{} {}", audited.commit, audited.summary).trim_end().to_owned();
    for branch_move in &answer.moves {
        match branch_move.kind.as_str() {
            "adoption" => pairs.extend(branch_move.commits.iter().map(|adopted| ("adopted", commit(adopted)))),
            "rollback" => pairs.push(("undone", branch_move.old.clone())),
            "rollback_ordered" => pairs.push(match &branch_move.closed_by {
                Some(intent) => {
                    ("closed", format!("the rollback of {}, by persons with intent {intent}", branch_move.old))
                }
                None => ("NOT UNDONE", format!("{}, although a stop has ordered it", branch_move.old)),
            }),
            _ => {}
        }
    }
    pairs.extend(answer.replaced.iter().map(|it| ("replaced", it.clone())));
    pairs.extend(answer.unproven.iter().map(|it| ("NO PROOF", commit(it))));
    pairs.extend(answer.problems.iter().map(|it| ("PROBLEM", it.clone())));
    pairs.push(("proven", if answer.proven { "yes, each move was decided" } else { "NO" }.to_owned()));
    pairs.extend(answer.limits.iter().map(|it| ("cannot prove", it.clone())));
    let rows = Vec::from_iter(answer.moves.iter().map(row));
    output::table(&["MARKER", "MOVE", "TO", "ASKED BY", "DECIDED BY", "CHECKS"], &rows) + "\n" + &output::lines(&pairs)
}

/// Describes the class "one server", in which all parties share one machine. `origin`, the journal's name, shows
/// whether the organism began in that class. `None` if it did not.
fn class(origin: &str) -> Option<String> {
    match origin.parse::<Origin>().ok()?.stage {
        DeploymentStage::OneServer => Some("one server".to_owned()),
        DeploymentStage::Grown(first) => Some(format!("one server before leaf {first}, then separate servers")),
        DeploymentStage::Production | DeploymentStage::Development => None,
    }
}

/// The table row for one move.
fn row(branch_move: &AuditedMove) -> Vec<String> {
    let short = |id: &str| id.chars().take(12).collect::<String>();
    let asked = branch_move.asker.clone().or(branch_move.proposer.clone()).unwrap_or_default();
    let asked = asked + &branch_move.pull_request.map(|number| format!(" in #{number}")).unwrap_or_default();
    let mut decided = format!("{}: {}", branch_move.decided_by, branch_move.deciders.join(" "));
    if !branch_move.dissenters.is_empty() {
        decided += &format!(", against {}", branch_move.dissenters.join(" "));
    }
    if !branch_move.owners.is_empty() {
        decided += &format!(", as owners ({})", branch_move.owners.join("; "));
    }
    if let Some(review) = &branch_move.review {
        decided += &format!(", in review {} ({} verifiers confirm)", short(review), branch_move.confirmations);
    }
    if branch_move.one_server {
        decided += ", on one server";
    }
    let other_evidence =
        branch_move.other_evidence.iter().map(|id| format!("evidence {} without a receipt", short(id)));
    let checks = Vec::from_iter(branch_move.checks.iter().map(check_text).chain(other_evidence)).join(", ");
    let cells =
        [branch_move.marker.to_string(), branch_move.kind.clone(), short(&branch_move.new), asked, decided, checks];
    cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell }).into()
}

fn check_text(check: &AuditedCheck) -> String {
    let runner = check.runner.as_ref().map(|runner| format!(" on {runner}")).unwrap_or_default();
    let redefined = if check.redefined { " (redefined)" } else { "" };
    let weakened = if check.weakened { " (weakened)" } else { "" };
    let tries =
        if check.failed_tries.is_empty() { String::new() } else { format!(" in try {}", check.failed_tries.len() + 1) };
    format!("{} {}{runner}{tries}{redefined}{weakened}", check.name, check.state)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_the_leaves_that_come_from_one_server() {
        let class_of = |prefix: &str| class(&format!("{prefix}/{}/1", redlatch_types::Digest::ZERO));
        assert_eq!(class_of("redlatch"), None);
        assert_eq!(class_of("redlatch-one-server").as_deref(), Some("one server"));
        let grown = class_of("redlatch-one-server-until-7");
        assert_eq!(grown.as_deref(), Some("one server before leaf 7, then separate servers"));
    }
}
