//! Lets a party of a new production organism send its signed consent to the founding bundle.
//!
//! From its start on, each member of the roster sends its consent to every node, until the journal has begun on that
//! node. The consent also states whether the member's store holds nothing about the organism. The member reads its
//! store again each time, so that this statement is true.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use redlatch_base::file;
use redlatch_base::identity::{PeerIdentity, Role};
use redlatch_base::setup::SetupFailure;
use redlatch_base::transport::{Dialer, Link, TransportError};
use redlatch_base::{client_type, world};
use redlatch_proto::v1;
use redlatch_proto::v1::founding_client::FoundingClient;
use redlatch_types::records::{FoundingBundle, FoundingConsent, Text};
use redlatch_types::{Canonical, Digest, Envelope, SignatureScope, SigningKey};
use tonic::Status;

/// Name of the bundle file, beside the genesis.
pub const BUNDLE_FILE: &str = "bundle";

/// Timeout of one call.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause before a roster member repeats its consent. It must repeat the consent, because a node forgets all consents
/// when it restarts.
const REPEAT_PAUSE: Duration = Duration::from_secs(5);

/// A generated client of one node.
type FoundingRpcClient = client_type!(FoundingClient);

/// The digest of the bundle beside a genesis file. `None` if there is no bundle.
///
/// # Errors
/// [`SetupFailure`] if the bundle cannot be read, or if it does not contain this genesis.
pub fn bundle_digest(genesis_file: &Path, genesis: &Envelope) -> Result<Option<Digest>, SetupFailure> {
    let path = genesis_file.with_file_name(BUNDLE_FILE);
    let what = "bundle";
    let found = file::read_if_exists(&path);
    let Some(bytes) = found.map_err(|source| SetupFailure::File { what, source })? else {
        return Ok(None);
    };
    let envelope = Envelope::from_canonical(&bytes).ok();
    let matching = envelope.filter(|envelope| {
        let bundle = envelope.open::<FoundingBundle>();
        bundle.is_ok_and(|signed| signed.record().genesis == *genesis && *signed.key() == genesis.key)
    });
    match matching {
        Some(envelope) => Ok(Some(envelope.evidence_digest())),
        None => Err(SetupFailure::setting(
            "genesis",
            format!("{} does not contain this genesis; run `redlatch install` again", path.display()),
        )),
    }
}

/// A party that agrees to the beginning.
#[derive(Clone, Debug)]
pub struct ConsentingParty {
    /// The scope of the genesis.
    pub scope: SignatureScope,
    /// Role and name, for example `node/n1` or `person/anna`.
    pub party: String,
    /// The party's record, vote or signing key.
    pub key: SigningKey,
    /// Digest of its bundle.
    pub bundle_digest: Digest,
}

impl ConsentingParty {
    /// The signed consent. `is_empty` says that the party is a roster member without any memory of the organism.
    pub fn sign_consent(&self, is_empty: bool) -> Envelope {
        let consent = FoundingConsent {
            bundle_digest: self.bundle_digest,
            party: Text::lossy(&self.party),
            is_empty,
            signed_at: world::now_unix_ms(),
        };
        Envelope::sign(self.scope, &self.key, &consent)
    }
}

/// The founding service of one node, as its callers see it.
#[derive(Clone)]
pub struct FoundingNode {
    /// The node's name.
    pub name: String,
    client: FoundingRpcClient,
}

impl FoundingNode {
    /// A client for the node with this name. Does not connect yet.
    ///
    /// # Errors
    /// [`TransportError::NotAnAddress`] for an address or name that cannot be dialled.
    pub fn new(dialer: &Dialer, name: &str, address: &str) -> Result<FoundingNode, TransportError> {
        let identity = PeerIdentity::new(dialer.identity().organism, Role::Node, name)
            .map_err(|_| TransportError::NotAnAddress(name.to_owned()))?;
        let link: Link = dialer.channel(address, &identity)?;
        Ok(FoundingNode {
            name: name.to_owned(),
            client: FoundingClient::with_interceptor(link.channel(), link.interceptor()),
        })
    }

    /// Sends a consent. Returns whether the journal has begun on the node.
    ///
    /// # Errors
    /// The node's status, or that of the transport.
    pub async fn send_consent(&self, consent: &Envelope) -> Result<bool, Status> {
        let request = v1::SayRequest { word: consent.to_canonical() };
        let mut client = self.client.clone();
        let answer = with_call_timeout(async move { client.say(request).await }).await?;
        Ok(answer.into_inner().begun)
    }

    /// Asks the node which parties have not agreed yet.
    ///
    /// # Errors
    /// The node's status, or that of the transport.
    pub async fn missing_consents(&self) -> Result<v1::WordsResponse, Status> {
        let mut client = self.client.clone();
        let answer = with_call_timeout(async move { client.words(v1::WordsRequest {}).await }).await?;
        Ok(answer.into_inner())
    }

    /// Begins the journal on the node.
    ///
    /// # Errors
    /// The node's status, or that of the transport. A repeat is safe.
    pub async fn begin(&self, bundle_digest: Digest) -> Result<(), Status> {
        let request = v1::BeginRequest { bundle_digest: bundle_digest.0.to_vec() };
        let mut client = self.client.clone();
        with_call_timeout(async move { client.begin(request).await }).await?;
        Ok(())
    }
}

/// Waits for an answer at most [`CALL_TIMEOUT`].
async fn with_call_timeout<T>(call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let answer = world::timeout(CALL_TIMEOUT, call).await;
    answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer in time")))
}

/// Sends the consent of a roster member to every node, again and again. Ends when the journal has begun on all nodes.
/// Also ends when the journal has begun on at least one node, and the roster member's store is not empty.
///
/// `is_empty` reads the store. In case of any doubt, it must return `false`.
pub async fn send_consent_until_begun<F>(
    dialer: Dialer,
    nodes: BTreeMap<String, String>,
    party: ConsentingParty,
    is_empty: F,
) where
    F: Fn() -> bool + Clone + Send + Sync + 'static,
{
    let mut waiting = Vec::new();
    for (name, address) in &nodes {
        match FoundingNode::new(&dialer, name, address) {
            Ok(node) => waiting.push(node),
            Err(error) => tracing::warn!(%name, %error, "cannot agree to the beginning there"),
        }
    }
    let mut has_begun = false;
    while !waiting.is_empty() {
        let is_empty = world::blocking(is_empty.clone()).await;
        if has_begun && !is_empty {
            return;
        }
        let consent = party.sign_consent(is_empty);
        // An external key, such as a hardware token, has failed to sign. Try again later.
        if consent.lacks_signature() {
            world::sleep(REPEAT_PAUSE).await;
            continue;
        }
        let calls = waiting.into_iter().map(|node| send_to_node(node, consent.clone()));
        let answers = join_all(calls).await;
        has_begun |= answers.iter().any(Option::is_none);
        waiting = answers.into_iter().flatten().collect();
        world::sleep(REPEAT_PAUSE).await;
    }
}

/// Sends a consent to one node. Returns the node, unless it answers that the journal has begun there.
async fn send_to_node(node: FoundingNode, consent: Envelope) -> Option<FoundingNode> {
    let begun = node.send_consent(&consent).await.unwrap_or_else(|status| {
        tracing::debug!(node = %node.name, %status, "the word was not received");
        false
    });
    (!begun).then_some(node)
}

/// Returns `found`, but turns an error into "no bundle" if the roster member's store is not empty. Such a roster member
/// must start even with a damaged bundle, because a stop must not depend on a file that only the beginning of the
/// journal needs.
fn usable_bundle(
    found: Result<Option<Digest>, SetupFailure>,
    is_empty: impl Fn() -> bool,
) -> Result<Option<Digest>, SetupFailure> {
    match found {
        Err(error) if !is_empty() => {
            tracing::warn!(%error, "ignored the bundle, because the journal has begun");
            Ok(None)
        }
        found => found,
    }
}

/// Starts the background task in which a roster member sends its consent. Does nothing without a bundle, because only
/// production organisms have a bundle.
///
/// # Errors
/// [`SetupFailure`] as from [`bundle_digest`], unless the roster member remembers a journal.
pub fn agree<F>(
    genesis_file: &Path,
    genesis: &Envelope,
    dialer: Dialer,
    nodes: &BTreeMap<String, String>,
    key: SigningKey,
    is_empty: F,
) -> Result<(), SetupFailure>
where
    F: Fn() -> bool + Clone + Send + Sync + 'static,
{
    let found = bundle_digest(genesis_file, genesis);
    let Some(bundle_digest) = usable_bundle(found, &is_empty)? else {
        return Ok(());
    };
    let identity = dialer.identity();
    let party = ConsentingParty { scope: genesis.scope, party: identity.short(), key, bundle_digest };
    world::spawn(send_consent_until_begun(dialer, nodes.clone(), party, is_empty));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_seat_without_a_journal_needs_its_bundle() {
        let damaged = || Err(SetupFailure::setting("genesis", "damaged"));
        assert!(usable_bundle(damaged(), || true).is_err());
        assert!(matches!(usable_bundle(damaged(), || false), Ok(None)));
        let digest = Digest::of(b"bundle");
        let found = usable_bundle(Ok(Some(digest)), || false);
        assert!(matches!(found, Ok(Some(it)) if it == digest));
    }
}
