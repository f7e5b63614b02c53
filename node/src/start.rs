//! Why a node does not start or has to stop. Each reason has its own text, exit code and advice.

use std::path::PathBuf;

use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::setup::SetupFailure;
use redlatch_base::transport::TransportError;
use redlatch_raft::alarm::FatalCause;
use redlatch_raft::node::StartError;
use redlatch_service::running::ServiceFailure;
use redlatch_store::StorageFault;
use redlatch_types::OrganismId;

/// Why a node does not run.
#[derive(Debug, thiserror::Error)]
pub enum StartFailure {
    /// The configuration, or a file that it names, cannot be used.
    #[error(transparent)]
    Setup(#[from] SetupFailure),
    /// The data directory belongs to another organism.
    #[error("{} holds organism {found}; a second genesis ({given}) is never accepted", path.display())]
    SecondGenesis {
        /// The data directory.
        path: PathBuf,
        /// The organism in the data directory.
        found: String,
        /// The configured organism.
        given: OrganismId,
    },
    /// The certificate does not belong to a node of the roster.
    #[error("the certificate names {0}, which is no node of the roster")]
    NotANode(String),
    /// The network cannot be used.
    #[error(transparent)]
    Transport(#[from] TransportError),
    /// The replicated journal does not start.
    #[error(transparent)]
    Raft(#[from] StartError),
    /// The node had to stop.
    #[error("this node had to stop: {0}")]
    Fatal(FatalCause),
}

impl From<ServiceFailure<FatalCause>> for StartFailure {
    fn from(ended: ServiceFailure<FatalCause>) -> StartFailure {
        match ended {
            ServiceFailure::Fatal(cause) => StartFailure::Fatal(cause),
            ServiceFailure::Server(error) => StartFailure::Transport(error),
        }
    }
}

impl ProcessError for StartFailure {
    fn code(&self) -> ExitCode {
        use StartFailure as F;
        match self {
            F::Setup(error) => error.code(),
            F::SecondGenesis { .. } | F::NotANode(_) => ExitCode::Refused,
            F::Transport(error) => error.code(),
            F::Raft(error) => match error {
                StartError::RolledBack { .. } | StartError::WrongKeys | StartError::HalfRestored => ExitCode::Refused,
                StartError::Storage(StorageFault::Locked { .. }) => ExitCode::Unavailable,
                StartError::Genesis | StartError::PeerAddress(_) | StartError::Timing(_) => ExitCode::Usage,
                _ => ExitCode::Error,
            },
            F::Fatal(FatalCause::RolledBack(_) | FatalCause::HistoryReplaced(_)) => ExitCode::Refused,
            F::Fatal(_) => ExitCode::Error,
        }
    }

    fn hint(&self) -> Option<String> {
        use StartFailure as F;
        let hint = match self {
            F::Setup(error) => return error.hint(),
            F::Transport(error) => return error.hint(),
            F::SecondGenesis { .. } => "start another organism in another data directory",
            F::NotANode(_) => {
                "use the certificate that was issued for this node; a node that joins later must set its `number`"
            }
            F::Raft(StartError::RolledBack { .. }) | F::Fatal(FatalCause::RolledBack(_)) => {
                "start it once with `--set rejoin=true` (a service: docs/runbook/lost-node.md); it comes back as a learner, without a vote until it is promoted"
            }
            F::Fatal(FatalCause::HistoryReplaced(_)) => {
                "restore this host from the backup and the act that began the new history: redlatch restore BACKUP ACT"
            }
            F::Raft(StartError::HalfRestored) => {
                "run the same `redlatch restore` again: it starts anew and needs no cleaning up"
            }
            F::Raft(StartError::WrongKeys) => "keys.* must be the keys that genesis and roster name for this node",
            F::Raft(StartError::Storage(StorageFault::Locked { .. })) => {
                "another process runs on this data directory: stop it first"
            }
            F::Raft(StartError::Storage(fault)) if fault.is_damaged_log() => {
                "start it once with `--set rejoin=true` (a service: docs/runbook/lost-node.md); it drops the damaged end of its log and comes back as a learner. If a majority is damaged, use docs/runbook/lost-majority.md instead"
            }
            F::Fatal(FatalCause::Storage(fault)) | F::Raft(StartError::Storage(fault))
                if matches!(fault.first(), StorageFault::Corrupt { .. }) =>
            {
                "check disk and file system. If the damage stays, move the data folder aside and start once with `--set rejoin=true` (docs/runbook/lost-node.md); the node comes back as a learner"
            }
            F::Fatal(FatalCause::Storage(_)) | F::Raft(StartError::Storage(_)) => {
                "check disk and file system, then start again; the other nodes have everything that was acknowledged"
            }
            _ => return None,
        };
        Some(hint.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;

    #[test]
    fn a_damaged_store_has_a_way_back() {
        let hint = |fault| StartFailure::Raft(StartError::Storage(fault)).hint();
        let torn = hint(StorageFault::damaged_log("checksum mismatch")).expect("a hint");
        assert!(torn.starts_with("start it once with `--set rejoin=true`"));
        let other = hint(StorageFault::Corrupt { what: "a table".into(), detail: "checksum mismatch".into() });
        assert!(other.expect("a hint").contains("move the data folder"));
    }

    #[test]
    fn bad_input_has_its_own_exit_code() {
        let organism = |byte| OrganismId(Digest([byte; 32]));
        let address = "127.0.0.1:7400".parse().expect("an address");
        let locked = StorageFault::Locked { path: "data".into() };
        let cases = [
            (SetupFailure::setting("data", "not set").into(), ExitCode::Usage),
            (
                StartFailure::Setup(SetupFailure::WrongOrganism { genesis: organism(1), certificate: organism(2) }),
                ExitCode::Refused,
            ),
            (
                StartFailure::SecondGenesis { path: "data".into(), found: "aa".into(), given: organism(2) },
                ExitCode::Refused,
            ),
            (StartFailure::Transport(TransportError::AddressInUse { address }), ExitCode::Unavailable),
            (StartFailure::Raft(StartError::WrongKeys), ExitCode::Refused),
            (StartFailure::Raft(StartError::Storage(locked)), ExitCode::Unavailable),
            (StartFailure::Fatal(FatalCause::Consensus("stopped".into())), ExitCode::Error),
            (StartFailure::Fatal(FatalCause::HistoryReplaced(1)), ExitCode::Refused),
        ];
        for (failure, code) in cases {
            assert_eq!(failure.code(), code, "{failure}");
        }
    }
}
