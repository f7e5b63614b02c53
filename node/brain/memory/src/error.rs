//! Why a request to the brain has failed.

use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::file::FileError;
use redlatch_base::key_value::StoreError;
use redlatch_base::keys::KeyError;
use redlatch_brain_graph as graph;

/// A failure of this crate.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The request is malformed, or over a limit.
    #[error("{0}")]
    Invalid(String),
    /// The caller may not do this.
    #[error("{0}")]
    Refused(String),
    /// No record with this id exists, or the caller may not see it.
    #[error("there is no record {0}")]
    NoRecord(String),
    /// An update names a revision that is not the latest.
    #[error("the record has a later revision, {latest}")]
    Conflict {
        /// The id of the later revision.
        latest: String,
    },
    /// A patch touches a file for which the caller has no valid proof mark.
    #[error("nothing was applied: {0}")]
    Unproven(String),
    /// A record or a backup is damaged.
    #[error("{0}")]
    Damaged(String),
    /// A query or git has failed.
    #[error(transparent)]
    Graph(#[from] graph::Error),
    /// The store has failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A file cannot be used.
    #[error(transparent)]
    File(#[from] FileError),
    /// The key that signs a clone's records cannot be loaded or created.
    #[error(transparent)]
    Key(#[from] KeyError),
}

impl ProcessError for Error {
    fn code(&self) -> ExitCode {
        match self {
            Error::Invalid(_) | Error::NoRecord(_) => ExitCode::Usage,
            Error::Refused(_) | Error::Conflict { .. } | Error::Unproven(_) => ExitCode::Refused,
            Error::Graph(error) if error.is_usage() => ExitCode::Usage,
            Error::Damaged(_) | Error::Graph(_) => ExitCode::Error,
            Error::Store(error) => error.code(),
            Error::File(error) => error.code(),
            Error::Key(error) => error.code(),
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Error::Invalid(_) | Error::Refused(_) => None,
            Error::NoRecord(_) => Some("list the records with `redlatch brain recall --all`".to_owned()),
            Error::Conflict { latest } => {
                Some(format!("read it with `redlatch brain recall {latest}`, and name that id"))
            }
            Error::Unproven(_) => {
                Some("run `redlatch brain prove PATH` for each such file, and apply again".to_owned())
            }
            Error::Damaged(_) => Some("restore an intact backup".to_owned()),
            Error::Graph(error) => error.hint().map(str::to_owned),
            Error::Store(error) => error.hint(),
            Error::File(error) => error.hint(),
            Error::Key(error) => error.hint(),
        }
    }
}

/// Refuses an input over its limit.
pub(crate) fn at_most(what: &str, count: usize, most: usize) -> Result<(), Error> {
    if count > most {
        return Err(Error::Invalid(format!("too many {what}: {count}, and at most {most} are allowed")));
    }
    Ok(())
}
