//! Reads the usage in a provider's answer, and says what it costs. Pure.
//!
//! A price is for a million tokens, so a cost here is in millionths of the budget's unit.

use std::collections::BTreeMap;

use serde_json::Value;

use super::denial::Denial;
use crate::config::{ApiKind, Price};

/// Tokens that a provider may add to the input, such as its instructions about tools.
const ADDED_TOKENS_MAX: u64 = 4_096;
/// Most bytes of one event, or of an answer that is no stream. The usage of a larger one is not read.
const EVENT_BYTES_MAX: usize = 16 << 20;

/// The tokens of one call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tokens {
    /// The whole input, with its cached parts.
    pub(super) input: u64,
    cache_read: u64,
    cache_write: u64,
    pub(super) output: u64,
}

impl Tokens {
    /// The most tokens of a call with only text. A token has at least one byte.
    pub(crate) fn at_most(request_bytes: usize, output: u64) -> Tokens {
        Tokens { input: request_bytes as u64 + ADDED_TOKENS_MAX, output, ..Tokens::default() }
    }

    pub(super) fn cost(self, price: Price) -> u64 {
        let parts = [
            (self.input.saturating_sub(self.cache_read).saturating_sub(self.cache_write), price.input),
            (self.cache_read, price.cache_read.unwrap_or(price.input)),
            (self.cache_write, price.cache_write.unwrap_or(price.input.saturating_mul(2))),
            (self.output, price.output),
        ];
        parts.into_iter().map(|(tokens, price)| tokens.saturating_mul(price)).fold(0, u64::saturating_add)
    }

    /// The cost if the whole input has the highest of its prices.
    pub(super) fn cost_max(self, price: Price) -> u64 {
        let cached = [Tokens { cache_read: self.input, ..self }, Tokens { cache_write: self.input, ..self }];
        cached.into_iter().map(|it| it.cost(price)).fold(self.cost(price), u64::max)
    }
}

/// The entry with the longest matching prefix of the model's name. Without any prices, nothing is charged.
pub(crate) fn price_of(prices: &BTreeMap<String, Price>, model: &str) -> Result<Price, Denial> {
    let price = prices.iter().rfind(|(name, _)| model.starts_with(*name)).map(|(_, it)| *it);
    price.or(prices.is_empty().then(Price::default)).ok_or_else(|| Denial::Unpriced(format!("the model {model}")))
}

/// Whether a status says that the provider has refused the call before a model ran. A timeout does not.
pub(crate) fn is_free(status: u16) -> bool {
    matches!(status, 400..=405 | 413 | 415 | 422 | 429 | 503 | 529)
}

/// Follows one answer.
pub(crate) struct TokenReader {
    kind: ApiKind,
    is_stream: bool,
    /// The unfinished line of a stream, or the whole body.
    pending: Vec<u8>,
    /// The last value of each member of the usage.
    usage: Value,
    is_finished: bool,
}

impl TokenReader {
    pub(crate) fn new(kind: ApiKind, is_stream: bool) -> TokenReader {
        TokenReader { kind, is_stream, pending: Vec::new(), usage: Value::Null, is_finished: false }
    }

    /// Takes the next bytes. Returns the tokens once the model has finished, because a cut answer can cost more than
    /// it has shown.
    pub(crate) fn push(&mut self, bytes: &[u8], is_last: bool) -> Option<Tokens> {
        for part in bytes.split_inclusive(|it| *it == b'\n') {
            self.pending.extend(part.iter().take(EVENT_BYTES_MAX - self.pending.len()));
            if self.is_stream && part.ends_with(b"\n") {
                self.read_pending();
            }
        }
        if is_last {
            self.read_pending();
        }
        if self.is_finished { self.tokens() } else { None }
    }

    fn read_pending(&mut self) {
        let bytes = std::mem::take(&mut self.pending);
        match serde_json::from_slice(bytes.strip_prefix(b"data:").unwrap_or(&bytes)) {
            Ok(Value::Array(events)) => events.iter().for_each(|it| self.read(it)),
            Ok(event) => self.read(&event),
            Err(_) => {}
        }
    }

    fn read(&mut self, event: &Value) {
        let places =
            [&event["usage"], &event["message"]["usage"], &event["response"]["usage"], &event["usageMetadata"]];
        let Some(usage) = places.into_iter().find_map(Value::as_object) else {
            return;
        };
        for (name, value) in usage.iter().filter(|(_, it)| !it.is_null()) {
            self.usage[name] = value.clone();
        }
        self.is_finished |= !self.is_stream
            || event["delta"]["stop_reason"].is_string()
            || matches!(event["type"].as_str(), Some("response.completed" | "response.incomplete" | "response.failed"))
            || event["choices"]
                .as_array()
                .is_some_and(|choices| choices.iter().all(|it| it["finish_reason"].is_string()))
            || event["candidates"][0]["finishReason"].is_string();
    }

    fn tokens(&self) -> Option<Tokens> {
        // Anthropic lists the rounds of a call in which it has also summarised the context.
        let rounds = self.usage["iterations"].as_array().filter(|it| !it.is_empty());
        let rounds = rounds.map_or(std::slice::from_ref(&self.usage), Vec::as_slice);
        let sum = |paths: &[&str]| {
            let counts = rounds.iter().flat_map(|round| paths.iter().filter_map(|it| round.pointer(it)?.as_u64()));
            counts.reduce(u64::saturating_add)
        };
        let [input, cache_read, cache_write, output] = match self.kind {
            ApiKind::Anthropic => [
                sum(&["/input_tokens", "/cache_read_input_tokens", "/cache_creation_input_tokens"]),
                sum(&["/cache_read_input_tokens"]),
                sum(&["/cache_creation_input_tokens"]),
                sum(&["/output_tokens"]),
            ],
            ApiKind::OpenAi => [
                sum(&["/input_tokens"]).or(sum(&["/prompt_tokens"])),
                sum(&["/input_tokens_details/cached_tokens"]).or(sum(&["/prompt_tokens_details/cached_tokens"])),
                sum(&["/input_tokens_details/cache_write_tokens", "/prompt_tokens_details/cache_write_tokens"]),
                sum(&["/output_tokens"]).or(sum(&["/completion_tokens"])),
            ],
            // Gemini leaves out a count of zero.
            ApiKind::Gemini => [
                sum(&["/promptTokenCount", "/toolUsePromptTokenCount"]),
                sum(&["/cachedContentTokenCount"]),
                None,
                sum(&["/candidatesTokenCount", "/thoughtsTokenCount"]).or(Some(0)),
            ],
        };
        // A gateway that does not know the usage may report zeros.
        let input = input.filter(|it| *it > 0)?;
        let output = output?;
        Some(Tokens { input, cache_read: cache_read.unwrap_or(0), cache_write: cache_write.unwrap_or(0), output })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const TOKENS: Tokens = Tokens { input: 10, cache_read: 4, cache_write: 0, output: 7 };

    /// For each format, an early event and the last one.
    fn streams() -> [(ApiKind, Value, Value); 4] {
        let anthropic = json!({"input_tokens": 6, "cache_read_input_tokens": 4, "output_tokens": 1});
        let responses = json!({"input_tokens": 10, "input_tokens_details": {"cached_tokens": 4}, "output_tokens": 7});
        let chat = json!({"prompt_tokens": 10, "prompt_tokens_details": {"cached_tokens": 4}, "completion_tokens": 7});
        let gemini = json!({"cachedContentTokenCount": 4, "candidatesTokenCount": 2, "thoughtsTokenCount": 5});
        [
            (
                ApiKind::Anthropic,
                json!({"message": {"usage": anthropic}}),
                json!({"delta": {"stop_reason": "end_turn"}, "usage": {"input_tokens": null, "output_tokens": 7}}),
            ),
            (
                ApiKind::OpenAi,
                json!({"type": "response.created", "response": {"usage": null}}),
                json!({"type": "response.completed", "response": {"usage": responses}}),
            ),
            (ApiKind::OpenAi, json!({"choices": [{}], "usage": chat}), json!({"choices": [], "usage": chat})),
            (
                ApiKind::Gemini,
                json!({"usageMetadata": {"promptTokenCount": 10}}),
                json!({"candidates": [{"finishReason": "STOP"}], "usageMetadata": gemini}),
            ),
        ]
    }

    #[test]
    fn reads_a_stream_wherever_it_is_split_and_believes_no_cut_one() {
        for (kind, early, last) in streams() {
            let stream = format!("event: a\r\ndata: {early}\r\n\r\ndata: {last}").into_bytes();
            for at in 0..stream.len() {
                assert_eq!(TokenReader::new(kind, true).push(&stream[..at], true), None);
                let mut reader = TokenReader::new(kind, true);
                reader.push(&stream[..at], false);
                assert_eq!(reader.push(&stream[at..], true), Some(TOKENS), "{last}");
            }
        }
    }

    #[test]
    fn the_longest_name_gives_the_price_and_an_unknown_model_has_none() {
        let price = Price { input: 3, output: 15, cache_read: Some(1), cache_write: None };
        let prices = BTreeMap::from([("a".to_owned(), Price::default()), ("a-large".to_owned(), price)]);
        assert_eq!(price_of(&prices, "a-large-2"), Ok(price));
        assert!(price_of(&prices, "priority/a").is_err());
        assert_eq!(TOKENS.cost(price), 6 * 3 + 4 + 7 * 15);
        assert_eq!(Tokens::at_most(4, 7).cost_max(price), 4_100 * 6 + 7 * 15);
    }
}
