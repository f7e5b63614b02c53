//! Formats the reasons of a prediction as the annotations that a forge shows on the files of a pull request.

use redlatch_client::answer::{PredictedOutcome, Prediction, PredictionReason};
use redlatch_types::Digest;
use serde_json::{Value, json};

use crate::text::{cause_text, sentence};

/// One workflow command of GitHub Actions for each reason.
pub(crate) fn of_github(prediction: &Prediction) -> Vec<String> {
    let data = |text: &str| text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A");
    let property = |text: &str| data(text).replace(':', "%3A").replace(',', "%2C");
    let command = |reason: &PredictionReason| {
        let level = if reason.cause.fate() == PredictedOutcome::Fails { "error" } else { "warning" };
        let file = reason.path.as_ref().map(|it| format!("file={},", property(it))).unwrap_or_default();
        format!("::{level} {file}title=The change {}::{}", cause_text(reason.cause), data(&sentence(reason)))
    };
    prediction.reasons.iter().map(command).collect()
}

/// A code quality report of GitLab. It demands a path, so a reason without a file gets the repository's root.
pub(crate) fn of_gitlab(prediction: &Prediction) -> String {
    let finding = |reason: &PredictionReason| {
        json!({
            "description": sentence(reason),
            "check_name": reason.cause,
            "fingerprint": Digest::of(reason.text.as_bytes()).to_string(),
            "severity": if reason.cause.fate() == PredictedOutcome::Fails { "blocker" } else { "major" },
            "location": {"path": reason.path.as_deref().unwrap_or("."), "lines": {"begin": 1}},
        })
    };
    format!("{}\n", Value::from_iter(prediction.reasons.iter().map(finding)))
}

#[cfg(test)]
mod tests {
    use redlatch_client::answer::ReasonCause;

    use super::*;

    #[test]
    fn a_name_cannot_end_a_workflow_command_or_begin_another() {
        let path = "a,b::c\n::stop%".to_owned();
        let reason =
            PredictionReason { cause: ReasonCause::TestChanged, text: format!("{path} is removed"), path: Some(path) };
        let [base, commit, subject, setup, check, log] = Default::default();
        let verdict = PredictedOutcome::Ask;
        let findings = Vec::new();
        let reasons = vec![reason];
        let prediction = Prediction { base, commit, subject, verdict, setup, check, findings, reasons, log };
        let expected = "::warning file=a%2Cb%3A%3Ac%0A%3A%3Astop%25,title=The change changes or removes an old test::\
            a,b::c\\u{a}::stop%25 is removed";
        assert_eq!(of_github(&prediction), [expected]);
    }
}
