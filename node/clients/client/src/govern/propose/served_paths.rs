//! The served paths of a repository, as people write them for `redlatch propose brain`.

use std::collections::BTreeSet;

use redlatch_types::Digest;
use redlatch_types::records::{Constitution, ServedFiles, Text};
use serde::{Deserialize, Serialize};

use super::parse;
use crate::client::request::RequestContent;
use crate::failure::Failure;
use crate::in_force::InForce;

/// The files of a repository that the brain's service may read and show.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServedPaths {
    /// The repository. In a proposal it may be empty if the organism has only one.
    pub repository: String,
    /// Patterns of files and folders. If empty, the brain serves nothing.
    pub paths: Vec<String>,
}

impl ServedPaths {
    pub(super) fn of(record: &ServedFiles) -> ServedPaths {
        ServedPaths {
            repository: record.repository.to_string(),
            paths: record.paths.iter().map(Text::to_string).collect(),
        }
    }

    pub(super) fn content(&self) -> RequestContent {
        RequestContent::of("propose brain").text("repository", &self.repository).texts("paths", &self.paths)
    }

    /// Replaces the served paths of all repositories in `next` with `all`. A repository without paths gets no record.
    pub(super) fn replace(all: &[ServedPaths], next: &mut Constitution) -> Result<(), String> {
        let records = all.iter().filter(|it| !it.paths.is_empty());
        next.served_paths = parse::records(records, &next.served_paths, ServedPaths::of, ServedPaths::record)?;
        next.served_paths.sort_by_key(|it| it.repository.clone());
        next.check_served_paths().map_err(|it| it.to_string())
    }

    pub(super) fn record(&self) -> Result<ServedFiles, String> {
        let mut paths = parse::patterns(&self.paths)?;
        let mut seen = BTreeSet::new();
        paths.retain(|it| seen.insert(it.to_string()));
        let repository = self.repository.parse();
        Ok(ServedFiles { repository: repository.map_err(|fault| format!("repository: {fault}"))?, paths })
    }

    /// The next constitution, with these paths in place of the repository's present ones.
    pub(super) fn amended(&self, in_force: &InForce, now: u64) -> Result<Constitution, Failure> {
        let current = &in_force.constitution;
        let mut all = Vec::from_iter(current.served_paths.iter().map(ServedPaths::of));
        // A repository that already has served paths needs no git gate here, because its paths can outlive that gate.
        let repository = if all.iter().any(|it| it.repository == self.repository) {
            self.repository.clone()
        } else {
            in_force.named_repository(&self.repository)?
        };
        let unchanged_message = format!("the brain serves exactly these paths of {repository} already");
        all.retain(|it| it.repository != repository);
        all.push(ServedPaths { repository, paths: self.paths.clone() });
        let mut next =
            Constitution { old_runtime_approval_digest: Digest::ZERO, effective_at: now, ..current.successor() };
        ServedPaths::replace(&all, &mut next).map_err(Failure::usage)?;
        if next.served_paths == current.served_paths {
            Err(Failure::usage(unchanged_message).hint("redlatch constitution lists them"))
        } else {
            Ok(next)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn amended(in_force: &InForce, paths: &[&str]) -> Result<Constitution, Failure> {
        let served = ServedPaths { repository: String::new(), paths: paths.iter().map(ToString::to_string).collect() };
        served.amended(in_force, 0)
    }

    #[test]
    fn replaces_and_removes_the_paths_of_the_only_repository() {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        rules.constitution = amended(&rules, &["./src/", "*.md", "src"]).expect("valid");
        let served = ServedPaths::of(&rules.constitution.served_paths[0]);
        assert_eq!(served.paths, ["src", "*.md"]);
        assert_eq!(amended(&rules, &[]).expect("valid").served_paths, []);
        for (paths, cause) in [
            (&["src", "*.md"][..], "already"),
            (&["../src"], "not a path pattern"),
            (&["/etc"], "not a path pattern"),
            (&["."], "'**'"),
            (&["**", "!secrets"], "would exclude nothing"),
        ] {
            let failure = amended(&rules, paths).expect_err(cause);
            assert!(failure.text.contains(cause), "{failure}");
        }
    }
}
