//! The answers as text for people.

use redlatch_client::answer::{PredictedOutcome, Prediction, PredictionReason, Predictions, ReasonCause};
use redlatch_client::checks::log_end;
use redlatch_client::describe::quote_item;
use redlatch_client::escape;
use redlatch_terminal::output;

/// How many reasons the text names. JSON has all.
const REASONS_SHOWN_MAX: usize = 20;
/// The width of the progress bar.
const BAR_COLUMNS: usize = 20;
/// Most characters of a commit's subject in a table.
const SUBJECT_CHARS_MAX: usize = 50;

pub(crate) fn verdict_text(outcome: PredictedOutcome) -> &'static str {
    match outcome {
        PredictedOutcome::Alone => "would land alone",
        PredictedOutcome::Ask => "would ask a person",
        PredictedOutcome::Fails => "fails",
    }
}

pub(crate) fn cause_text(cause: ReasonCause) -> &'static str {
    match cause {
        ReasonCause::Conflict => "has a conflict",
        ReasonCause::CheckFailed => "fails the check",
        ReasonCause::Rejected => "is rejected by verifiers",
        ReasonCause::TooLarge => "is very large",
        ReasonCause::CheckChanged => "changes how the check runs",
        ReasonCause::TestChanged => "changes or removes an old test",
        ReasonCause::TestLost => "may no longer run an old test",
        ReasonCause::OldTestsFail => "fails the old tests",
        ReasonCause::TestRetried => "passes only at a second try",
        ReasonCause::Guarded => "changes packages, CI or agents' settings",
        ReasonCause::Untested => "changes a file that is not tested",
    }
}

/// A reason as one line.
pub(crate) fn sentence(reason: &PredictionReason) -> String {
    escape::line(&quote_item(&reason.text))
}

/// The end of a failed check's log, what the run has shown, and last the verdict with its reasons.
pub(crate) fn of_prediction(prediction: &Prediction) -> String {
    let log = log_end(prediction.log.as_bytes());
    let mut lines = Vec::from_iter(log.lines().skip(1).map(str::to_owned));
    if !prediction.findings.is_empty() {
        lines.push(escape::line(&prediction.findings.join("; ")));
    }
    let reasons = &prediction.reasons;
    lines.push(format!("{}{}", verdict_text(prediction.verdict), if reasons.is_empty() { "" } else { ":" }));
    lines.extend(reasons.iter().take(REASONS_SHOWN_MAX).map(|it| format!("- {}", sentence(it))));
    if reasons.len() > REASONS_SHOWN_MAX {
        lines.push(format!("- and {} more, which -o json lists", reasons.len() - REASONS_SHOWN_MAX));
    }
    lines.join("\n") + "\n"
}

/// A line for each commit, and then the counts.
pub(crate) fn of_history(history: &Predictions) -> String {
    let rows = history.commits.iter().map(|prediction| {
        let reason = prediction.reasons.iter().find(|reason| reason.cause.fate() == prediction.verdict);
        vec![
            format!("{:.12}", prediction.commit),
            // The cut may follow a blank, which the table would show as an escape.
            format!("{:.SUBJECT_CHARS_MAX$}", prediction.subject).trim_end().to_owned(),
            verdict_text(prediction.verdict).to_owned(),
            reason.map(|reason| quote_item(&reason.text)).unwrap_or_default(),
        ]
    });
    let table = output::table(&["COMMIT", "SUBJECT", "VERDICT", "FIRST REASON"], &Vec::from_iter(rows));
    let Predictions { alone, ask, fails, .. } = history;
    let counts = format!("\n{alone} would land alone, {ask} would ask a person, {fails} failed\n");
    let causes = history.causes.iter().map(|count| format!("{:>4}  {}\n", count.commits, cause_text(count.cause)));
    [table, counts].into_iter().chain(causes).collect()
}

pub(crate) fn progress_bar(done: usize, total: usize) -> String {
    format!("[{:BAR_COLUMNS$}] {done} of {total} commits", "#".repeat(BAR_COLUMNS * done / total))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bar_keeps_its_width() {
        assert_eq!(progress_bar(0, 3), "[                    ] 0 of 3 commits");
        assert_eq!(progress_bar(3, 4), "[###############     ] 3 of 4 commits");
    }
}
