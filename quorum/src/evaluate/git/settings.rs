//! Settings of the evaluator `git`, and of the clones that it shares with other evaluators.

use std::path::Path;
use std::sync::Arc;

use redlatch_base::setup::SetupFailure;
use redlatch_change::limits::{
    USUAL_CHANGED_BYTES_MAX, USUAL_CHANGED_FILES_MAX, USUAL_COMMITS_MAX, USUAL_FILE_BYTES_MAX,
};
use redlatch_types::Name;
use serde::{Deserialize, Serialize};

use super::{ChangeLimits, ChangeRules, GitEvaluator, HostConfig, Quarantine, QuarantineConfig, Symlinks};

/// The section `[evaluate.git]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct GitConfig {
    /// The repository's name in grants.
    pub repository: String,
    /// Path or URL from which candidates and evidence are fetched. A path that begins with `./` or `../` is relative to
    /// the folder of the configuration file.
    #[serde(deserialize_with = "redlatch_base::config::path_or_url")]
    pub source: String,
    /// Folders in which git and its helpers are found, colon-separated.
    pub search_path: String,
    /// Protocols that a fetch may use, colon-separated.
    pub protocols: String,
    /// Memory limit of git, and of each of its helpers, in bytes.
    pub memory_bytes_max: u64,
    /// Patterns of paths that may change.
    pub allowed_paths: Vec<String>,
    /// Patterns of paths that may not change.
    pub forbidden_paths: Vec<String>,
    /// Which symbolic links may be added or changed.
    pub symlinks: Symlinks,
    /// Largest changed file, in bytes.
    pub file_bytes_max: u64,
    /// Largest sum of all changed files, in bytes.
    pub changed_bytes_max: u64,
    /// Largest number of changed paths.
    pub changed_files_max: u64,
    /// Largest number of commits between the old and the new head.
    pub commits_max: u64,
    /// Hosts from which added repositories are fetched.
    pub hosts: Vec<HostConfig>,
}

impl Default for GitConfig {
    fn default() -> GitConfig {
        GitConfig {
            repository: String::new(),
            source: String::new(),
            search_path: "/usr/local/bin:/usr/bin:/bin".into(),
            protocols: "file:ssh:https".into(),
            memory_bytes_max: 1 << 30,
            allowed_paths: vec!["**".into()],
            forbidden_paths: Vec::new(),
            symlinks: Symlinks::Reject,
            file_bytes_max: USUAL_FILE_BYTES_MAX,
            changed_bytes_max: USUAL_CHANGED_BYTES_MAX,
            changed_files_max: USUAL_CHANGED_FILES_MAX,
            commits_max: USUAL_COMMITS_MAX,
            hosts: Vec::new(),
        }
    }
}

impl GitConfig {
    /// Whether the section names hosts, but no repository of its own.
    pub(in crate::evaluate) fn has_only_hosts(&self) -> bool {
        self.repository.is_empty() && self.source.is_empty() && !self.hosts.is_empty()
    }

    /// The clones below the verifier's data folder. They are created when needed.
    pub(in crate::evaluate) fn quarantine(&self, data: &Path) -> Arc<Quarantine> {
        let host = self.hosts.iter().find(|it| it.allows(&self.source));
        let quarantine = Quarantine::new(QuarantineConfig {
            folder: data.join("quarantine"),
            source: self.source.clone(),
            search_path: self.search_path.clone(),
            protocols: self.protocols.clone(),
            memory_bytes_max: self.memory_bytes_max,
        });
        Arc::new(quarantine.with_host(host.cloned().unwrap_or_default()))
    }

    /// Creates the evaluator.
    pub(in crate::evaluate) fn evaluator(&self, quarantine: &Arc<Quarantine>) -> Result<GitEvaluator, SetupFailure> {
        self.check_source()?;
        let repository = (!self.has_only_hosts())
            .then(|| Name::new(&self.repository))
            .transpose()
            .map_err(|error| SetupFailure::setting("evaluate.git.repository", error.to_string()))?;
        let limits = ChangeLimits {
            file_bytes_max: self.file_bytes_max,
            changed_bytes_max: self.changed_bytes_max,
            changed_files_max: self.changed_files_max,
            commits_max: self.commits_max,
        };
        let allowed = &self.allowed_paths;
        let forbidden = &self.forbidden_paths;
        let rules = ChangeRules::new(allowed, forbidden, self.symlinks, limits)
            .map_err(|error| SetupFailure::setting("evaluate.git", error.to_string()))?;
        Ok(GitEvaluator { quarantine: Arc::clone(quarantine), repository, rules })
    }

    /// Refuses a source that git would interpret as an option or a remote helper.
    pub(in crate::evaluate) fn check_source(&self) -> Result<(), SetupFailure> {
        let key = "evaluate.git.source";
        if self.source.is_empty() && !self.has_only_hosts() {
            return Err(SetupFailure::setting(key, "not set"));
        }
        if self.source.starts_with('-') || self.source.contains("::") {
            return Err(SetupFailure::setting(key, "not a path or URL"));
        }
        self.hosts.iter().try_for_each(HostConfig::check)
    }
}
