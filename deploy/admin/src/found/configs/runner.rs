//! The configuration file of a runner service: `runner.toml`. Missing keys get the runner's default.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use redlatch_base::transport::Tls;
use redlatch_client::ClientConfig;
use redlatch_client::config::RepositoryAddress;
use serde::{Deserialize, Serialize};

/// A runner's configuration file.
#[derive(Serialize)]
pub(crate) struct RunnerToml {
    data: PathBuf,
    genesis: PathBuf,
    policy: PathBuf,
    signing_key: PathBuf,
    sentinel: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    brain: String,
    nodes: BTreeMap<String, String>,
    repositories: BTreeMap<String, RepositoryAddress>,
    sandbox: SandboxSection,
    listen: RunnerListen,
    tls: Tls,
}

#[derive(Serialize)]
struct RunnerListen {
    diagnostics: SocketAddr,
}

/// The section `[sandbox]`: which files, network and variables a check gets. These are some of the keys of the runner's
/// `SandboxConfig`, which explains them.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct SandboxSection {
    pub(crate) toolchains: Vec<PathBuf>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) hidden: Vec<PathBuf>,
    pub(crate) network: bool,
    pub(crate) cache: bool,
    pub(crate) environment: BTreeMap<String, String>,
}

/// Builds a runner service's configuration from the client configuration of the same subject.
pub(crate) fn config(client: ClientConfig, sandbox: SandboxSection, diagnostics: SocketAddr) -> RunnerToml {
    RunnerToml {
        data: client.state,
        genesis: client.genesis,
        policy: client.policy,
        signing_key: client.signing_key,
        sentinel: client.sentinel,
        brain: client.brain,
        nodes: client.nodes,
        repositories: client.repositories,
        sandbox,
        listen: RunnerListen { diagnostics },
        tls: client.tls,
    }
}
