//! The *shape* of a development organism: the options with which it is created. Users set the first four on the command
//! line. `redlatch dev`, benchmarks and tests set the others in code.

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
pub struct Shape {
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
    /// If present, the runner is a service with this sandbox, and all clients know the gated repository.
    #[arg(skip)]
    pub(crate) sandbox: Option<runner::Sandbox>,
    /// Name and role of each agent that is a worker or reviewer service.
    #[arg(skip)]
    pub(crate) crew: Vec<(String, &'static str)>,
    /// Runners in addition to `runner`.
    #[arg(skip)]
    pub(crate) more_runners: Vec<String>,
    /// Which refs are protected, if not all are.
    #[arg(skip)]
    pub(crate) protections: Vec<RefProtection>,
    /// The URL of the repository and the login there, if it is on a forge.
    #[arg(skip)]
    pub(crate) forge: Option<(String, verifiers::GitHost)>,
}

/// Returns the address of a process's host.
pub type HostOf = fn(&str) -> IpAddr;

impl Shape {
    /// The organism that a benchmark creates for itself.
    ///
    /// # Errors
    /// [`Failure`] if a constant is not a valid name.
    pub fn for_benchmarks() -> Result<Shape, Failure> {
        let name = |text: &str| Name::new(text).map_err(|error| Failure::new(ExitCode::Error, error.to_string()));
        Ok(Shape { name: name("bench")?, for_benchmarks: true, ..Shape::default() })
    }

    /// The same organism with a runner service, in which landings must pass these checks.
    #[must_use]
    pub fn with_checks(self, checks: Vec<CheckRule>) -> Shape {
        Shape { checks, sandbox: Some(runner::Sandbox::default()), ..self }
    }

    /// The same organism with a reviewer service. Its `runner.toml` has no program yet.
    #[must_use]
    pub fn with_reviewer(mut self, name: &str) -> Shape {
        self.crew.push((name.to_owned(), REVIEWER));
        self
    }

    /// An organism whose processes run on hosts of their own.
    pub fn on_hosts(nodes: u8, more_agents: &'static [&'static str], host_of: HostOf) -> Shape {
        Shape { nodes, more_agents, host_of: Some(host_of), ..Shape::default() }
    }
}

impl Default for Shape {
    fn default() -> Shape {
        let name = Name::new("demo").expect("a valid name");
        Shape {
            nodes: 3,
            name: name.clone(),
            repository: name,
            person_keys: Vec::new(),
            for_benchmarks: false,
            more_agents: &[],
            host_of: None,
            checks: Vec::new(),
            sandbox: None,
            crew: Vec::new(),
            more_runners: Vec::new(),
            protections: Vec::new(),
            forge: None,
        }
    }
}
