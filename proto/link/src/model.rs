//! Asks a language model in the format of the OpenAI or the Anthropic API, and retries while the provider is busy.
//!
//! Verifiers and reviewers use this module to let a model judge a change. Most errors are plain sentences that the
//! caller can show.

mod settings;

use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use http::header::RETRY_AFTER;
use http::{Method, Response, StatusCode};
use redlatch_types::Digest;
use redlatch_types::records::BoundedText;
use serde_json::{Value, json};

use crate::json;
use redlatch_base::transport::{HttpError, HttpService};
use redlatch_base::world::{self, Monotonic};
use redlatch_base::{file, text};
pub use settings::{Api, BadSetting, ModelConfig};

/// The name under which a request in the OpenAI format sends the JSON schema of the answer.
const SCHEMA_NAME: &str = "review";
/// First pause before a retry. It doubles each time, and `Retry-After` can make it longer.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Most bytes of a response. It can contain the model's reasoning.
const RESPONSE_BYTES_MAX: usize = 4 << 20;
/// Most bytes of a provider's error that are shown.
const ERROR_BYTES_MAX: usize = 400;
/// A word in a provider's error is masked if it contains this many consecutive bytes of the key, because providers
/// quote parts of keys in their errors.
const KEY_PART_BYTES: usize = 6;

/// The result of one request.
pub type Exchange = Result<Response<Vec<u8>>, HttpError>;

/// The provider was busy or unreachable until no time was left for a retry. The string describes the last failure.
#[derive(Debug)]
pub struct Outage(pub String);

/// One model at one provider.
pub struct ModelClient {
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

/// Returns the line that marks the start and the end of untrusted text in a question. The author of that text must not
/// know the nonce. Then the text cannot contain this line, and so cannot pretend that the untrusted part has ended.
pub fn data_delimiter(nonce: &Digest) -> String {
    format!("DATA-{}", &nonce.to_string()[..24])
}

/// Reads the API key from a file, which must be readable only by its owner. `None` for an empty path.
///
/// # Errors
/// A sentence, if the file cannot be used.
pub fn read_key(path: &Path) -> Result<Option<String>, String> {
    if path.as_os_str().is_empty() {
        return Ok(None);
    }
    let bytes = file::read_private(path).map_err(|error| error.to_string())?;
    let key = text::decode(&bytes).map(|it| it.trim().to_owned()).unwrap_or_default();
    if key.is_empty() || !key.bytes().all(|it| it.is_ascii_graphic()) {
        return Err(format!("{} must contain the key and nothing else", path.display()));
    }
    Ok(Some(key))
}

impl ModelClient {
    /// Creates the client of a model whose answers must follow this JSON schema. Sends nothing yet.
    pub fn new(config: &ModelConfig, schema: Value) -> Result<ModelClient, BadSetting> {
        if config.model.is_empty() {
            return Err(BadSetting::new("model", "not set: name the model"));
        }
        let provider = ModelClient {
            service: config.service()?,
            api: config.api,
            model: config.model.clone(),
            key_file: config.key_file.clone(),
            output_tokens_max: config.output_tokens_max,
            schema,
        };
        // Read the key once, so that a bad key file is reported before the first question.
        provider.headers().map_err(|fault| BadSetting::new("key_file", fault))?;
        Ok(provider)
    }

    /// Uses the proxy that the environment names, if any.
    #[must_use]
    pub fn through_system_proxy(self) -> ModelClient {
        ModelClient { service: self.service.through_system_proxy(), ..self }
    }

    /// The model's name at the provider.
    pub fn model(&self) -> &str {
        &self.model
    }

    /// Asks the model, with `system` as the system prompt. Returns the model's complete answer, as JSON.
    ///
    /// # Errors
    /// A sentence, if no answer arrives before `until`. It quotes the provider's error, without the key.
    pub async fn ask(&self, system: &str, question: &str, until: Monotonic) -> Result<Vec<u8>, String> {
        self.ask_through(system, question, until, |body| self.send(body)).await
    }

    /// Sends one request.
    ///
    /// # Errors
    /// A sentence, if the file of the key cannot be used.
    pub async fn send(&self, body: Vec<u8>) -> Result<Exchange, String> {
        Ok(self.service.call(Method::POST, &self.headers()?, body, RESPONSE_BYTES_MAX).await)
    }

    /// Like [`ModelClient::ask`], for a caller that wraps [`ModelClient::send`] to count or refuse each request.
    pub async fn ask_through<F: Future<Output = Result<Exchange, String>>>(
        &self,
        system: &str,
        question: &str,
        until: Monotonic,
        send: impl Fn(Vec<u8>) -> F,
    ) -> Result<Vec<u8>, String> {
        self.try_ask(system, question, until, send).await?.map_err(|Outage(sentence)| sentence)
    }

    /// Like [`ModelClient::ask_through`], but returns an outage as the inner error, and all other faults as the outer
    /// error.
    pub async fn try_ask<F: Future<Output = Result<Exchange, String>>>(
        &self,
        system: &str,
        question: &str,
        until: Monotonic,
        send: impl Fn(Vec<u8>) -> F,
    ) -> Result<Result<Vec<u8>, Outage>, String> {
        let body = self.request(system, question).to_string();
        let mut pause = RETRY_PAUSE;
        loop {
            let key = read_key(&self.key_file)?.unwrap_or_default();
            let (problem, asked_pause) = match send(body.clone().into_bytes()).await? {
                Ok(answer) if answer.status() == StatusCode::OK => {
                    return self.content(answer.body()).map(Ok);
                }
                Ok(answer) => {
                    let status = answer.status().as_u16();
                    let quote = error_in(answer.body(), &key).map(|it| format!(" ({it})")).unwrap_or_default();
                    let problem = format!("the model's provider answered with status {status}{quote}");
                    // Retry only after a timeout, a rate limit or a server error.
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
                return Ok(Err(Outage(format!("{problem}, and no time is left for a retry"))));
            }
            world::sleep(wait).await;
            pause *= 2;
        }
    }

    /// The headers with the API key.
    ///
    /// # Errors
    /// A sentence, if the file of the key cannot be used.
    fn headers(&self) -> Result<Vec<(&'static str, String)>, String> {
        let mut headers = Vec::new();
        if self.api == Api::Anthropic {
            headers.push(("anthropic-version", "2023-06-01".to_owned()));
        }
        if let Some(key) = read_key(&self.key_file)? {
            headers.push(match self.api {
                Api::OpenAi => ("authorization", format!("Bearer {key}")),
                Api::Anthropic => ("x-api-key", key),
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
                    "json_schema": {"name": SCHEMA_NAME, "strict": true, "schema": self.schema},
                },
            }),
            Api::Anthropic => json!({
                "model": self.model,
                "max_tokens": self.output_tokens_max,
                "system": system,
                "messages": [question],
                "output_config": {"format": {"type": "json_schema", "schema": self.schema}},
            }),
        }
    }

    /// Extracts the answer from a response. Fails if the model has not finished, or if there is not exactly one answer.
    fn content(&self, body: &[u8]) -> Result<Vec<u8>, String> {
        let body: Value = json::read(body).map_err(|fault| format!("the provider's response is invalid: {fault}"))?;
        let items_of = |list: &Value| list.as_array().cloned().unwrap_or_default();
        let (end, normal_end, answers): (_, _, Vec<Option<String>>) = match self.api {
            Api::OpenAi => {
                let choices = items_of(&body["choices"]).into_iter();
                let answers = choices.map(|choice| Some(choice["message"]["content"].as_str()?.to_owned()));
                (&body["choices"][0]["finish_reason"], "stop", answers.collect())
            }
            Api::Anthropic => {
                let texts = items_of(&body["content"]).into_iter().filter(|it| it["type"] == "text");
                let answers = texts.map(|block| Some(block["text"].as_str()?.to_owned()));
                (&body["stop_reason"], "end_turn", answers.collect())
            }
        };
        match &answers[..] {
            _ if end == "length" || end == "max_tokens" => Err(format!(
                "the model has not finished its answer within {} tokens: raise `output_tokens_max`",
                self.output_tokens_max
            )),
            _ if end != normal_end => Err(format!("the model has not finished its answer: it ended with {end}")),
            [Some(answer)] => Ok(answer.clone().into_bytes()),
            _ => Err("the provider's response does not have exactly one answer".to_owned()),
        }
    }
}

/// The message of a provider's error, on one line and without any part of the key.
fn error_in(body: &[u8], key: &str) -> Option<String> {
    let body: Value = serde_json::from_slice(body).ok()?;
    let message = [&body["error"]["message"], &body["error"], &body["message"]].into_iter().find_map(Value::as_str)?;
    let key_parts = key.as_bytes().windows(key.len().clamp(1, KEY_PART_BYTES));
    let has_key = |word: &str| key_parts.clone().any(|part| word.as_bytes().windows(part.len()).any(|it| it == part));
    let message = BoundedText::<ERROR_BYTES_MAX>::lossy(message);
    let words = message.as_str().split_whitespace().map(|word| if has_key(word) { "[masked]" } else { word });
    Some(Vec::from_iter(words).join(" "))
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
