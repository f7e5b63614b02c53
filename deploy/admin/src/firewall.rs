//! The firewall of a sentinel or an actuator. `install --allow` creates it, and a timer runs `redlatch firewall`.
//!
//! ```text
//!   callers.toml, ROLE.toml, proven rosters ─▶ hosts ─▶ DNS, or else names.json ─┐
//!   resolvers, time servers, ssh ports, the administrator's rules ───────────────┴▶ nft ─▶ rules.nft, for the next boot
//! ```
//!
//! The firewall lets the process talk to the roster members, and accepts calls from the hosts of `--allow`. It also
//! allows what the host itself needs, such as DNS, time and ssh, and the administrator's own rules. The timer keeps the
//! rules up to date when the roster or an address in DNS changes.
//!
//! This code runs as root, so it reads no file that the service can write. It keeps its own chain of rosters, and
//! verifies that chain from the genesis on.

mod host;
mod rules;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use futures::future::join_all;
use redlatch_base::config::{self, Sources};
use redlatch_base::file::{self, Access};
use redlatch_base::transport::{Credentials, Dialer, Directory, ListenerKind, Tls};
use redlatch_base::{setup, world};
use redlatch_client::answer::{DoctorFinding, Severity};
use redlatch_client::{ExitCode, Failure, rosters};
use redlatch_link::nodes;
use redlatch_types::records::{Genesis, Roster};
use redlatch_types::roster_chain::RosterChain;
use redlatch_types::{Canonical, Digest};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub(crate) use host::{enable_units, ssh_ports_in_use};
use host::{nft, unusable};
pub(crate) use rules::IpRange;
use rules::{AllowedPort, PortDirection, ResolvedNames};

/// The firewall's files, below the party's folder.
const FOLDER: &str = "firewall";
const CALLERS_FILE: &str = "firewall/callers.toml";
const NAMES_FILE: &str = "firewall/names.json";
const RULES_FILE: &str = "firewall/rules.nft";
const ROSTER_TIMEOUT: Duration = Duration::from_secs(3);

/// Options of `redlatch firewall`.
#[derive(Args)]
pub struct Firewall {
    /// Folder with the configuration of the sentinel or the actuator.
    #[arg(long, value_name = "DIR", default_value = "/etc/redlatch")]
    pub folder: PathBuf,
}

/// The content of `callers.toml`, which `install` writes: who may call the process.
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct AllowedCallers {
    /// `sentinel` or `actuator`.
    pub role: String,
    /// Fingerprint of the bundle or act from which `seats` was taken.
    pub bundle: String,
    /// The addresses that `install --allow` has named.
    pub allow: BTreeSet<String>,
    /// The ports on which `install` has seen an ssh server.
    pub ssh_ports: BTreeSet<u16>,
    /// The hosts of the roster members that call this process, by name: the verifiers for a sentinel, and the sentinel
    /// for an actuator. They are stored here because the roster has no addresses of the founding parties.
    pub seats: BTreeMap<String, Vec<String>>,
}

impl AllowedCallers {
    /// `None` if the party has no firewall.
    pub(crate) fn read(folder: &Path) -> Result<Option<AllowedCallers>, Failure> {
        let path = folder.join(CALLERS_FILE);
        match path.try_exists() {
            Ok(false) => Ok(None),
            Ok(true) | Err(_) => read_toml(&path).map(Some),
        }
    }
}

/// The settings of the process that matter here.
#[derive(Deserialize)]
struct ProcessConfig {
    genesis: PathBuf,
    nodes: BTreeMap<String, String>,
    actuator: Option<String>,
    listen: BTreeMap<String, SocketAddr>,
    tls: Tls,
}

/// The rules that this host should have now.
pub(crate) struct WantedRules {
    folder: PathBuf,
    callers: AllowedCallers,
    genesis: Genesis,
    chain: RosterChain,
    /// How many rosters the nodes have added to the stored chain. `None` if no node has provided the chain, so that
    /// only the stored chain is used.
    pub new_rosters: Option<usize>,
    names: ResolvedNames,
    rules: String,
}

impl WantedRules {
    /// Computes the rules, with the roster from the nodes and the addresses from the resolver. Changes nothing.
    pub(crate) async fn find(folder: &Path, callers: AllowedCallers) -> Result<WantedRules, Failure> {
        let config: ProcessConfig = read_toml(&folder.join(format!("{}.toml", callers.role)))?;
        // Skip the loopback addresses, because a new network namespace does not have them yet.
        config.listen.values().map(SocketAddr::ip).filter(|it| !it.is_loopback()).try_for_each(host::check_local)?;
        let genesis = setup::read_genesis(&folder.join(&config.genesis))?.record().clone();
        let mut chain = rosters::read(&folder.join(FOLDER), &genesis)?;
        let installed = installed_roster(folder, &config)?;
        let new_rosters = extend_chain(folder, &config, installed.as_ref(), &mut chain).await;
        // Use the installed roster only while it is newer than the end of the chain.
        let roster = installed.as_ref().filter(|it| it.roster_epoch > chain.epoch()).unwrap_or(chain.roster());
        let allowed_ports = allowed_ports(&config, &callers, roster, |name| chain.has_removed(name));
        let known = file::read_if_exists(&folder.join(NAMES_FILE))?.map(|it| serde_json::from_slice(&it)).transpose();
        let known: Option<ResolvedNames> = known.map_err(|error| unusable(&folder.join(NAMES_FILE), error))?;
        let names = resolve(&allowed_ports, &known.unwrap_or_default()).await;
        let needs = host::needs(Path::new("/"), &folder.join(FOLDER), &callers.ssh_ports)?;
        let rules = rules::render(&allowed_ports, &names, &needs);
        Ok(WantedRules { folder: folder.to_owned(), callers, genesis, chain, new_rosters, names, rules })
    }

    /// The host names that have never had an address.
    pub(crate) fn unresolved(&self) -> impl Iterator<Item = &String> {
        self.names.iter().filter(|(_, addresses)| addresses.is_empty()).map(|(name, _)| name)
    }

    fn table(&self) -> String {
        format!("table inet redlatch_{}", self.callers.role)
    }

    /// An nft script that replaces the table with `definition` in one transaction. Its first line has the digest of the
    /// wanted rules.
    fn script(&self, definition: &str) -> String {
        let table = self.table();
        let digest = Digest::of(self.rules.as_bytes());
        format!(
            "# Do not edit: redlatch firewall writes this file. Source {digest}\n{table}\ndelete {table}\n{definition}"
        )
    }

    /// A script with the rules that the Linux kernel has loaded now. It contains no host names, so the next boot can
    /// load it without a resolver.
    fn loaded_script(&self) -> Result<String, Failure> {
        Ok(self.script(&nft(&["--stateless", "list", &self.table()], "")?))
    }

    /// Whether the wanted rules are loaded. The last load has stored the digest of the wanted rules and the loaded
    /// table in `rules.nft`. So that file differs if either has changed since.
    fn is_loaded(&self) -> bool {
        self.loaded_script().is_ok_and(|loaded| {
            file::read_file(&self.folder.join(RULES_FILE)).is_ok_and(|old| old == loaded.as_bytes())
        })
    }

    /// Loads and stores the rules. Returns the files that it has written. The caller holds the [`lock`].
    pub(crate) fn apply(&self) -> Result<Vec<String>, Failure> {
        let mut files = Vec::new();
        let names = serde_json::json!(self.names).to_string();
        if file::read_if_exists(&self.folder.join(NAMES_FILE))?.as_deref() != Some(names.as_bytes()) {
            files.push((NAMES_FILE, names));
        }
        if !self.is_loaded() {
            nft(&["--file", "-"], &self.script(&format!("{} {{\n{}}}\n", self.table(), self.rules)))?;
            files.push((RULES_FILE, self.loaded_script()?));
        }
        if AllowedCallers::read(&self.folder)?.as_ref() != Some(&self.callers) {
            files.push((
                CALLERS_FILE,
                toml::to_string(&self.callers).map_err(|error| unusable(Path::new(CALLERS_FILE), error))?,
            ));
        }
        let mut written = Vec::new();
        if self.new_rosters.is_some_and(|count| count > 0) {
            rosters::store(&self.folder.join(FOLDER), &self.genesis, &self.chain)?;
            written.push(format!("{FOLDER}/rosters"));
        }
        for (name, text) in files {
            file::replace_file(&self.folder.join(name), text.as_bytes(), Access::Public)?;
            written.push(name.to_owned());
        }
        Ok(written)
    }
}

/// Brings the rules up to date. Returns the files that it has written.
///
/// # Errors
/// [`Failure`] if the party has no firewall, or if a file or `nft` fails. The loaded rules stay.
pub async fn refresh(Firewall { folder }: &Firewall) -> Result<Vec<String>, Failure> {
    let _lock = folder.join(FOLDER).exists().then(|| lock(folder)).transpose()?;
    let callers = AllowedCallers::read(folder)?.ok_or_else(|| {
        Failure::new(ExitCode::Usage, format!("{} has no firewall", folder.display()))
            .hint("create it with redlatch install FILE --allow ADDRESS")
    })?;
    WantedRules::find(folder, callers).await?.apply()
}

/// Locks the firewall's folder, so that `install` and the timer never change the rules at the same time.
pub(crate) fn lock(folder: &Path) -> Result<std::fs::File, Failure> {
    host::check_owner(folder)?;
    file::create_private_folder(&folder.join(FOLDER))?;
    host::check_owner(&folder.join(FOLDER))?;
    Ok(rosters::lock(&folder.join(FOLDER).join("lock"))?)
}

/// The first problem of the firewall, as a finding of `redlatch doctor`. `None` if there is no problem, or no firewall.
pub(crate) async fn trouble(folder: &Path) -> Option<DoctorFinding> {
    const REFRESH: &str = "run `redlatch firewall` as root";
    let wanted = match AllowedCallers::read(folder) {
        Ok(callers) => WantedRules::find(folder, callers?).await,
        Err(failure) => Err(failure),
    };
    let (severity, what, next) = match &wanted {
        Err(failure) => (Severity::Unknown, failure.text.clone(), failure.hint.as_deref().unwrap_or(REFRESH)),
        Ok(rules) if rules.loaded_script().is_err() => {
            (Severity::Broken, "the rules are not loaded".to_owned(), REFRESH)
        }
        Ok(rules) if !rules.is_loaded() => (Severity::Broken, "the rules are stale".to_owned(), REFRESH),
        Ok(rules) => match rules.unresolved().next() {
            Some(name) => (Severity::Broken, format!("{name:?} has no address"), "add the name to DNS or /etc/hosts"),
            None => match host::inactive_units(folder)?.pop() {
                Some(unit) => {
                    (Severity::Soon, format!("{unit} is stopped or disabled"), "repeat `redlatch install` with --allow")
                }
                None if host::has_update_failed(folder) => (
                    Severity::Soon,
                    "the timer's update has failed".to_owned(),
                    "read `journalctl -u 'redlatch-firewall*'`",
                ),
                None => return None,
            },
        },
    };
    Some(DoctorFinding { severity, place: FOLDER.to_owned(), what, next: next.to_owned() })
}

/// If this party was installed from an act of the root, returns the roster of that act. The nodes have this roster only
/// after an operator has submitted the act with `root bring`.
fn installed_roster(folder: &Path, config: &ProcessConfig) -> Result<Option<Roster>, Failure> {
    if config.tls.roster.as_os_str().is_empty() {
        return Ok(None);
    }
    let path = folder.join(&config.tls.roster);
    host::check_owner(&path)?;
    Roster::from_canonical(&file::read_file(&path)?).map(Some).map_err(|it| unusable(&path, it))
}

/// Extends the chain as far as the nodes prove it. Returns the number of new rosters. After a failure, returns `None`
/// and leaves the chain unchanged.
async fn extend_chain(
    folder: &Path,
    config: &ProcessConfig,
    installed: Option<&Roster>,
    chain: &mut RosterChain,
) -> Option<usize> {
    let mut tls = config.tls.clone();
    let mut longer = chain.clone();
    for path in [&mut tls.certificate, &mut tls.key, &mut tls.authority] {
        *path = folder.join(&path);
    }
    tls.roster.clear();
    let credentials = Credentials::load(&tls).ok()?;
    if let Some(roster) = installed {
        credentials.directory().learn_roster(roster);
    }
    let dialer = Dialer::new(credentials);
    let summary = nodes::rosters::follow(&dialer, &config.nodes, &mut longer, ROSTER_TIMEOUT).await.ok()?;
    *chain = longer;
    Some(summary.taken)
}

/// Lists the connections that the firewall must allow: who may call each port of the process, and what the process
/// calls.
///
/// A configured node is allowed even before a roster lists it, because a recovery needs that. After the root has
/// replaced a party, the process tries both the configured and the admitted address, so both are allowed.
fn allowed_ports(
    config: &ProcessConfig,
    callers: &AllowedCallers,
    roster: &Roster,
    has_left: impl Fn(&str) -> bool,
) -> Vec<AllowedPort> {
    let directory = Directory::default();
    directory.learn_roster(roster);
    let endpoints_of = |service, configured: &BTreeMap<String, String>| {
        let members = directory.addresses(service, configured).into_iter().filter(|(name, _)| !has_left(name));
        Vec::from_iter(members.filter_map(|(_, address)| host_and_port(&address)))
    };
    let mut nodes = endpoints_of(ListenerKind::Node, &config.nodes);
    if roster.replacement().is_some() {
        nodes.extend(endpoints_of(ListenerKind::Node, &BTreeMap::new()));
    }
    let verifiers = endpoints_of(ListenerKind::Verifier, &BTreeMap::new());
    let new_sentinel = roster.sentinel_admission().and_then(|it| host_and_port(it.address.as_str()));
    // Only a sentinel calls the actuator, and only its configuration has the key `actuator`.
    let new_actuator = config.actuator.as_ref().and(roster.actuator_admission()).map(|it| it.peer_address.to_string());
    let member_hosts = callers.seats.iter().filter(|(name, _)| !has_left(name)).flat_map(|(_, hosts)| hosts);
    let all_callers =
        nodes.iter().chain(&verifiers).map(|(host, _)| host).chain(member_hosts.clone()).chain(&callers.allow);
    // An actuator listens on `red` and `hold`, and a sentinel on `service`. Keys that `[listen]` lacks are skipped.
    let listeners = [
        ("red", PortDirection::IncomingRed, member_hosts.cloned().chain(new_sentinel.map(|(host, _)| host)).collect()),
        ("hold", PortDirection::Incoming, callers.allow.clone()),
        ("service", PortDirection::Incoming, all_callers.cloned().collect()),
    ];
    let incoming = listeners
        .map(|(key, direction, hosts)| Some(AllowedPort { direction, hosts, port: config.listen.get(key)?.port() }));
    let called =
        nodes.into_iter().chain(config.actuator.iter().chain(&new_actuator).filter_map(|it| host_and_port(it)));
    let outgoing =
        called.map(|(host, port)| AllowedPort { direction: PortDirection::Outgoing, hosts: [host].into(), port });
    incoming.into_iter().flatten().chain(outgoing).collect()
}

pub(crate) fn host_and_port(address: &str) -> Option<(String, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host.to_owned(), port.parse().ok()?))
}

/// Resolves all host names at the same time. A name without an answer keeps its known addresses.
async fn resolve(allowed_ports: &[AllowedPort], known: &ResolvedNames) -> ResolvedNames {
    let names =
        BTreeSet::from_iter(allowed_ports.iter().flat_map(|it| &it.hosts).filter(|it| IpRange::parse(it).is_none()));
    let lookups = names.into_iter().map(|name| {
        let last = known.get(name).cloned().unwrap_or_default();
        let name = name.clone();
        world::blocking(move || {
            let found = (name.as_str(), 0).to_socket_addrs().map_or(last, |all| all.map(|it| it.ip()).collect());
            (name, found)
        })
    });
    join_all(Vec::from_iter(lookups)).await.into_iter().collect()
}

fn read_toml<T: DeserializeOwned>(path: &Path) -> Result<T, Failure> {
    host::check_owner(path)?;
    serde_json::from_value(config::load(&Sources::none().file(path))?).map_err(|it| unusable(path, it))
}
