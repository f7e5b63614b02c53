//! The brain of a development organism: its admission, its served paths, and its address for the clients.

use std::path::Path;

use redlatch_client::Failure;
use redlatch_client::propose::{Change, ServedPaths};
use redlatch_link::config::{self, Sources};
use redlatch_link::file::{self, Access};

use redlatch_terminal::{Common, output};
use redlatch_types::records::ActorKind;

use super::{BRAIN, Process, ProcessKind, configurations, grow, run_tool};

/// Admits a brain, unless the organism has one. Lets it serve all paths of each repository that has no served paths.
pub(super) async fn add(folder: &Path, operator: &Common) -> Result<(), Failure> {
    let client = operator.client("operator")?.for_call().await?;
    let rules = client.in_force().await?;
    let gates = rules.subjects.iter().filter(|it| it.actor_kind == ActorKind::Gate && it.revoked_at_optional.is_none());
    let mut repositories = rules.repositories_among(gates.flat_map(|it| &it.scopes));
    repositories.sort();
    repositories.dedup();
    if configurations(folder, &BRAIN)?.is_empty() {
        let mut arguments = vec!["admit", BRAIN.role, "--new", BRAIN.role];
        arguments.extend(repositories.iter().flat_map(|it| ["--repository", it.as_str()]));
        run_tool(folder, &arguments).await?;
    }

    for repository in repositories.iter().filter(|it| rules.constitution.served_in(it).is_none()) {
        let change = Change::Serve(ServedPaths { repository: repository.to_string(), paths: vec!["**".to_owned()] });
        grow::apply(folder, operator, &change).await?;
        output::note(&format!("the brain serves all paths of {repository}; redlatch propose brain changes that"));
    }
    Ok(())
}

/// Writes the brain's address into each client's configuration that names no brain.
pub(super) fn announce(folder: &Path, brain: &Process) -> Result<(), Failure> {
    let clients = ProcessKind { file: "client.toml", ..BRAIN };
    let line = format!("brain = \"{}\"\n", brain.address("clients")?);
    for path in configurations(folder, &clients)?.values() {
        let settings: toml::Table = config::load(&Sources::none().file(path))?;
        if !settings.contains_key("brain") {
            let old = file::read_file(path)?;
            let old = old.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&old);
            file::replace_file(path, &[line.as_bytes(), old].concat(), Access::Private)?;
        }
    }
    Ok(())
}
