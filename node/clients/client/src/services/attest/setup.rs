//! The setup of a check: the command that installs its dependencies, and the rules for caching its result.
//!
//! The cache is keyed by the files that the check lists for its setup, such as a lock file. Only the tip of the
//! protected branch may fill it. The runner's sandbox implements `SetupRunner`.
//!
//! ```text
//!   protected tip ──setup, behind the proxy──▶ cache, by the digests of the dependency files
//!   candidate with the same dependency files  ◀── a copy, if it changes nothing that the setup has read
//!   any other candidate ──a setup of its own──▶ thrown away after the check
//! ```

use futures::future::BoxFuture;
use redlatch_types::records::{CheckRule, CheckTerms, Text, path_matcher};
use redlatch_types::{Bytes, Canonical, Digest, Name, SubjectId};

use super::{HostAccess, SandboxTask, TaskEnd};
use crate::client::Client;
use crate::failure::Failure;
use crate::git::{Git, ObjectId};
use crate::in_force::InForce;

/// How the finding of a failed setup begins.
pub(crate) const SETUP_FAILED: &str = "the setup has failed";
/// The finding of a run with a cached setup.
pub(crate) const SETUP_CACHED: &str = "setup from the cache";
const REMEDY: &str = "to avoid that, install only dependencies in the setup, and the project in the check";
/// Most characters of a path in a finding.
const PATH_CHARS_MAX: usize = 200;

/// A sandbox that runs setups, and caches their results.
pub trait SetupRunner: Send + Sync {
    /// The commit that has filled the cache under this key.
    fn cached_commit(&self, key: &Digest) -> Option<Bytes>;

    /// Whether the cache should be filled again: the cached result cannot be used for `commit`, but the result of a
    /// setup on `tip` could. The repository of `git` contains both commits.
    fn is_outdated(&self, _git: &Git, _key: &Digest, _tip: &ObjectId, _commit: &ObjectId) -> bool {
        false
    }

    /// Runs the setup in the task's checkout of `tip`, and caches its result if it passes. Only for a protected tip.
    fn fill<'a>(&'a self, task: SandboxTask<'a>, setup: &'a Setup, tip: &'a Bytes) -> BoxFuture<'a, ()>;

    /// Runs the setup or copies its cached result, and then runs the task, which may reach `hosts`.
    fn run_after<'a>(
        &'a self,
        task: SandboxTask<'a>,
        hosts: &'a HostAccess,
        setup: &'a Setup,
    ) -> BoxFuture<'a, Result<TaskAfterSetup, Failure>>;
}

/// How a setup and its task have ended.
#[derive(Debug)]
pub struct TaskAfterSetup {
    /// How the task has got its dependencies.
    pub setup_end: SetupEnd,
    /// How the task has ended, or the setup if that has failed.
    pub end: TaskEnd,
}

/// The setup for one commit.
#[derive(Clone, Debug)]
pub struct Setup {
    /// One line for `/bin/sh`.
    pub command: String,
    /// The files of the commit by whose content the result is cached.
    pub dependency_files: Vec<String>,
    /// The hosts that the setup may reach. It has no other network access.
    pub hosts: HostAccess,
    /// The key of the setup's result in the cache.
    pub key: Digest,
    /// The commit that has filled the cache. `None` if no cached result may be used.
    pub cached_commit: Option<Bytes>,
}

/// How a task has got its dependencies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SetupEnd {
    /// From the cache.
    Cached,
    /// From a setup of its own.
    Ran,
    /// From a setup of its own, because this path has changed, and the cached setup had read it, listed it or looked
    /// for it.
    Read(String),
    /// From a setup of its own, because this path is new or removed, and the runner cannot trace what a setup looks for.
    Untraced(String),
    /// The setup has failed, so the task has not run. The `TaskEnd` then describes the setup.
    Failed,
}

impl SetupEnd {
    /// Adds a sentence about the setup to the findings of a run. A failed setup goes to the front, because the first
    /// finding says how the run has ended.
    pub(super) fn add_to(&self, findings: &mut Vec<Text>) {
        let text = match self {
            SetupEnd::Cached => SETUP_CACHED.to_owned(),
            SetupEnd::Ran => "the setup ran first".to_owned(),
            SetupEnd::Read(path) if path.starts_with(".git/") => {
                format!("the setup runs every time, because it reads git's history; {REMEDY}")
            }
            SetupEnd::Read(path) => {
                format!("the setup ran again, because {path:.PATH_CHARS_MAX$} has changed; {REMEDY}")
            }
            SetupEnd::Untraced(path) => format!(
                "the setup ran again, because it may look for {path:.PATH_CHARS_MAX$}; with a working strace, the runner could tell"
            ),
            SetupEnd::Failed => return findings.insert(0, Text::lossy(SETUP_FAILED)),
        };
        findings.push(Text::lossy(&text));
    }
}

/// The key of a setup that lists `hosts`. `key` is the key of the same setup without hosts.
pub(super) fn key_with_hosts(key: Digest, hosts: &[Name]) -> Digest {
    if hosts.is_empty() { key } else { Digest::of_parts(&[&key.0, &hosts.to_vec().to_canonical()]) }
}

impl Setup {
    /// The key under which a fill stores its result, once the setup has run. A learning setup gets the key of a
    /// setup that lists the contacted hosts, so it need not run again.
    pub fn result_key(&self) -> Digest {
        if !self.hosts.is_learning() {
            return self.key;
        }
        key_with_hosts(self.key, &Vec::from_iter(self.hosts.traffic().contacted))
    }

    /// The setup for a commit, or `None` if the terms have no setup. `listing` is the commit's output of
    /// `git ls-tree -r -z`. `owner` is part of the cache key, so different owners share no cached result.
    pub(super) fn of(terms: &CheckTerms, owner: Digest, listing: &str) -> Option<Setup> {
        let command = terms.setup.as_ref()?;
        let is_dependency = path_matcher(&terms.dependency_paths);
        let entries = listing.split_terminator('\0').filter_map(|it| it.split_once('\t'));
        let entries = Vec::from_iter(entries.filter(|(_, path)| is_dependency(path)));
        let listed = String::from_iter(entries.iter().map(|(id, path)| format!("{id}\t{path}\0")));
        Some(Setup {
            command: command.to_string(),
            hosts: HostAccess::of_setup(terms),
            key: key_with_hosts(
                Digest::of_parts(&[&owner.0, &command.to_canonical(), listed.as_bytes()]),
                &terms.setup_hosts,
            ),
            dependency_files: entries.iter().map(|(_, path)| (*path).to_owned()).collect(),
            cached_commit: None,
        })
    }
}

impl Client {
    /// The terms, such as the setup, with which a command of a mission or a release runs. They are taken from the
    /// repository's first check that has a setup and lists this runner.
    ///
    /// # Errors
    /// [`Failure`] if no majority answers with the same terms.
    pub(crate) async fn repository_terms(&self, repository: &Name, runner: &SubjectId) -> Result<CheckTerms, Failure> {
        self.terms_with_setup(repository, |it| it.runners.contains(runner)).await
    }

    /// The terms of the repository's first check that has a setup and is accepted by `fits`, or empty terms if there is
    /// no such check. A majority of the nodes must report the same terms, because one node alone must not be able to
    /// make a service run a command.
    pub(crate) async fn terms_with_setup(
        &self,
        repository: &Name,
        fits: impl Fn(&CheckRule) -> bool,
    ) -> Result<CheckTerms, Failure> {
        let is_usable =
            |check: &&CheckRule| check.repository == *repository && check.terms.setup.is_some() && fits(check);
        let client = self.for_call().await?;
        let mut reported_terms = Vec::new();
        let asked = client.nodes.members().map(|node| client.nodes.governance_of(&node.name, client.left()));
        let mut answers = futures::stream::FuturesUnordered::from_iter(asked);
        let majority = answers.len() / 2 + 1;
        while let Some(answer) = futures::StreamExt::next(&mut answers).await {
            let Some(rules) = answer.ok().and_then(|it| InForce::read(&it).ok()) else {
                continue;
            };
            let check = rules.constitution.checks.iter().find(is_usable);
            let terms = check.map(|it| it.terms.clone()).unwrap_or_default();
            reported_terms.push(terms.clone());
            if reported_terms.iter().filter(|it| **it == terms).count() >= majority {
                // Drop the hosts. Persons have permitted them only for the check's own command.
                return Ok(CheckTerms { hosts: Vec::new(), ..terms });
            }
        }
        let text = format!("no majority of the nodes shows the same setup for {repository}");
        Err(Failure::new(crate::ExitCode::Unavailable, text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_dependency_files_the_hosts_and_the_owner_change_the_key() {
        let terms = CheckTerms {
            setup: Some(Text::lossy("npm ci")),
            dependency_paths: vec![Text::lossy("**/package.json")],
            ..CheckTerms::default()
        };
        let setup = |owner: &[u8], package: &str, source: &str| {
            let listing = format!("100644 blob {package}\tweb/package.json\x00100644 blob {source}\tweb/a.js\0");
            Setup::of(&terms, Digest::of(owner), &listing).expect("a setup")
        };
        let first = setup(b"main", "aa", "bb");
        assert_eq!(first.dependency_files, ["web/package.json"]);
        assert_eq!(first.key, setup(b"main", "aa", "cc").key);
        assert_ne!(first.key, setup(b"main", "cc", "bb").key);
        assert_ne!(first.key, setup(b"other", "aa", "bb").key);
        let confined = CheckTerms { setup_hosts: vec![Name::new("example.org").expect("a name")], ..terms.clone() };
        let [open, confined] = [&terms, &confined].map(|it| Setup::of(it, Digest::ZERO, "").expect("a setup").key);
        assert_ne!(open, confined);
    }
}
