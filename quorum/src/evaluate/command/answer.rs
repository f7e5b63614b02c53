//! Parses the answer of the operator's program, which must be one JSON object. Any other output rejects the intent.

use redlatch_types::records::Text;
use serde::Deserialize;

use crate::evaluate::{EvaluatorReport, SENTENCES_MAX, json};

/// The complete standard output of a program.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Answer {
    /// `approve` or `reject`. Not an enum, because serde would accept other JSON forms of it.
    verdict: String,
    /// What the program has checked, or its reasons to reject.
    reasons: Vec<String>,
}

/// Why an answer is invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum AnswerError {
    #[error("it wrote no answer")]
    Silence,
    #[error("its answer is not one JSON object with `verdict` (approve or reject) and `reasons`: {0}")]
    Malformed(String),
    /// The number of reasons is 0 or too high.
    #[error("its answer has {0} reasons; 1 to {SENTENCES_MAX} are allowed")]
    Reasons(usize),
    #[error("reason {0} of its answer is empty, too long, or has control characters")]
    Reason(usize),
}

/// Converts the program's output to a report. The reasons of an approval become `observations`, and the reasons of a
/// rejection become `objections`.
pub(super) fn read(bytes: &[u8]) -> Result<EvaluatorReport, AnswerError> {
    if bytes.trim_ascii().is_empty() {
        return Err(AnswerError::Silence);
    }
    let Answer { verdict, reasons } = json::read(bytes).map_err(AnswerError::Malformed)?;
    if reasons.is_empty() || reasons.len() > SENTENCES_MAX {
        return Err(AnswerError::Reasons(reasons.len()));
    }
    let is_invalid = |reason: &String| reason.trim().is_empty() || Text::new(reason).is_err();
    if let Some(at) = reasons.iter().position(is_invalid) {
        return Err(AnswerError::Reason(at + 1));
    }
    let (observations, objections) = match verdict.as_str() {
        "approve" => (reasons, vec![]),
        "reject" => (vec![], reasons),
        other => {
            return Err(AnswerError::Malformed(format!("{other:?} is not a verdict")));
        }
    };
    Ok(EvaluatorReport { observations, objections, ..EvaluatorReport::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_verdict_and_reasons() {
        let good = read(b" {\"reasons\":[\"read 3 files\"],\"verdict\":\"approve\"}\n");
        assert_eq!(good.expect("read").observations, ["read 3 files"]);
        let bad = read(b"{\"verdict\":\"reject\",\"reasons\":[\"GPL\",\"too new\"]}");
        assert_eq!(bad.expect("read").objections, ["GPL", "too new"]);
    }

    #[test]
    fn rejects_malformed_answers() {
        let many = format!("{{\"verdict\":\"approve\",\"reasons\":[{}]}}", vec!["\"x\""; SENTENCES_MAX + 1].join(","));
        let long = format!("{{\"verdict\":\"approve\",\"reasons\":[\"{}\"]}}", "x".repeat(1_025));
        let cases = [
            ("", "wrote no answer"),
            (" \n", "wrote no answer"),
            ("approve", "not one JSON object"),
            ("[\"approve\",[\"x\"]]", "it is not an object"),
            ("{\"verdict\":\"approve\"}", "missing field"),
            ("{\"verdict\":\"APPROVE\",\"reasons\":[\"x\"]}", "APPROVE"),
            ("{\"verdict\":{\"approve\":null},\"reasons\":[\"x\"]}", "invalid type"),
            ("{\"verdict\":\"reject\",\"verdict\":\"approve\",\"reasons\":[\"x\"]}", "`verdict` occurs twice"),
            ("{\"verdict\":\"approve\",\"reasons\":[\"x\"],\"force\":true}", "unknown field"),
            ("{\"verdict\":\"approve\",\"reasons\":[\"x\"]} {}", "trailing characters"),
            ("{\"verdict\":\"approve\",\"reasons\":[]}", "0 reasons"),
            (&many, "33 reasons"),
            ("{\"verdict\":\"approve\",\"reasons\":[\"x\",\" \"]}", "reason 2"),
            ("{\"verdict\":\"approve\",\"reasons\":[\"a\\u001bb\"]}", "reason 1"),
            (&long, "reason 1"),
        ];
        for (text, why) in cases {
            let reason = read(text.as_bytes()).expect_err(text).to_string();
            assert!(reason.contains(why), "{text}: {reason}");
        }
    }
}
