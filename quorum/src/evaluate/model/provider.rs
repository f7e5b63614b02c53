//! Sends one question in the format of the OpenAI or the Anthropic API, and retries while the provider is busy.

use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use http::header::RETRY_AFTER;
use http::{Response, StatusCode};
use redlatch_link::transport::{HttpError, HttpService};
use redlatch_link::world::{self, Monotonic};
use redlatch_link::{file, text};
use serde_json::{Value, json};

use super::Api;
use super::answer::schema;
use crate::evaluate::json;

/// Name of the schema, and of the tool through which Anthropic's models answer.
const ANSWER: &str = "review";
/// First pause before a retry. It doubles each time, and `Retry-After` can make it longer.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// One model at one provider.
pub(super) struct Provider {
    pub(super) service: HttpService,
    pub(super) api: Api,
    pub(super) model: String,
    /// Read for each question, so that a new key needs no restart. Empty for a server without keys.
    pub(super) key_file: PathBuf,
    pub(super) output_tokens_max: u64,
}

impl Provider {
    /// The model's complete answer, as JSON.
    ///
    /// # Errors
    /// A sentence, if there is none before `until`. It never quotes the provider, whose errors can contain the key.
    pub(super) async fn ask(
        &self,
        system: &str,
        question: &str,
        until: Monotonic,
    ) -> Result<Vec<u8>, String> {
        let (headers, body) = (self.headers()?, self.request(system, question).to_string());
        let mut pause = RETRY_PAUSE;
        loop {
            let (problem, asked_pause) = match self
                .service
                .exchange(&headers, body.clone().into_bytes())
                .await
            {
                Ok(answer) if answer.status() == StatusCode::OK => {
                    return self.content(answer.body());
                }
                Ok(answer) => {
                    let status = answer.status().as_u16();
                    let problem = format!("the model's provider answered with status {status}");
                    if !matches!(status, 408 | 429 | 500..) {
                        return Err(problem);
                    }
                    (problem, retry_after(&answer))
                }
                Err(fault @ (HttpError::Unreached(_) | HttpError::NoAnswer(_))) => {
                    (format!("the model's provider {fault}"), None)
                }
                Err(fault) => return Err(format!("the model's provider {fault}")),
            };
            let wait = asked_pause.unwrap_or_default().max(pause);
            if wait >= until.since(Monotonic::now()) {
                return Err(format!("{problem}, and no time is left for a retry"));
            }
            world::sleep(wait).await;
            pause *= 2;
        }
    }

    /// The headers with the key.
    ///
    /// # Errors
    /// A sentence, if the file of the key cannot be used.
    pub(super) fn headers(&self) -> Result<Vec<(&'static str, String)>, String> {
        let mut headers = Vec::new();
        if self.api == Api::Anthropic {
            headers.push(("anthropic-version", "2023-06-01".to_owned()));
        }
        if !self.key_file.as_os_str().is_empty() {
            let bytes = file::read_private(&self.key_file).map_err(|error| error.to_string())?;
            let key = text::without_byte_order_mark(&bytes).trim_ascii();
            if key.is_empty() || !key.iter().all(u8::is_ascii_graphic) {
                return Err(format!(
                    "{} must contain the key and nothing else",
                    self.key_file.display()
                ));
            }
            let key = String::from_utf8_lossy(key);
            headers.push(match self.api {
                Api::OpenAi => ("authorization", format!("Bearer {key}")),
                Api::Anthropic => ("x-api-key", key.into_owned()),
            });
        }
        Ok(headers)
    }

    fn request(&self, system: &str, question: &str) -> Value {
        let question = json!({"role": "user", "content": question});
        match self.api {
            Api::OpenAi => json!({
                "model": self.model,
                "max_completion_tokens": self.output_tokens_max,
                "messages": [{"role": "system", "content": system}, question],
                "response_format": {
                    "type": "json_schema",
                    "json_schema": {"name": ANSWER, "strict": true, "schema": schema()},
                },
            }),
            Api::Anthropic => json!({
                "model": self.model,
                "max_tokens": self.output_tokens_max,
                "system": system,
                "messages": [question],
                "tools": [{"name": ANSWER, "description": "Records the review.", "input_schema": schema()}],
                "tool_choice": {"type": "tool", "name": ANSWER, "disable_parallel_tool_use": true},
            }),
        }
    }

    /// The one answer in a response, if the model has finished it.
    fn content(&self, body: &[u8]) -> Result<Vec<u8>, String> {
        let body: Value = json::read(body)
            .map_err(|fault| format!("the provider's response is invalid: {fault}"))?;
        let all = |list: &Value| list.as_array().cloned().unwrap_or_default();
        let (end, finished, answers): (_, _, Vec<Option<String>>) = match self.api {
            Api::OpenAi => {
                let choices = all(&body["choices"]).into_iter();
                let answers = choices.map(|it| Some(it["message"]["content"].as_str()?.to_owned()));
                (
                    &body["choices"][0]["finish_reason"],
                    "stop",
                    answers.collect(),
                )
            }
            Api::Anthropic => {
                let calls = all(&body["content"])
                    .into_iter()
                    .filter(|it| it["type"] == "tool_use");
                let answers =
                    calls.map(|it| (it["name"] == ANSWER).then(|| it["input"].to_string()));
                (&body["stop_reason"], "tool_use", answers.collect())
            }
        };
        match &answers[..] {
            _ if end != finished => Err(format!(
                "the model has not finished its answer: it ended with {end}"
            )),
            [Some(answer)] => Ok(answer.clone().into_bytes()),
            _ => Err("the provider's response does not have exactly one answer".to_owned()),
        }
    }
}

/// The pause that a response asks for, in seconds or as a date (RFC 9110 §10.2.3).
fn retry_after(response: &Response<Vec<u8>>) -> Option<Duration> {
    let value = response.headers().get(RETRY_AFTER)?.to_str().ok()?.trim();
    if let Ok(seconds) = value.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let now = UNIX_EPOCH + Duration::from_millis(world::now_unix_ms());
    httpdate::parse_http_date(value)
        .ok()?
        .duration_since(now)
        .ok()
}
