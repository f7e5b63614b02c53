//! Asks the brain's service directly over the network.
//!
//! This does not need the program `redlatch-brain`, which may not be installed on a laptop or on a worker's host.

use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::{transport, world};
use redlatch_brain_model::{BrainAnswer, Request};
use redlatch_proto::v1::AskRequest;
use redlatch_proto::v1::brain_client::BrainClient;

use crate::client::Client;
use crate::failure::Failure;

fn unavailable(text: String) -> Failure {
    Failure::new(ExitCode::Unavailable, text)
        .hint("check that redlatch-brain serve runs in the version of this program")
}

impl Client {
    /// Asks the brain's service one question about a repository, without a retry.
    ///
    /// # Errors
    /// [`Failure`] if the configuration names no service, or if the service gives no answer `within` this time.
    pub async fn ask_brain(
        &self,
        repository: &str,
        request: &Request,
        within: Duration,
    ) -> Result<BrainAnswer, Failure> {
        if self.config().brain.is_empty() {
            return Err(
                Failure::usage("`brain` is not set in the configuration").hint("set it to the service's host:port")
            );
        }
        let answered = world::timeout(within, Box::pin(ask(self, repository, request))).await;
        answered.map_err(|_| unavailable("the brain has not answered in time".to_owned()))?
    }
}

async fn ask(client: &Client, repository: &str, request: &Request) -> Result<BrainAnswer, Failure> {
    let link = client.for_call().await?.brain_link(repository).await?;
    let request = serde_json::json!(request).to_string().into_bytes();
    let mut brain = BrainClient::with_interceptor(link.channel(), link.interceptor());
    let response = brain.ask(AskRequest { repository: repository.to_owned(), request, min_revision: 0 }).await;
    let response = response
        .map_err(|status| unavailable(format!("the brain does not answer: {}", transport::status_text(&status))))?
        .into_inner();
    match response.failure {
        Some(failure) => Err(unavailable(format!("the brain has not accepted the question: {}", failure.cause))),
        None => serde_json::from_slice(&response.answer)
            .map_err(|error| unavailable(format!("cannot read the brain's answer: {error}"))),
    }
}
