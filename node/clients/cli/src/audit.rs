//! `redlatch audit`: proves offline, from the journal receipts in a clone, that each *move* of a branch was decided. A
//! move is a landing, an adoption or a rollback. The client library does the audit, and this file prints its result.

use std::path::PathBuf;

use clap::Args;
use redlatch_client::answer::{AuditedBranch, AuditedCheck, AuditedCommit, AuditedMove};
use redlatch_client::audit::Audit;
use redlatch_terminal::{Common, Done, output};
use redlatch_types::Name;
use redlatch_types::checkpoint::{Origin, DeploymentStage};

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

pub(crate) async fn run(arguments: AuditArguments, common: &Common) -> Done {
    let AuditArguments { branch, policy, since, repository, source } = arguments;
    common.print_result(Audit { source, branch, policy, since, repository }.run().await, text)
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
    let commit = |it: &AuditedCommit| format!("{} {}", it.commit, it.summary).trim_end().to_owned();
    for it in &answer.moves {
        match it.kind.as_str() {
            "adoption" => pairs.extend(it.commits.iter().map(|adopted| ("adopted", commit(adopted)))),
            "rollback" => pairs.push(("undone", it.old.clone())),
            "rollback_ordered" => pairs.push(match &it.closed_by {
                Some(intent) => ("closed", format!("the rollback of {}, by persons with intent {intent}", it.old)),
                None => ("NOT UNDONE", format!("{}, although a stop has ordered it", it.old)),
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
fn row(it: &AuditedMove) -> Vec<String> {
    let short = |id: &str| id.chars().take(12).collect::<String>();
    let asked = it.asker.clone().or(it.proposer.clone()).unwrap_or_default();
    let asked = asked + &it.pull_request.map(|number| format!(" in #{number}")).unwrap_or_default();
    let mut decided = format!("{}: {}", it.decided_by, it.deciders.join(" "));
    if !it.dissenters.is_empty() {
        decided += &format!(", against {}", it.dissenters.join(" "));
    }
    if !it.owners.is_empty() {
        decided += &format!(", as owners ({})", it.owners.join("; "));
    }
    if let Some(review) = &it.review {
        decided += &format!(", in review {} ({} verifiers confirm)", short(review), it.confirmations);
    }
    if it.one_server {
        decided += ", on one server";
    }
    let other_evidence = it.other_evidence.iter().map(|id| format!("evidence {} without a receipt", short(id)));
    let checks = Vec::from_iter(it.checks.iter().map(check).chain(other_evidence)).join(", ");
    let cells = [it.marker.to_string(), it.kind.clone(), short(&it.new), asked, decided, checks];
    cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell }).into()
}

fn check(it: &AuditedCheck) -> String {
    let runner = it.runner.as_ref().map(|runner| format!(" on {runner}")).unwrap_or_default();
    let redefined = if it.redefined { " (redefined)" } else { "" };
    let weakened = if it.weakened { " (weakened)" } else { "" };
    let tries =
        if it.failed_tries.is_empty() { String::new() } else { format!(" in try {}", it.failed_tries.len() + 1) };
    format!("{} {}{runner}{tries}{redefined}{weakened}", it.name, it.state)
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
