//! The options with which a development organism is created. Users set the first four on the command line.
//! `redlatch dev`, benchmarks and tests set the others in code.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::Args;
use redlatch_base::exit::ExitCode;
use redlatch_client::Failure;
use redlatch_types::Name;
use redlatch_types::records::{CheckRule, RefProtection};

use crate::found::configs::{runner, verifiers};
use crate::found::provider::REVIEWER;

/// Size and names of a development organism.
#[derive(Args, Clone)]
pub struct InitOptions {
    /// Number of nodes: 3 or 5.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(3..=5))]
    pub nodes: u8,
    /// Name of the organism.
    #[arg(long, default_value = "dev")]
    pub name: Name,
    /// Name of the repository in which the agent may land commits.
    #[arg(long, default_value = "demo")]
    pub repository: Name,
    /// Public record of a passkey, from `redlatch console enrol`; may be repeated. A new organism has only the persons
    /// of these passkeys. `dev` adds them to an organism that exists.
    #[arg(long = "person-key", value_name = "FILE")]
    pub person_keys: Vec<PathBuf>,
    /// Whether agents may land below `refs/bench/` by policy, without a ballot.
    #[arg(skip)]
    pub(super) for_benchmarks: bool,
    /// Agents in addition to `agent`.
    #[arg(skip)]
    pub(super) more_agents: &'static [&'static str],
    /// The address of each process's host, by the name of the process. `None`: all run on the loopback address.
    #[arg(skip)]
    pub(super) host_of: Option<HostOf>,
    /// The checks that landings must pass.
    #[arg(skip)]
    pub(crate) checks: Vec<CheckRule>,
    /// If present, the runner is a service with this sandbox, and all clients know the protected repository.
    #[arg(skip)]
    pub(crate) sandbox: Option<runner::SandboxSection>,
    /// The workers and reviewers.
    #[arg(skip)]
    pub(crate) agent_services: Vec<AgentServiceName>,
    /// Runners in addition to `runner`.
    #[arg(skip)]
    pub(crate) more_runners: Vec<String>,
    /// Which refs are protected, if not all are.
    #[arg(skip)]
    pub(crate) protections: Vec<RefProtection>,
    /// The repository, if it is on a forge.
    #[arg(skip)]
    pub(crate) forge: Option<RelayedRepository>,
}

#[derive(Clone)]
pub(crate) struct AgentServiceName {
    pub(crate) name: String,
    /// `worker` or `reviewer`.
    pub(crate) role: &'static str,
}

#[derive(Clone)]
pub(crate) struct RelayedRepository {
    pub(crate) url: String,
    /// The verifiers' login on the forge.
    pub(crate) host: verifiers::GitHost,
}

/// Returns the address of a process's host.
pub type HostOf = fn(&str) -> IpAddr;

impl InitOptions {
    /// The organism that a benchmark creates for itself.
    ///
    /// # Errors
    /// [`Failure`] if a constant is not a valid name.
    pub fn for_benchmarks() -> Result<InitOptions, Failure> {
        let name = |text: &str| Name::new(text).map_err(|error| Failure::new(ExitCode::Error, error.to_string()));
        Ok(InitOptions { name: name("bench")?, for_benchmarks: true, ..InitOptions::default() })
    }

    /// The same organism with a runner service, in which landings must pass these checks.
    #[must_use]
    pub fn with_checks(self, checks: Vec<CheckRule>) -> InitOptions {
        InitOptions { checks, sandbox: Some(runner::SandboxSection::default()), ..self }
    }

    /// The same organism with a reviewer service. Its `runner.toml` has no program yet.
    #[must_use]
    pub fn with_reviewer(mut self, name: &str) -> InitOptions {
        self.agent_services.push(AgentServiceName { name: name.to_owned(), role: REVIEWER });
        self
    }

    /// An organism whose processes run on hosts of their own.
    pub fn on_hosts(nodes: u8, more_agents: &'static [&'static str], host_of: HostOf) -> InitOptions {
        InitOptions { nodes, more_agents, host_of: Some(host_of), ..InitOptions::default() }
    }
}

impl Default for InitOptions {
    fn default() -> InitOptions {
        let name = Name::new("demo").expect("a valid name");
        InitOptions {
            nodes: 3,
            name: name.clone(),
            repository: name,
            person_keys: Vec::new(),
            for_benchmarks: false,
            more_agents: &[],
            host_of: None,
            checks: Vec::new(),
            sandbox: None,
            agent_services: Vec::new(),
            more_runners: Vec::new(),
            protections: Vec::new(),
            forge: None,
        }
    }
}
