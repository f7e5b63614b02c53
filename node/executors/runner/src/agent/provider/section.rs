//! Validates the section `[worker]` or `[reviewer]` of the configuration when the service starts, and says which
//! network access its program needs.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use redlatch_base::flaw::Flaw;
use redlatch_base::{file, text};
use redlatch_client::mission::DELEGATION_CAPABILITY;
use redlatch_client::{ExitCode, Failure};
use redlatch_link::spelling::price_name_flaw;
use redlatch_types::Name;
use redlatch_types::endpoint;
use redlatch_types::limits::{MISSION_LISTED_MAX, NAME_LEN_MAX};

use crate::agent::prompt::PromptRole;
use crate::config::{Price, ProviderConfig, RunnerConfig};
use crate::model::ReviewModel;
use crate::proxy::{Upstream, price_of};

/// The default of `tokens_max`.
const TOKENS_MAX: u64 = 20_000_000;

/// Longest wait for the brain. It must fit into the ten minutes that the journal gives a run beyond its time limit.
const BRAIN_SECONDS_MAX: u64 = 120;

/// A checked section `[worker]` or `[reviewer]`.
pub struct ProviderSettings {
    pub(super) role: PromptRole,
    pub(super) config: ProviderConfig,
    pub(super) model: Option<ReviewModel>,
    pub(super) upstream: Option<Arc<Upstream>>,
}

impl ProviderSettings {
    /// Validates the section. Returns `None` if the configuration has neither section, so that the runner runs checks.
    pub fn of(config: &RunnerConfig) -> Result<Option<ProviderSettings>, Failure> {
        let usage = |text: &str| Err(Failure::new(ExitCode::Usage, text));
        let (role, mut config) = match (&config.worker, &config.reviewer) {
            (None, None) => return Ok(None),
            (Some(worker), None) => (PromptRole::Worker, worker.clone()),
            (None, Some(reviewer)) => (PromptRole::Reviewer, reviewer.clone()),
            (Some(_), Some(_)) => {
                return usage("[worker] and [reviewer] need two processes, each with its own key");
            }
        };
        let section: &str = role.into();
        match (config.command.trim(), &config.model) {
            (_, Some(_)) if role == PromptRole::Worker => {
                return usage("a model cannot edit files: set `worker.command`");
            }
            ("", None) => return usage(&format!("`{section}.command` is not set")),
            ("", Some(_)) | (_, None) => {}
            (_, Some(_)) => {
                return usage("set `reviewer.command` or [reviewer.model], and not both");
            }
        }
        let upstream = configure_proxy(section, &mut config)?;
        check_limits(section, &config)?;
        let model = config.model.as_ref().map(ReviewModel::new).transpose()?;
        config.hosts.extend(host_entries(section, &Vec::from_iter(model.iter().map(ReviewModel::host)))?);
        config.capabilities.extend(config.accepts_delegation.then(|| DELEGATION_CAPABILITY.to_owned()));
        for (key, names) in [("hosts", &mut config.hosts), ("capabilities", &mut config.capabilities)] {
            names.iter_mut().for_each(|it| it.make_ascii_lowercase());
            if let Some((name, error)) = names.iter().find_map(|name| Some((name, Name::new(name).err()?))) {
                return usage(&format!("`{section}.{key}` has {name:?}: {error}"));
            } else if names.len() > MISSION_LISTED_MAX {
                return usage(&format!("`{section}.{key}` has more than {MISSION_LISTED_MAX} entries"));
            }
        }
        if config.idle_seconds == 0 {
            return usage(&format!("`{section}.idle_seconds` must be at least 1"));
        }
        if config.brain_seconds > BRAIN_SECONDS_MAX {
            return usage(&format!("`{section}.brain_seconds` must be at most {BRAIN_SECONDS_MAX}"));
        }
        let settings = ProviderSettings { role, config, model, upstream };
        // A missing price or an unreadable key fails now, and not in the first run.
        settings.model_price()?;
        settings.keys()?;
        Ok(Some(settings))
    }

    /// Whether the program needs the host's network.
    pub fn needs_network(&self) -> bool {
        self.model.is_none() && !self.config.hosts.is_empty() && !self.needs_proxy()
    }

    /// Whether the program must have no other way out than the proxy.
    pub fn needs_proxy(&self) -> bool {
        self.config.proxy == Some(true)
    }

    /// The entries of `prices` whose names can match no model. Calls to the intended model would get another entry's
    /// price, or be refused.
    pub(crate) fn flaws(&self) -> impl Iterator<Item = Flaw> {
        let section: &str = self.role.into();
        let texts = self.config.prices.keys().filter_map(|it| price_name_flaw(it));
        texts.map(move |flaw| Flaw { text: format!("`{section}.prices`: {flaw}"), is_tolerated: false })
    }

    /// The most tokens of one mission, or `None` for no limit. By default the calls that no budget covers have a limit:
    /// those without prices, and a reviewer's sealed verdicts.
    pub(crate) fn tokens_max(&self) -> Option<u64> {
        let is_measured = self.model.is_some() || self.upstream.is_some();
        let lacks_budget = self.config.prices.is_empty() || self.role == PromptRole::Reviewer;
        self.config.tokens_max.or((is_measured && lacks_budget).then_some(TOKENS_MAX)).filter(|it| *it > 0)
    }

    /// The file with the key that the program must not read.
    pub(crate) fn key_file(&self) -> Option<&Path> {
        self.config.api.as_ref().map(|it| it.key_file.as_path())
    }

    /// The price of `[reviewer.model]`.
    pub(super) fn model_price(&self) -> Result<Price, Failure> {
        let price = self.config.model.as_ref().map(|model| price_of(&self.config.prices, &model.model)).transpose();
        let missing = |_| Failure::new(ExitCode::Usage, "`reviewer.prices` has no entry for `reviewer.model.model`");
        price.map(Option::unwrap_or_default).map_err(missing)
    }

    /// Reads the provider's keys, by the name of their environment variable. They are read again for each start of the
    /// program, so that a new key needs no restart.
    pub(super) fn keys(&self) -> Result<BTreeMap<String, String>, Failure> {
        let mut keys = BTreeMap::new();
        for (variable, path) in &self.config.key_files {
            let bytes = file::read_private(path)?;
            let key = text::decode(&bytes).map(|it| it.trim().to_owned()).unwrap_or_default();
            if key.is_empty() || key.contains(char::is_control) {
                return Err(Failure::new(ExitCode::Usage, format!("{} must have the key on one line", path.display())));
            }
            keys.insert(variable.clone(), key);
        }
        Ok(keys)
    }
}

/// Converts hosts, as an operator types them, to the form in which records list them. A long host takes several
/// entries.
fn host_entries(section: &str, hosts: &[String]) -> Result<Vec<String>, Failure> {
    let entries = endpoint::parse_all(hosts).map_err(|error| Failure::usage(format!("`{section}.hosts`: {error}")))?;
    Ok(entries.iter().map(Name::to_string).collect())
}

/// Refuses a limit that could not be enforced, and a price that could match no model. Also refuses a surcharge below
/// 100 percent, with which a call could cost more than was reserved for it.
fn check_limits(section: &str, config: &ProviderConfig) -> Result<(), Failure> {
    let invalid = |key: &str, what: &str| Err(Failure::new(ExitCode::Usage, format!("`{section}.{key}`: {what}")));
    let mut surcharges = config.prices.values().filter_map(|it| it.long);
    if config.model.is_none() && config.api.is_none() && config.tokens_max > Some(0) {
        return invalid("tokens_max", &format!("only the calls to [{section}.api] can be measured"));
    } else if surcharges.any(|surcharge| surcharge.input_percent.min(surcharge.output_percent) < 100) {
        return invalid("prices", "a percentage of `long` is below 100; write 200 for twice the price");
    } else if config.prices.get("").is_some_and(|it| it.exact == Some(true)) {
        return invalid("prices", "the price \"\" can match no model with `exact = true`, so remove that key");
    }
    Ok(())
}

/// Checks the settings of the proxy, and returns the upstream if `api` is set. Also rewrites `config.hosts` to the form
/// in which persons confirm hosts, and adds the upstream's host.
fn configure_proxy(section: &str, config: &mut ProviderConfig) -> Result<Option<Arc<Upstream>>, Failure> {
    let invalid = |key: &str, what: &str| Failure::new(ExitCode::Usage, format!("`{section}.{key}`: {what}"));
    let real = |path: &Path| path.canonicalize().unwrap_or(path.to_owned());
    if config.model.is_some() && (config.api.is_some() || config.proxy == Some(true)) {
        return Err(invalid("model", "it has no program, so remove `api` and `proxy`"));
    } else if config.model.is_none() && config.api.is_none() && !config.prices.is_empty() {
        return Err(invalid("prices", &format!("only the calls to [{section}.api] can be measured")));
    } else if config.api.iter().any(|api| config.key_files.values().any(|it| real(it) == real(&api.key_file))) {
        return Err(invalid("key_files", "it would give the key of `api` to the program, so remove that entry"));
    }
    let has_hosts = config.model.is_none() && !config.hosts.is_empty();
    let has_proxy = config.api.is_some() || config.proxy.unwrap_or(has_hosts);
    config.proxy = Some(has_proxy);
    // Without the proxy, nothing enforces the hosts, so keep each name as it is if it fits into one entry.
    let (kept, parsed): (Vec<_>, Vec<_>) =
        config.hosts.drain(..).partition(|host| !has_proxy && host.len() <= NAME_LEN_MAX);
    config.hosts = [kept, host_entries(section, &parsed)?].concat();
    let upstream = config.api.as_ref().map(|it| Upstream::new(it, &config.prices)).transpose();
    let upstream = upstream.map_err(|bad| invalid(&format!("api.{}", bad.key), &bad.what))?;
    config.hosts.extend(upstream.iter().flat_map(|it| it.endpoint.entries()).map(|it| it.to_string()));
    Ok(upstream.map(Arc::new))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn settings(mut section: Value) -> Result<ProviderSettings, String> {
        section["command"] = json!("agent");
        let config = RunnerConfig { worker: serde_json::from_value(section).unwrap(), ..RunnerConfig::default() };
        ProviderSettings::of(&config).map(Option::unwrap).map_err(|it| it.text)
    }

    #[test]
    fn a_section_has_the_whole_network_only_if_it_switches_the_proxy_off() {
        assert!(settings(json!({"hosts": ["a.example"], "proxy": false})).unwrap().needs_network());
        assert!(settings(json!({"hosts": ["a.example"]})).unwrap().needs_proxy());
        let switched = settings(json!({"hosts": ["A.example:80"], "api": {"url": "http://localhost:1"}})).unwrap();
        assert!(!switched.needs_network());
        assert_eq!(switched.config.hosts, ["a.example/80", "localhost/1"]);
    }

    #[test]
    fn announces_long_hosts_with_and_without_the_proxy() {
        let host = format!("{0}.{0}.example", "a".repeat(60));
        for section in [json!({"hosts": [host]}), json!({"hosts": [host], "proxy": false})] {
            let announced = settings(section).unwrap().config.hosts;
            let announced = Vec::from_iter(announced.iter().map(|it| Name::new(it).unwrap()));
            assert_eq!(endpoint::as_typed(&announced), [&*host]);
        }
    }

    #[test]
    fn calls_without_prices_have_a_limit_and_a_price_without_a_model_is_a_flaw() {
        let api = json!({"url": "http://localhost:1"});
        assert_eq!(settings(json!({"api": api})).unwrap().tokens_max(), Some(TOKENS_MAX));
        assert_eq!(settings(json!({"api": api, "tokens_max": 0})).unwrap().tokens_max(), None);
        let price = json!({"input": 1, "output": 1});
        let priced = settings(json!({"api": api, "prices": {"": price, "big-*": price, "a/b:c@1.2": price}})).unwrap();
        let flaws = Vec::from_iter(priced.flaws());
        assert!(matches!(&flaws[..], [it] if it.text.contains("big-*") && !it.is_tolerated), "{flaws:?}");
    }

    #[test]
    fn refuses_settings_that_would_only_seem_to_protect() {
        let priced = |price| json!({"api": {"url": "http://localhost:1"}, "prices": {"": price}});
        let discount = json!({"above": 1, "input_percent": 2, "output_percent": 100});
        for (section, key) in [
            (json!({"tokens_max": 1}), "`worker.tokens_max`"),
            (priced(json!({"input": 1, "output": 1, "exact": true})), "`worker.prices`"),
            (priced(json!({"input": 1, "output": 1, "long": discount})), "`worker.prices`"),
            (json!({"prices": {"": {"input": 1, "output": 1}}}), "`worker.prices`"),
            (json!({"api": {"key_file": "/key"}, "key_files": {"KEY": "/key"}}), "`worker.key_files`"),
            (json!({"api": {"url": "http://a.example"}}), "`worker.api.url`"),
        ] {
            assert!(settings(section).err().unwrap().starts_with(key), "{key}");
        }
    }
}
