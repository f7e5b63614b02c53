//! Sets up the brain for `redlatch dev --brain`: admits it, lets it serve all paths, and writes its address into the
//! configurations of clients and workers.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::config::{self, Sources};
use redlatch_base::file::{self, Access};
use redlatch_client::Failure;
use redlatch_client::propose::{ProposedChange, ServedPaths};

use redlatch_terminal::{CommonOptions, output};
use redlatch_types::records::ActorKind;

use super::process::{DevProcess, run_tool};
use super::processes::Processes;
use super::reconfigure;
use crate::found::provider::WORKER;
use crate::kinds::{BRAIN, ProcessKind, RUNNER, configurations};

/// Admits a brain, unless the organism has one. Lets it serve all paths of each repository that has no served paths.
pub(super) async fn add(folder: &Path, operator: &CommonOptions) -> Result<(), Failure> {
    let client = operator.client("operator")?.for_call().await?;
    let rules = client.in_force().await?;
    let gates =
        rules.subjects.iter().filter(|subject| subject.actor_kind == ActorKind::Gate && subject.revoked_at.is_none());
    let mut repositories = rules.repositories_among(gates.flat_map(|it| &it.scopes));
    repositories.sort();
    repositories.dedup();
    if configurations(folder, &BRAIN)?.is_empty() {
        let mut arguments = vec!["admit", BRAIN.role, "--new", BRAIN.role];
        arguments.extend(repositories.iter().flat_map(|it| ["--repository", it.as_str()]));
        run_tool(folder, &arguments).await?;
    }

    for repository in repositories.iter().filter(|repository| rules.constitution.served_in(repository).is_none()) {
        let change =
            ProposedChange::Serve(ServedPaths { repository: repository.to_string(), paths: vec!["**".to_owned()] });
        reconfigure::propose_and_approve(folder, operator, &change).await?;
        output::note(&format!(
            "agents may ask the brain about every file of {repository}; redlatch propose brain limits that"
        ));
    }
    Ok(())
}

/// Writes the brain's address into the configuration of each client that has no `brain` key yet.
pub(super) fn announce(folder: &Path, brain: &DevProcess) -> Result<(), Failure> {
    let clients = ProcessKind { file: "client.toml", ..BRAIN };
    write_address(folder, &clients, brain.address("clients")?, |_| true).map(drop)
}

/// Gives the address of a running brain to each worker that has no `brain` key yet, and restarts these workers.
pub(super) async fn connect_workers(
    folder: &Path,
    processes: &mut Processes,
    ready_within: Duration,
) -> Result<(), Failure> {
    let Some(brain) = processes.all().iter().find(|it| it.role == BRAIN.role) else { return Ok(()) };
    let files = write_address(folder, &RUNNER, brain.address("clients")?, is_worker)?;
    processes.restart_runners(&files, ready_within).await
}

fn is_worker(settings: &toml::Table) -> bool {
    settings.contains_key(WORKER)
}

/// Adds the key `brain` to each configuration of this kind that lacks it and that `is_caller` accepts. Returns the
/// changed files.
fn write_address(
    folder: &Path,
    kind: &ProcessKind,
    address: SocketAddr,
    is_caller: fn(&toml::Table) -> bool,
) -> Result<Vec<PathBuf>, Failure> {
    let line = format!("brain = \"{address}\"\n");
    let mut changed = Vec::new();
    for path in configurations(folder, kind)?.values() {
        let settings: toml::Table = config::load(&Sources::none().file(path))?;
        if is_caller(&settings) && !settings.contains_key("brain") {
            // The line goes first, because a top-level key must precede all sections. A byte order mark is dropped.
            let old = file::read_file(path)?;
            let old = old.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&old);
            file::replace_file(path, &[line.as_bytes(), old].concat(), Access::Private)?;
            changed.push(path.clone());
        }
    }
    Ok(changed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_worker_gets_the_address_and_only_once() {
        let folder = tempfile::tempdir().unwrap();
        let [worker, _] = ["worker", "reviewer"].map(|role| {
            let own = folder.path().join(RUNNER.subfolder).join(role);
            std::fs::create_dir_all(&own).unwrap();
            std::fs::write(own.join(RUNNER.file), format!("[{role}]\ncommand = 'true'\n")).unwrap();
            own.join(RUNNER.file)
        });
        let write = || write_address(folder.path(), &RUNNER, ([127, 0, 0, 1], 7950).into(), is_worker).unwrap();
        assert_eq!(write(), [worker]);
        assert!(write().is_empty());
    }
}
