//! Asks a language model in the format of the OpenAI or the Anthropic API, and retries while the provider is busy.

mod settings;

use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use http::header::RETRY_AFTER;
use http::{Response, StatusCode};
use redlatch_types::Digest;
use serde_json::{Value, json};

use crate::transport::{HttpError, HttpService};
use crate::world::{self, Monotonic};
use crate::{file, json, text};
pub use settings::{Api, BadSetting, ModelConfig};

/// Name of the schema, and of the tool through which Anthropic's models answer.
const ANSWER: &str = "review";
/// First pause before a retry. It doubles each time, and `Retry-After` can make it longer.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// One model at one provider.
pub struct Provider {
    service: HttpService,
    api: Api,
    model: String,
    /// Read for each question, so that a new key needs no restart. Empty for a server without keys.
    key_file: PathBuf,
    output_tokens_max: u64,
    /// The JSON schema of an answer.
    schema: Value,
}

/// The JSON schema of an object that has exactly these properties.
pub fn object_schema(properties: Value) -> Value {
    let required: Vec<&String> = properties.as_object().into_iter().flat_map(|it| it.keys()).collect();
    json!({"type": "object", "properties": properties, "required": required, "additionalProperties": false})
}

/// The line before and after untrusted text. If the author cannot know the nonce, the text cannot end the data.
pub fn data_mark(nonce: &Digest) -> String {
    format!("DATA-{}", &nonce.to_string()[..24])
}

impl Provider {
    /// A model that must answer in this JSON schema. Sends nothing.
    pub fn new(config: &ModelConfig, schema: Value) -> Result<Provider, BadSetting> {
        if config.model.is_empty() {
            return Err(BadSetting::new("model", "not set: name the model"));
        }
        let provider = Provider {
            service: config.service()?,
            api: config.api,
            model: config.model.clone(),
            key_file: config.key_file.clone(),
            output_tokens_max: config.output_tokens_max,
            schema,
        };
        provider.headers().map_err(|fault| BadSetting::new("key_file", fault))?;
        Ok(provider)
    }

    /// The model's name at the provider.
    pub fn model(&self) -> &str {
        &self.model
    }

    /// The model's complete answer, as JSON.
    ///
    /// # Errors
    /// A sentence, if there is none before `until`. It never quotes the provider, whose errors can contain the key.
    pub async fn ask(&self, system: &str, question: &str, until: Monotonic) -> Result<Vec<u8>, String> {
        let (headers, body) = (self.headers()?, self.request(system, question).to_string());
        let mut pause = RETRY_PAUSE;
        loop {
            let (problem, asked_pause) = match self.service.exchange(&headers, body.clone().into_bytes()).await {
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
    fn headers(&self) -> Result<Vec<(&'static str, String)>, String> {
        let mut headers = Vec::new();
        if self.api == Api::Anthropic {
            headers.push(("anthropic-version", "2023-06-01".to_owned()));
        }
        if !self.key_file.as_os_str().is_empty() {
            let bytes = file::read_private(&self.key_file).map_err(|error| error.to_string())?;
            let key = text::without_byte_order_mark(&bytes).trim_ascii();
            if key.is_empty() || !key.iter().all(u8::is_ascii_graphic) {
                return Err(format!("{} must contain the key and nothing else", self.key_file.display()));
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
                    "json_schema": {"name": ANSWER, "strict": true, "schema": self.schema},
                },
            }),
            Api::Anthropic => json!({
                "model": self.model,
                "max_tokens": self.output_tokens_max,
                "system": system,
                "messages": [question],
                "tools": [{"name": ANSWER, "description": "Records the review.", "input_schema": self.schema}],
                "tool_choice": {"type": "tool", "name": ANSWER, "disable_parallel_tool_use": true},
            }),
        }
    }

    /// The one answer in a response, if the model has finished it.
    fn content(&self, body: &[u8]) -> Result<Vec<u8>, String> {
        let body: Value = json::read(body).map_err(|fault| format!("the provider's response is invalid: {fault}"))?;
        let all = |list: &Value| list.as_array().cloned().unwrap_or_default();
        let (end, finished, answers): (_, _, Vec<Option<String>>) = match self.api {
            Api::OpenAi => {
                let choices = all(&body["choices"]).into_iter();
                let answers = choices.map(|it| Some(it["message"]["content"].as_str()?.to_owned()));
                (&body["choices"][0]["finish_reason"], "stop", answers.collect())
            }
            Api::Anthropic => {
                let calls = all(&body["content"]).into_iter().filter(|it| it["type"] == "tool_use");
                let answers = calls.map(|it| (it["name"] == ANSWER).then(|| it["input"].to_string()));
                (&body["stop_reason"], "tool_use", answers.collect())
            }
        };
        match &answers[..] {
            _ if end != finished => Err(format!("the model has not finished its answer: it ended with {end}")),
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
    httpdate::parse_http_date(value).ok()?.duration_since(now).ok()
}
