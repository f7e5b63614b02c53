//! The section of a verifier's or reviewer's configuration that says which language model to ask, and how to reach it.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use redlatch_base::transport::{ExternalConnector, HttpService};

/// A setting that cannot be used.
#[derive(Debug)]
pub struct BadSetting {
    /// The configuration key, without the name of its section.
    pub key: &'static str,
    /// The problem.
    pub what: String,
}

impl BadSetting {
    pub(super) fn new(key: &'static str, what: impl Into<String>) -> BadSetting {
        BadSetting { key, what: what.into() }
    }
}

/// The format of questions and answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Api {
    /// OpenAI's Chat Completions API, which many other providers and local servers also offer.
    OpenAi,
    /// Anthropic's Messages API.
    Anthropic,
}

/// A verifier's section `[evaluate.model]`, or a reviewer's `[reviewer.model]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct ModelConfig {
    /// The provider's format.
    pub api: Api,
    /// The URL to which questions are posted. Only a server on this machine may do without TLS.
    pub url: String,
    /// The model's name at the provider.
    pub model: String,
    /// File with the provider's key. Only the owner may be able to read it. Empty: no key is sent.
    pub key_file: PathBuf,
    /// What the model must look for, in addition to its general task.
    pub instructions: String,
    /// Most bytes of diff and messages. They must fit into the model's context.
    pub input_bytes_max: u64,
    /// Most tokens of an answer, with the model's hidden reasoning.
    pub output_tokens_max: u64,
    /// Time for the answer, with all retries, in milliseconds.
    pub deadline_ms: u64,
    /// PEM file with the authority that issued the provider's certificate. Empty: the authorities of the system.
    pub authority: PathBuf,
    /// The proxy through which the provider is reached, `http://host:port`. Empty: none.
    pub proxy: String,
}

impl Default for ModelConfig {
    fn default() -> ModelConfig {
        ModelConfig {
            api: Api::OpenAi,
            url: String::new(),
            model: String::new(),
            key_file: PathBuf::new(),
            instructions: String::new(),
            input_bytes_max: 200_000,
            output_tokens_max: 32_000,
            deadline_ms: 180_000,
            authority: PathBuf::new(),
            proxy: String::new(),
        }
    }
}

impl ModelConfig {
    /// The host that gets the questions. `None` if the URL is invalid.
    pub fn host(&self) -> Option<String> {
        match self.url.parse::<http::Uri>().ok()?.host()? {
            // A mission lists the hosts that it may use, and a name in that list cannot contain brackets.
            "[::1]" => Some("localhost".to_owned()),
            host => Some(host.to_ascii_lowercase()),
        }
    }

    /// Creates the HTTP client for the URL, with the configured authority and proxy.
    pub fn service(&self) -> Result<HttpService, BadSetting> {
        let bad_url = |fault| BadSetting::new("url", fault);
        if self.url.starts_with("http:") {
            return HttpService::local(&self.url).map_err(bad_url);
        }
        let url = HttpService::parse_url(&self.url).map_err(bad_url)?;
        let connector = if self.authority.as_os_str().is_empty() {
            ExternalConnector::with_system_roots(None)
        } else {
            ExternalConnector::new(&self.authority, None, "http/1.1")
        };
        let connector = connector.map_err(|fault| BadSetting::new("authority", fault.to_string()))?;
        let service = HttpService::new(url, connector);
        match self.proxy.as_str() {
            "" => Ok(service),
            proxy => service.through_proxy(proxy).map_err(|fault| BadSetting::new("proxy", fault)),
        }
    }
}
