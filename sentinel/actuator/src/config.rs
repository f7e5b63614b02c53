//! The actuator's configuration file, and the files that it names.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use redlatch_base::log_config::Logs;
use redlatch_base::setup;
use redlatch_base::transport::{self, Credentials, Tls};
use redlatch_service::pins;
use redlatch_service::store::is_new;
use redlatch_types::pins::ReportedPins;
use redlatch_types::policy::Policy;
use redlatch_types::{Envelope, SigningKey};
use serde::{Deserialize, Serialize};

use crate::process::own_genesis;
use crate::start::StartFailure;

/// The actuator's configuration. Relative paths start at the folder of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct ActuatorConfig {
    /// Folder of the store. It is created if missing. Only one process can open it at a time.
    pub data: PathBuf,
    /// The genesis, signed by the root.
    pub genesis: PathBuf,
    /// The trust policy that receipts must meet.
    pub policy: PathBuf,
    /// The list of builds that the actuator may run, as the roster pins it. Only a development
    /// organism may leave it out.
    pub builds: PathBuf,
    /// `host:port` of the nodes' client listeners, by name.
    pub nodes: BTreeMap<String, String>,
    /// The actuator's signing keys.
    pub keys: KeyFiles,
    /// Addresses on which it listens.
    pub listen: Listen,
    /// What to write to the log.
    pub logs: Logs,
    /// Certificate, authority and pins.
    pub tls: Tls,
}

/// Files of the actuator's signing keys: PKCS#8 PEM, readable by their owner only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct KeyFiles {
    /// Signs safety capabilities and permit beats.
    pub actuator: PathBuf,
}

/// Where the actuator listens.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Listen {
    /// For the sentinel only.
    pub red: SocketAddr,
    /// For gates.
    pub hold: SocketAddr,
    /// Health and metrics, for this machine only.
    pub diagnostics: SocketAddr,
}

impl Default for Listen {
    fn default() -> Listen {
        let loopback = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        Listen { red: loopback(7700), hold: loopback(7701), diagnostics: loopback(7702) }
    }
}

/// The contents of the configured files, checked before anything starts.
pub struct ActuatorFiles {
    /// Certificate, key, authority and pins.
    pub credentials: Credentials,
    /// The genesis, signed by the root.
    pub genesis: Envelope,
    /// The trust policy that receipts must meet.
    pub policy: Policy,
    /// Signs safety capabilities and permit beats.
    pub key: SigningKey,
    /// The build and policy of this process. They must match the pins in the roster.
    pub reported_pins: ReportedPins,
    /// Whether the genesis names the actuator's key. If not, a later roster must name it.
    pub is_in_genesis: bool,
}

impl ActuatorFiles {
    /// Reads all files.
    ///
    /// # Errors
    /// [`StartFailure`] with the first file that is missing or contradicts the others.
    pub fn read(config: &ActuatorConfig) -> Result<ActuatorFiles, StartFailure> {
        let paths = [
            ("data", &config.data),
            ("genesis", &config.genesis),
            ("policy", &config.policy),
            ("keys.actuator", &config.keys.actuator),
        ];
        setup::require_paths(paths)?;
        if config.nodes.is_empty() {
            return Err(StartFailure::setting("nodes", "not set"));
        }
        let credentials = Credentials::load(&config.tls)?;
        let key = setup::read_key("keys.actuator", &config.keys.actuator)?;
        let genesis = setup::read_genesis(&config.genesis)?;
        let policy = setup::read_policy(&config.policy)?;
        let roster = own_genesis(genesis.envelope(), &credentials, &policy)?.roster;
        let nodes = roster.nodes.iter().map(|it| it.name.as_str());
        transport::check_addresses(nodes, &config.nodes, is_new(&config.data))?;
        Ok(ActuatorFiles {
            credentials,
            genesis: genesis.envelope().clone(),
            policy,
            is_in_genesis: roster.actuator.key == key.public_key(),
            key,
            // No setting changes what the actuator decides, so its policy is empty.
            reported_pins: pins::reported_pins(&config.builds, &BTreeMap::<String, String>::new())?,
        })
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use redlatch_base::config::{Sources, load};

    use super::*;

    #[test]
    fn the_sample_file_is_valid() {
        let sample = "../../deploy/config/actuator.toml";
        let config: ActuatorConfig = load(&Sources::none().file(sample)).unwrap();
        assert_eq!(config.nodes.len(), 3);
        assert_ne!(config.listen.red, config.listen.hold);
    }

    #[test]
    fn an_unknown_key_is_refused_with_the_nearest_known_key() {
        let sources = Sources::none().flag("listen.rad", "127.0.0.1:1");
        let error = load::<ActuatorConfig>(&sources).expect_err("an unknown key must be refused");
        assert!(error.to_string().contains("listen.red"), "{error}");
    }
}
