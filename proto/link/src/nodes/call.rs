//! Makes one attempt on one node, and classifies how it ended.

use std::time::Duration;

use redlatch_base::transport::{self, NotTrusted, TransportFailure};
use redlatch_base::world;
use redlatch_proto::answer::NoAnswer;
use tonic::{Code, Request, Response, Status};

use super::CallError;

pub(super) struct EndedAttempt<T> {
    pub(super) node_index: usize,
    pub(super) outcome: AttemptOutcome<T>,
}

/// How an attempt ended.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum AttemptOutcome<T> {
    /// The node answered.
    Answer(T),
    /// The node is not the leader. Nothing happened.
    NotLeader { leader: Option<String>, text: String },
    /// The node's service answered with an error.
    ServiceStatus { kind: NoAnswer, text: String },
    /// One end rejected the certificate of the other. Nothing was sent.
    NotTrusted(NotTrusted),
    /// No byte of the request reached a node's service.
    NeverSent(String),
    /// The node's build does not have this call. Nothing happened.
    UnknownCall(String),
    /// The connection broke after the request was sent. The outcome is unknown.
    CutOff(String),
}

impl<T> AttemptOutcome<T> {
    /// The name of the leader, if this node is not the leader and names it.
    pub(super) fn leader(&self) -> Option<&str> {
        match self {
            AttemptOutcome::NotLeader { leader, .. } => leader.as_deref(),
            _ => None,
        }
    }

    /// Returns the answer to a request that changes nothing. For such a request, an unknown outcome does not matter.
    /// So a broken connection or an indeterminate status becomes [`CallError::Unavailable`].
    pub(super) fn into_answer(self) -> Result<T, CallError> {
        match self {
            AttemptOutcome::Answer(answer) => Ok(answer),
            AttemptOutcome::NotLeader { text, .. }
            | AttemptOutcome::NeverSent(text)
            | AttemptOutcome::UnknownCall(text)
            | AttemptOutcome::CutOff(text) => Err(CallError::Unavailable(text)),
            AttemptOutcome::NotTrusted(reason) => Err(CallError::NotTrusted(reason)),
            AttemptOutcome::ServiceStatus { kind: NoAnswer::Indeterminate, text } => Err(CallError::Unavailable(text)),
            AttemptOutcome::ServiceStatus { kind, text } => Err(error(kind, text)),
        }
    }
}

/// Converts a service's status into an error.
pub(super) fn error(kind: NoAnswer, text: String) -> CallError {
    match kind {
        NoAnswer::NotLeader | NoAnswer::Unavailable => CallError::Unavailable(text),
        NoAnswer::Limit => CallError::Limit(text),
        NoAnswer::Indeterminate => CallError::Indeterminate(text),
        NoAnswer::Denied => CallError::Denied(text),
        NoAnswer::Invalid => CallError::Invalid(text),
        NoAnswer::NotYet => CallError::NotYet(text),
        NoAnswer::Absent => CallError::Absent(text),
    }
}

/// Makes one call. Waits for the answer at most `deadline`.
pub(super) async fn call<Q, T>(
    deadline: Duration,
    message: Q,
    call: impl AsyncFnOnce(Request<Q>) -> Result<Response<T>, Status>,
) -> AttemptOutcome<T> {
    match world::timeout(deadline, call(Request::new(message))).await {
        Ok(Ok(answer)) => AttemptOutcome::Answer(answer.into_inner()),
        Ok(Err(status)) => classify_status(&status),
        Err(world::DeadlinePassed) => AttemptOutcome::CutOff("no answer in time".to_owned()),
    }
}

/// Classifies a status.
fn classify_status<T>(status: &Status) -> AttemptOutcome<T> {
    let text = || status.message().to_owned();
    match NoAnswer::of(status) {
        Some(NoAnswer::NotLeader) => AttemptOutcome::NotLeader { leader: NoAnswer::leader(status), text: text() },
        Some(kind) => AttemptOutcome::ServiceStatus { kind, text: text() },
        None => classify_transport_status(status),
    }
}

/// Classifies a status that the transport created, not the node's service.
fn classify_transport_status<T>(status: &Status) -> AttemptOutcome<T> {
    let text = transport::status_text(status);
    match status.code() {
        Code::Unauthenticated | Code::PermissionDenied => {
            AttemptOutcome::ServiceStatus { kind: NoAnswer::Denied, text }
        }
        Code::Unimplemented => AttemptOutcome::UnknownCall(text),
        _ => match transport::classify_failure(status) {
            TransportFailure::NotTrusted(reason) => AttemptOutcome::NotTrusted(reason),
            TransportFailure::NeverConnected => AttemptOutcome::NeverSent(text),
            TransportFailure::CutOff => AttemptOutcome::CutOff(text),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transport_failure_after_sending_means_that_the_outcome_is_unknown() {
        for code in [Code::Unavailable, Code::Unknown, Code::DeadlineExceeded, Code::Internal, Code::Cancelled] {
            let outcome = classify_status::<()>(&Status::new(code, "transport error"));
            assert!(matches!(outcome, AttemptOutcome::CutOff(_)), "{code:?}");
        }
    }

    #[test]
    fn statuses_of_a_service_keep_their_kind() {
        let leader = classify_status::<()>(&NoAnswer::not_leader(Some("n3")));
        assert!(matches!(leader, AttemptOutcome::NotLeader { leader: Some(name), .. } if name == "n3"));
        for kind in NoAnswer::ALL {
            if kind != NoAnswer::NotLeader {
                let expected = AttemptOutcome::<()>::ServiceStatus { kind, text: "text".into() };
                assert_eq!(classify_status(&kind.status("text")), expected);
            }
        }
    }
}
