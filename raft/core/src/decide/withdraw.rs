//! Decides the command `Withdraw`, with which a proposer takes back an intent that is not committed yet.

use redlatch_types::Refusal;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::{RequestEnd, Withdrawal};

use crate::admit::ClientCommand;
use crate::authority::Authority;
use crate::authority::intent_index::is_open;
use crate::client::{ClientCheck, check_client, origination};
use crate::guard::Decision;
use crate::queue::request_end_event;

/// Withdraws an intent, and its landing request. Only its proposer may do so, and only before the commit. Also
/// ends a waiting revocation whose latest intent is void.
pub(super) fn withdraw(state: &Authority, command: &ClientCommand<Withdrawal>) -> Decision {
    let subject = match check_client(state, command)? {
        ClientCheck::Repeat(accepted) => return Ok((Vec::new(), accepted)),
        ClientCheck::New(subject) => subject,
    };
    let digest = command.payload.intent_digest;
    let event = Event::Withdrawn { intent_digest: digest, origination: origination(command, &subject.subject_id) };
    if state.may_end_revocation(digest, subject) {
        return Ok((vec![event], Acceptance::Withdrawn(digest)));
    }
    let intent = state.intents.get(&digest).ok_or(Refusal::UnknownIntent)?;
    if intent.intent.proposer_subject_id != subject.subject_id {
        return Err(Refusal::Unauthorized);
    }
    // An intent is in use if it has collected the approvals on which a committed landing relies.
    if !is_open(state, &intent.stage) || state.is_in_use(digest) {
        return Err(Refusal::WrongState);
    }
    let end = request_end_event(state, digest, RequestEnd::Withdrawn, &subject.subject_id, &command.payload.reason);
    Ok(([event].into_iter().chain(end).collect(), Acceptance::Withdrawn(digest)))
}
