//! Finds the configuration files in the folder of a host, and reads what all kinds of them have in common.
//!
//! `redlatch doctor` uses this to learn each process's files, keys and listen addresses, and which processes it calls.
//! The files are read as untyped values, so this module needs no crate of those processes. Each process validates the
//! rest of its file itself.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::join_all;
use redlatch_base::Ignore;
use redlatch_base::config::{self, ENV_PREFIX, Sources};
use redlatch_base::exit::ExitCode;
use redlatch_base::transport::{Credentials, Dialer, ListenerKind, Tls};
use redlatch_base::{PeerIdentity, Role, setup, world};
use redlatch_client::{Client, ClientConfig, Failure};
use redlatch_link::nodes::rosters;
use redlatch_proto::v1::ChainRequest;
use redlatch_proto::v1::peer_client::PeerClient;
use redlatch_types::receipt::Receipt;
use redlatch_types::roster_chain::RosterChain;
use serde_json::Value;

use crate::instance::with_unit_of;
use crate::services::{EFFECTOR_FILE, FORGE_FILE};

/// Timeout for following the changes of the roster.
const ROSTER_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct ConfigKind {
    /// Name of the file.
    pub file: &'static str,
    /// The service's executable, which has the command `config check`. Its unit and its account have the same name.
    /// `None` for a client or a gate, which the `redlatch` tool runs.
    pub(crate) service: Option<&'static str>,
    /// Command that makes the running process read its certificates again.
    pub(crate) reload: Option<&'static str>,
    /// The configuration key that names the folder with the process's state.
    pub(super) data: &'static str,
    /// Roles that the certificate may have.
    pub(super) roles: &'static [Role],
    /// The configuration keys that hold the addresses of other processes, each with the role of these processes.
    calls: &'static [(&'static str, Role)],
}

static KINDS: [ConfigKind; 8] = [
    ConfigKind {
        file: "node.toml",
        service: Some("redlatch-node"),
        reload: Some("systemctl reload redlatch-node"),
        data: "data",
        roles: &[Role::Node],
        calls: &[("peers", Role::Node), ("verifiers", Role::Verifier), ("sentinel", Role::Sentinel)],
    },
    ConfigKind {
        file: "verifier.toml",
        service: Some("redlatch-verifier"),
        reload: Some("systemctl reload redlatch-verifier"),
        data: "data",
        roles: &[Role::Verifier],
        calls: &[
            ("nodes", Role::Node),
            ("peers", Role::Verifier),
            ("fellows", Role::Verifier),
            ("sentinel", Role::Sentinel),
        ],
    },
    ConfigKind {
        file: "sentinel.toml",
        service: Some("redlatch-sentinel"),
        reload: Some("systemctl reload redlatch-sentinel"),
        data: "data",
        roles: &[Role::Sentinel],
        calls: &[("nodes", Role::Node), ("actuator", Role::Actuator)],
    },
    ConfigKind {
        file: "actuator.toml",
        service: Some("redlatch-actuator"),
        reload: Some("systemctl reload redlatch-actuator"),
        data: "data",
        roles: &[Role::Actuator],
        calls: &[("nodes", Role::Node)],
    },
    ConfigKind {
        file: "client.toml",
        service: None,
        reload: None,
        data: "state",
        roles: &[Role::Client, Role::Operator, Role::Runner, Role::Gate],
        calls: &[("nodes", Role::Node), ("sentinel", Role::Sentinel), ("actuator", Role::Actuator)],
    },
    ConfigKind {
        file: "runner.toml",
        service: Some("redlatch-runner"),
        reload: Some("systemctl try-reload-or-restart redlatch-runner"),
        data: "data",
        roles: &[Role::Runner, Role::Client],
        calls: &[("nodes", Role::Node)],
    },
    ConfigKind {
        file: "brain.toml",
        service: Some("redlatch-brain"),
        reload: Some("systemctl reload redlatch-brain"),
        data: "data",
        roles: &[Role::Brain],
        calls: &[("nodes", Role::Node)],
    },
    ConfigKind {
        file: "gate.toml",
        service: None,
        reload: Some("systemctl reload 'redlatch-gate@*' 'redlatch-relay*' 'redlatch-effector*'"),
        data: "state",
        roles: &[Role::Gate],
        calls: &[("nodes", Role::Node), ("hold_line", Role::Actuator), ("sentinel", Role::Sentinel)],
    },
];

/// A configuration file that was found.
pub(crate) struct Configuration {
    pub kind: &'static ConfigKind,
    /// Its path.
    pub path: PathBuf,
    /// The `[tls]` section, with absolute paths.
    pub tls: Tls,
    pub(super) content: Value,
}

/// A process that the configured process calls.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PeerEndpoint {
    pub(super) role: Role,
    pub(super) name: String,
    pub(super) address: String,
}

pub(super) struct ServiceUnit {
    pub(super) name: String,
    /// The account in the unit file that redlatch ships.
    pub(super) shipped_account: &'static str,
}

/// Reads all configuration files in a folder. Returns each file's name with its content, or with the failure to read
/// it.
pub(crate) fn find(folder: &Path) -> Vec<(&'static str, Result<Configuration, Failure>)> {
    let present = KINDS.iter().filter(|kind| folder.join(kind.file).symlink_metadata().is_ok());
    present.map(|kind| (kind.file, Configuration::read(kind, folder))).collect()
}

/// Like [`find`], but also searches the direct subfolders. Each gate has its configuration in such a subfolder, and so
/// has a verifier that shares its host with a node.
pub(crate) fn find_below(folder: &Path) -> Vec<(&'static str, Result<Configuration, Failure>)> {
    let below = std::fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path());
    find(folder).into_iter().chain(below.flat_map(|it| find(&it))).collect()
}

impl Configuration {
    fn read(kind: &'static ConfigKind, folder: &Path) -> Result<Configuration, Failure> {
        let path = std::path::absolute(folder.join(kind.file)).map_err(|error| {
            let text = format!("cannot find {}: {error}", folder.display());
            Failure::new(ExitCode::Error, text)
        })?;
        let content: Value = config::load(&Sources::none().file(&path))?;
        Configuration::of(kind, path, content)
    }

    fn of(kind: &'static ConfigKind, path: PathBuf, content: Value) -> Result<Configuration, Failure> {
        let section = content.get("tls").cloned();
        let section = section.unwrap_or_else(|| Value::Object(serde_json::Map::new()));
        let mut tls: Tls = serde_json::from_value(section).map_err(|error| {
            let text = format!("{}: [tls] cannot be read: {error}", path.display());
            Failure::new(ExitCode::Usage, text)
        })?;
        for file in [&mut tls.certificate, &mut tls.key, &mut tls.authority, &mut tls.roster] {
            if !file.as_os_str().is_empty() {
                *file = beside(&path, file);
            }
        }
        Ok(Configuration { kind, path, tls, content })
    }

    /// The path under a key. A relative path is resolved against the folder of the configuration file.
    pub(crate) fn file(&self, key: &str) -> Option<PathBuf> {
        self.path_in(&self.content[key])
    }

    /// The path in a value of this file, or of a file beside it.
    pub(super) fn path_in(&self, value: &Value) -> Option<PathBuf> {
        value.as_str().filter(|it| !it.is_empty()).map(|it| beside(&self.path, Path::new(it)))
    }

    /// The URL or the absolute path in a value. Empty if the value is not set.
    pub(super) fn address_in(&self, value: &Value) -> String {
        let url = value.as_str().filter(|text| text.contains(':') && !text.starts_with('.'));
        url.map_or_else(|| self.path_in(value).unwrap_or_default().display().to_string(), str::to_owned)
    }

    /// The content of a file beside this one. `Null` if it cannot be read.
    pub(super) fn sibling(&self, name: &str) -> Value {
        config::load(&Sources::none().file(self.path.with_file_name(name))).unwrap_or_default()
    }

    /// The systemd unit that runs this configuration.
    pub(super) fn unit(&self) -> Option<ServiceUnit> {
        let has = |name| self.path.with_file_name(name).exists();
        let folder = self.path.parent()?.file_name()?.to_str()?;
        let service = match self.kind.file {
            "gate.toml" if has(EFFECTOR_FILE) => "redlatch-effector",
            "gate.toml" if has(FORGE_FILE) => "redlatch-relay",
            "gate.toml" => {
                let name = format!("redlatch-gate@{}", folder.strip_prefix("gate-")?);
                return Some(ServiceUnit { name, shipped_account: "git" });
            }
            _ => self.kind.service?,
        };
        Some(ServiceUnit { name: with_unit_of(self.path.parent()?, service), shipped_account: service })
    }

    /// Variable and file of each private key that the unit passes to the process.
    pub(super) fn key_variables(&self) -> Vec<(String, PathBuf)> {
        let setting = |key: String| if key == "signing_key" { key } else { format!("keys__{key}") };
        let secrets = self.secrets().into_iter().map(|(key, file)| (setting(key), file));
        let all = secrets.chain([("tls__key".to_owned(), self.tls.key.clone())]);
        all.map(|(setting, file)| (format!("{ENV_PREFIX}{}", setting.to_uppercase()), file)).collect()
    }

    /// The URL of each repository that persons have added after the founding, by name. If this party is a subject, only
    /// the repositories in its scopes. `None` if the nodes do not answer.
    pub(super) async fn added_repositories(&self) -> Option<BTreeMap<String, String>> {
        let client = Client::open(ClientConfig {
            genesis: self.file("genesis")?,
            policy: self.file("policy")?,
            state: self.file("data")?,
            nodes: serde_json::from_value(self.content["nodes"].clone()).unwrap_or_default(),
            tls: self.tls.clone(),
            ..ClientConfig::default()
        });
        let client = client.ok()?.without_storing().with_deadline(ROSTER_TIMEOUT);
        let rules = client.in_force().await.ok()?;
        let own_subject = rules
            .subjects
            .iter()
            .find(|subject| subject.subject_id.as_str() == client.credentials().identity().name.as_str());
        let added = rules.repositories.iter().filter(|it| it.effector_address().is_none());
        let usable =
            added.filter(|repository| own_subject.is_none_or(|subject| subject.scopes.contains(&repository.name)));
        Some(usable.map(|repository| (repository.name.to_string(), repository.url.to_string())).collect())
    }

    /// Name and path of each signing key and passphrase.
    pub(crate) fn secrets(&self) -> Vec<(String, PathBuf)> {
        let section = self.content.get("keys").and_then(Value::as_object);
        let named = section.into_iter().flatten().filter_map(|(key, path)| {
            let path = path.as_str().filter(|it| !it.is_empty())?;
            Some((key.clone(), beside(&self.path, Path::new(path))))
        });
        let subject_key = self.file("signing_key");
        named.chain(subject_key.map(|path| ("signing_key".to_owned(), path))).collect()
    }

    /// Addresses on which the process listens, by purpose.
    pub(super) fn listen_addresses(&self) -> Vec<(String, String)> {
        let section = self.content.get("listen").and_then(Value::as_object);
        let top = self.content.get("diagnostics");
        let named = section.into_iter().flatten();
        let all = named.map(|(key, address)| (key.clone(), address));
        all.chain(top.map(|address| ("diagnostics".to_owned(), address)))
            .filter_map(|(key, address)| Some((key, address.as_str()?.to_owned())))
            .filter(|(_, address)| !address.is_empty())
            .collect()
    }

    /// The processes that this configuration calls. The file gives only an address for the sentinel and the actuator,
    /// so their names come from the pins.
    pub(super) fn configured_peers(&self) -> Vec<PeerEndpoint> {
        let mut peers = Vec::new();
        for (key, role) in self.kind.calls {
            match self.content.get(*key) {
                Some(Value::Object(named)) => {
                    let addresses = named.iter().filter_map(|(name, address)| Some((name, address.as_str()?)));
                    peers.extend(addresses.map(|(name, address)| PeerEndpoint {
                        role: *role,
                        name: name.clone(),
                        address: address.to_owned(),
                    }));
                }
                Some(Value::String(address)) if !address.is_empty() => {
                    peers.push(PeerEndpoint { role: *role, name: self.pinned_name(*role), address: address.clone() })
                }
                _ => {}
            }
        }
        peers
    }

    /// The configured peers, corrected by the current roster: adds the nodes and verifiers that were admitted later,
    /// and drops those that were removed.
    pub(super) async fn current_peers(&self, credentials: &Credentials) -> Vec<PeerEndpoint> {
        let mut peers = self.configured_peers();
        let Some(rosters) = self.rosters(credentials).await else {
            return peers;
        };
        peers.retain(|it| !rosters.has_removed(&it.name));
        for (key, role) in self.kind.calls {
            let service = match (role, *key) {
                (Role::Node, "peers") => ListenerKind::Peer,
                (Role::Node, _) => ListenerKind::Node,
                (Role::Verifier, "verifiers" | "peers") => ListenerKind::Verifier,
                _ => continue,
            };
            for (name, address) in credentials.directory().addresses(service, &BTreeMap::new()) {
                if name != credentials.identity().name.as_str() && peers.iter().all(|it| it.name != name) {
                    peers.push(PeerEndpoint { role: *role, name, address });
                }
            }
        }
        peers
    }

    /// The chain of rosters, extended by every change that the nodes can prove. A node asks its peers, and any other
    /// party asks the nodes as a client. The new addresses also go into the directory of `credentials`.
    async fn rosters(&self, credentials: &Credentials) -> Option<RosterChain> {
        let genesis = setup::read_genesis(&self.file("genesis")?).ok()?;
        let stored = self.file("state").and_then(|state| redlatch_client::rosters::read(&state, genesis.record()).ok());
        let mut chain = stored.or_else(|| RosterChain::of_genesis(genesis.record()).ok())?;
        let dialer = Dialer::new(credentials.clone());
        let addresses = |key: &str| serde_json::from_value(self.content[key].clone()).unwrap_or_default();
        if credentials.identity().role != Role::Node {
            rosters::follow(&dialer, &addresses("nodes"), &mut chain, ROSTER_TIMEOUT).await.ok()?;
            return Some(chain);
        }
        let mut peers = credentials.directory().addresses(ListenerKind::Peer, &addresses("peers"));
        // Also ask the node on this host. If all its peers have moved, only this node knows their new addresses.
        if let Some(own_address) = self.content["listen"]["peers"].as_str() {
            peers.insert(credentials.identity().name.as_str().to_owned(), own_address.to_owned());
        }
        let answers = join_all(peers.iter().map(|(name, address)| links_of_peer(&dialer, name, address))).await;
        let links = Vec::from_iter(answers.into_iter().flatten().flatten().filter_map(|it| Receipt::parse(&it).ok()));
        for link in &links {
            chain.add_link_among(link, &links).ignore("a link without a valid proof leaves the chain unchanged");
        }
        credentials.directory().learn_roster(chain.roster());
        Some(chain)
    }

    /// The name of the only party with this role, taken from the pins. Without a pin, the name of the role itself.
    fn pinned_name(&self, role: Role) -> String {
        let mut holders = self.tls.pins.keys().filter_map(|it| it.split_once('/'));
        let holder = holders.find(|(pinned_role, _)| *pinned_role == role.as_str());
        holder.map_or(role.as_str(), |(_, name)| name).to_owned()
    }
}

/// Asks another node for the proofs of the roster changes. The connection accepts any TLS key, because the root may
/// have replaced that node's key. So the caller must verify each proof.
async fn links_of_peer(dialer: &Dialer, name: &str, address: &str) -> Option<Vec<Vec<u8>>> {
    let peer = PeerIdentity::new(dialer.identity().organism, Role::Node, name).ok()?;
    let link = dialer.unverified_channel(address, &peer).ok()?;
    let mut client = PeerClient::with_interceptor(link.channel(), link.interceptor());
    let answer = world::timeout(ROSTER_TIMEOUT, client.chain(ChainRequest::default())).await;
    Some(answer.ok()?.ok()?.into_inner().links)
}

/// Resolves a path in a configuration file.
fn beside(configuration: &Path, path: &Path) -> PathBuf {
    let folder = configuration.parent().unwrap_or(Path::new("/"));
    folder.join(path)
}

#[cfg(test)]
mod tests {
    use redlatch_base::file::{self, Access};

    use super::*;

    #[test]
    fn reads_the_sample_of_every_kind() {
        let samples = Path::new("../config").canonicalize().expect("a folder");
        let found = find(&samples);
        assert_eq!(found.len(), KINDS.len());
        for (name, configuration) in found {
            let configuration = configuration.expect("a sample must be readable");
            let calls = configuration.configured_peers();
            assert!(calls.iter().any(|it| it.role == Role::Node), "{name}: {calls:?}");
            assert!(configuration.file("genesis").is_some(), "{name}");
            // The brain signs nothing.
            let signs = !configuration.secrets().is_empty();
            assert_eq!(signs, name != "brain.toml", "{name}");
            let data = configuration.file(configuration.kind.data);
            assert!(data.is_some(), "{name}");
            let listens = !configuration.listen_addresses().is_empty();
            assert_eq!(listens, name != "client.toml", "{name}");
        }
    }

    #[test]
    fn resolves_paths_beside_the_file_and_names_the_pinned_party() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let text = "actuator = \"h:1\"\nsigning_key = \"keys/signing.key\"\n[tls]\ncertificate = \"tls/tls.pem\"\n\
                    [tls.pins]\n\"actuator/stop\" = []\n";
        let path = folder.path().join("client.toml");
        file::replace_file(&path, text.as_bytes(), Access::Public).expect("written");
        let mut found = find(folder.path());
        let (_, configuration) = found.pop().expect("one file");
        let configuration = configuration.expect("readable");
        let within = |name: &str| folder.path().join(name);
        assert_eq!(configuration.tls.certificate, within("tls/tls.pem"));
        let key = ("signing_key".to_owned(), within("keys/signing.key"));
        assert_eq!(configuration.secrets(), [key]);
        let calls = configuration.configured_peers();
        assert_eq!(calls.len(), 1);
        assert_eq!(calls[0].name, "stop");
    }
}
