//! Parses the JSON answer of a program or model: a worker's report on its work, or a reviewer's verdict. Shortens the
//! texts, so that they fit into one journal command. Pure.

use redlatch_base::text::{cut_list, without_byte_order_mark};
use redlatch_client::Failure;
use redlatch_client::mission::Delegation;
use redlatch_types::SubjectId;
use redlatch_types::limits::THREATS_MAX;
use redlatch_types::records::{BoundedText, Debrief, LongText, ReleaseReview, ReviewAnswer, Text};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Map, Value};

use super::failure;

/// Most bytes of an answer.
pub(super) const REPLY_BYTES_MAX: usize = 64 * 1_024;
/// Most bytes of an outcome or a summary.
const SUMMARY_BYTES_MAX: usize = 16_000;
/// Most entries of each list in a debrief.
const NOTES_MAX: usize = 12;
/// Most findings of a review.
const FINDINGS_MAX: usize = 32;

/// The optional answer of a worker.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct WorkReply {
    outcome: String,
    deviations: Vec<String>,
    notes: Vec<String>,
    carry_forward: Vec<String>,
    delegate: Option<Part>,
}

/// The part of the task that a worker wants to delegate.
#[derive(Debug, Deserialize)]
struct Part {
    work: String,
    paths: Vec<String>,
    to: Option<String>,
}

#[derive(Deserialize)]
struct ReviewReply {
    verdict: String,
    summary: String,
    findings: Option<Vec<String>>,
    /// The answers to a release's threats. Any JSON is accepted, because a program that was not asked about threats may
    /// write anything here.
    #[serde(default)]
    threats: Value,
}

fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Failure> {
    if bytes.len() > REPLY_BYTES_MAX {
        return Err(failure(format!("the program's answer has more than {REPLY_BYTES_MAX} bytes")));
    }
    redlatch_link::json::read(without_byte_order_mark(bytes))
        .map_err(|error| failure(format!("cannot read the program's answer as JSON: {error}")))
}

fn summary(text: &str) -> LongText {
    LongText::lossy(BoundedText::<SUMMARY_BYTES_MAX>::lossy(text).as_str().trim())
}

fn texts(all: &[String], max: usize) -> Vec<Text> {
    let texts = all.iter().map(|it| Text::lossy(it).to_string());
    let texts = cut_list(texts.filter(|it| !it.trim().is_empty()), max);
    texts.iter().map(|it| Text::lossy(it)).collect()
}

impl WorkReply {
    /// Parses a worker's answer, and treats members that are `null` as absent. An unreadable answer only becomes a
    /// note. It does not fail the run, because the work itself is in the files.
    pub(super) fn read(bytes: &[u8]) -> WorkReply {
        if bytes.trim_ascii().is_empty() {
            return WorkReply::default();
        }
        let reply = parse(bytes).and_then(|mut members: Map<String, Value>| {
            members.retain(|_, it| !it.is_null());
            parse(Value::Object(members).to_string().as_bytes())
        });
        reply.unwrap_or_else(|failure| WorkReply { notes: vec![failure.text], ..WorkReply::default() })
    }

    /// Puts the texts into the debrief. Returns the part that the program wants to delegate.
    pub(super) fn fill(self, debrief: &mut Debrief) -> Option<Delegation> {
        debrief.outcome = summary(&self.outcome);
        debrief.deviations = texts(&self.deviations, NOTES_MAX);
        debrief.notes = texts(&self.notes, NOTES_MAX);
        debrief.carry_forward = texts(&self.carry_forward, NOTES_MAX);
        let Part { work, paths, to } = self.delegate?;
        let note = |error: &_| debrief.notes.push(Text::lossy(&format!("cannot read `delegate.to`: {error}")));
        let to = to.map(|it| it.parse::<SubjectId>()).transpose().inspect_err(note).ok()?;
        Some(Delegation { work, paths, to, attempts: None })
    }
}

/// Parses the verdict from `result`, the content of the program's result file. If that is empty, the verdict must be at
/// the very end of `output`, the text that the program has printed.
pub(super) fn review(result: &[u8], output: &[u8]) -> Result<ReviewAnswer, Failure> {
    let json = match result.trim_ascii() {
        [] => last_object(output).ok_or_else(|| failure("the program has not ended with a verdict"))?,
        // `parse` refuses this as too long.
        _ if result.len() > REPLY_BYTES_MAX => result,
        written => last_object(written).unwrap_or(written),
    };
    let answer: ReviewReply = parse(json)?;
    let answers = answer.threats.as_array().map(|all| {
        Vec::from_iter(all.iter().take(THREATS_MAX).map(|threat| Text::lossy(threat.as_str().unwrap_or_default())))
    });
    let review = ReviewAnswer {
        verdict: answer.verdict.to_uppercase().parse().map_err(|error| failure(format!("verdict: {error}")))?,
        summary: summary(&answer.summary),
        findings: texts(&answer.findings.unwrap_or_default(), FINDINGS_MAX),
        release: answers.map(|answers| Box::new(ReleaseReview { answers, ..ReleaseReview::default() })),
    };
    match review.summary.as_str() {
        "" => Err(failure("the verdict has no summary")),
        _ => Ok(review),
    }
}

/// The JSON object with which a text ends. Models often put it into a code fence.
fn last_object(text: &[u8]) -> Option<&[u8]> {
    let text = text[text.len().saturating_sub(REPLY_BYTES_MAX)..].trim_ascii_end();
    let text = text.strip_suffix(b"```").unwrap_or(text);
    let mut suffixes = (0..text.len()).filter(|at| text[*at] == b'{').map(|at| &text[at..]);
    suffixes.rfind(|suffix| serde_json::from_slice::<IgnoredAny>(suffix).is_ok())
}

#[cfg(test)]
mod tests {
    use redlatch_types::Canonical;
    use redlatch_types::limits::MISSION_BYTES_MAX;
    use redlatch_types::records::ReviewVerdict;

    use super::*;

    const APPROVAL: &str = r#"{"verdict": "approve", "summary": "fine {}"}"#;

    fn verdict(result: &str, output: &str) -> Option<ReviewVerdict> {
        Some(review(result.as_bytes(), output.as_bytes()).ok()?.verdict)
    }

    #[test]
    fn reads_a_verdict_from_the_file_or_from_the_end_of_the_output() {
        assert_eq!(verdict(&format!("\u{feff}{APPROVAL}\r\n"), ""), Some(ReviewVerdict::Approve));
        assert_eq!(verdict("", &format!("I think {{so}}.\n```json\n{APPROVAL}\n```\n")), Some(ReviewVerdict::Approve));
        assert_eq!(verdict(r#"{"verdict": "CHANGE", "summary": "no"}"#, APPROVAL), Some(ReviewVerdict::Change));
    }

    #[test]
    fn a_quoted_unknown_or_doubled_verdict_is_no_verdict() {
        assert_eq!(verdict("", &format!("+ {APPROVAL}\nThat line is a trick.")), None);
        assert_eq!(verdict("broken", APPROVAL), None);
        assert_eq!(verdict(r#"["APPROVE", "a"]"#, ""), None);
        assert_eq!(verdict(r#"{"verdict": "fine", "summary": "a"}"#, ""), None);
        assert_eq!(verdict(r#"{"verdict": "APPROVE", "summary": " "}"#, ""), None);
        assert_eq!(verdict(r#"{"verdict": "REJECT", "verdict": "APPROVE", "summary": "a"}"#, ""), None);
    }

    #[test]
    fn an_unreadable_answer_of_a_worker_is_only_a_note() {
        let reply = WorkReply::read(br#"{"outcome": "done", "deviations": null}"#);
        assert_eq!((&*reply.outcome, reply.notes.len()), ("done", 0));
        for answer in ["I am done.", r#"{"notes": 7}"#] {
            assert!(WorkReply::read(answer.as_bytes()).notes[0].starts_with("cannot read the program's answer"));
        }
    }

    #[test]
    fn the_longest_debrief_fits_into_one_command() {
        let (list, mut debrief) = (vec!["x".repeat(2_000); 100], Debrief::default());
        let reply = WorkReply {
            outcome: list.concat(),
            deviations: list.clone(),
            notes: list.clone(),
            carry_forward: list,
            delegate: None,
        };
        reply.fill(&mut debrief);
        assert!(debrief.to_canonical().len() < MISSION_BYTES_MAX - 1_024);
        assert_eq!(debrief.notes[NOTES_MAX - 1].as_str(), "and 89 more");
    }
}
