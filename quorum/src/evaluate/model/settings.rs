//! Settings of the evaluator `model`.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use redlatch_link::setup::SetupFailure;
use redlatch_link::transport::{ExternalConnector, HttpService};
use redlatch_types::limits::EVALUATION_MS_MAX;
use serde::{Deserialize, Serialize};

use super::{ModelEvaluator, Provider};
use crate::evaluate::git::Quarantine;

/// The format of questions and answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Api {
    /// Chat completions, which many providers and local servers speak.
    OpenAi,
    /// Messages.
    Anthropic,
}

/// The section `[evaluate.model]`.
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
    /// Most tokens of an answer.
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
            output_tokens_max: 4_096,
            deadline_ms: 180_000,
            authority: PathBuf::new(),
            proxy: String::new(),
        }
    }
}

impl ModelConfig {
    /// Creates the evaluator.
    ///
    /// # Errors
    /// [`SetupFailure::Setting`].
    pub(in crate::evaluate) fn evaluator(
        &self,
        quarantine: &Arc<Quarantine>,
    ) -> Result<ModelEvaluator, SetupFailure> {
        if self.model.is_empty() {
            return Err(SetupFailure::setting(
                "evaluate.model.model",
                "not set: name the model",
            ));
        }
        if !(1..=EVALUATION_MS_MAX).contains(&self.deadline_ms) {
            let what = format!("must be 1 to {EVALUATION_MS_MAX}: no ballot waits longer");
            return Err(SetupFailure::setting("evaluate.model.deadline_ms", what));
        }
        let provider = Provider {
            service: self.service()?,
            api: self.api,
            model: self.model.clone(),
            key_file: self.key_file.clone(),
            output_tokens_max: self.output_tokens_max,
        };
        provider
            .headers()
            .map_err(|fault| SetupFailure::setting("evaluate.model.key_file", fault))?;
        Ok(ModelEvaluator {
            quarantine: Arc::clone(quarantine),
            provider,
            instructions: self.instructions.clone(),
            input_bytes_max: self.input_bytes_max,
            deadline: Duration::from_millis(self.deadline_ms),
        })
    }

    fn service(&self) -> Result<HttpService, SetupFailure> {
        let bad_url = |fault| SetupFailure::setting("evaluate.model.url", fault);
        if self.url.starts_with("http:") {
            return HttpService::local(&self.url).map_err(bad_url);
        }
        let url = HttpService::parse_url(&self.url).map_err(bad_url)?;
        let connector = match self.authority.as_os_str().is_empty() {
            true => ExternalConnector::with_system_roots(None),
            false => ExternalConnector::new(&self.authority, None, "http/1.1"),
        };
        let connector = connector.map_err(|fault| {
            SetupFailure::setting("evaluate.model.authority", fault.to_string())
        })?;
        let service = HttpService::new(url, connector);
        match self.proxy.as_str() {
            "" => Ok(service),
            proxy => service
                .through_proxy(proxy)
                .map_err(|fault| SetupFailure::setting("evaluate.model.proxy", fault)),
        }
    }
}
