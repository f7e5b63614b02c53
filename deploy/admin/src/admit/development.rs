//! `redlatch admit --new`: in a development organism one command does the work of the newcomer, the operator and the
//! persons, because all their keys are in one folder.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use redlatch_base::config::{self, Sources};
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_client::propose::key_record;
use redlatch_client::{Client, Failure, authenticator};
use redlatch_model::config::NodeConfig;
use redlatch_types::SubjectId;
use redlatch_types::records::EnrolledKey;

use super::NewcomerFile;
use super::change::Newcomer;
use crate::found::configs::runner::SandboxSection;
use crate::found::configs::{BRAIN_FILE, EFFECTOR_FILE, HostSettings, NodePorts, RepositorySource, RunnerService};
use crate::found::enrol::enrol_locally;
use crate::found::enrolment::{Enrolment, PartyRole, check_name};
use crate::found::init::configs::listen;
use crate::found::install::public_file::PublicFile;
use crate::{approvers, kinds};

/// A new party in the folder of a development organism.
pub(super) struct LocalParty {
    folder: PathBuf,
    host: IpAddr,
    diagnostics: SocketAddr,
    /// A free port. Only a brain uses it.
    brain_port: u16,
    /// The persons in whose name the command approves the admission. Their authenticators are files in the organism's
    /// folder.
    pub(super) approvers: Vec<SubjectId>,
}

pub(super) struct LocalEnrolment {
    pub(super) newcomer: Newcomer,
    pub(super) local: LocalParty,
}

/// The settings that a new party copies from the organism's first runner service.
struct FirstRunner {
    sandbox: SandboxSection,
    repositories: Vec<RepositorySource>,
}

/// Creates the folder and the keys of a new party. If the command is repeated, reads the existing keys. `names` holds
/// the command's positional arguments, which must be exactly one name.
pub(super) fn enrol(
    organism: Option<&Path>,
    client: &Client,
    role: PartyRole,
    names: &[PathBuf],
    host: IpAddr,
    mut passkeys: Vec<EnrolledKey>,
) -> Result<LocalEnrolment, Failure> {
    let usage = |text: &str| Failure::new(ExitCode::Usage, text);
    let organism = organism.ok_or_else(|| {
        usage("--new needs the --dir of a development organism")
            .hint("in production, run redlatch enrol on the new host")
    })?;
    let is_node = role == PartyRole::Node;
    // The other roster members cannot be added this way: verifiers, sentinel and actuator.
    let is_subject_or_node = is_node || !role.is_roster_member();
    let name = match names {
        [name] if is_subject_or_node => name,
        _ => return Err(usage("--new takes one name, for a subject or a node")),
    };
    let name = name.to_string_lossy();
    check_name(&name).map_err(|why| usage(&why))?;
    let folder = organism.join(if is_node { "nodes" } else { "clients" }).join(&*name);
    // A folder with `keys` comes from an earlier run of this command. Any other folder belongs to a founding party.
    if folder.exists() && !folder.join("keys").exists() {
        return Err(usage(&format!("the organism has a party named {name}")).hint("choose a new name"));
    }
    let enrolment = enrol_locally(role, &name, &folder, host)?;
    if role == PartyRole::Person && passkeys.is_empty() {
        let secret = folder.join(authenticator::FILE);
        // The name PERSON-laptop means another computer of that person, so the passkey is that person's.
        let prefixes = name.match_indices('-').map(|(end, _)| &name[..end]);
        let mut persons =
            prefixes.filter(|prefix| organism.join("clients").join(prefix).join(authenticator::FILE).exists());
        let person = persons.next().unwrap_or(&name).parse().map_err(|_| usage("the name is invalid"))?;
        if !secret.exists() {
            authenticator::create_with_record(&secret, person)?;
        }
        passkeys.push(key_record(&file::beside(&secret, ".key"))?);
    }
    let mut newcomer = Newcomer::new(enrolment, passkeys);
    let ports = listen()?;
    newcomer.node_ports = NodePorts { peers: ports.peers.port(), clients: ports.clients.port() };
    let local = LocalParty {
        folder,
        host,
        diagnostics: ports.diagnostics,
        brain_port: ports.clients.port(),
        approvers: approvers::in_folder(organism, client),
    };
    Ok(LocalEnrolment { newcomer, local })
}

/// The peer address of every node in the folder, by name. `None` for a production organism.
pub(super) fn peers(organism: Option<&Path>) -> Result<Option<BTreeMap<String, String>>, Failure> {
    let Some(organism) = organism else {
        return Ok(None);
    };
    let address = |(name, file): (String, PathBuf)| {
        let node: NodeConfig = config::load(&Sources::none().file(&file))?;
        Ok((name, node.listen.peers.to_string()))
    };
    kinds::nodes(organism)?.into_iter().map(address).collect::<Result<_, _>>().map(Some)
}

impl LocalParty {
    /// `None` if the organism has no runner service.
    fn first_runner(&self) -> Result<Option<FirstRunner>, Failure> {
        let file = self.folder.with_file_name("runner").join("runner.toml");
        if !file.exists() {
            return Ok(None);
        }
        let config: serde_json::Value = config::load(&Sources::none().file(&file))?;
        let sources = config["repositories"].as_object().into_iter().flatten();
        let repositories = sources.map(|(name, source)| RepositorySource {
            name: name.clone(),
            source: source.as_str().unwrap_or_default().into(),
        });
        let sandbox = serde_json::from_value(config["sandbox"].clone()).unwrap_or_default();
        Ok(Some(FirstRunner { sandbox, repositories: repositories.collect() }))
    }

    /// The name and source of the organism's first repository, read from the configuration of the verifier `v1`.
    fn first_repository(&self) -> Result<RepositorySource, Failure> {
        let file = self.folder.join("../../verifiers/v1/verifier.toml");
        let config: serde_json::Value = config::load(&Sources::none().file(&file))?;
        let setting = |key: &str| config["evaluate"]["git"][key].as_str().unwrap_or_default();
        Ok(RepositorySource { name: setting("repository").to_owned(), source: setting("source").into() })
    }

    /// The settings that `redlatch install` would take from its options on a real host.
    fn settings(&self, party: &Enrolment) -> Result<HostSettings, Failure> {
        let has_authenticator = self.folder.join(authenticator::FILE).exists();
        let first_runner = self.first_runner()?;
        let sandbox = first_runner.as_ref().filter(|_| party.role == PartyRole::Runner).map(|it| it.sandbox.clone());
        Ok(HostSettings {
            data: if party.role.is_roster_member() { "./data" } else { "./state" }.into(),
            listen: self.host,
            repositories: match party.role {
                PartyRole::Brain => vec![self.first_repository()?],
                PartyRole::Gate => Vec::new(),
                _ => first_runner.map(|it| it.repositories).unwrap_or_default(),
            },
            ports: if party.role == PartyRole::Brain { vec![self.brain_port] } else { Vec::new() },
            brain: String::new(),
            runner: sandbox.map(|sandbox| RunnerService { data: "./state".into(), sandbox }),
            provider: None,
            git_hosts: Vec::new(),
            diagnostics: Some(self.diagnostics),
            authenticator: if has_authenticator { Path::new(".").join(authenticator::FILE) } else { PathBuf::new() },
        })
    }

    /// Writes the party's files, and returns its configuration file.
    pub(super) fn install(&self, party: &Enrolment, public: &PublicFile) -> Result<NewcomerFile, Failure> {
        let host = self.settings(party)?;
        for (name, bytes) in public.files(party, &self.folder, &host, None)? {
            file::replace_file(&self.folder.join(name), &bytes, Access::Public)?;
        }
        let file = |name| self.folder.join(name).display().to_string();
        let (config, next_step) = match party.role {
            PartyRole::Node => (
                "node.toml",
                format!(
                    "restart redlatch dev, or run env -u REDLATCH_DIR redlatch-node --config {}",
                    file("node.toml")
                ),
            ),
            PartyRole::Gate if self.folder.join(EFFECTOR_FILE).exists() => {
                (EFFECTOR_FILE, format!("put definitions in {}, and restart redlatch dev", file("actions")))
            }
            PartyRole::Gate => {
                ("gate.toml", format!("redlatch --config {} gate install --repo PATH", file("gate.toml")))
            }
            PartyRole::Runner if host.runner.is_some() => (
                "runner.toml",
                format!(
                    "restart redlatch dev, or run env -u REDLATCH_DIR redlatch-runner --config {}",
                    file("runner.toml")
                ),
            ),
            PartyRole::Brain => (BRAIN_FILE, "restart redlatch dev with --brain".to_owned()),
            _ => ("client.toml", format!("add --as {} to a command", party.name)),
        };
        Ok(NewcomerFile { path: self.folder.join(config), next_step })
    }
}
