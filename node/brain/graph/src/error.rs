//! Why an ingest or a query has failed.

use std::io;
use std::path::PathBuf;

/// A failure of this crate.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The folder is not in a git repository.
    #[error("{} is not a git repository: {cause}", path.display())]
    NoRepository {
        /// The folder.
        path: PathBuf,
        /// What git said.
        cause: String,
    },
    /// The repository has no such commit. An empty repository has no `HEAD`.
    #[error("the repository has no commit {0}")]
    NoCommit(String),
    /// The request is malformed, or over a limit.
    #[error("{0}")]
    Invalid(String),
    /// An anchor such as `PATH` or `PATH:SYMBOL` matches nothing in the snapshot, or is ambiguous.
    #[error("{0}")]
    NoAnchor(String),
    /// Git has failed.
    #[error("git {command} has failed: {cause}")]
    Git {
        /// Git's subcommand.
        command: String,
        /// What git said.
        cause: String,
    },
    /// A call to the system has failed.
    #[error("cannot {what}: {source}")]
    Io {
        /// What was tried.
        what: &'static str,
        /// The cause.
        source: io::Error,
    },
    /// A snapshot does not match its digests, or is in the format of another version.
    #[error("the brain's snapshot is damaged, or another version has written it")]
    Corrupt,
    /// The caller has cancelled the ingest.
    #[error("the ingest was cancelled")]
    Cancelled,
}

impl Error {
    pub(crate) fn io(what: &'static str) -> impl Fn(io::Error) -> Error {
        move |source| Error::Io { what, source }
    }

    /// Whether the caller has to change the request.
    pub fn is_usage(&self) -> bool {
        use Error::{Invalid, NoAnchor, NoCommit, NoRepository};
        matches!(self, NoRepository { .. } | NoCommit(_) | Invalid(_) | NoAnchor(_))
    }

    /// Advice on what the user can do about the error, if there is any.
    pub fn hint(&self) -> Option<&'static str> {
        match self {
            Error::NoRepository { .. } => Some("run this in a clone, or name one with --repo"),
            Error::NoCommit(_) => Some("check the name, or make or fetch the commit"),
            Error::NoAnchor(_) => Some("find the place with `redlatch brain seek`, and name it as PATH or PATH:SYMBOL"),
            Error::Git { .. } => Some("check the clone with `git fsck`"),
            Error::Invalid(_) | Error::Io { .. } | Error::Corrupt | Error::Cancelled => None,
        }
    }
}

impl From<minicbor::decode::Error> for Error {
    fn from(_: minicbor::decode::Error) -> Error {
        Error::Corrupt
    }
}
