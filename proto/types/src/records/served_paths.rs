//! Served paths: the files of a repository that the brain's service may read and show. The constitution lists
//! them for each repository.

use minicbor::{Decode, Encode};

use super::base::Text;
use super::governance::Constitution;
use crate::codec::Canonical;
use crate::ids::Name;
use crate::limits::{SERVED_BYTES_MAX, SERVED_PATHS_MAX};
use crate::pattern::Pattern;

/// The served paths of one repository. If a repository has no such record, the brain serves none of its files.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ServedFiles {
    /// The repository.
    #[n(0)]
    pub repository: Name,
    /// Patterns of files and folders.
    #[n(1)]
    pub paths: Vec<Text>,
}

/// Why the served paths of a constitution are refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadServedPaths {
    /// A pattern cannot be read.
    #[error(transparent)]
    Pattern(#[from] crate::pattern::BadPattern),
    /// A repository has no pattern, or too many.
    #[error("{0} needs 1 to {SERVED_PATHS_MAX} served paths")]
    Count(Name),
    /// The repositories are not in ascending order, or one is listed twice.
    #[error("the served paths must list each repository once, in ascending order")]
    Order,
    /// The served paths are too large to fit into an amendment of the constitution.
    #[error("the served paths of all repositories together can have {SERVED_BYTES_MAX} bytes")]
    Size,
}

impl ServedFiles {
    /// Returns a function that tells whether a path is served: the path, or a folder above it, matches a pattern.
    /// Matching is case-sensitive. An invalid pattern matches nothing.
    pub fn matcher(&self) -> impl Fn(&str) -> bool + Send + Sync + use<> {
        let texts = self.paths.iter();
        let texts = texts.flat_map(|pattern| [format!("{pattern}/**"), pattern.to_string()]);
        let patterns = Vec::from_iter(texts.filter_map(|it| Pattern::new(&it).ok()));
        move |path| patterns.iter().any(|it| it.matches(path))
    }
}

impl Constitution {
    /// The served paths of a repository. `None` means that no file of the repository may be served.
    pub fn served_in(&self, repository: &Name) -> Option<&ServedFiles> {
        let mut all = self.served_paths.iter();
        all.find(|it| it.repository == *repository)
    }

    /// Checks the form and the size of the served paths.
    pub fn check_served_paths(&self) -> Result<(), BadServedPaths> {
        let all = &self.served_paths;
        if all.to_canonical().len() > SERVED_BYTES_MAX {
            return Err(BadServedPaths::Size);
        }
        for served in all {
            if !(1..=SERVED_PATHS_MAX).contains(&served.paths.len()) {
                return Err(BadServedPaths::Count(served.repository.clone()));
            }
            for path in &served.paths {
                Pattern::new(path.as_str())?;
            }
        }
        let ascends = all.is_sorted_by(|a, b| a.repository < b.repository);
        if !ascends {
            return Err(BadServedPaths::Order);
        }
        Ok(())
    }
}
