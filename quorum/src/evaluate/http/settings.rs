//! Settings of the evaluator `http`.

use std::path::{Path, PathBuf};

use redlatch_base::setup::SetupFailure;
use redlatch_base::transport::{ExternalConnector, HttpService};
use redlatch_types::OrganismId;
use serde::{Deserialize, Serialize};

use super::HttpEvaluator;
use super::answer::Authentication;
use super::exchange::JudgeClient;
use crate::evaluate::keys;

/// The section `[evaluate.http]`. It needs either `certificate` and `key`, or `judge_key`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct HttpConfig {
    /// The judge's URL, `https://host[:port]/path`.
    pub url: String,
    /// PEM file with the authority that issued the judge's certificate. Empty: the authorities of the system, which is
    /// possible only with `judge_key`.
    pub authority: PathBuf,
    /// PEM file with the certificate that this verifier shows to the judge.
    pub certificate: PathBuf,
    /// PEM file with its private key. Only the owner may be able to read it.
    pub key: PathBuf,
    /// Public key that signs the judge's answers, in hex.
    pub judge_key: String,
    /// The proxy through which the judge is reached, `http://host:port`. Empty: no proxy, even if the environment names
    /// one.
    pub proxy: String,
}

/// A certificate and its private key.
type ClientCertificate<'a> = (&'a Path, &'a Path);

impl HttpConfig {
    /// Creates the evaluator.
    pub(in crate::evaluate) fn evaluator(&self, organism: OrganismId) -> Result<HttpEvaluator, SetupFailure> {
        let key = "evaluate.http.url";
        let url = HttpService::parse_url(&self.url).map_err(|fault| SetupFailure::setting(key, fault))?;
        let (client_certificate, authentication) = self.authentication()?;
        let mut service = HttpService::new(url, self.connector(client_certificate)?);
        if !self.proxy.is_empty() {
            service = service
                .through_proxy(&self.proxy)
                .map_err(|fault| SetupFailure::setting("evaluate.http.proxy", fault))?;
        }
        Ok(HttpEvaluator { judge: JudgeClient(service), authentication, organism })
    }

    /// Builds the TLS settings for connections to the judge.
    fn connector(&self, client_certificate: Option<ClientCertificate<'_>>) -> Result<ExternalConnector, SetupFailure> {
        let uses_system_authorities = self.authority.as_os_str().is_empty();
        let connector = match (uses_system_authorities, client_certificate) {
            (false, _) => ExternalConnector::new(&self.authority, client_certificate, "http/1.1"),
            (true, None) => ExternalConnector::with_system_roots(None),
            // With mutual TLS the answers are not signed, so only the judge's certificate authenticates them. If the
            // system's authorities were trusted, each of them could issue such a certificate, and approve a landing.
            (true, Some(_)) => {
                let what = "not set: without `judge_key`, name the authority of the judge";
                return Err(SetupFailure::setting("evaluate.http.authority", what));
            }
        };
        connector.map_err(|fault| SetupFailure::setting("evaluate.http", fault.to_string()))
    }

    /// Returns this verifier's client certificate, if it has one, and the method that authenticates answers. Exactly
    /// one method must be configured, because an attacker would use the weaker of two.
    fn authentication(&self) -> Result<(Option<ClientCertificate<'_>>, Authentication), SetupFailure> {
        let is_set = |path: &PathBuf| !path.as_os_str().is_empty();
        let key = "evaluate.http.judge_key";
        match (is_set(&self.certificate), is_set(&self.key), !self.judge_key.is_empty()) {
            (true, true, false) => Ok((Some((&self.certificate, &self.key)), Authentication::Connection)),
            (false, false, true) => {
                let texts = std::slice::from_ref(&self.judge_key);
                let judge = keys::parse(key, texts)?.into_iter().next();
                let judge = judge.ok_or_else(|| SetupFailure::setting(key, "not set"))?;
                Ok((None, Authentication::Signature(judge)))
            }
            (false, false, false) => {
                let what = "not set: set it, or set `certificate` and `key`, so that answers can be authenticated";
                Err(SetupFailure::setting(key, what))
            }
            (_, _, true) => {
                let what = "set together with `certificate` or `key`: choose one way to authenticate answers";
                Err(SetupFailure::setting(key, what))
            }
            (_, _, false) => {
                let what = "set both `certificate` and `key`, or neither";
                Err(SetupFailure::setting("evaluate.http", what))
            }
        }
    }
}
