//! Tests the evaluator against a server that follows the published formats of both providers.

use redlatch_base::file::{self, Access};
use redlatch_fakes::model::{Response, completion, message, serve};
use redlatch_link::model::Api;
use serde_json::{Value, json};

use super::*;
use crate::evaluate::config::EvaluateConfig;
use crate::evaluate::git::tests::World;
use crate::evaluate::testing::{land_case, scope};

fn review(verdict: &str, file: &str) -> Value {
    json!({"findings": [{"file": file, "line": 1, "problem": "a typo"}], "summary": "read", "verdict": verdict})
}

/// The result for a change of the file `a`, and the requests that the server got.
async fn judged(
    config: ModelConfig,
    responses: Vec<Response>,
) -> (Result<EvaluatorReport, String>, Vec<(String, Value)>) {
    let world = World::new();
    let old = world.commit(&[("a", b"old\n")], &[]);
    let new = world.commit(&[("a", b"\0hidden line\n")], &[&old]);
    world.offer(&new);
    let key_file = world.source().join("key");
    file::create_file(&key_file, b"\xef\xbb\xbfsecret\r\n", Access::Private).expect("written");
    let (url, requests) = serve(responses);
    let config = ModelConfig { url, model: "small".into(), key_file, instructions: "Mind the style.".into(), ..config };
    let evaluator = ModelEvaluator::new(&config, &world.quarantine()).expect("valid");
    let bytes = |id| hex::decode(id).expect("hex");
    let result = evaluator.evaluate(&land_case(&bytes(old), &bytes(new), vec![])).await;
    (result.map_err(|it| it.to_string()), requests.try_iter().collect())
}

fn anthropic() -> ModelConfig {
    ModelConfig { api: Api::Anthropic, ..ModelConfig::default() }
}

#[tokio::test]
async fn asks_in_the_format_of_openai_and_marks_the_change_as_data() {
    let approval = completion(&review("approve", "a").to_string(), "stop");
    let (result, requests) = judged(ModelConfig::default(), vec![approval]).await;
    assert_eq!(result.expect("judged").observations, ["small approves: read", "a:1: a typo"]);
    let (head, body) = &requests[0];
    assert!(head.contains("authorization: Bearer secret\r\n"), "{head}");
    assert_eq!(body["response_format"]["json_schema"]["strict"], true);
    let text = |at: usize| body["messages"][at]["content"].as_str().expect("text");
    let mark = text(1).lines().next().expect("a line");
    assert!(text(0).contains(mark) && text(0).contains("Mind the style.") && text(1).ends_with(mark));
    assert!(text(1).contains("hidden line") && text(1).contains("\nchange\n"), "{}", text(1));
}

#[tokio::test]
async fn asks_in_the_format_of_anthropic_and_reports_file_and_line() {
    let (result, requests) = judged(anthropic(), vec![message(&review("reject", "a"), "end_turn")]).await;
    assert_eq!(result.expect("judged").objections, ["small rejects: read", "a:1: a typo"]);
    let (head, body) = &requests[0];
    assert!(head.contains("x-api-key: secret\r\n") && head.contains("anthropic-version: 2023-06-01"), "{head}");
    assert_eq!(body["tool_choice"], Value::Null);
    assert_eq!(body["output_config"]["format"]["schema"]["required"], json!(["findings", "summary", "verdict"]));
}

#[tokio::test]
async fn a_cut_malformed_or_foreign_answer_is_no_approval() {
    let approval = review("approve", "a");
    let twice = r#"{"findings": [], "summary": "s", "verdict": "reject", "verdict": "approve"}"#;
    for (config, response, says) in [
        (ModelConfig::default(), completion(&approval.to_string(), "length"), "not finished"),
        (anthropic(), message(&approval, "max_tokens"), "32000 tokens: raise `output_tokens_max`"),
        (anthropic(), message(&approval, "refusal"), "not finished"),
        (ModelConfig::default(), completion("I approve.", "stop"), "invalid"),
        (ModelConfig::default(), completion(twice, "stop"), "invalid"),
        (anthropic(), message(&json!({"verdict": "approve"}), "end_turn"), "invalid"),
        (anthropic(), message(&review("approve", "b"), "end_turn"), "does not touch"),
        (anthropic(), ("401 Unauthorized", json!({"error": {"message": "bad key secret."}})), "401 (bad key [masked])"),
    ] {
        let fault = judged(config, vec![response]).await.0.expect_err(says);
        assert!(fault.contains(says) && !fault.contains("secret"), "{fault}");
    }
}

#[tokio::test]
async fn a_diff_that_does_not_fit_is_not_sent() {
    let config = ModelConfig { input_bytes_max: 100, ..anthropic() };
    let (result, requests) = judged(config, vec![message(&review("approve", "a"), "end_turn")]).await;
    let report = result.expect("a report");
    assert!(report.is_only_too_large && report.objections[0].contains("more than 100 bytes"), "{report:?}");
    assert!(requests.is_empty());
}

#[tokio::test]
async fn retries_unless_retry_after_is_beyond_the_deadline() {
    let approval = || message(&review("approve", "a"), "end_turn");
    let (result, requests) =
        judged(anthropic(), vec![("529 Overloaded\r\nretry-after: 1", json!({})), approval()]).await;
    assert_eq!((result.expect("judged").objections.len(), requests.len()), (0, 2));
    for late in ["429 Busy\r\nretry-after: 181", "503 Busy\r\nretry-after: Fri, 31 Dec 2100 23:59:59 GMT"] {
        let config = ModelConfig { deadline_ms: 2_000, ..anthropic() };
        let started = Monotonic::now();
        let (result, requests) = judged(config, vec![(late, json!({})), approval()]).await;
        assert!(started.elapsed() >= Duration::from_secs(2), "an earlier error would count as a rejection");
        assert!(result.expect_err("too late").contains("no time is left"));
        assert_eq!(requests.len(), 1);
    }
}

#[test]
fn the_model_cannot_replace_git_or_evidence() {
    let config = EvaluateConfig { evaluators: vec!["model".into(), "git".into()], ..EvaluateConfig::default() };
    let fault = config.evaluator_set(std::path::Path::new("."), &[], scope().organism_id).err().expect("refused");
    assert!(fault.to_string().contains("needs git and evidence"), "{fault}");
}
