//! `redlatch autonomy`: shows the track record of agents and reviewers, and what each still lacks to act alone.
//!
//! A *standing* is one subject's track record for one class of action on certain resources. With `autonomy wrong`, a
//! person or operator adds a *mark* to the journal, which says that a landing was an error of its agent.

use std::path::Path;

use clap::{Args, Subcommand};
use redlatch_base::text::pasted_id;
use redlatch_client::autonomy::NamedLandings;
use redlatch_client::answer::{AutonomyReport, EvidenceRuleView, WrongLanding, AutonomyRow};
use redlatch_client::autonomy::CaseLedger;
use redlatch_client::propose::parse::duration_text;
use redlatch_terminal::{Common, Done, output};
use redlatch_types::SubjectId;
use redlatch_types::records::Tier;

#[derive(Args)]
pub(crate) struct AutonomyArguments {
    /// Show only this agent or reviewer.
    subject: Option<SubjectId>,
    #[command(subcommand)]
    command: Option<AutonomyCommand>,
}

#[derive(Subcommand)]
enum AutonomyCommand {
    /// Mark a landing as an error of its agent, as a person or operator. This reverts nothing, and is final.
    Wrong {
        /// The last commit of the landing, or the intent of any action. Seven digits of an id are enough.
        #[arg(value_name = "COMMIT_OR_INTENT")]
        landing: String,
        /// What was wrong.
        #[arg(long, value_name = "TEXT")]
        reason: String,
    },
}

pub(crate) async fn run(arguments: AutonomyArguments, common: &Common) -> Done {
    let client = common.client("operator")?;
    let Some(AutonomyCommand::Wrong { landing, reason }) = arguments.command else {
        let answer = client.autonomy(&mut CaseLedger::default(), arguments.subject.as_ref()).await?;
        return common.print(&answer, |it| common.repeat_dir_in(&text(it), &["propose"]));
    };
    let name = pasted_id(&landing).unwrap_or(landing);
    let NamedLandings { intents, mut ledger } = client.landings_named(&name, Path::new(".")).await?;
    let before = errors(client.autonomy(&mut ledger, None).await?);
    let mut has_new_mark = false;
    for intent in intents {
        let marked = client.mark_wrong(intent, &reason).await?;
        has_new_mark |= !marked.is_repeat;
        common.print(&marked, marked_text)?;
    }
    // The marks are already recorded. So the command succeeds even if reading the new numbers fails.
    let after = client.autonomy(&mut ledger, None).await.map(errors);
    if has_new_mark && after == Ok(before) {
        output::note(
            "warning: no number has changed: the landing was an error already, is older than the rule or the last \
             demotion, or is outside the agent's grants. redlatch propose grant demote lowers a tier",
        );
    }
    output::note("a mark reverts nothing; redlatch autonomy shows the numbers");
    Ok(0)
}

/// The errors, recent errors and tier of each standing, for comparing them before and after a mark. The tier is
/// included because a new error can cause a demotion, after which the counts may be the same as before.
fn errors(answer: AutonomyReport) -> Vec<(u64, u64, Option<String>)> {
    answer.standings.into_iter().map(|it| (it.errors.0, it.recent_errors.0, it.tier)).collect()
}

fn marked_text(it: &WrongLanding) -> String {
    let marked = if it.is_repeat { "marked before" } else { "marked" };
    output::lines(&[(marked, it.intent.clone()), ("change", it.change.clone()), ("error of", it.subject.clone())])
}

fn text(answer: &AutonomyReport) -> String {
    let mut head = vec![("mode", answer.mode.clone())];
    head.extend(answer.rule.iter().flat_map(rule_lines));
    head.extend(answer.hints.iter().map(|it| ("note", it.clone())));
    let mut parts = vec![output::lines(&head)];
    if !answer.standings.is_empty() {
        let headings = ["SUBJECT", "TIER", "FOR", "CASES", "APPROVALS", "ERRORS", "PENDING", "UPPER BOUND", "EVIDENCE"];
        parts.push(output::table(&headings, &Vec::from_iter(answer.standings.iter().map(row))));
    }
    parts.extend(answer.standings.iter().map(|it| details(it, &answer.standings)));
    parts.join("\n")
}

fn rule_lines(rule: &EvidenceRuleView) -> Vec<(&'static str, String)> {
    let release = rule.mode_release.as_ref().map(|it| format!(", and needs release {it}"));
    let reviewers = if rule.reviewers.is_empty() { String::new() } else { rule.reviewer.summary.clone() };
    let mut lines = vec![
        ("agents need", rule.agent.summary.clone()),
        ("reviewers need", reviewers),
        ("canary", format!("allows {}, then waits {}", rule.canary_actions, duration_text(rule.canary_seconds.0))),
        ("a higher mode", format!("waits {}{}", duration_text(rule.mode_delay_seconds.0), release.unwrap_or_default())),
        ("measured by", rule.runners.join(", ")),
        ("releases", rule.releases.join(", ")),
    ];
    lines.retain(|(_, it)| !it.is_empty());
    lines
}

fn row(it: &AutonomyRow) -> Vec<String> {
    let action = if it.role == "reviewer" { "review" } else { &it.action };
    let tier = it.tier.as_deref().unwrap_or("-");
    let mut cells = vec![it.subject.clone(), tier.to_owned(), format!("{action} {}", it.resources)];
    cells.extend([it.cases, it.approvals, it.errors, it.pending].map(|count| count.to_string()));
    cells.extend([it.upper_bound.clone(), if it.proven { "proven" } else { "not proven" }.to_owned()]);
    cells
}

/// The lines below the table for one standing: its summary, what it lacks, and the next step.
fn details(standing: &AutonomyRow, all: &[AutonomyRow]) -> String {
    let summary = match all.iter().filter(|other| other.subject == standing.subject).count() {
        1 => standing.summary.clone(),
        _ => format!("{} ({} {})", standing.summary, standing.action, standing.resources),
    };
    let mut lines = vec![(standing.subject.as_str(), summary)];
    // The recent actions also include those that no person decided, which the table does not show.
    if standing.recent.0 > standing.cases.0 + standing.pending.0 {
        lines.push((
            "  errors",
            format!(
                "{} in its latest {} actions, with those that no person decided",
                standing.recent_errors, standing.recent
            ),
        ));
    }
    let label = standing.next_tier.as_ref().map(|it| format!("  for {it}"));
    // From tier A3 on, the current tier needs numbers that meet the rule, so show what is `missing`. Below A3, only the
    // next tier needs them, and `next_tier_lacks` already lists them.
    let needs_numbers = standing.tier.as_ref().and_then(|it| it.parse::<Tier>().ok()) >= Some(Tier::A3);
    if needs_numbers || standing.next_tier_lacks.is_empty() {
        lines.extend(standing.missing.iter().map(|it| ("  missing", it.clone())));
    }
    if standing.next_tier_lacks.is_empty() {
        lines.extend(label.as_deref().map(|it| (it, "no evidence is missing".to_owned())));
    }
    lines.extend(standing.next_tier_lacks.iter().filter_map(|it| Some((label.as_deref()?, it.clone()))));
    lines.extend(standing.next.iter().map(|it| ("  next", it.clone())));
    output::lines(&lines)
}
