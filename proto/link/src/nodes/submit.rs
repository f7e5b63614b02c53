//! Sends a command until its outcome is known or the deadline has passed.

use std::future::Future;
use std::time::Duration;

use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_types::Canonical;
use redlatch_types::event::Reply;

use super::attempts::CallAttempts;
use super::call::{self, AttemptOutcome, EndedAttempt};
use super::{
    ATTEMPT_TIMEOUT, CallError, Client, CommandEntry, MemberClient, NO_ANSWER_IN_TIME, Nodes, RECEIPT_GRACE, Retry,
    SubmitOutcome, millis, misbehaved, timeout_error,
};

impl Nodes {
    /// Sends a command until the journal has answered or `deadline` has passed. If `receipt_wait` is not zero, this
    /// also asks for a receipt of the command's last leaf.
    ///
    /// # Errors
    /// [`CallError`]. A refusal of the journal is an answer, not an error.
    pub async fn submit(
        &self,
        command: &[u8],
        retry: &Retry,
        deadline: Duration,
        receipt_wait: Duration,
    ) -> Result<SubmitOutcome, CallError> {
        let request = v1::SubmitRequest { command: command.to_vec(), receipt_wait_ms: millis(receipt_wait) };
        let attempt_timeout = ATTEMPT_TIMEOUT + receipt_wait.saturating_add(RECEIPT_GRACE);
        let submit = async |client: &mut Client, request| client.submit(request).await;
        let start = |node_index| self.attempt(node_index, request.clone(), attempt_timeout, &submit);
        let mut attempts = self.attempts(deadline);
        if *retry == Retry::Never {
            attempts = attempts.one_at_a_time();
        }
        // Set once an attempt has ended with an unknown outcome, so the command may have succeeded. Holds the reason.
        let mut uncertain: Option<String> = None;
        let mut last_failure = NO_ANSWER_IN_TIME.to_owned();
        while let Some(EndedAttempt { node_index, outcome }) = attempts.next(start).await {
            let mut leader = None;
            last_failure = match outcome {
                AttemptOutcome::Answer(answer) => {
                    self.prefer(node_index);
                    return decode_outcome(&self.0.peers[node_index], answer);
                }
                AttemptOutcome::ServiceStatus { kind: NoAnswer::Indeterminate, text }
                | AttemptOutcome::CutOff(text) => {
                    uncertain = Some(text.clone());
                    if *retry == Retry::Never {
                        return Err(CallError::Indeterminate(text));
                    }
                    // Look up the outcome only if no attempt is pending. A pending attempt has sent the same bytes, so
                    // its answer will tell the outcome too.
                    if !attempts.has_pending()
                        && let Some(first) = self.first_outcome(retry, attempts.time_left()).await
                    {
                        return first;
                    }
                    text
                }
                AttemptOutcome::NotLeader { leader: named, text } => {
                    leader = named.and_then(|name| self.index(&name));
                    text
                }
                AttemptOutcome::ServiceStatus { kind: NoAnswer::Unavailable | NoAnswer::Limit, text }
                | AttemptOutcome::NeverSent(text)
                | AttemptOutcome::UnknownCall(text) => text,
                AttemptOutcome::NotTrusted(reason) => reason.to_string(),
                AttemptOutcome::ServiceStatus { kind, text } => {
                    return Err(error(kind, text, uncertain.or(unanswered(&attempts))));
                }
            };
            if let Some(reason) = attempts.not_trusted() {
                return Err(reason.into());
            }
            attempts.failed(node_index, leader);
        }
        match uncertain.or(unanswered(&attempts)) {
            Some(reason) => Err(CallError::Indeterminate(reason)),
            None => Err(timeout_error(&attempts, CallError::Unavailable(last_failure))),
        }
    }

    /// Asks for the outcome that the journal remembers for the command. `None` unless `retry` has the command's key,
    /// and a node returns an outcome in time.
    async fn first_outcome(&self, retry: &Retry, time_left: Duration) -> Option<Result<SubmitOutcome, CallError>> {
        let Retry::ByKey { subject, event } = retry else {
            return None;
        };
        let found = self.outcome(subject, event, time_left.min(ATTEMPT_TIMEOUT)).await;
        found.ok().flatten().map(|reply| Ok(SubmitOutcome { reply, entry: None, leaves: 0..0, receipt: None }))
    }
}

fn decode_outcome(peer: &MemberClient, answer: v1::SubmitResponse) -> Result<SubmitOutcome, CallError> {
    let reply = Reply::from_canonical(&answer.reply).map_err(|fault| misbehaved(peer, &fault))?;
    Ok(SubmitOutcome {
        reply,
        entry: answer.term.zip(answer.index).map(|(term, index)| CommandEntry { term, index }),
        leaves: answer.first_leaf..answer.first_leaf.saturating_add(answer.leaves),
        receipt: answer.receipt,
    })
}

/// Converts a service's status into an error. After an unknown outcome, no error may say that nothing happened.
fn error(kind: NoAnswer, text: String, uncertain: Option<String>) -> CallError {
    match uncertain {
        Some(reason) => CallError::Indeterminate(reason),
        None => call::error(kind, text),
    }
}

/// Returns a reason why the outcome is unknown, if an attempt is still pending.
fn unanswered<T, F: Future<Output = EndedAttempt<T>>>(attempts: &CallAttempts<F>) -> Option<String> {
    attempts.has_pending().then(|| "a node has not answered yet".to_owned())
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use redlatch_base::exit::{ExitCode, ProcessError};

    use super::*;

    #[test]
    fn stays_indeterminate_after_one_unknown_outcome() {
        let certain = error(NoAnswer::Unavailable, "no leader".into(), None);
        assert_eq!(certain, CallError::Unavailable("no leader".into()));
        let uncertain = error(NoAnswer::Unavailable, "no leader".into(), Some("cut off".into()));
        assert_eq!(uncertain, CallError::Indeterminate("cut off".into()));
        assert_eq!(uncertain.code(), ExitCode::Indeterminate);
    }
}
