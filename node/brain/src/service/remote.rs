//! The client with which the command line calls the brain's service. The caller's records are signed here, on the
//! caller's machine, so the service never has the caller's key.

use std::time::Duration;

use redlatch_base::transport::{self, Link, TransportFailure};
use redlatch_base::world::{self, Monotonic};
use redlatch_brain_graph::IndexedRepository;
use redlatch_brain_memory::{is_write, receive, sign};
use redlatch_brain_model::{BrainAnswer, Request};
use redlatch_client::{Client, ExitCode, Failure};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1::AskRequest;
use redlatch_proto::v1::brain_client::BrainClient;
use tonic::Status;

use super::listener::REQUEST_BYTES_MAX;

/// How long one answer may take.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to keep retrying while the service asks for a later retry.
const RETRY_TIME: Duration = Duration::from_secs(15);
const ANSWER_BYTES_MAX: usize = 64 << 20;

/// Asks the service. To write a record, it asks twice: first for a draft, and then to store the signed draft. If
/// `apply` has created a commit, that commit is unpacked into `clone`.
///
/// # Errors
/// [`Failure`] if the service reports one, or does not answer.
pub async fn ask(
    client: &Client,
    repository: Option<&str>,
    request: &Request,
    min_revision: u64,
    clone: Option<&IndexedRepository>,
) -> Result<BrainAnswer, Failure> {
    let repository = repository.unwrap_or_default();
    let link = client.brain_link(repository).await?;
    let mut answer = send(&link, repository, request, min_revision).await?;
    if let Request::Remember(remember) = request {
        let signed = sign(remember, &answer, &client.credentials().identity().name, &client.key()?)?;
        answer = send(&link, repository, &signed, min_revision).await?;
    }
    if let Some(clone) = clone {
        receive(clone, &mut answer)?;
    }
    Ok(answer)
}

async fn send(link: &Link, repository: &str, request: &Request, min_revision: u64) -> Result<BrainAnswer, Failure> {
    let asked = AskRequest {
        repository: repository.to_owned(),
        request: serde_json::json!(request).to_string().into_bytes(),
        min_revision,
    };
    if asked.request.len() > REQUEST_BYTES_MAX {
        return Err(Failure::new(ExitCode::Usage, format!("the request has more than {REQUEST_BYTES_MAX} bytes")));
    }
    let mut brain =
        BrainClient::with_interceptor(link.channel(), link.interceptor()).max_decoding_message_size(ANSWER_BYTES_MAX);
    let begun = Monotonic::now();
    loop {
        let answered = world::timeout(ANSWER_TIMEOUT, brain.ask(asked.clone())).await;
        let answered = answered.unwrap_or_else(|late| Err(Status::deadline_exceeded(late.to_string())));
        let response = answered.map_err(|status| failure_without_answer(&status, is_write(request)))?.into_inner();
        let Some(failure) = response.failure else {
            let unreadable = |error| {
                Failure::new(ExitCode::Error, format!("cannot read the brain's answer: {error}"))
                    .hint("use the version that the service has")
            };
            return serde_json::from_slice(&response.answer).map_err(unreadable);
        };
        // The service sends 0 if a retry cannot help.
        let pause = Duration::from_millis(failure.retry_after_ms);
        if pause.is_zero() || begun.elapsed().saturating_add(pause) > RETRY_TIME {
            let mut codes =
                [ExitCode::Usage, ExitCode::Refused, ExitCode::Unavailable, ExitCode::Indeterminate].into_iter();
            let code = codes.find(|it| *it as u32 == failure.exit_code).unwrap_or(ExitCode::Error);
            return Err(Failure {
                hint: Some(failure.hint).filter(|it| !it.is_empty()),
                ..Failure::new(code, failure.cause)
            });
        }
        world::sleep(pause).await;
    }
}

/// The failure for a call that got no answer. A write's outcome is then unknown, unless it certainly had no effect.
fn failure_without_answer(status: &Status, is_write: bool) -> Failure {
    let text = format!("the brain does not answer: {}", transport::status_text(status));
    match (NoAnswer::of(status), transport::classify_failure(status)) {
        (None, TransportFailure::NotTrusted(reason)) => reason.into(),
        (Some(NoAnswer::Denied), _) => Failure::new(ExitCode::Refused, text),
        (None, _) if is_write => {
            Failure::new(ExitCode::Indeterminate, text).hint("the write may have happened: look before you repeat it")
        }
        _ => Failure::new(ExitCode::Unavailable, text)
            .hint("check that redlatch-brain serve runs, or ask your clone with --local"),
    }
}
