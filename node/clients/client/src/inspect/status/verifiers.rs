//! Finds out which verifiers answer, for `redlatch status`.
//!
//! The organism keeps working with three of its four verifiers, so the loss of one would otherwise go unnoticed.

use std::time::Duration;

use futures::future::join_all;
use redlatch_base::transport::{Link, status_text};
use redlatch_base::world;
use redlatch_proto::v1;
use redlatch_proto::v1::verifier_client::VerifierClient;

use crate::answer::AskedVerifier;
use crate::client::Client;

/// Asks all verifiers at the same time, each for at most `within`. Returns an empty list if the configuration has no
/// addresses of verifiers, which only operators need.
pub(super) async fn ask(client: &Client, within: Duration) -> Vec<AskedVerifier> {
    if !client.has_verifiers() {
        return Vec::new();
    }
    let verifiers = client.rosters().roster().verifiers.iter();
    join_all(verifiers.map(|verifier| ask_one(client, verifier.verifier_id.as_str(), within))).await
}

async fn ask_one(client: &Client, name: &str, within: Duration) -> AskedVerifier {
    let note = match client.verifier(name) {
        Ok(link) => reason_for_silence(&link, within).await.unwrap_or_default(),
        Err(failure) => failure.text,
    };
    AskedVerifier { name: name.to_owned(), note }
}

/// `None` if the verifier answers.
async fn reason_for_silence(link: &Link, within: Duration) -> Option<String> {
    let mut verifier = VerifierClient::with_interceptor(link.channel(), link.interceptor());
    match world::timeout(within, verifier.last(v1::LastRequest {})).await {
        Ok(Ok(_)) => None,
        Ok(Err(status)) => Some(status_text(&status)),
        Err(late) => Some(late.to_string()),
    }
}
