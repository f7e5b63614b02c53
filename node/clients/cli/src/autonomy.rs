//! `redlatch autonomy`: shows the track records of agents and reviewers, and what each still lacks to act alone. A
//! subject has one track record for each class of action and set of resources.
//!
//! With `autonomy wrong`, a person or operator reports to the journal that a landing was an error of its agent.

use std::path::Path;

use clap::{Args, Subcommand};
use redlatch_base::text::pasted_id;
use redlatch_client::answer::{AutonomyReport, AutonomyRow, EvidenceRuleView, WrongLanding};
use redlatch_client::autonomy::CaseLedger;
use redlatch_client::autonomy::NamedLandings;
use redlatch_client::propose::parse::duration_text;
use redlatch_terminal::{CommonOptions, ExitResult, output};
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

pub(crate) async fn run(arguments: AutonomyArguments, common: &CommonOptions) -> ExitResult {
    let client = common.client("operator")?;
    let Some(AutonomyCommand::Wrong { landing, reason }) = arguments.command else {
        let answer = client.autonomy(&mut CaseLedger::default(), arguments.subject.as_ref()).await?;
        return common.print(&answer, |report| common.repeat_dir_in(&text(report), &["propose"]));
    };
    let name = pasted_id(&landing).unwrap_or(landing);
    let NamedLandings { intents, mut ledger } = client.landings_named(&name, Path::new(".")).await?;
    let before = error_counts(client.autonomy(&mut ledger, None).await?);
    let mut has_new_report = false;
    for intent in intents {
        let marked = client.mark_wrong(intent, &reason).await?;
        has_new_report |= !marked.is_repeat;
        common.print(&marked, wrong_landing_text)?;
    }
    // The reports are already recorded. So the command succeeds even if reading the new numbers fails.
    let after = client.autonomy(&mut ledger, None).await.map(error_counts);
    if has_new_report && after == Ok(before) {
        output::note(
            "warning: no number has changed: the landing was an error already, is older than the rule or the last \
             demotion, or is outside the agent's grants. redlatch propose grant demote lowers a tier",
        );
    }
    output::note("a mark reverts nothing; redlatch autonomy shows the numbers");
    Ok(0)
}

/// The numbers of a track record that an error report can change.
#[derive(PartialEq)]
struct ErrorCounts {
    errors: u64,
    recent_errors: u64,
    /// A new error can cause a demotion, after which the counts may be the same as before.
    tier: Option<String>,
}

fn error_counts(answer: AutonomyReport) -> Vec<ErrorCounts> {
    let counts =
        |row: AutonomyRow| ErrorCounts { errors: row.errors.0, recent_errors: row.recent_errors.0, tier: row.tier };
    answer.standings.into_iter().map(counts).collect()
}

fn wrong_landing_text(landing: &WrongLanding) -> String {
    let marked = if landing.is_repeat { "marked before" } else { "marked" };
    output::lines(&[
        (marked, landing.intent.clone()),
        ("change", landing.change.clone()),
        ("error of", landing.subject.clone()),
    ])
}

fn text(answer: &AutonomyReport) -> String {
    let mut opening = vec![("mode", answer.mode.clone())];
    opening.extend(answer.rule.iter().flat_map(rule_lines));
    opening.extend(answer.hints.iter().map(|it| ("note", it.clone())));
    let mut parts = vec![output::lines(&opening)];
    if !answer.standings.is_empty() {
        let headings = ["SUBJECT", "TIER", "FOR", "CASES", "APPROVALS", "ERRORS", "PENDING", "UPPER BOUND", "EVIDENCE"];
        parts.push(output::table(&headings, &Vec::from_iter(answer.standings.iter().map(row))));
    }
    parts.extend(answer.standings.iter().map(|it| details(it, &answer.standings)));
    parts.join("\n")
}

fn rule_lines(rule: &EvidenceRuleView) -> Vec<(&'static str, String)> {
    let release = rule.mode_release.as_ref().map(|release| format!(", and needs release {release}"));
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

fn row(track_record: &AutonomyRow) -> Vec<String> {
    let action = if track_record.role == "reviewer" { "review" } else { &track_record.action };
    let tier = track_record.tier.as_deref().unwrap_or("-");
    let mut cells = vec![track_record.subject.clone(), tier.to_owned(), format!("{action} {}", track_record.resources)];
    cells.extend(
        [track_record.cases, track_record.approvals, track_record.errors, track_record.pending]
            .map(|count| count.to_string()),
    );
    cells.extend([
        track_record.upper_bound.clone(),
        if track_record.proven { "proven" } else { "not proven" }.to_owned(),
    ]);
    cells
}

/// The lines below the table for one track record: its summary, what it lacks, and the next step.
fn details(track_record: &AutonomyRow, all: &[AutonomyRow]) -> String {
    let summary = match all.iter().filter(|other| other.subject == track_record.subject).count() {
        1 => track_record.summary.clone(),
        _ => format!("{} ({} {})", track_record.summary, track_record.action, track_record.resources),
    };
    let mut lines = vec![(track_record.subject.as_str(), summary)];
    // The recent actions also include those that no person decided, which the table does not show.
    if track_record.recent.0 > track_record.cases.0 + track_record.pending.0 {
        lines.push((
            "  errors",
            format!(
                "{} in its latest {} actions, with those that no person decided",
                track_record.recent_errors, track_record.recent
            ),
        ));
    }
    let label = track_record.next_tier.as_ref().map(|it| format!("  for {it}"));
    // From tier A3 on, the current tier needs numbers that meet the rule, so show what is `missing`. Below A3, only the
    // next tier needs them, and `next_tier_lacks` already lists them.
    let needs_numbers = track_record.tier.as_ref().and_then(|it| it.parse::<Tier>().ok()) >= Some(Tier::A3);
    if needs_numbers || track_record.next_tier_lacks.is_empty() {
        lines.extend(track_record.missing.iter().map(|it| ("  missing", it.clone())));
    }
    if track_record.next_tier_lacks.is_empty() {
        lines.extend(label.as_deref().map(|label| (label, "no evidence is missing".to_owned())));
    }
    lines.extend(track_record.next_tier_lacks.iter().filter_map(|lack| Some((label.as_deref()?, lack.clone()))));
    lines.extend(track_record.next.iter().map(|it| ("  next", it.clone())));
    output::lines(&lines)
}
