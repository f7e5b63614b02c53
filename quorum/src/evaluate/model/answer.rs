//! The schema of the answer that a language model gives to the evaluator `model`, and its conversion to a report.

use redlatch_link::model::object_schema;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::evaluate::{EvaluatorReport, json};

/// The complete answer.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Answer {
    findings: Vec<Finding>,
    summary: String,
    verdict: Verdict,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Finding {
    file: String,
    line: u32,
    problem: String,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "lowercase")]
enum Verdict {
    Approve,
    Reject,
}

/// The JSON schema of an answer. The verdict comes last, so that the model writes its reasons first.
pub(super) fn schema() -> Value {
    let text = json!({"type": "string"});
    let finding = object_schema(json!({"file": text, "line": {"type": "integer"}, "problem": text}));
    object_schema(json!({
        "findings": {"type": "array", "items": finding},
        "summary": text,
        "verdict": {"type": "string", "enum": ["approve", "reject"]},
    }))
}

/// Converts the answer of `model` to a report. `paths` are the paths that the change touches.
///
/// # Errors
/// A sentence, if the answer is not in the schema, has no summary, or approves with a finding about another path.
pub(super) fn read(bytes: &[u8], model: &str, paths: &[String]) -> Result<EvaluatorReport, String> {
    let answer: Answer = json::read(bytes).map_err(|fault| format!("the model's answer is invalid: {fault}"))?;
    if answer.summary.trim().is_empty() {
        return Err("the model's answer has no summary".to_owned());
    }
    let findings =
        answer.findings.iter().map(|finding| format!("{}:{}: {}", finding.file, finding.line, finding.problem));
    let summary = |verb| [format!("{model} {verb}: {}", answer.summary)];
    if answer.verdict == Verdict::Reject {
        let objections = summary("rejects").into_iter().chain(findings).collect();
        return Ok(EvaluatorReport { objections, ..EvaluatorReport::default() });
    }
    if let Some(other) = answer.findings.iter().find(|it| !paths.contains(&it.file)) {
        return Err(format!("the model's answer is about {:?}, which the change does not touch", other.file));
    }
    let observations = summary("approves").into_iter().chain(findings).collect();
    Ok(EvaluatorReport { observations, ..EvaluatorReport::default() })
}
