//! The configuration file of a verifier: `verifier.toml`.
//!
//! This tool does not depend on the verifier's crate, so it has its own types for the file. `redlatch-verifier config
//! check` validates the file. Missing keys get the verifier's default.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use redlatch_base::transport::Tls;
use redlatch_client::config::is_unset;
use redlatch_types::records::{ActorKind, Genesis};
use serde::Serialize;

use super::process::{MemberAddresses, ProcessFiles};

/// A verifier's configuration file.
#[derive(Serialize)]
pub(crate) struct VerifierToml {
    data: PathBuf,
    genesis: PathBuf,
    policy: PathBuf,
    nodes: BTreeMap<String, String>,
    peers: BTreeMap<String, String>,
    sentinel: String,
    keys: VerifierKeyFiles,
    listen: VerifierListen,
    evaluate: EvaluateSection,
    tls: Tls,
}

#[derive(Serialize)]
struct VerifierKeyFiles {
    vote: PathBuf,
    witness: PathBuf,
    share_passphrase: PathBuf,
}

#[derive(Serialize)]
struct VerifierListen {
    ballots: SocketAddr,
    diagnostics: SocketAddr,
}

#[derive(Serialize)]
struct EvaluateSection {
    /// `None` for the verifier's default. An empty list rejects everything.
    #[serde(skip_serializing_if = "Option::is_none")]
    evaluators: Option<Vec<String>>,
    git: GitSection,
    evidence: EvidenceSection,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    repositories: BTreeMap<String, RepositorySection>,
}

#[derive(Serialize)]
struct GitSection {
    repository: String,
    #[serde(skip_serializing_if = "is_unset")]
    source: PathBuf,
    symlinks: &'static str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    hosts: Vec<GitHost>,
}

/// The settings in which a further repository differs from `[evaluate.git]`.
#[derive(Serialize)]
struct RepositorySection {
    source: PathBuf,
}

/// A git host from which a verifier fetches the repositories that persons add later, and the verifier's login there.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct GitHost {
    pub(crate) prefix: String,
    #[serde(skip_serializing_if = "is_unset")]
    pub(crate) token_file: PathBuf,
    #[serde(skip_serializing_if = "is_unset")]
    pub(crate) ssh_key: PathBuf,
    #[serde(skip_serializing_if = "is_unset")]
    pub(crate) authority: PathBuf,
}

#[derive(Serialize)]
struct EvidenceSection {
    runner_keys: Vec<String>,
    admitted_runners: bool,
    constitution_runners: bool,
}

/// The repositories whose candidates a verifier judges.
pub(crate) struct ChosenRepositories {
    /// Name of the first repository, as grants spell it.
    pub repository: String,
    /// Path or URL from which candidates are fetched. Empty if it is not known yet.
    pub(crate) source: PathBuf,
    /// The sources of more repositories, by name.
    pub(crate) more: BTreeMap<String, PathBuf>,
    pub(crate) hosts: Vec<GitHost>,
}

/// Configures the verifier `name`. It accepts the signed results of enrolled runners. If `chosen` has neither a
/// source nor a git host, the verifier cannot fetch any commit, so it is configured to reject every intent.
pub(crate) fn config(
    name: &str,
    files: ProcessFiles,
    addresses: &MemberAddresses,
    genesis: &Genesis,
    mut chosen: ChosenRepositories,
    ballots: SocketAddr,
    diagnostics: SocketAddr,
) -> VerifierToml {
    let subjects = genesis.subjects.iter();
    let runners = subjects.filter(|subject| subject.actor_kind == ActorKind::Runner);
    let runner_keys: Vec<String> = runners.map(|it| it.public_key.to_string()).collect();
    let can_judge = !is_unset(&chosen.source) || !chosen.hosts.is_empty();
    if can_judge && is_unset(&chosen.source) {
        // Only git hosts are given. The verifier would refuse a repository's name without a source.
        chosen.repository.clear();
    }
    let mut peers = addresses.verifiers.clone();
    peers.remove(name);
    VerifierToml {
        data: files.data,
        genesis: files.genesis,
        policy: files.policy,
        nodes: addresses.nodes.clone(),
        peers,
        sentinel: addresses.sentinel.clone(),
        keys: VerifierKeyFiles {
            vote: files.keys.join("vote.key"),
            witness: files.keys.join("witness.key"),
            share_passphrase: files.keys.join("share.passphrase"),
        },
        listen: VerifierListen { ballots, diagnostics },
        evaluate: EvaluateSection {
            evaluators: (!can_judge).then(Vec::new),
            git: GitSection {
                repository: chosen.repository,
                source: chosen.source,
                symlinks: "inside",
                hosts: chosen.hosts,
            },
            evidence: EvidenceSection { runner_keys, admitted_runners: true, constitution_runners: true },
            repositories: chosen.more.into_iter().map(|(name, source)| (name, RepositorySection { source })).collect(),
        },
        tls: files.tls,
    }
}
