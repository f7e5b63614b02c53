//! Converts the node's errors to gRPC statuses.

use redlatch_proto::answer::NoAnswer;
use redlatch_raft::node::ReceiptWaitError;
use redlatch_raft::proposal_queues::ProposeError;
use redlatch_raft::read_point::ReadPointError;
use redlatch_store::StorageFault;
use redlatch_types::NodeId;
use tonic::Status;

/// The gRPC status for a proposal that has returned no outcome. `name` looks up the leader's name by its id.
pub(crate) fn proposal_status(error: ProposeError, name: impl FnOnce(NodeId) -> Option<String>) -> Status {
    match error {
        ProposeError::NotLeader { leader } => NoAnswer::not_leader(leader.and_then(name).as_deref()),
        ProposeError::Unavailable => {
            NoAnswer::Unavailable.status("no leader with a majority; nothing happened, try again later")
        }
        ProposeError::LimitExceeded => {
            NoAnswer::Limit.status("too many commands wait on this node; nothing happened, try again later")
        }
        ProposeError::Indeterminate => {
            NoAnswer::Indeterminate.status("outcome unknown: ask again with the same event id")
        }
    }
}

/// The status of a linearizable read that got no read point from the leader.
pub(crate) fn read_point_status(error: ReadPointError) -> Status {
    NoAnswer::Unavailable.status(error.to_string())
}

/// The gRPC status for a receipt that this node cannot provide yet, or cannot read.
pub(crate) fn receipt_status(error: &ReceiptWaitError) -> Status {
    match error {
        ReceiptWaitError::NotYet | ReceiptWaitError::WitnessesMissing => NoAnswer::NotYet.status(error.to_string()),
        ReceiptWaitError::Storage(fault) => storage_status(fault),
    }
}

/// The status of a read that the store or the archive folder cannot answer. After a fault of the
/// store, the process is about to end.
pub(crate) fn storage_status(fault: &StorageFault) -> Status {
    let what = match fault {
        StorageFault::Archive { .. } => "this node cannot read its archive folder now",
        _ => "the store of this node has failed",
    };
    NoAnswer::Unavailable.status(format!("{what}; ask another node"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_proposal_error_has_its_own_answer() {
        let unknown = |_| None;
        let cases = [
            (ProposeError::NotLeader { leader: None }, NoAnswer::NotLeader),
            (ProposeError::Unavailable, NoAnswer::Unavailable),
            (ProposeError::LimitExceeded, NoAnswer::Limit),
            (ProposeError::Indeterminate, NoAnswer::Indeterminate),
        ];
        for (error, kind) in cases {
            assert_eq!(NoAnswer::of(&proposal_status(error, unknown)), Some(kind));
        }
    }

    #[test]
    fn the_answer_names_the_leader() {
        let error = ProposeError::NotLeader { leader: Some(NodeId(2)) };
        let status = proposal_status(error, |id| Some(format!("n{id}")));
        assert_eq!(NoAnswer::leader(&status).as_deref(), Some("n2"));
    }
}
