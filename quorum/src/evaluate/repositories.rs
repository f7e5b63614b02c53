//! Lets the evaluators that fetch candidates judge any number of repositories.
//!
//! ```text
//!   [evaluate.git] ─▶ + [evaluate.repositories.NAME] ─▶ + the URL that persons added ─▶ clones and evaluator of NAME
//! ```
//!
//! The repository that `[evaluate.git]` itself names is set up at once, and the others when they are first needed.
//!
//! Each repository has clones of its own. Otherwise a candidate from one repository could be accepted for another.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use redlatch_base::setup::SetupFailure;
use redlatch_link::candidate_pack::SignedPack;
use redlatch_types::checkpoint::DeploymentStage;
use redlatch_types::records::{ActionClass, Text};
use redlatch_types::{Digest, Name};
use serde::{Deserialize, Serialize};

use super::git::{GitConfig, Quarantine, Symlinks};
use super::{AnnouncedLanding, Evaluator, EvaluatorError, EvaluatorInput, EvaluatorReport, SourceProbe};

/// One section `[evaluate.repositories.NAME]`: what differs from `[evaluate.git]` for this repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Exceptions {
    /// Path or URL. Default: the URL that persons have added, if `evaluate.git.hosts` allows it.
    #[serde(deserialize_with = "redlatch_base::config::path_or_url")]
    pub source: String,
    /// Patterns of paths that may change.
    pub allowed_paths: Option<Vec<String>>,
    /// Patterns of paths that may not change.
    pub forbidden_paths: Option<Vec<String>>,
    /// Which symbolic links may be added or changed.
    pub symlinks: Option<Symlinks>,
    /// Largest changed file, in bytes.
    pub file_bytes_max: Option<u64>,
    /// Largest sum of all changed files, in bytes.
    pub changed_bytes_max: Option<u64>,
    /// Largest number of changed paths.
    pub changed_files_max: Option<u64>,
    /// Largest number of commits between the old and the new head.
    pub commits_max: Option<u64>,
    /// For the evaluator `impact`: patterns of files that a change must not reach.
    pub guarded_paths: Option<Vec<String>>,
}

impl Exceptions {
    /// Returns the settings of the repository `name`: `defaults`, overridden by these exceptions. The source is `url`,
    /// unless the exceptions set a source.
    pub(super) fn applied(&self, defaults: &GitConfig, name: &str, url: &str) -> GitConfig {
        let overrides = self.clone();
        let defaults = defaults.clone();
        GitConfig {
            repository: name.to_owned(),
            source: if overrides.source.is_empty() { url.to_owned() } else { overrides.source },
            allowed_paths: overrides.allowed_paths.unwrap_or(defaults.allowed_paths),
            forbidden_paths: overrides.forbidden_paths.unwrap_or(defaults.forbidden_paths),
            symlinks: overrides.symlinks.unwrap_or(defaults.symlinks),
            file_bytes_max: overrides.file_bytes_max.unwrap_or(defaults.file_bytes_max),
            changed_bytes_max: overrides.changed_bytes_max.unwrap_or(defaults.changed_bytes_max),
            changed_files_max: overrides.changed_files_max.unwrap_or(defaults.changed_files_max),
            commits_max: overrides.commits_max.unwrap_or(defaults.commits_max),
            ..defaults
        }
    }
}

/// The settings and the clones of one repository.
#[derive(Clone)]
pub(super) struct ClonedRepository {
    pub(super) git: Arc<GitConfig>,
    pub(super) quarantine: Arc<Quarantine>,
}

/// All repositories of a verifier.
pub(super) struct ClonedRepositories {
    /// The one that `[evaluate.git]` names.
    pub(super) primary: ClonedRepository,
    defaults: GitConfig,
    exceptions: BTreeMap<String, Exceptions>,
    data: PathBuf,
    opened: Mutex<BTreeMap<Name, ClonedRepository>>,
}

impl ClonedRepositories {
    /// Creates no clone yet.
    pub(super) fn new(
        defaults: &GitConfig,
        exceptions: &BTreeMap<String, Exceptions>,
        data: PathBuf,
    ) -> ClonedRepositories {
        let overrides = exceptions.get(&defaults.repository).cloned().unwrap_or_default();
        let git = overrides.applied(defaults, &defaults.repository, &defaults.source);
        ClonedRepositories {
            primary: ClonedRepository { quarantine: git.quarantine(&data), git: Arc::new(git) },
            defaults: defaults.clone(),
            exceptions: exceptions.clone(),
            data,
            opened: Mutex::default(),
        }
    }

    /// Whether the source in `[evaluate.git]` serves all repositories. That is so if the section names no repository,
    /// unless it only lists hosts.
    fn has_one_source(&self) -> bool {
        self.primary.git.repository.is_empty() && !self.primary.git.has_only_hosts()
    }

    /// Whether `[evaluate.git]` has the source of this repository.
    fn is_primary(&self, name: &Name) -> bool {
        name.as_str() == self.primary.git.repository || self.has_one_source()
    }

    /// The names of the repositories from which this verifier can fetch: those with a configured source, and the
    /// `added` ones whose URL it allows. `None` if one source serves all repositories.
    fn with_source(&self, added: &BTreeMap<Name, Text>) -> Option<Vec<String>> {
        let primary = Some(self.primary.git.repository.as_str()).filter(|it| !it.is_empty());
        let configured = self.exceptions.iter();
        let configured = configured.filter(|(_, it)| !it.source.is_empty());
        let allowed = added.iter().filter(|(_, url)| self.allows(url.as_str()));
        let others = configured.map(|(name, _)| name.as_str()).chain(allowed.map(|(name, _)| name.as_str()));
        (!self.has_one_source()).then(|| others.chain(primary).map(str::to_owned).collect())
    }

    fn allows(&self, url: &str) -> bool {
        self.defaults.hosts.iter().any(|it| it.allows(url))
    }

    /// The repository of a landing that a node has announced. `None` if this verifier does not judge that repository.
    fn of(&self, landing: &AnnouncedLanding) -> Option<ClonedRepository> {
        if self.is_primary(&landing.repository) {
            return Some(self.primary.clone());
        }
        self.open(&landing.repository, landing.repository_url.as_ref()).ok()
    }

    /// Returns a repository other than the primary one, and sets it up on first use. `url` is the URL that persons gave
    /// when they added the repository.
    fn open(&self, name: &Name, url: Option<&Text>) -> Result<ClonedRepository, String> {
        let mut opened = self.opened.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(repository) = opened.get(name) {
            return Ok(repository.clone());
        }
        let exceptions = self.exceptions.get(name.as_str()).cloned().unwrap_or_default();
        let url = url.map_or("", Text::as_str);
        if exceptions.source.is_empty() && !self.allows(url) {
            let why = match url {
                "" => String::new(),
                url => format!(": `evaluate.git.hosts` does not allow {url}"),
            };
            return Err(format!("this verifier does not judge the repository {name}{why}"));
        }
        let git = exceptions.applied(&self.defaults, name.as_str(), url);
        let folder = Digest::of(name.as_str().as_bytes()).to_string();
        let quarantine = git.quarantine(&self.data.join("repositories").join(folder));
        let repository = ClonedRepository { git: Arc::new(git), quarantine };
        opened.insert(name.clone(), repository.clone());
        Ok(repository)
    }
}

/// Creates an evaluator for one repository.
pub(super) type CreateEvaluator =
    Box<dyn Fn(&ClonedRepository) -> Result<Arc<dyn Evaluator>, SetupFailure> + Send + Sync>;

/// One evaluator, with an instance for each repository.
pub(super) struct PerRepository {
    primary: Arc<dyn Evaluator>,
    repositories: Arc<ClonedRepositories>,
    create: CreateEvaluator,
    created: Mutex<BTreeMap<Name, Arc<dyn Evaluator>>>,
}

impl PerRepository {
    /// Creates the instance for the primary repository at once, so that invalid settings are found at the start.
    pub(super) fn new(
        repositories: &Arc<ClonedRepositories>,
        create: CreateEvaluator,
    ) -> Result<PerRepository, SetupFailure> {
        Ok(PerRepository {
            primary: create(&repositories.primary)?,
            repositories: Arc::clone(repositories),
            create,
            created: Mutex::default(),
        })
    }

    /// Returns the instance for the repository of a landing, and creates it on first use. For any other action, returns
    /// the instance of the primary repository.
    fn instance(&self, input: &EvaluatorInput) -> Result<Arc<dyn Evaluator>, String> {
        let name = input.intent().payload.land().map(|it| &it.resource.repository);
        let Some(name) = name.filter(|it| !self.repositories.is_primary(it)) else {
            return Ok(Arc::clone(&self.primary));
        };
        let mut created = self.created.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(instance) = created.get(name) {
            return Ok(Arc::clone(instance));
        }
        let repository = self.repositories.open(name, input.repository_url.as_ref())?;
        let instance = (self.create)(&repository).map_err(|error| error.to_string())?;
        created.insert(name.clone(), Arc::clone(&instance));
        Ok(instance)
    }
}

impl Evaluator for PerRepository {
    fn name(&self) -> Name {
        self.primary.name()
    }

    fn remarks(&self) -> Vec<String> {
        self.primary.remarks()
    }

    fn judges(&self, class: ActionClass) -> bool {
        self.primary.judges(class)
    }

    fn repositories(&self, added: &BTreeMap<Name, Text>) -> Option<Vec<String>> {
        self.repositories.with_source(added)
    }

    fn probes(&self, added: &BTreeMap<Name, Text>, stage: DeploymentStage) -> Vec<SourceProbe> {
        let all = &self.repositories;
        let probe = |name: String| -> Option<SourceProbe> {
            let repository = match name.parse::<Name>() {
                Ok(name) if !all.is_primary(&name) => all.open(&name, added.get(&name)).ok()?,
                _ => all.primary.clone(),
            };
            let probe = async move {
                repository.quarantine.probe(stage).await?;
                repository.quarantine.start_history_fetch();
                Ok(())
            };
            Some((name, Box::pin(probe)))
        };
        // If one source serves all repositories, there is a single probe, with an empty name.
        let names = BTreeSet::from_iter(all.with_source(added).unwrap_or_else(|| vec![String::new()]));
        names.into_iter().filter_map(probe).collect()
    }

    fn deadline(&self) -> Option<Duration> {
        self.primary.deadline()
    }

    fn gives_up_after(&self) -> Option<Duration> {
        self.primary.gives_up_after()
    }

    fn reads_history(&self) -> bool {
        self.primary.reads_history()
    }

    fn prefetch<'a>(&'a self, landing: &'a AnnouncedLanding) -> Option<BoxFuture<'a, Result<(), String>>> {
        let repository = self.repositories.of(landing)?;
        Some(Box::pin(async move { repository.quarantine.prefetch(&landing.candidate, &landing.evidence).await }))
    }

    fn receive_pack<'a>(
        &'a self,
        landing: &'a AnnouncedLanding,
        pack: &'a SignedPack,
    ) -> Option<BoxFuture<'a, Result<(), String>>> {
        let repository = self.repositories.of(landing)?;
        Some(Box::pin(async move { repository.quarantine.receive(pack).await }))
    }

    fn evaluate<'a>(&'a self, input: &'a EvaluatorInput) -> BoxFuture<'a, Result<EvaluatorReport, EvaluatorError>> {
        Box::pin(async move {
            match self.instance(input) {
                Ok(instance) => instance.evaluate(input).await,
                Err(reason) => Ok(EvaluatorReport::rejecting(reason)),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evaluate::git::HostConfig;

    #[test]
    fn fetches_an_added_repository_only_from_an_allowed_host_and_applies_its_exceptions() {
        let host = HostConfig { prefix: "/srv/git/".to_owned(), ..HostConfig::default() };
        let defaults = GitConfig { repository: "demo".to_owned(), hosts: vec![host], ..GitConfig::default() };
        let exceptions = Exceptions { commits_max: Some(3), ..Exceptions::default() };
        let all = ClonedRepositories::new(&defaults, &[("web".to_owned(), exceptions)].into(), "data".into());
        let open = |name: &str, url| all.open(&name.parse().unwrap(), Some(&Text::lossy(url))).map(|it| it.git);
        assert!(open("web", "/etc/web.git").unwrap_err().contains("does not allow /etc/web.git"));
        let (web, shop) = (open("web", "/srv/git/web.git").unwrap(), open("shop", "/srv/git/shop.git").unwrap());
        assert_eq!((web.commits_max, shop.commits_max), (3, defaults.commits_max));
        assert_eq!(shop.source, "/srv/git/shop.git");
        let added = [("web", "/etc/web.git"), ("shop", "/srv/git/shop.git")];
        let added = added.map(|(name, url)| (name.parse().unwrap(), Text::lossy(url)));
        assert_eq!(all.with_source(&added.into()).unwrap(), ["shop", "demo"]);
    }
}
