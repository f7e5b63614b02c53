//! The configuration of a runner. With a section `[worker]` or `[reviewer]`, the same program is a worker or a
//! reviewer. The doc comments of the keys become the reference manual.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use redlatch_base::log_config::Logs;
use redlatch_base::transport::Tls;
use redlatch_client::ClientConfig;
use redlatch_client::config::{MissionSources, RepositoryAddress};
use redlatch_client::propose::CHECK_SECONDS;
use redlatch_link::model::ModelConfig;
use redlatch_relay::CiConfig;
use serde::{Deserialize, Serialize};

/// A runner's configuration file.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct RunnerConfig {
    /// Folder for roster changes, checkouts and caches.
    pub data: PathBuf,
    /// The root-signed genesis.
    pub genesis: PathBuf,
    /// The trust policy for verifying receipts.
    pub policy: PathBuf,
    /// The runner's signing key.
    pub signing_key: PathBuf,
    /// `host:port` of the sentinel. If this runner measures agents, it reports those with too many errors there.
    pub sentinel: String,
    /// `host:port` of the brain's service. A worker gets the notes on its files there.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub brain: String,
    /// How many jobs run at the same time.
    pub slots: usize,
    /// Commands of missions that may run although no person has confirmed them.
    pub allowed_commands: Vec<String>,
    /// How long the command of a mission may run, in seconds.
    pub mission_time_limit: u64,
    /// `host:port` of each node's client listener, by node name.
    pub nodes: BTreeMap<String, String>,
    /// Path or URL of each gated repository, by name. A repository that persons have added needs no entry for checks.
    pub repositories: BTreeMap<String, RepositoryAddress>,
    /// Where the runner reads the forge's CI, by the name of the repository.
    pub ci: BTreeMap<String, CiConfig>,
    /// What the runner may read for missions.
    pub missions: MissionSources,
    /// What a command sees, and its limits.
    pub sandbox: SandboxConfig,
    /// Makes this process a worker. It then needs the key of an agent, and runs no checks.
    pub worker: Option<ProviderConfig>,
    /// Makes this process a reviewer. It then needs the key of an agent, and runs no checks.
    pub reviewer: Option<ProviderConfig>,
    /// The address for operators.
    pub listen: Listen,
    /// Format and filter of the log.
    pub logs: Logs,
    /// Certificate, key, authority and pinned peers.
    pub tls: Tls,
}

impl Default for RunnerConfig {
    fn default() -> RunnerConfig {
        RunnerConfig {
            data: PathBuf::new(),
            genesis: PathBuf::new(),
            policy: PathBuf::new(),
            signing_key: PathBuf::new(),
            sentinel: String::new(),
            brain: String::new(),
            slots: 1,
            allowed_commands: Vec::new(),
            mission_time_limit: CHECK_SECONDS,
            nodes: BTreeMap::new(),
            repositories: BTreeMap::new(),
            ci: BTreeMap::new(),
            missions: MissionSources::default(),
            sandbox: SandboxConfig::default(),
            worker: None,
            reviewer: None,
            listen: Listen::default(),
            logs: Logs::default(),
            tls: Tls::default(),
        }
    }
}

impl RunnerConfig {
    /// The part that a client needs.
    pub fn client(&self) -> ClientConfig {
        let copy = self.clone();
        ClientConfig {
            genesis: copy.genesis,
            policy: copy.policy,
            signing_key: copy.signing_key,
            sentinel: copy.sentinel,
            brain: copy.brain,
            nodes: copy.nodes,
            state: copy.data,
            repositories: copy.repositories,
            missions: copy.missions,
            tls: copy.tls,
            ..ClientConfig::default()
        }
    }
}

/// The section `[worker]` or `[reviewer]`: the program or model behind the service.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct ProviderConfig {
    /// The provider's name, for people.
    pub provider: String,
    /// The model's name for the review of a release. Used only if neither `api` nor `model` reveals the name.
    pub model_name: String,
    /// One line for `/bin/sh`. It runs in the checkout, with the prompt as its input.
    pub command: String,
    /// A shell command that must succeed in the sandbox before the service takes work. Empty: no command runs.
    pub ready_command: String,
    /// What the provider can do, in the words that briefs use.
    pub capabilities: Vec<String>,
    /// The hosts to which the program sends code.
    pub hosts: Vec<String>,
    /// Whether the program reaches its hosts only through the proxy. Default: true if it has `hosts`. With `false`
    /// and without `api`, it has this machine's whole network.
    pub proxy: Option<bool>,
    /// The provider that the proxy calls for the program, with a key that the program never has.
    pub api: Option<ApiConfig>,
    /// The prices of `api` or `model`, by a model's name. If a price is set, calls count against the
    /// mission's budget.
    pub prices: BTreeMap<String, Price>,
    /// The most tokens of `api` or `model` in one mission, before a founder is asked. The same limit applies to
    /// each day's sealed verdicts. 0: no limit. Default: 20 million, but no limit for a worker with `prices`.
    pub tokens_max: Option<u64>,
    /// If a brief names no service, the service with the lowest `priority` is chosen first.
    pub priority: u32,
    /// How long the program may print nothing, in seconds.
    pub idle_seconds: u64,
    /// How long a worker waits for the brain before it starts the program, in seconds. 0: it does not ask.
    pub brain_seconds: u64,
    /// If a program fails and one of these texts is near the end of its output, the failure is treated as a rate limit.
    /// Letter case is ignored.
    pub rate_limit_texts: Vec<String>,
    /// Whether the worker takes delegated tasks. No person has confirmed their text.
    pub accepts_delegation: bool,
    /// The provider's keys: for each variable of the program, a file that only its owner can read.
    pub key_files: BTreeMap<String, PathBuf>,
    /// A model that reviews, in place of `command`.
    pub model: Option<ModelConfig>,
}

impl Default for ProviderConfig {
    fn default() -> ProviderConfig {
        ProviderConfig {
            provider: String::new(),
            model_name: String::new(),
            command: String::new(),
            ready_command: String::new(),
            capabilities: Vec::new(),
            hosts: Vec::new(),
            proxy: None,
            api: None,
            prices: BTreeMap::new(),
            tokens_max: None,
            priority: 0,
            idle_seconds: 600,
            brain_seconds: 10,
            rate_limit_texts: [
                "rate limit",
                "rate_limit",
                "usage limit",
                "too many requests",
                "overloaded",
                "quota exceeded",
            ]
            .map(str::to_owned)
            .into(),
            accepts_delegation: false,
            key_files: BTreeMap::new(),
            model: None,
        }
    }
}

/// The format of a provider's calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ApiKind {
    /// Messages.
    Anthropic,
    /// Responses and chat completions.
    OpenAi,
    /// Generated content.
    Gemini,
}

/// The section `[worker.api]` or `[reviewer.api]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct ApiConfig {
    /// The provider's format.
    pub kind: ApiKind,
    /// The base URL, as the provider's own clients take it. TLS is required unless the server is on this machine.
    pub url: String,
    /// File with the key. It must be readable only by its owner. Empty: no key is sent.
    pub key_file: PathBuf,
    /// Whether the key is sent as a bearer token, as many gateways expect.
    pub bearer: bool,
    /// PEM file with the authority that issued the provider's certificate. Empty: the authorities of the system.
    pub authority: PathBuf,
    /// The largest context of the models. A call with media or stored input reserves this many tokens.
    pub input_tokens_max: u64,
    /// The longest answer of the models. A call that sets no limit reserves this many tokens.
    pub output_tokens_max: u64,
}

impl Default for ApiConfig {
    fn default() -> ApiConfig {
        ApiConfig {
            kind: ApiKind::Anthropic,
            url: String::new(),
            key_file: PathBuf::new(),
            bearer: false,
            authority: PathBuf::new(),
            input_tokens_max: 1_050_000,
            output_tokens_max: 128_000,
        }
    }
}

/// What a million tokens cost, in the unit of the missions' budgets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Price {
    /// Input that is not cached.
    pub input: u64,
    /// Output and reasoning.
    pub output: u64,
    /// Input from the provider's cache. Default: `input`.
    pub cache_read: Option<u64>,
    /// Input that the provider adds to its cache. Default: twice `input`.
    pub cache_write: Option<u64>,
    /// With `false`, every model whose name begins with this name has the price. Default: true, except for the name `""`.
    pub exact: Option<bool>,
    /// The surcharge for a call with a long input.
    pub long: Option<Surcharge>,
}

/// What a call with a long input costs, in percent of the usual prices.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Surcharge {
    /// The surcharge applies to the whole call if the input has more tokens than this.
    pub above: u64,
    /// For all input, cached or not. At least 100.
    pub input_percent: u64,
    /// For output and reasoning. At least 100.
    pub output_percent: u64,
}

/// The section `[listen]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Listen {
    /// The loopback address for health and metrics.
    pub diagnostics: SocketAddr,
}

impl Default for Listen {
    fn default() -> Listen {
        Listen { diagnostics: (Ipv4Addr::LOCALHOST, 7902).into() }
    }
}

/// The section `[sandbox]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct SandboxConfig {
    /// Folders and files that a command can read, besides the system's programs.
    pub toolchains: Vec<PathBuf>,
    /// Folders and files in the toolchains that a command cannot read, such as an installed copy of the project.
    pub hidden: Vec<PathBuf>,
    /// Whether a command has the host's network. Otherwise it has only a loopback interface of its own.
    pub network: bool,
    /// Whether a setup without hosts may use the network in a trial, to learn its hosts. It has none in any other run.
    pub setup_network: bool,
    /// The proxy connects to a listed host with a private or local address only if one of these addresses or networks
    /// includes it.
    pub private_addresses: Vec<String>,
    /// Size of all cached results of setups on the disk, in bytes.
    pub setup_cache_bytes_max: u64,
    /// Whether a check begins with the home folder from its earlier run on a landed commit.
    pub cache: bool,
    /// Memory of all processes of a command, in bytes.
    pub memory_bytes_max: u64,
    /// Size of each folder in which a command can write, in bytes. These folders are in memory.
    pub disk_bytes_max: u64,
    /// Processes and threads of a command.
    pub processes_max: u64,
    /// Output of a command, in bytes.
    pub output_bytes_max: u64,
    /// Variables of a command, in addition to `HOME`, `LANG`, `PATH`, `TMPDIR` and `CI`, or in their place. Only a
    /// setup gets a login: a variable that is named like a secret, or has a URL with a password or token. Another
    /// command gets a web URL with a path only if it can reach that host.
    pub environment: BTreeMap<String, String>,
}

impl Default for SandboxConfig {
    fn default() -> SandboxConfig {
        SandboxConfig {
            toolchains: Vec::new(),
            hidden: Vec::new(),
            network: false,
            setup_network: true,
            private_addresses: Vec::new(),
            setup_cache_bytes_max: 16 << 30,
            cache: false,
            memory_bytes_max: 8 << 30,
            disk_bytes_max: 4 << 30,
            processes_max: 1_024,
            output_bytes_max: 256 << 20,
            environment: BTreeMap::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use redlatch_base::config::{Sources, load};

    use super::*;

    #[test]
    fn the_sample_file_shows_the_default_limits() {
        let sample = Path::new("../../../deploy/config/runner.toml");
        let config: RunnerConfig = load(&Sources::none().file(sample)).expect("valid");
        let limits =
            SandboxConfig { toolchains: Vec::new(), cache: false, environment: BTreeMap::new(), ..config.sandbox };
        assert_eq!(limits, SandboxConfig::default());
        assert_eq!((config.listen, config.mission_time_limit), (Listen::default(), CHECK_SECONDS));
    }
}
