//! Checks a program's call to a model before `upstream` forwards it. Pure.
//!
//! It finds out three things: whether the path is a known API route, whether the call would make the provider fetch
//! from other hosts (which could leak code), and the most tokens that the call can use.
//!
//! The JSON is parsed here and serialized again for the provider, so the proxy and the provider see the same members.
//! The lists below spell the names of members as `members` normalizes them: in lower case, without underscores.

use std::collections::BTreeMap;

use serde_json::Value;

use super::denial::ProxyDenial;
use super::tokens::Tokens;
use crate::config::{ApiConfig, ApiKind};

/// A tool whose `type` has one of these prefixes runs in the sandbox. Every other tool runs at the provider.
const LOCAL_TOOL_PREFIXES: [&str; 9] =
    ["custom", "function", "namespace", "local_shell", "apply_patch", "bash_", "text_editor_", "computer", "memory_"];
/// Members that let a provider or gateway contact other hosts, or that can enable tools stored at the provider.
const REMOTE_FETCH_MEMBERS: [&str; 9] = [
    "mcpservers",
    "websearchoptions",
    "container",
    "prompt",
    "cachedcontent",
    "plugins",
    "apibase",
    "baseurl",
    "extrabody",
];
/// Members with a URL that the provider would read.
const URL_MEMBERS: [&str; 4] = ["url", "imageurl", "fileurl", "fileuri"];
/// Members for media, and for input that is stored at the provider. The size of the request does not limit the
/// tokens of such input.
const UNBOUNDED_INPUT_MEMBERS: [&str; 9] = [
    "source",
    "imageurl",
    "inlinedata",
    "filedata",
    "fileid",
    "inputaudio",
    "previousresponseid",
    "conversation",
    "thread",
];
/// Members that hold the program's own data. They are not searched, because names inside them mean nothing to the
/// provider.
const DATA_MEMBERS: [&str; 12] = [
    "inputschema",
    "inputexamples",
    "outputschema",
    "parameters",
    "parametersjsonschema",
    "responsejsonschema",
    "responseschema",
    "schema",
    "args",
    "arguments",
    "response",
    "metadata",
];
/// Members that limit the number of tokens in the answer.
const OUTPUT_LIMIT_MEMBERS: [&str; 3] = ["maxtokens", "maxcompletiontokens", "maxoutputtokens"];
/// Most values in a request. In memory, a value can be a hundred times as large as its text.
const VALUES_MAX: usize = 200_000;

/// A call that may be forwarded.
#[derive(Debug)]
pub(super) struct ModelCall {
    /// The path and query to append to the provider's URL.
    pub(super) path: String,
    pub(super) body: Vec<u8>,
    /// The model's name. A service tier other than the standard one is added as a prefix, as in `priority/NAME`.
    pub(super) model: String,
    /// The most tokens that the call can use. `None` for a route that only counts tokens, which is free.
    pub(super) maximum: Option<Tokens>,
    pub(super) wants_stream: bool,
}

/// What a search of the whole request has found.
#[derive(Default)]
struct RequestScan {
    /// Describes a part of the request that would make the provider fetch something.
    remote_fetch: Option<String>,
    /// Whether the request has media or stored input.
    has_unbounded_input: bool,
}

/// Returns the members of an object that are not null, by their names in lower case and without underscores.
///
/// Providers accept several spellings of a name, so an object that has one name in two spellings is refused.
fn members(object: &Value) -> Result<BTreeMap<String, &Value>, ProxyDenial> {
    let mut members = BTreeMap::new();
    for (name, value) in object.as_object().into_iter().flatten() {
        if members.insert(name.replace('_', "").to_lowercase(), value).is_some() {
            return Err(ProxyDenial::Invalid(format!("it has {name} in two spellings")));
        }
    }
    members.retain(|_, it| !it.is_null());
    Ok(members)
}

/// Returns an upper bound for the number of values inside a JSON text, without parsing the text.
fn count_values(json: &[u8]) -> usize {
    let mut bytes = json.iter();
    let mut in_string = false;
    let mut count = 0;
    while let Some(byte) = bytes.next() {
        match byte {
            // Skips the escaped byte, which may be a quote.
            b'\\' => _ = bytes.next(),
            b'"' => in_string = !in_string,
            b',' | b'[' | b'{' if !in_string => count += 1,
            _ => {}
        }
    }
    count
}

/// Returns the items of an array. Any other value counts as a list with one item, because a provider may read it so.
fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

/// Returns a name for the tool if it runs, or may run, at the provider. `None` if it runs in the sandbox.
fn remote_tool(kind: ApiKind, tool: &Value) -> Result<Option<String>, ProxyDenial> {
    let members = members(tool)?;
    Ok(match members.get("type").map(|it| it.as_str().unwrap_or_default()) {
        _ if !tool.is_object() => Some("without a name".to_owned()),
        _ if kind == ApiKind::Gemini => members.into_keys().find(|it| it != "functiondeclarations"),
        Some("tool_search") if tool["execution"] == "client" => None,
        Some(name) => LOCAL_TOOL_PREFIXES.iter().all(|it| !name.starts_with(it)).then(|| name.to_owned()),
        None => (!members.contains_key("inputschema")).then(|| "without a type".to_owned()),
    })
}

impl RequestScan {
    /// Searches `value` recursively for unbounded input, and for URLs and tools that would make the provider fetch.
    fn search(&mut self, kind: ApiKind, value: &Value) -> Result<(), ProxyDenial> {
        if let Value::Array(all) = value {
            return all.iter().try_for_each(|it| self.search(kind, it));
        }
        let members = members(value)?;
        // An object with only an `id`, and perhaps a `type`, refers to an item that is stored at the provider.
        self.has_unbounded_input |=
            members.contains_key("id") && members.keys().all(|name| name == "id" || name == "type");
        for (name, member) in members {
            let is_data = DATA_MEMBERS.contains(&&*name)
                || (kind == ApiKind::Anthropic && name == "input" && value["type"] == "tool_use");
            self.has_unbounded_input |= UNBOUNDED_INPUT_MEMBERS.contains(&&*name);
            if URL_MEMBERS.contains(&&*name) && member.as_str().is_some_and(|it| !it.starts_with("data:")) {
                self.remote_fetch = Some("download of a URL".to_owned());
            }
            // Anthropic also accepts a single tool as the member `definition` inside a message.
            let has_tools = name == "tools" || (kind == ApiKind::Anthropic && name == "definition");
            if has_tools {
                for tool in list(member) {
                    if let Some(remote) = remote_tool(kind, tool)? {
                        self.remote_fetch = Some(format!("tool {remote}"));
                    }
                }
            }
            if !is_data {
                self.search(kind, member)?;
            }
        }
        Ok(())
    }
}

struct ApiRoute<'a> {
    /// The path to append to the provider's URL.
    path: &'a str,
    /// The model, if the path contains one.
    model: Option<&'a str>,
    is_paid: bool,
}

/// Recognizes an API route. `None` if the proxy does not serve this path.
fn route(kind: ApiKind, path: &str) -> Option<ApiRoute<'_>> {
    match (kind, path) {
        (ApiKind::Anthropic, "/v1/messages") => Some(ApiRoute { path, model: None, is_paid: true }),
        (ApiKind::Anthropic, "/v1/messages/count_tokens") => Some(ApiRoute { path, model: None, is_paid: false }),
        (ApiKind::OpenAi, "/v1/responses" | "/v1/responses/compact" | "/v1/chat/completions") => {
            Some(ApiRoute { path: path.strip_prefix("/v1")?, model: None, is_paid: true })
        }
        (ApiKind::Gemini, _) => {
            let rest = path.strip_prefix("/v1beta/models/").or(path.strip_prefix("/v1/models/"))?;
            let (model, method) = rest.split_once(':')?;
            let is_name = model.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
            let is_paid = matches!(method, "generateContent" | "streamGenerateContent");
            (is_name && (is_paid || method == "countTokens")).then_some(ApiRoute { path, model: Some(model), is_paid })
        }
        (ApiKind::Anthropic | ApiKind::OpenAi, _) => None,
    }
}

/// Returns the most tokens that the answer can have. Refuses a request whose cost this number would not bound.
///
/// A provider ignores a limit that is spelled for another route. So such a limit can only raise the result. If the
/// route's own limit is missing, the result is at least `api.output_tokens_max`.
fn output_tokens(api: &ApiConfig, path: &str, json: &Value) -> Result<u64, ProxyDenial> {
    let top = members(json)?;
    let nested = members(top.get("generationconfig").unwrap_or(&&Value::Null))?;
    let mut answer_counts = top.get("n").into_iter().chain(nested.get("candidatecount"));
    if answer_counts.any(|it| **it != 1) || top.get("background").is_some_and(|it| **it != false) {
        return Err(ProxyDenial::Invalid("it asks for several answers, or for one in the background".to_owned()));
    }
    if top.contains_key("fallbacks") {
        return Err(ProxyDenial::Invalid("its fallbacks can run other models, at other prices".to_owned()));
    }
    let route_limit = match (api.kind, path) {
        (ApiKind::Anthropic, _) => &json["max_tokens"],
        (ApiKind::Gemini, _) => &json["generationConfig"]["maxOutputTokens"],
        (ApiKind::OpenAi, "/responses") => &json["max_output_tokens"],
        (ApiKind::OpenAi, "/chat/completions") => json.get("max_completion_tokens").unwrap_or(&json["max_tokens"]),
        (ApiKind::OpenAi, _) => &Value::Null,
    };
    let limits = OUTPUT_LIMIT_MEMBERS.iter().filter_map(|it| top.get(*it).copied()).chain([route_limit]);
    Ok(limits.map(|limit| limit.as_u64().filter(|it| *it > 0).unwrap_or(api.output_tokens_max)).fold(0, u64::max))
}

impl ModelCall {
    /// Checks a POST request, and returns the call to forward. `target` is the request's path with its query.
    pub(super) fn read(
        api: &ApiConfig,
        target: &str,
        body: &[u8],
        has_fetch_tools: bool,
    ) -> Result<ModelCall, ProxyDenial> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let ApiRoute { path, model, is_paid } =
            route(api.kind, path).ok_or_else(|| ProxyDenial::Route(path.to_owned()))?;
        if count_values(body) > VALUES_MAX {
            return Err(ProxyDenial::Invalid(format!("it has more than {VALUES_MAX} values")));
        }
        let json = serde_json::from_slice(body)
            .map_err(|error| ProxyDenial::Invalid(format!("its body is not JSON: {error}")))?;
        let mut json = Value::Object(json);
        let top = members(&json)?;
        let model = model.or(json["model"].as_str()).ok_or(ProxyDenial::Invalid("it names no model".to_owned()))?;

        let mut found = RequestScan::default();
        found.search(api.kind, &json)?;
        let fetch_option =
            REMOTE_FETCH_MEMBERS.iter().find(|name| top.get(**name).is_some_and(|value| !list(value).is_empty()));
        let is_search_model = model.contains("search") || model.ends_with(":online");
        let remote_fetch = found.remote_fetch.or(fetch_option.map(|it| format!("option {it}")));
        let remote_fetch = remote_fetch.or(is_search_model.then(|| format!("search in {model}")));
        if !has_fetch_tools && let Some(what) = &remote_fetch {
            return Err(ProxyDenial::Fetch(what.clone()));
        }

        let mut tiers =
            ["servicetier", "speed"].iter().filter_map(|name| Some(top.get(*name)?.as_str().unwrap_or("?")));
        let tier = tiers.find(|tier| !matches!(*tier, "auto" | "default" | "standard" | "standard_only" | "flex"));
        let model = tier.map_or(model.to_owned(), |it| format!("{it}/{model}"));
        let mut maximum = Tokens::at_most(body.len(), output_tokens(api, path, &json)?);
        if found.has_unbounded_input || remote_fetch.is_some() {
            // The size of the request does not limit such input, so assume the largest input.
            maximum.input = api.input_tokens_max;
        }
        if path == "/chat/completions" && json["stream"] == true {
            // A stream of this route reports its usage only on request.
            json["stream_options"] = serde_json::json!({"include_usage": true});
        }
        let wants_stream = json["stream"] == true || path.ends_with(":streamGenerateContent");
        // Drop all other query parameters: they could set members of the request, or supply another API key.
        let query = query.split('&').find(|parameter| matches!(*parameter, "alt=sse" | "beta=true"));
        let path = query.map_or(path.to_owned(), |it| format!("{path}?{it}"));
        Ok(ModelCall {
            path,
            body: json.to_string().into_bytes(),
            model,
            maximum: is_paid.then_some(maximum),
            wants_stream,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANTHROPIC: (ApiKind, &str) = (ApiKind::Anthropic, "/v1/messages");
    const OPENAI: (ApiKind, &str) = (ApiKind::OpenAi, "/v1/responses");
    const GEMINI: (ApiKind, &str) = (ApiKind::Gemini, "/v1beta/models/m:streamGenerateContent?key=k&alt=sse");

    fn read((kind, path): (ApiKind, &str), members: &str, has_fetch_tools: bool) -> Result<ModelCall, ProxyDenial> {
        let body = format!(r#"{{"model": "m", {members}}}"#);
        ModelCall::read(&ApiConfig { kind, ..ApiConfig::default() }, path, body.as_bytes(), has_fetch_tools)
    }

    #[test]
    fn forwards_only_the_routes_of_models() {
        let path = |route| read(route, r#""stream": true"#, true).map(|it| it.path);
        assert_eq!(path(OPENAI).unwrap(), "/responses");
        assert_eq!(path(GEMINI).unwrap(), "/v1beta/models/m:streamGenerateContent?alt=sse");
        for other in ["/v1/files", "/v1/messages/batches", "/v1/messages/../files", "/v1/models/../x:generateContent"] {
            for (kind, _) in [ANTHROPIC, OPENAI, GEMINI] {
                assert_eq!(path((kind, other)), Err(ProxyDenial::Route(other.to_owned())));
            }
        }
    }

    #[test]
    fn the_provider_fetches_only_if_persons_have_confirmed_it() {
        for (route, members) in [
            (ANTHROPIC, r#""tools": [{"type": "web_fetch_20250910"}, {"type": "custom"}]"#),
            (ANTHROPIC, r#""tools": [{"type": "of_next_year"}]"#),
            (ANTHROPIC, r#""messages": [{"content": [{"tool": {"definition": {"type": "web_fetch_20250910"}}}]}]"#),
            (ANTHROPIC, r#""mcp_servers": [{}]"#),
            (ANTHROPIC, r#""messages": [{"content": [{"source": {"type": "url", "url": "https://a.example"}}]}]"#),
            (OPENAI, r#""tools": [{"type": "namespace", "tools": [{"type": "web_search"}]}]"#),
            (OPENAI, r#""input": [{"content": [{"image_url": "https://a.example"}]}]"#),
            (OPENAI, r#""model": "m-search""#),
            (GEMINI, r#""tools": {"functionDeclarations": [], "url_context": {}}"#),
            (GEMINI, r#""contents": [{"parts": [{"file_data": {"file_uri": "https://a.example"}}]}]"#),
        ] {
            assert!(matches!(read(route, members, false), Err(ProxyDenial::Fetch(_))), "{members}");
            assert_eq!(
                read(route, members, true).unwrap().maximum.unwrap().input,
                ApiConfig::default().input_tokens_max
            );
        }
        let own = r#""tools": [{"name": "get", "input_schema": {"url": "a"}}],
                     "messages": [{"content": [{"type": "tool_use", "input": {"url": "https://a.example"}}]}]"#;
        assert!(read(ANTHROPIC, own, false).unwrap().maximum.unwrap().input < 10_000);
    }

    #[test]
    fn limits_the_values_of_a_request_and_not_its_text() {
        let values = "0,".repeat(VALUES_MAX);
        assert!(read(ANTHROPIC, &format!(r#""a": "\"{values}""#), false).is_ok());
        assert!(read(ANTHROPIC, &format!(r#""a": [{values}0]"#), false).is_err());
    }

    #[test]
    fn no_spelling_makes_the_maximum_smaller_than_the_answer() {
        let output = |route, members| read(route, members, false).ok().map(|it| it.maximum.unwrap().output);
        let default = Some(ApiConfig::default().output_tokens_max);
        assert_eq!(output(ANTHROPIC, r#""max_tokens": 1, "max_tokens": 9"#), Some(9));
        assert_eq!(output(GEMINI, r#""generationConfig": {"maxOutputTokens": 9}"#), Some(9));
        assert_eq!(output(GEMINI, r#""generationConfig": {"maxOutputTokens": 0}"#), default);
        assert_eq!(output(OPENAI, r#""max_tokens": 1"#), default);
        assert_eq!(output(GEMINI, r#""generationConfig": {"maxOutputTokens": 1, "max_output_tokens": 9}"#), None);
        assert_eq!(output(OPENAI, r#""n": 2"#), None);
        assert_eq!(output(ANTHROPIC, r#""fallbacks": "default""#), None);
        let stored = read(ANTHROPIC, r#""thread": {"type": "continue"}"#, false).unwrap();
        assert_eq!(stored.maximum.unwrap().input, ApiConfig::default().input_tokens_max);
        assert_eq!(read(OPENAI, r#""service_tier": "priority""#, false).unwrap().model, "priority/m");
    }
}
