//! The service `redlatch.v1.Founding`, through which the journal of a production organism gets its first entry.
//!
//! Each party of the genesis sends the nodes its signed consent to begin with one bundle of founding files. Once a node
//! has all consents, an operator can tell it to begin the journal. The API's name for a consent is `word`.
//!
//! ```text
//!   parties ─ Say ─▶ consents (in memory only) ─▶ /readyz: who is missing
//!   operator ─ Begin ─▶ all consents here? ─▶ the first entry of the journal
//! ```
//!
//! Once the first entry exists, nothing here matters any more. A development organism begins by
//! itself.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use redlatch_base::Ignore;
use redlatch_base::transport::{self, Dialer};
use redlatch_base::{Role, server_type};
use redlatch_link::founding::{self, ConsentingParty};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_proto::v1::founding_server::{Founding, FoundingServer};
use redlatch_raft::node::RaftNode;
use redlatch_raft::shared::WallClock;
use redlatch_store::Engine;
use redlatch_types::founding::{FoundingConsents, MissingConsent};
use redlatch_types::records::{Genesis, OrganismKind};
use redlatch_types::{Canonical, Digest, Envelope, SigningKey};
use tonic::{Request, Response, Status};

/// How many missing parties `/readyz` names.
const PARTIES_SHOWN_MAX: usize = 6;

/// The state of the founding on one node.
pub(crate) struct NodeFounding<E: Engine> {
    /// Whether this is a founding node of a production organism. No other node waits for consents.
    needs_consents: bool,
    /// When the genesis was created, in milliseconds since 1970.
    created_at: u64,
    clock: WallClock,
    /// `None` if this node has no bundle file.
    agreement: Option<BundleAgreement>,
    /// Set once Raft runs.
    raft: OnceLock<RaftNode<E>>,
}

struct BundleAgreement {
    /// Signs this node's own consent.
    own_party: ConsentingParty,
    consents: Mutex<FoundingConsents>,
}

impl<E: Engine> NodeFounding<E> {
    /// `name` and `record_key` are this node's.
    pub(crate) fn new(
        genesis: &Genesis,
        bundle_digest: Option<Digest>,
        name: &str,
        record_key: &SigningKey,
        clock: WallClock,
    ) -> NodeFounding<E> {
        let agreement = bundle_digest.map(|bundle_digest| BundleAgreement {
            own_party: ConsentingParty {
                scope: genesis.scope(),
                party: format!("{}/{name}", Role::Node),
                key: record_key.clone(),
                bundle_digest,
            },
            consents: Mutex::new(FoundingConsents::new(genesis, bundle_digest)),
        });
        let is_named = genesis.roster.nodes.iter().any(|node| node.record_key == record_key.public_key());
        NodeFounding {
            needs_consents: is_named && genesis.kind == OrganismKind::Production,
            created_at: genesis.created_at,
            clock,
            agreement,
            raft: OnceLock::new(),
        }
    }

    /// Sets the running journal. Only the first call counts.
    pub(crate) fn set_raft(&self, raft: RaftNode<E>) {
        self.raft.set(raft).ignore("only the first value counts");
    }

    /// Keeps sending this node's consent to every other node, until the journal has begun.
    pub(crate) async fn send_own_consent(self: Arc<Self>, dialer: Dialer, peers: BTreeMap<String, String>) {
        let own_party = self.agreement.as_ref().map(|it| it.own_party.clone());
        if let Some(own_party) = own_party {
            let is_empty = move || !self.has_begun();
            founding::send_consent_until_begun(dialer, peers, own_party, is_empty).await;
        }
    }

    fn has_begun(&self) -> bool {
        self.raft.get().is_some_and(RaftNode::has_begun)
    }

    /// What prevents the beginning on this node, apart from missing consents.
    fn obstacle(&self) -> Option<String> {
        let ahead_ms = self.created_at.saturating_sub(self.clock.now_ms());
        if self.raft.get().is_some_and(RaftNode::has_new_disk) {
            let text = "this node was started with `rejoin = true`, so it waits for the journal of \
                        the others; if the organism has never begun, stop the node, set \
                        `rejoin = false` and empty its data folder";
            Some(text.to_owned())
        } else if self.agreement.is_none() {
            let text = "no usable file `bundle` is beside the genesis: run `redlatch install` here";
            Some(text.to_owned())
        } else if ahead_ms > 0 {
            let seconds = ahead_ms.div_ceil(1_000);
            Some(format!("the genesis was made {seconds} s ahead of this node's clock: correct the clock"))
        } else {
            None
        }
    }

    /// Returns the parties that have not agreed. First adds this node's own consent, which agrees while its log is
    /// empty.
    fn missing(&self, agreement: &BundleAgreement) -> Vec<MissingConsent> {
        let now_ms = self.clock.now_ms();
        let own_consent = agreement.own_party.sign_consent(!self.has_begun());
        // The consents stay consistent after a panic elsewhere, so a poisoned lock is ignored.
        let consents = agreement.consents.lock();
        let mut consents = consents.unwrap_or_else(PoisonError::into_inner);
        if let Err(error) = consents.receive(&own_consent, now_ms) {
            tracing::debug!(%error, "this node is not in the genesis");
        }
        consents.missing(now_ms)
    }

    /// Says for `/readyz` what a founding node still waits for. `None` once the journal has begun, and on other nodes.
    pub(crate) fn waits_for(&self) -> Option<String> {
        if !self.needs_consents || self.has_begun() {
            return None;
        }
        let missing = match (self.obstacle(), &self.agreement) {
            (Some(obstacle), _) => return Some(obstacle),
            (None, None) => return None,
            (None, Some(agreement)) => self.missing(agreement),
        };
        if missing.is_empty() {
            let text = "every party has agreed: the operator runs `redlatch found start`";
            return Some(text.to_owned());
        }
        let shown = missing.iter().take(PARTIES_SHOWN_MAX);
        let shown: Vec<String> = shown.map(|missing| format!("{} {}", missing.party, missing.why)).collect();
        let not_shown = missing.len() - shown.len();
        let more = if not_shown == 0 { String::new() } else { format!(", and {not_shown} more") };
        Some(format!("the journal has not begun: {}{more}", shown.join(", ")))
    }

    /// Answers the call `Words`: the parties that have not agreed, and the signed consents to pass on to other nodes.
    ///
    /// # Errors
    /// `NotYet` before Raft runs. Until then this node does not know whether its own disk is empty.
    fn report(&self) -> Result<v1::WordsResponse, Status> {
        if self.raft.get().is_none() {
            return Err(NoAnswer::NotYet.status("this node has not started yet"));
        }
        let begun = self.has_begun();
        let agreement = self.agreement.as_ref();
        let missing = agreement.filter(|_| !begun).map(|it| self.missing(it));
        let missing = missing.unwrap_or_default().into_iter();
        let missing = missing.map(|missing| v1::MissingWord { party: missing.party, reason: missing.why.to_string() });
        let obstacle = self.obstacle().filter(|_| !begun);
        let digest = agreement.map(|agreement| agreement.own_party.bundle_digest.0.to_vec());
        Ok(v1::WordsResponse {
            begun,
            bundle_digest: digest.unwrap_or_default(),
            missing: missing.collect(),
            obstacle: obstacle.unwrap_or_default(),
            words: self.consents(),
        })
    }

    /// The signed consents for other nodes. Empty once the journal has begun.
    fn consents(&self) -> Vec<Vec<u8>> {
        let agreement = self.agreement.as_ref().filter(|_| !self.has_begun());
        let Some(agreement) = agreement else {
            return Vec::new();
        };
        let consents = agreement.consents.lock();
        let consents = consents.unwrap_or_else(PoisonError::into_inner);
        consents.envelopes().map(Canonical::to_canonical).collect()
    }

    fn receive(&self, consent: &[u8]) -> Result<(), Status> {
        let agreement = self.agreement.as_ref();
        let agreement = agreement.ok_or_else(|| NoAnswer::NotYet.status("this node has no bundle"))?;
        let invalid = |text: String| NoAnswer::Invalid.status(text);
        let consent = Envelope::from_canonical(consent).map_err(|error| invalid(error.to_string()))?;
        let consents = agreement.consents.lock();
        let mut consents = consents.unwrap_or_else(PoisonError::into_inner);
        let received = consents.receive(&consent, self.clock.now_ms());
        received.map_err(|error| invalid(error.to_string()))?;
        Ok(())
    }

    /// Writes the journal's first entry, if all parties have agreed to this bundle. Does nothing if the journal has
    /// begun.
    async fn begin(&self, bundle_digest: &[u8]) -> Result<(), Status> {
        let not_yet = |text: String| NoAnswer::NotYet.status(text);
        let raft = self.raft.get();
        let raft = raft.ok_or_else(|| not_yet("this node has not started yet".to_owned()))?;
        if raft.has_begun() {
            return Ok(());
        }
        if let Some(obstacle) = self.obstacle() {
            return Err(not_yet(obstacle));
        }
        let agreement = self.agreement.as_ref();
        let agreement = agreement.ok_or_else(|| not_yet("this node has no bundle".to_owned()))?;
        if agreement.own_party.bundle_digest.0 != bundle_digest {
            let text = "this node has another bundle: run `redlatch install` here again";
            return Err(NoAnswer::Invalid.status(text));
        }
        let missing = self.missing(agreement);
        if let Some(first) = missing.first() {
            let count = missing.len();
            return Err(not_yet(format!("{count} parties have not agreed; {} {}", first.party, first.why)));
        }
        let begun = raft.begin().await;
        begun.map_err(|error| NoAnswer::Unavailable.status(error.to_string()))?;
        tracing::info!("the journal begins: every party has agreed");
        Ok(())
    }
}

/// The service.
pub(crate) struct FoundingService<E: Engine>(Arc<NodeFounding<E>>);

impl<E: Engine> FoundingService<E> {
    /// The tonic service.
    pub(crate) fn server(node_founding: Arc<NodeFounding<E>>) -> server_type!(FoundingServer<FoundingService<E>>) {
        FoundingServer::new(FoundingService(node_founding))
    }
}

#[tonic::async_trait]
impl<E: Engine> Founding for FoundingService<E> {
    async fn say(&self, request: Request<v1::SayRequest>) -> Result<Response<v1::SayResponse>, Status> {
        transport::caller(&request)?;
        let begun = self.0.has_begun();
        if !begun {
            self.0.receive(&request.get_ref().word)?;
        }
        Ok(Response::new(v1::SayResponse { begun }))
    }

    async fn words(&self, request: Request<v1::WordsRequest>) -> Result<Response<v1::WordsResponse>, Status> {
        transport::caller(&request)?;
        self.0.report().map(Response::new)
    }

    async fn begin(&self, request: Request<v1::BeginRequest>) -> Result<Response<v1::BeginResponse>, Status> {
        if transport::caller(&request)?.role != Role::Operator {
            return Err(NoAnswer::Denied.status("only an operator begins the journal"));
        }
        self.0.begin(&request.get_ref().bundle_digest).await?;
        Ok(Response::new(v1::BeginResponse {}))
    }
}

#[cfg(test)]
mod tests;
