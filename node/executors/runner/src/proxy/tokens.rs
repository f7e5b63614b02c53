//! Reads the token counts from a provider's answer, and computes their cost. Pure.
//!
//! An answer is a stream of JSON events, or one JSON document that is read like a single event.
//!
//! A price is for a million tokens, so a cost here is in millionths of the budget's unit.

use std::collections::BTreeMap;

use serde_json::Value;

use super::denial::ProxyDenial;
use crate::config::{ApiKind, Price};

/// Tokens that a provider may add to the input, such as its instructions about tools.
const ADDED_TOKENS_MAX: u64 = 4_096;
/// Most bytes of one event, or of an answer that is not streamed. The usage in a larger event or answer is not read.
const EVENT_BYTES_MAX: usize = 16 << 20;

/// JSON pointers to the usage in an event. Gateways also use the last two.
const USAGES: [&str; 6] =
    ["/usage", "/message/usage", "/response/usage", "/usageMetadata", "/choices/0/usage", "/x_groq/usage"];
/// JSON pointers to the model's output in an event, or to the part that starts an output.
const OUTPUTS: [&str; 11] = [
    "/content",
    "/message/content",
    "/content_block",
    "/delta",
    "/output",
    "/response/output",
    "/item",
    "/part",
    "/choices/0/delta",
    "/choices/0/message",
    "/candidates/0/content",
];
/// JSON pointers to the reason why the model has stopped.
const STOP_REASONS: [&str; 3] = ["/delta/stop_reason", "/choices/0/finish_reason", "/candidates/0/finishReason"];
/// JSON pointers to the provider's error in an event.
const ERRORS: [&str; 4] = ["/error", "/response/error", "/choices/0/error", "/promptFeedback/blockReason"];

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
    /// The most tokens that a call with only text can use. Each byte of the request counts as a token, because no token
    /// is shorter.
    pub(crate) fn at_most(request_bytes: usize, output: u64) -> Tokens {
        Tokens { input: request_bytes as u64 + ADDED_TOKENS_MAX, output, ..Tokens::default() }
    }

    /// Input and output together.
    pub(super) fn total(self) -> u64 {
        self.input.saturating_add(self.output)
    }

    /// The cost in millionths of the budget's unit. Above the input size in `price.long`, that entry's percentages
    /// apply.
    pub(super) fn cost(self, price: Price) -> u64 {
        let parts = [
            (self.input.saturating_sub(self.cache_read).saturating_sub(self.cache_write), price.input),
            (self.cache_read, price.cache_read.unwrap_or(price.input)),
            (self.cache_write, price.cache_write.unwrap_or(price.input.saturating_mul(2))),
        ];
        let input = parts.into_iter().map(|(tokens, price)| tokens.saturating_mul(price)).fold(0, u64::saturating_add);
        let output = self.output.saturating_mul(price.output);
        let raised = |cost: u64, percent| cost.div_ceil(100).saturating_mul(percent);
        match price.long.filter(|it| self.input > it.above) {
            Some(long) => raised(input, long.input_percent).saturating_add(raised(output, long.output_percent)),
            None => input.saturating_add(output),
        }
    }

    /// The highest possible cost: the whole input is charged as plain input, as a cache read or as a cache write,
    /// whichever costs most.
    pub(super) fn cost_max(self, price: Price) -> u64 {
        let cached = [Tokens { cache_read: self.input, ..self }, Tokens { cache_write: self.input, ..self }];
        cached.into_iter().map(|it| it.cost(price)).fold(self.cost(price), u64::max)
    }
}

/// Returns the price with the model's name, or else the price that is not `exact` and has the longest prefix of it.
///
/// If `prices` is empty, every model is free. Otherwise a model without a price is refused.
pub(crate) fn price_of(prices: &BTreeMap<String, Price>, model: &str) -> Result<Price, ProxyDenial> {
    // The map is sorted, so the last matching prefix is the longest.
    let price = prices.iter().rfind(|(name, price)| {
        if price.exact.unwrap_or(!name.is_empty()) { model == *name } else { model.starts_with(*name) }
    });
    let price = price.map(|(_, it)| *it);
    price.or(prices.is_empty().then(Price::default)).ok_or_else(|| ProxyDenial::Unpriced(format!("the model {model}")))
}

/// Whether an HTTP status means that the provider refused the call before a model ran. A timeout does not prove that.
pub(crate) fn is_free_status(status: u16) -> bool {
    matches!(status, 400..=405 | 413 | 415 | 422 | 429 | 503 | 529)
}

/// Whether an answer with this status has all output that the model wrote before an error.
///
/// With a status other than success, such as a timeout, the model may have written output that never arrived. The
/// exception is status 500 for a streamed call, because the stream would have delivered that output before the error.
pub(crate) fn delivers_all_output(status: u16, wants_stream: bool) -> bool {
    matches!(status, 200..=299) || (status == 500 && wants_stream)
}

/// Whether a value contains a string that is not empty. The member `role` is skipped, because it only announces an
/// answer.
fn has_text(value: &Value) -> bool {
    match value {
        Value::String(text) => !text.is_empty(),
        Value::Array(all) => all.iter().any(has_text),
        Value::Object(members) => members.iter().any(|(name, it)| name != "role" && has_text(it)),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

fn has_text_at(event: &Value, pointers: &[&str]) -> bool {
    pointers.iter().filter_map(|it| event.pointer(it)).any(has_text)
}

/// The counts of [`Tokens`] as a provider has sent them. A missing count is `None`.
struct ReportedTokens {
    input: Option<u64>,
    cache_read: Option<u64>,
    cache_write: Option<u64>,
    output: Option<u64>,
}

fn reported_tokens(kind: ApiKind, usage: &Value) -> ReportedTokens {
    // If Anthropic has also summarised the context during a call, it lists the usage of each iteration. Add them up.
    let iterations = usage["iterations"].as_array().filter(|it| !it.is_empty());
    let iterations = iterations.map_or(std::slice::from_ref(usage), Vec::as_slice);
    let sum = |paths: &[&str]| {
        let counts =
            iterations.iter().flat_map(|iteration| paths.iter().filter_map(|it| iteration.pointer(it)?.as_u64()));
        counts.reduce(u64::saturating_add)
    };
    match kind {
        ApiKind::Anthropic => ReportedTokens {
            input: sum(&["/input_tokens", "/cache_read_input_tokens", "/cache_creation_input_tokens"]),
            cache_read: sum(&["/cache_read_input_tokens"]),
            cache_write: sum(&["/cache_creation_input_tokens"]),
            output: sum(&["/output_tokens"]),
        },
        // A gateway can send both spellings, and leave one of them at zero.
        ApiKind::OpenAi => ReportedTokens {
            input: sum(&["/input_tokens"]).max(sum(&["/prompt_tokens"])),
            cache_read: sum(&["/input_tokens_details/cached_tokens"])
                .max(sum(&["/prompt_tokens_details/cached_tokens"])),
            cache_write: sum(&[
                "/input_tokens_details/cache_write_tokens",
                "/prompt_tokens_details/cache_write_tokens",
            ]),
            output: sum(&["/output_tokens"]).max(sum(&["/completion_tokens"])),
        },
        // Gemini leaves out a count of zero.
        ApiKind::Gemini => ReportedTokens {
            input: sum(&["/promptTokenCount", "/toolUsePromptTokenCount"]),
            cache_read: sum(&["/cachedContentTokenCount"]),
            cache_write: None,
            output: sum(&["/candidatesTokenCount", "/thoughtsTokenCount"]).or(Some(0)),
        },
    }
}

/// Whether the answer has contained output so far, and whether a usage has counted that output.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OutputState {
    Nothing,
    FailedBeforeOutput,
    /// No usage has followed the last output.
    Unmeasured,
    /// A usage with output tokens has arrived with or after the last output.
    Measured,
}

/// Reads one answer part by part, and finds its token counts.
pub(crate) struct TokenReader {
    kind: ApiKind,
    is_stream: bool,
    /// See [`delivers_all_output`].
    delivers_all_output: bool,
    /// The unfinished line of a stream, or the whole body.
    pending: Vec<u8>,
    /// The latest value of each member of the usage. A later 0 does not overwrite an earlier count.
    usage: Value,
    /// The output tokens in `usage`. An error before any output clears it: a stream begins with a mere estimate.
    output: Option<u64>,
    output_state: OutputState,
    is_finished: bool,
}

impl TokenReader {
    pub(crate) fn new(kind: ApiKind, is_stream: bool, delivers_all_output: bool) -> TokenReader {
        TokenReader {
            kind,
            is_stream,
            delivers_all_output,
            pending: Vec::new(),
            usage: Value::Null,
            output: None,
            output_state: OutputState::Nothing,
            is_finished: false,
        }
    }

    /// Reads the next bytes of the answer. Returns the call's tokens, or `None` while they are unknown.
    ///
    /// The tokens are known only once the model has finished or has failed before any output, because a truncated
    /// answer can cost more than it has reported. If more output follows, the result is `None` again.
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
        self.tokens()
    }

    fn read_pending(&mut self) {
        let bytes = std::mem::take(&mut self.pending);
        let data = bytes.strip_prefix(b"data:").map(<[u8]>::trim_ascii);
        match (serde_json::from_slice(data.unwrap_or(&bytes)), data) {
            (Ok(Value::Array(events)), _) => events.iter().for_each(|it| self.read(it)),
            (Ok(event), _) => self.read(&event),
            (Err(_), Some(b"[DONE]")) => self.is_finished = true,
            (Err(_), None | Some(b"")) => {}
            // An unreadable event may contain output, so the usage so far may be too low.
            (Err(_), Some(_)) => self.output_state = OutputState::Unmeasured,
        }
    }

    /// Updates the state from one event. The output, the end of the answer and the usage can arrive in separate events.
    fn read(&mut self, event: &Value) {
        let name = event["type"].as_str().unwrap_or_default();
        // The `delta` of a `message_delta` event is not output: it holds only the reason why the message ends.
        if name != "message_delta" && has_text_at(event, &OUTPUTS) {
            self.output_state = OutputState::Unmeasured;
            self.is_finished = false;
        }
        let is_error = matches!(name, "error" | "response.failed") || has_text_at(event, &ERRORS);
        if is_error && self.delivers_all_output && self.output_state == OutputState::Nothing {
            self.output_state = OutputState::FailedBeforeOutput;
            self.output = None;
        }
        let usage = USAGES.iter().filter_map(|it| event.pointer(it)).find(|it| it.is_object());
        if let Some(usage) = usage {
            self.add_usage(usage);
        }
        // The last condition matches the final event of an OpenAI chat stream, which has a usage and no choices.
        self.is_finished |= !self.is_stream
            || is_error
            || has_text_at(event, &STOP_REASONS)
            || matches!(name, "message_stop" | "response.completed" | "response.incomplete")
            || (usage.is_some() && event["choices"].as_array().is_some_and(Vec::is_empty));
    }

    fn add_usage(&mut self, usage: &Value) {
        for (name, value) in usage.as_object().into_iter().flatten() {
            if self.usage[name].is_null() || !(value.is_null() || *value == 0) {
                self.usage[name] = value.clone();
            }
        }
        self.output = reported_tokens(self.kind, &self.usage).output;
        let output_in_event = reported_tokens(self.kind, usage).output;
        if self.output_state == OutputState::Unmeasured && output_in_event.is_some_and(|it| it > 0) {
            self.output_state = OutputState::Measured;
        }
    }

    fn tokens(&self) -> Option<Tokens> {
        let reported = reported_tokens(self.kind, &self.usage);
        let [input, cache_read, cache_write] =
            [reported.input, reported.cache_read, reported.cache_write].map(Option::unwrap_or_default);
        let output = match self.output_state {
            OutputState::FailedBeforeOutput => self.output.unwrap_or(0),
            // An input of 0 is not believed, because a gateway that does not know the usage may report zeros.
            OutputState::Nothing | OutputState::Measured if self.is_finished && input > 0 => self.output?,
            OutputState::Nothing | OutputState::Measured | OutputState::Unmeasured => return None,
        };
        Some(Tokens { input, cache_read, cache_write, output })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::config::Surcharge;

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
                assert_eq!(TokenReader::new(kind, true, true).push(&stream[..at], true), None);
                let mut reader = TokenReader::new(kind, true, true);
                reader.push(&stream[..at], false);
                assert_eq!(reader.push(&stream[at..], true), Some(TOKENS), "{last}");
            }
        }
    }

    /// Input and output after a stream of these events. `None` if the reservation stands.
    fn counted(kind: ApiKind, events: &[&Value]) -> Option<[u64; 2]> {
        let data = |it: &Value| it.as_str().map_or(it.to_string(), str::to_owned);
        let stream: String = events.iter().map(|it| format!("data: {}\n\n", data(it))).collect();
        TokenReader::new(kind, true, true).push(stream.as_bytes(), false).map(|it| [it.input, it.output])
    }

    #[test]
    fn a_refusal_costs_only_its_reported_input_unless_the_model_has_written() {
        let error = json!({"code": "rate_limit_exceeded", "message": "later"});
        let usage = json!({"input_tokens": 6, "output_tokens": 1});
        for (kind, begin, output, refusal, input) in [
            (
                ApiKind::Anthropic,
                json!({"type": "message_start", "message": {"role": "assistant", "content": [], "usage": usage}}),
                json!({"type": "content_block_start", "content_block": {"type": "thinking"}}),
                json!({"type": "error", "error": {"type": "overloaded_error"}}),
                6,
            ),
            (
                ApiKind::OpenAi,
                json!({"type": "response.created", "response": {"output": [], "error": null, "usage": null}}),
                json!({"type": "response.output_item.added", "item": {"type": "reasoning"}}),
                json!({"type": "response.failed", "response": {"error": error, "usage": null}}),
                0,
            ),
            (
                ApiKind::OpenAi,
                json!({"choices": [{"delta": {"role": "assistant", "content": ""}}]}),
                json!({"choices": [{"delta": {"content": "a"}}]}),
                json!({"error": error, "choices": [{"delta": {"content": ""}, "finish_reason": "error"}]}),
                0,
            ),
            (
                ApiKind::Gemini,
                json!({"usageMetadata": {"promptTokenCount": 6}}),
                json!({"candidates": [{"content": {"parts": [{"text": "a"}]}}]}),
                json!({"error": error}),
                6,
            ),
        ] {
            assert_eq!(counted(kind, &[&refusal]), Some([0, 0]), "{refusal}");
            assert_eq!(counted(kind, &[&begin, &refusal]), Some([input, 0]), "{refusal}");
            assert_eq!(counted(kind, &[&begin]), None, "{begin}");
            assert_eq!(counted(kind, &[&begin, &output, &refusal]), None, "{output}");
            assert_eq!(counted(kind, &[&begin, &refusal, &output]), None, "{output}");
            assert_eq!(counted(kind, &[&begin, &json!("{cut"), &refusal]), None, "{refusal}");
        }
        let usage = json!({"input_tokens": 6, "output_tokens": 9});
        let billed = json!({"type": "response.failed", "response": {"error": error, "usage": usage}});
        assert_eq!(counted(ApiKind::OpenAi, &[&billed]), Some([6, 9]));
    }

    #[test]
    fn an_error_after_a_timeout_is_no_refusal() {
        for (status, wants_stream, is_refusal) in
            [(200, false, true), (500, true, true), (500, false, false), (504, true, false)]
        {
            let mut reader = TokenReader::new(ApiKind::OpenAi, false, delivers_all_output(status, wants_stream));
            assert_eq!(reader.push(br#"{"error": {"message": "no"}}"#, true).is_some(), is_refusal, "{status}");
        }
    }

    #[test]
    fn usage_counts_in_any_chunk_that_no_output_follows() {
        let usage = json!({"prompt_tokens": 10, "completion_tokens": 7});
        let text = json!({"choices": [{"delta": {"content": "a"}}]});
        let stop = json!({"choices": [{"delta": {}, "finish_reason": "stop"}]});
        let measured = json!({"choices": [{"delta": {}, "finish_reason": null}], "usage": usage});
        let nested = json!({"choices": [{"finish_reason": "stop", "usage": usage}]});
        let zeros = json!({"choices": [], "usage": {"prompt_tokens": 0, "completion_tokens": 0}});
        let done = json!("[DONE]");
        for events in [
            &[&text, &stop, &measured][..],
            &[&text, &measured, &stop],
            &[&text, &measured, &done],
            &[&text, &stop, &done, &measured],
            &[&text, &nested],
            &[&text, &measured, &zeros],
        ] {
            assert_eq!(counted(ApiKind::OpenAi, events), Some([10, 7]), "{events:?}");
        }
        for events in [[&measured, &text, &stop], [&text, &stop, &zeros], [&text, &stop, &done]] {
            assert_eq!(counted(ApiKind::OpenAi, &events), None, "{events:?}");
        }

        let start = json!({"type": "message_start", "message": {"usage": {"input_tokens": 10, "output_tokens": 1}}});
        let text = json!({"type": "content_block_delta", "delta": {"text": "a"}});
        let stop = json!({"type": "message_delta", "delta": {"stop_reason": "end_turn"}});
        let late = json!({"type": "message_stop", "usage": {"input_tokens": 0, "output_tokens": 7}});
        assert_eq!(counted(ApiKind::Anthropic, &[&start, &text, &stop, &late]), Some([10, 7]));
        assert_eq!(counted(ApiKind::Anthropic, &[&start, &text, &stop]), None);
    }

    #[test]
    fn a_price_fits_no_longer_name_and_a_long_input_costs_more() {
        let long = Some(Surcharge { above: 100, input_percent: 200, output_percent: 150 });
        let price = Price { input: 2, output: 10, long, ..Price::default() };
        let prices = BTreeMap::from([("a".to_owned(), price)]);
        assert_eq!(price_of(&prices, "a"), Ok(price));
        assert!(price_of(&prices, "a-pro").is_err());
        let costs = [100, 150].map(|input| Tokens { input, output: 10, ..Tokens::default() }.cost(price));
        assert_eq!(costs, [200 + 100, 600 + 150]);
    }

    #[test]
    fn the_longest_name_gives_the_price_and_an_unknown_model_has_none() {
        let price = Price { input: 3, output: 15, cache_read: Some(1), exact: Some(false), ..Price::default() };
        let prices = BTreeMap::from([("a".to_owned(), Price::default()), ("a-large".to_owned(), price)]);
        assert_eq!(price_of(&prices, "a-large-2"), Ok(price));
        assert!(price_of(&prices, "priority/a").is_err());
        assert_eq!(TOKENS.cost(price), 6 * 3 + 4 + 7 * 15);
        assert_eq!(Tokens::at_most(4, 7).cost_max(price), 4_100 * 6 + 7 * 15);
    }
}
