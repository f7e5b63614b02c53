//! The text output of `intent show`: first the result, then the votes and findings, then every step, then advice.
//! If the intent is a reset, the cause that its proposer has written comes last, marked as that proposer's own words.
//! The votes of a unanimous decision are listed only with `--verbose`.

use std::collections::BTreeSet;

use redlatch_client::answer::{DecisionView, EventView, IntentLeaf, IntentReport, VoteView};
use redlatch_client::describe;
use redlatch_terminal::{output, proposal, screen};

use crate::advice::{self, shorten_digests};

/// Printed below votes that no receipt proves.
const NOT_PROVEN_NOTE: &str =
    "These votes are not proven: a node reported them, and the journal has no decision with them.";

#[derive(Default)]
struct ReportTable {
    headings: Vec<&'static str>,
    rows: Vec<Vec<String>>,
}

/// The whole answer as text.
pub(super) fn of(report: &IntentReport, is_verbose: bool) -> String {
    let decision = &report.decision;
    let is_unanimous = !decision.signers.is_empty() && approving(decision).count() == decision.votes.len();
    let lists_votes = is_verbose || !is_unanimous;
    let steps = report.leaves.iter().map(step).collect();
    let tables = [
        if lists_votes { votes_table(decision) } else { ReportTable::default() },
        ReportTable { headings: vec!["VERIFIERS", "RULES", "FOUND"], rows: findings(decision) },
        ReportTable { headings: vec!["JOURNAL ENTRY", "STEP", "RECEIPT", "TIME"], rows: steps },
    ];
    let mut text = output::lines(&opening_lines(report, lists_votes));
    for ReportTable { headings, rows } in tables.iter().filter(|it| !it.rows.is_empty()) {
        text += "\n";
        text += &output::table(headings, rows);
    }
    if !decision.proven && !decision.votes.is_empty() {
        text += &format!("\n{NOT_PROVEN_NOTE}\n");
    }
    for check in &report.checks {
        text += &output::lines(&[("check", check.clone())]);
    }
    for end in &report.earlier {
        text += &output::lines(&[("earlier", end.clone())]);
    }
    if !report.advice.is_empty() {
        text += "\n";
        text += &advice::text(&report.advice, std::io::stdout());
    }
    if let (_, Some(cause)) = screen::split_cause(&report.change) {
        text += "\n";
        // Wrap to the width of standard output, where the answer goes, so that the terminal does not break the lines
        // again.
        let columns = screen::columns(std::io::stdout());
        text += &screen::frame(&report.proposer, &[("cause", cause)], columns);
    }
    text
}

/// The labelled lines at the top of the report. `lists_votes` says whether the table of votes follows.
fn opening_lines(report: &IntentReport, lists_votes: bool) -> Vec<(&'static str, String)> {
    let decision = &report.decision;
    let summary = shorten_digests(&report.summary);
    // Do not repeat the state if the summary already begins with it, as in "declined by bob".
    let state = if summary.starts_with(&format!("{} by ", report.state)) {
        summary
    } else {
        format!("{}: {summary}", report.state)
    };
    let (change, _cause) = screen::split_cause(&report.change);
    let mut pairs = vec![
        ("state", state),
        ("intent", report.intent.clone()),
        ("action", format!("{} {}, {}", report.action, report.resource, shorten_digests(change))),
        ("proposer", report.proposer.clone()),
    ];
    let verdict = match decision.sentinel.verdict.as_deref() {
        Some("GREEN") => "GREEN: the sentinel, a service that can order a stop, has no objection",
        other => other.unwrap_or("has not answered"),
    };
    pairs.push(("sentinel", format!("{verdict} {}", decision.sentinel.reason).trim_end().to_owned()));
    pairs.push(("decided by", decided_by(decision, lists_votes)));
    if !report.missing.is_empty() {
        pairs.push(("missing", report.missing.join("; ")));
    }
    pairs.extend(decision.notes.iter().map(|note| ("note", describe::quote_item(note))));
    pairs.extend(report.next.iter().map(|next| ("next", next.clone())));
    pairs
}

/// Who decides (persons, policy or verifiers), with names or numbers.
fn decided_by(decision: &DecisionView, lists_votes: bool) -> String {
    let names = [&decision.approvers, &decision.clauses].into_iter().flatten();
    let mut names: Vec<String> = names.cloned().collect();
    if !decision.signers.is_empty() {
        let domains: BTreeSet<&str> = approving(decision).map(|it| &*it.failure_domain).collect();
        let independence = match domains.len() {
            1 => ", on one server".to_owned(),
            count if lists_votes => format!(", from {count} failure domains"),
            _ => String::new(),
        };
        names.push(format!("{} of {} approve{independence}", approving(decision).count(), decision.votes.len()));
    }
    let decider = proposal::decider(&decision.decided_by);
    if names.is_empty() { decider.to_owned() } else { format!("{decider}: {}", names.join(", ")) }
}

fn approving(decision: &DecisionView) -> impl Iterator<Item = &VoteView> {
    let votes = decision.votes.iter();
    votes.filter(|vote| vote.verdict.as_deref() == Some("APPROVE"))
}

/// If the verifiers have signed the decision jointly, a further column says who has taken part in that signature.
fn votes_table(decision: &DecisionView) -> ReportTable {
    let signed = !decision.signers.is_empty();
    let row = |vote: &VoteView| {
        let vote_text = vote.verdict.clone().unwrap_or_else(|| vote.state.replace('_', " "));
        let mut row = vec![vote.verifier.clone(), vote.failure_domain.clone(), vote_text];
        let is_signer = decision.signers.contains(&vote.verifier);
        let without_signature = if vote.verdict.as_deref() == Some("APPROVE") { "no, three are enough" } else { "-" };
        if signed {
            row.push(if is_signer { "yes" } else { without_signature }.to_owned());
        }
        row
    };
    let mut headings = vec!["VERIFIER", "DOMAIN", "VOTE"];
    if signed {
        headings.push("SIGNED");
    }
    ReportTable { headings, rows: decision.votes.iter().map(row).collect() }
}

/// The table of findings, each with the verifiers that reported it. The findings that the fewest verifiers
/// have reported come first, because they show where the verifiers differ.
fn findings(decision: &DecisionView) -> Vec<Vec<String>> {
    let mut found: Vec<(&str, &str, Vec<&str>)> = Vec::new();
    for vote in &decision.votes {
        let sentences = vote.findings.iter().flat_map(|finding| {
            let sentences = finding.sentences.iter();
            sentences.map(|sentence| (finding.evaluator.as_str(), sentence.as_str()))
        });
        for (evaluator, sentence) in sentences {
            let same_finding = found.iter_mut().find(|(by, what, _)| (*by, *what) == (evaluator, sentence));
            match same_finding {
                Some((_, _, names)) => names.push(&vote.verifier),
                None => found.push((evaluator, sentence, vec![&vote.verifier])),
            }
        }
    }
    found.sort_by_key(|(_, _, names)| names.len());
    let row = |(evaluator, sentence, names): (&str, &str, Vec<&str>)| {
        vec![names.join(" "), evaluator.to_owned(), shorten_digests(sentence)]
    };
    found.into_iter().map(row).collect()
}

/// The table row for one journal entry about the intent.
fn step(leaf: &IntentLeaf) -> Vec<String> {
    let event = &leaf.leaf.event_view;
    let fields = describe::fields(event).into_iter();
    let mut times = fields.filter(|(name, _)| ["frozen_at", "committed_at"].contains(&&**name));
    vec![
        format!("{:>8}", leaf.leaf.position.0),
        step_name(event),
        if leaf.proven { "verified" } else { "not yet" }.to_owned(),
        times.next().map_or(String::new(), |(_, time)| time),
    ]
}

/// A step in plain words. The journal's own words would mislead: a reader takes `frozen` to mean "stopped".
fn step_name(event: &EventView) -> String {
    match event {
        EventView::Frozen { .. } => "proposed".to_owned(),
        EventView::Authorized { .. } => "approved".to_owned(),
        EventView::Prepared { .. } => "approval used up".to_owned(),
        EventView::Committed { .. } => "decision final".to_owned(),
        EventView::EffectReported { .. } => "outcome recorded".to_owned(),
        _ => describe::word(event),
    }
}

#[cfg(test)]
mod tests {
    use redlatch_client::answer::{FindingsView, SentinelVerdictView, VerifierAdvice};

    use super::*;

    fn report(state: &str, summary: &str, proven: bool) -> IntentReport {
        let vote = VoteView {
            verifier: "vd".to_owned(),
            failure_domain: "west".to_owned(),
            state: "opened".to_owned(),
            verdict: Some("REJECT".to_owned()),
            refusal: None,
            findings: vec![FindingsView {
                evaluator: "rules".to_owned(),
                verdict: "REJECT".to_owned(),
                sentences: vec!["\u{1b}[2J".to_owned()],
            }],
        };
        let decision = DecisionView {
            decided_by: "HUMAN".to_owned(),
            proven,
            sentinel: SentinelVerdictView { verdict: None, reason: String::new() },
            votes: vec![vote],
            signers: Vec::new(),
            approvers: vec!["alice".to_owned()],
            clauses: Vec::new(),
            refusal: None,
            notes: Vec::new(),
        };
        IntentReport {
            intent: "1a".repeat(32),
            state: state.to_owned(),
            summary: summary.to_owned(),
            action: "land".to_owned(),
            change: "from 0b to 1c".to_owned(),
            resource: "demo refs/heads/main".to_owned(),
            proposer: "agent".to_owned(),
            executor: None,
            next: None,
            decision,
            advice: Vec::new(),
            missing: Vec::new(),
            leaves: Vec::new(),
            earlier: Vec::new(),
            checks: Vec::new(),
        }
    }

    #[test]
    fn begins_with_the_state_and_names_who_decided() {
        let text = of(&report("done", "the branch is at 1c", true), false);
        assert!(text.starts_with("state       done: "), "{text}");
        assert!(text.contains("decided by  persons: alice"), "{text}");
        assert!(!text.contains("not proven"), "{text}");
        let text = of(&report("declined", "declined by bob: too late", true), false);
        assert!(text.starts_with("state       declined by bob: too late"));
    }

    #[test]
    fn sets_the_name_of_a_changed_test_apart() {
        let mut report = report("undecided", "", true);
        report.decision.notes = vec!["persons decide: check test: a.py changes equal of line 13".to_owned()];
        assert!(of(&report, false).contains("a.py changes `equal` in line 13"));
    }

    #[test]
    fn explains_an_approval_without_a_signature() {
        let mut decision = report("done", "", true).decision;
        decision.signers = vec!["va".to_owned()];
        decision.votes[0].verdict = Some("APPROVE".to_owned());
        assert_eq!(votes_table(&decision).rows, [["vd", "west", "APPROVE", "no, three are enough"]]);
    }

    #[test]
    fn lists_the_votes_only_if_they_differ_or_on_request() {
        let mut report = report("done", "", true);
        report.decision.signers = vec!["va".to_owned()];
        assert!(of(&report, false).contains("DOMAIN"));
        report.decision.votes[0].verdict = Some("APPROVE".to_owned());
        assert!(!of(&report, false).contains("DOMAIN"));
        assert!(of(&report, true).contains("DOMAIN"));
    }

    #[test]
    fn marks_and_escapes_what_only_a_node_reports() {
        let advice = VerifierAdvice {
            verifier: "vd".to_owned(),
            failure_domain: "west".to_owned(),
            verdict: "REJECT".to_owned(),
            findings: Vec::new(),
        };
        let refused = IntentReport {
            missing: vec!["vc did not answer".to_owned(), "vd rejects".to_owned()],
            advice: vec![advice],
            ..report("refused", "insufficient_quorum", false)
        };
        let text = of(&refused, false);
        for part in [
            "state       refused: insufficient_quorum",
            "missing     vc did not answer; vd rejects",
            "These votes are not proven",
            "\nvd would reject:\n",
        ] {
            assert!(text.contains(part), "{part} in {text}");
        }
        assert!(!text.contains('\u{1b}'), "{text}");
    }
}
