//! The sentinel's configuration file, and the files that it names.
//!
//! The sentinel takes its rules only from here. No node, verifier or proposer can change them.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use redlatch_base::config::{ConfigError, ExplicitSettings};
use redlatch_base::log_config::Logs;
use redlatch_base::setup;
use redlatch_base::transport::{self, Credentials, Tls};
use redlatch_cedar::Policies;
use redlatch_service::pins;
use redlatch_service::pins::{PinsError, SentinelPolicy};
use redlatch_service::store::is_new;
use redlatch_types::pins::ReportedPins;
use redlatch_types::policy::Policy;
use redlatch_types::{Digest, Envelope, SigningKey};
use redlatch_watch::JudgeRules;
use redlatch_watch::signals::Signal;
use serde::{Deserialize, Serialize};

use crate::counter::CounterFile;
use crate::policies;
use crate::process::own_genesis;
use crate::rules::{RulesConfig, rules};
use crate::signals::{SignalConfig, signals};
use crate::start::StartFailure;

/// The sentinel's configuration. Relative paths start at the folder of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct SentinelConfig {
    /// Folder of the store. It is created if missing. Only one process can open it at a time.
    pub data: PathBuf,
    /// The genesis, signed by the root.
    pub genesis: PathBuf,
    /// The trust policy that receipts must meet.
    pub policy: PathBuf,
    /// The list of builds that the sentinel may run, as the roster pins it. Only a development
    /// organism may leave it out.
    pub builds: PathBuf,
    /// `host:port` of the actuator's RED listener.
    pub actuator: String,
    /// File on other storage that remembers the last RED. The operator must create it, empty. If no
    /// path is set, there is no such file.
    pub counter: PathBuf,
    /// `host:port` of the nodes' client listeners, by name.
    pub nodes: BTreeMap<String, String>,
    /// The sentinel's signing keys.
    pub keys: KeyFiles,
    /// Addresses on which it listens.
    pub listen: Listen,
    /// The rules for verdicts and REDs.
    pub rules: RulesConfig,
    /// Measured values that the sentinel watches, besides intents.
    pub signals: Vec<SignalConfig>,
    /// What to write to the log.
    pub logs: Logs,
    /// Certificate, authority and pins.
    pub tls: Tls,
}

/// Files of the sentinel's signing keys: PKCS#8 PEM, readable by their owner only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct KeyFiles {
    /// Signs verdicts, REDs, beats and acknowledgements.
    pub sentinel: PathBuf,
}

/// Where the sentinel listens.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Listen {
    /// For nodes, verifiers, reporters of signals, safety officers and persons.
    pub service: SocketAddr,
    /// Health and metrics, for this machine only.
    pub diagnostics: SocketAddr,
}

impl Default for Listen {
    fn default() -> Listen {
        let loopback = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        Listen { service: loopback(7600), diagnostics: loopback(7601) }
    }
}

/// The contents of the configured files, checked before anything starts.
pub struct SentinelFiles {
    /// Certificate, key, authority and pins.
    pub credentials: Credentials,
    /// The genesis, signed by the root.
    pub genesis: Envelope,
    /// The trust policy that receipts must meet.
    pub policy: Policy,
    /// Signs verdicts, REDs, beats and acknowledgements.
    pub key: SigningKey,
    /// The build and policy of this process. They must match the pins in the roster.
    pub reported_pins: ReportedPins,
    /// The rules for verdicts and REDs.
    pub rules: JudgeRules,
    /// Cedar policies that must permit an intent too.
    pub policies: Option<Policies>,
    /// Measured values that the sentinel watches, besides intents.
    pub signals: Vec<Signal>,
    /// The copy of the last RED's number and hash on other storage.
    pub counter: Option<CounterFile>,
    /// Whether the genesis names the sentinel's key. If not, a later roster must name it.
    pub is_in_genesis: bool,
}

impl SentinelFiles {
    /// Reads all files.
    ///
    /// # Errors
    /// [`StartFailure`] with the first setting or file that is missing or contradicts the others.
    pub fn read(config: &SentinelConfig) -> Result<SentinelFiles, StartFailure> {
        let paths = [
            ("data", &config.data),
            ("genesis", &config.genesis),
            ("policy", &config.policy),
            ("keys.sentinel", &config.keys.sentinel),
        ];
        setup::require_paths(paths)?;
        if config.actuator.is_empty() {
            return Err(StartFailure::setting("actuator", "not set"));
        }
        if config.nodes.is_empty() {
            return Err(StartFailure::setting("nodes", "not set"));
        }
        let rules = rules(&config.rules)?;
        let cedar = policies::read(&config.rules.policies)?;
        let policies = cedar.as_deref().map(policies::parse).transpose()?;
        let signals = signals(&config.signals)?;
        let pinned_settings = pinned_settings(config, cedar.as_deref()).map_err(PinsError::Policy)?;
        let credentials = Credentials::load(&config.tls)?;
        let key = setup::read_key("keys.sentinel", &config.keys.sentinel)?;
        let genesis = setup::read_genesis(&config.genesis)?;
        let policy = setup::read_policy(&config.policy)?;
        let roster = own_genesis(genesis.envelope(), &credentials, &policy)?.roster;
        let nodes = roster.nodes.iter().map(|it| it.name.as_str());
        transport::check_addresses(nodes, &config.nodes, is_new(&config.data))?;
        transport::check_address(&config.actuator)?;
        Ok(SentinelFiles {
            credentials,
            genesis: genesis.envelope().clone(),
            policy,
            is_in_genesis: roster.sentinel.key == key.public_key(),
            key,
            reported_pins: pins::reported_pins(&config.builds, &pinned_settings)?,
            rules,
            policies,
            signals,
            counter: counter(config),
        })
    }
}

/// Returns the sentinel's policy as text: its rules, its signals and the digest of its Cedar policies. The
/// roster pins the SHA-256 of this text. An act of the root that only adds repositories contains the text itself.
///
/// # Errors
/// [`StartFailure`] if a rule, a signal or the file of Cedar policies cannot be used.
pub fn policy_text(config: &SentinelConfig) -> Result<String, StartFailure> {
    // Only validate here: the text is made from the configuration itself.
    rules(&config.rules)?;
    signals(&config.signals)?;
    let cedar = policies::read(&config.rules.policies)?;
    let settings = pinned_settings(config, cedar.as_deref());
    let text = settings.and_then(|it| redlatch_base::config::print(&it));
    Ok(text.map_err(PinsError::Policy)?)
}

/// The settings that the roster pins. `cedar` is the content of the policy file, which is pinned by its digest
/// and not by its path. Tripwires are listed apart from the other rules. Settings with their default value are
/// left out, so that a later build with more settings has the same digest.
fn pinned_settings(config: &SentinelConfig, cedar: Option<&[u8]>) -> Result<SentinelPolicy, ConfigError> {
    let rules = RulesConfig { policies: PathBuf::new(), tripwires: Vec::new(), ..config.rules.clone() };
    let tripwires = config.rules.tripwires.iter();
    let signals = config.signals.iter();
    Ok(SentinelPolicy {
        cedar: cedar.map(|bytes| Digest::of(bytes).to_string()),
        rules: ExplicitSettings::by(&rules)?,
        tripwires: tripwires.map(ExplicitSettings::by).collect::<Result<_, _>>()?,
        signals: signals.map(ExplicitSettings::by).collect::<Result<_, _>>()?,
    })
}

/// The configured counter, or `None` if no path is set. The file is not read here, because an unreadable
/// counter must not prevent the start. The running sentinel then stops everything instead.
fn counter(config: &SentinelConfig) -> Option<CounterFile> {
    let path = &config.counter;
    (!path.as_os_str().is_empty()).then(|| CounterFile::new(path.clone()))
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::path::Path;

    use redlatch_base::config::{Sources, load, print};
    use redlatch_types::Bytes;
    use redlatch_types::records::AddedPin;

    use super::*;

    #[test]
    fn a_configuration_with_a_tripwire_survives_its_own_print() {
        let mut config = SentinelConfig::default();
        config.rules.allowed = vec!["demo:refs/heads/".into()];
        config.rules.tripwires = vec![crate::rules::TripwireConfig {
            name: "bare".into(),
            scope: "everything".into(),
            without_evidence: true,
            ..Default::default()
        }];
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("sentinel.toml");
        std::fs::write(&file, print(&config).unwrap()).unwrap();
        let read: SentinelConfig = load(&Sources::none().file(file)).unwrap();
        assert_eq!(read, config);
    }

    #[test]
    fn the_sample_file_is_valid() {
        let sample = "../deploy/config/sentinel.toml";
        let config: SentinelConfig = load(&Sources::none().file(sample)).unwrap();
        let rules = rules(&config.rules).unwrap();
        assert_eq!((config.nodes.len(), rules.tripwires.len()), (3, 1));
    }

    #[test]
    fn each_rule_signal_and_cedar_policy_changes_the_pinned_digest() {
        let digest = |config: &SentinelConfig, cedar: Option<&[u8]>| {
            let settings = pinned_settings(config, cedar).unwrap();
            pins::reported_pins(Path::new(""), &settings).unwrap().policy
        };
        let config = SentinelConfig::default();
        let original = digest(&config, None);
        let mut moved = config.clone();
        moved.rules.policies = "elsewhere.cedar".into();
        assert_eq!(digest(&moved, None), original, "the path of the policies must not count");
        let mut with_rule = config.clone();
        with_rule.rules.allowed = vec!["demo:refs/heads/".into()];
        let mut with_signal = config.clone();
        with_signal.signals = vec![SignalConfig::default()];
        let changed = [
            digest(&with_rule, None),
            digest(&with_signal, None),
            digest(&config, Some(b"permit(principal, action, resource);")),
            digest(&config, Some(b"")),
        ];
        assert!(!changed.contains(&original));
        // Default values are left out, so a later build with more settings has the same digest.
        let settings = pinned_settings(&with_signal, None).unwrap();
        assert_eq!(print(&settings).unwrap(), "tripwires = []\n\n[rules]\n\n[[signals]]\n");
    }

    /// An act of the root adds repositories only if it recognizes this form.
    #[test]
    fn prints_a_policy_in_which_added_repositories_are_found() {
        let policy = |allowed: &[&str], evidence_min| {
            let mut config = SentinelConfig::default();
            config.rules.allowed = allowed.iter().map(|it| (*it).to_owned()).collect();
            config.rules.forbidden = vec!["demo:refs/heads/x".into(), "demo:refs/tags/".into()];
            config.rules.evidence_min = evidence_min;
            config.rules.rate.window_ms = 1_000;
            config.rules.tripwires = vec![crate::rules::TripwireConfig {
                name: "bare".into(),
                scope: "everything".into(),
                without_evidence: true,
                ..Default::default()
            }];
            let text = policy_text(&config).unwrap();
            let settings = pinned_settings(&config, None).unwrap();
            let pinned = pins::policy_digest(&settings).unwrap();
            assert_eq!(pinned, Digest::of(text.as_bytes()));
            Bytes(text.into_bytes())
        };
        let lists: [&[&str]; 4] = [&[], &["a:r/"], &["a:r/", "b:r/"], &["c:r/", "a:r/", "b:r/"]];
        for (pair, new) in lists.windows(2).zip(["a:r/", "b:r/", "c:r/"]) {
            let mut added =
                AddedPin { party: "sentinel".parse().unwrap(), earlier: policy(pair[0], 1), later: policy(pair[1], 1) };
            assert_eq!(added.added_repositories(), Some(vec![new]));
            added.later = policy(pair[1], 2);
            assert_eq!(added.added_repositories(), None);
        }
    }

    #[test]
    fn an_unknown_key_is_refused_with_the_nearest_known_key() {
        let sources = Sources::none().flag("rules.alowed", "x");
        let error = load::<SentinelConfig>(&sources).expect_err("an unknown key must be refused");
        assert!(error.to_string().contains("rules.allowed"), "{error}");
    }
}
