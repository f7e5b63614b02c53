//! The gate's requests to the nodes, before and after an action.
//!
//! The gate first fetches the intent and the receipt of its commit marker, which together prove that one move of a ref
//! is allowed. The gate then claims the move. Just before the move, it asks each voting node for a fresh signed status,
//! which says whether a stop covers the intent. In the end, the gate reports the outcome.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use rand_core::RngCore;
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::IndexKey;
use redlatch_link::nodes::{CallError, Retry};
use redlatch_proto::v1::OpenLanding;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::checkpoint::Origin;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::proven::ProvenEvent;
use redlatch_types::receipt::Receipt;
use redlatch_types::records::{
    CommitMarker, EffectOutcome, Intent, NodeStatement, OutcomeKind, PositiveTransaction, Text,
};
use redlatch_types::{
    Bytes, Canonical, Digest, Envelope, IntentDigest, Refusal, SignatureScope, Signed, TransactionId,
};

use crate::gate::Gate;
use crate::planted::Bug;
use crate::refusal::{GateError, GateRefusal};
use crate::rules::binding::{EffectPermit, RequestedMove, permit_move};
use crate::rules::retry::{self, PermitLimits};
use crate::rules::status::{ExpectedStatus, StatusDecision, WaitPhase, judge};
use crate::rules::token::check_history;
use crate::state::OpenClaim;
use crate::voters;

/// How long to wait for all nodes before a majority is enough.
const STRAGGLER_WAIT: Duration = Duration::from_millis(250);
/// How long to wait for a leaf that the asked nodes do not have yet.
const LEAF_TIMEOUT: Duration = Duration::from_secs(1);
const LEAF_RETRY_PAUSE: Duration = Duration::from_millis(50);

/// A commit marker whose receipt the gate has verified.
pub(crate) struct ProvenMarker {
    /// The journal that contains the marker.
    pub(crate) origin: Origin,
    pub(crate) marker: CommitMarker,
}

/// A committed landing that this gate must execute.
pub(crate) struct OwnLanding {
    pub(crate) intent: Box<Intent>,
    pub(crate) permit: EffectPermit,
}

impl Gate {
    /// Fetches and checks the proof that the intent `asked` authorizes the move `wanted`.
    ///
    /// # Errors
    /// [`GateError`] if the intent is unknown, not committed, not proven, or for another move.
    pub async fn permit(&self, wanted: &RequestedMove, asked: IntentDigest) -> Result<EffectPermit, GateError> {
        let intent = self.fetch_intent(asked).await?;
        let ProvenMarker { origin, marker } = self.fetch_marker_of(asked).await?;
        Ok(permit_move(&self.parts.identity, wanted, asked, &intent, &origin, &marker)?)
    }

    /// Fetches the intent of a committed landing that has no outcome yet, and checks its proof. Returns `None` if
    /// the landing has another executor.
    pub(crate) async fn own_landing(&self, landing: &OpenLanding) -> Result<Option<OwnLanding>, GateError> {
        let digest = landing.intent_digest[..].try_into().map_err(|_| Refusal::UnknownIntent)?;
        let digest = IntentDigest(Digest(digest));
        let intent = self.fetch_intent(digest).await?;
        let land = intent.payload.land().ok_or(GateRefusal::IntentMismatch)?;
        if intent.executor_subject_id.as_ref() != Some(&self.identity().subject) {
            return Ok(None);
        }
        let wanted =
            RequestedMove { reference: land.resource.reference.clone(), old: land.old.clone(), new: land.new.clone() };
        let permit = self.permit(&wanted, digest).await?;
        Ok(Some(OwnLanding { intent, permit }))
    }

    /// Fetches the commit marker that the nodes list for an intent, and verifies its receipt. The caller must check
    /// that the marker belongs to the intent.
    pub(crate) async fn fetch_marker_of(&self, asked: IntentDigest) -> Result<ProvenMarker, GateError> {
        // Leaves come without proof. The digest proves the intent, and the receipt proves the commit marker.
        let authorized = self.fetch_leaf(IndexKey::Authorized(asked)).await?;
        let Some(Event::Authorized { authorization: authorized }) = authorized else {
            return Err(GateRefusal::NotCommitted.into());
        };
        let id = PositiveTransaction::id_of(&authorized.capability_id);
        let proven = self.fetch_marker(id).await?;
        check_history(proven.marker.marker, self.parts.rosters.first_number())?;
        Ok(proven)
    }

    /// Fetches an intent, without checking it. [`permit_move`] later compares the intent with its digest.
    pub(crate) async fn fetch_intent(&self, digest: IntentDigest) -> Result<Box<Intent>, GateError> {
        match self.fetch_leaf(IndexKey::Frozen(digest)).await? {
            Some(Event::Frozen { intent, .. }) => Ok(intent),
            _ => Err(Refusal::UnknownIntent.into()),
        }
    }

    /// Fetches the commit marker of a transaction, and its proof under this gate's trust policy.
    async fn fetch_marker(&self, id: TransactionId) -> Result<ProvenMarker, GateError> {
        if self.fetch_leaf(IndexKey::Committed(id)).await?.is_none() {
            return Err(GateRefusal::NotCommitted.into());
        }
        let proven = self.fetch_proven_event(id, &GateRefusal::NotProven).await?;
        match proven.event() {
            Event::Committed { marker } => Ok(ProvenMarker { origin: *proven.origin(), marker: (**marker).clone() }),
            _ => Err(GateRefusal::NotProven.into()),
        }
    }

    /// Fetches and verifies the event that commits a transaction: a commit marker or a rollback
    /// order. Fails with the refusal `unproven` if the receipt does not meet this gate's trust policy.
    /// Fails with `GateError::Unavailable` while the nodes still wait for cosignatures.
    pub(crate) async fn fetch_proven_event(
        &self,
        id: TransactionId,
        unproven: &GateRefusal,
    ) -> Result<ProvenEvent, GateError> {
        let at = At::IndexKey(IndexKey::Committed(id).to_bytes());
        let text = match self.fetch_receipt(&at).await {
            Err(CallError::NotYet(_)) => return Err(GateError::Unavailable(unproven.to_string())),
            other => other?,
        };
        let receipt = Receipt::parse(text.as_bytes()).map_err(|_| unproven.clone())?;
        Ok(ProvenEvent::of(&receipt, &self.roster_view.policy).map_err(|_| unproven.clone())?)
    }

    /// Fetches a leaf's receipt. Tries the nodes in turn, because one node may be behind. Each node
    /// gets an equal share of the deadline.
    async fn fetch_receipt(&self, at: &At) -> Result<String, CallError> {
        let nodes = &self.roster_view.nodes;
        let node_count = u32::try_from(self.roster_view.voters.len()).unwrap_or(1).max(1);
        let timeout = self.parts.time_limits.deadline / node_count;
        for _ in 1..node_count {
            match nodes.receipt(at.clone(), timeout).await {
                Err(CallError::NotYet(_) | CallError::Absent(_)) => nodes.prefer_next_node(),
                other => return other,
            }
        }
        nodes.receipt(at.clone(), timeout).await
    }

    /// Fetches a leaf without proof. Returns `None` if no node has the leaf within
    /// [`LEAF_TIMEOUT`].
    pub(crate) async fn fetch_leaf(&self, key: IndexKey) -> Result<Option<Event>, GateError> {
        let begun = Monotonic::now();
        let mut misses = 0;
        loop {
            let at = At::IndexKey(key.to_bytes());
            match self.roster_view.nodes.leaf(at, self.parts.time_limits.deadline).await {
                Ok((_, bytes)) => return Ok(Event::from_canonical(&bytes).ok()),
                Err(CallError::Absent(_)) if begun.elapsed() < LEAF_TIMEOUT => {
                    self.roster_view.nodes.prefer_next_node();
                    misses += 1;
                    // The leader has a leaf a moment before its followers. So try each node at once, and
                    // pause only after all of them have missed.
                    if misses >= self.roster_view.voters.len() {
                        world::sleep(LEAF_RETRY_PAUSE).await;
                    }
                }
                Err(CallError::Absent(_)) => return Ok(None),
                Err(other) => return Err(other.into()),
            }
        }
    }

    /// Asks any node of the current history for the `SignatureScope` that new signatures must have: the
    /// organism's id and current epoch. This is not the scope of a stop.
    pub(crate) async fn fetch_scope(&self) -> Result<SignatureScope, GateError> {
        let history = self.parts.rosters.origin().history;
        let status =
            self.roster_view.nodes.fetch_status_since(history, nonce(), self.parts.time_limits.deadline).await?;
        Ok(*status.scope())
    }

    /// Claims an effect and waits until the claim is applied.
    ///
    /// # Errors
    /// [`GateError::Refused`] with the journal's refusal: the ref must not move.
    pub(crate) async fn claim(&self, open: &OpenClaim) -> Result<(), GateError> {
        let scope = self.scope_of(open);
        let envelope = Envelope::sign(scope, &self.parts.key, &open.claim);
        let accepted = self.submit(RawCommand::ClaimEffect(envelope)).await??;
        match accepted {
            Acceptance::EffectClaimed(marker) if marker == open.claim.marker => Ok(()),
            _ => Err(GateRefusal::NotOutstanding.into()),
        }
    }

    /// Reports the outcome of a claimed effect. The inner `Result` is the journal's answer, which may be a refusal.
    pub(crate) async fn report(
        &self,
        open: &OpenClaim,
        outcome: OutcomeKind,
        tip: Vec<u8>,
        detail: &str,
    ) -> Result<Result<Acceptance, Refusal>, GateError> {
        let record = EffectOutcome {
            transaction_id: open.claim.transaction_id,
            marker: open.claim.marker,
            claim_digest: Digest::of(&open.claim.to_canonical()),
            outcome,
            observed_head: Bytes(tip),
            detail: Text::lossy(detail),
            result: None,
        };
        let envelope = Envelope::sign(self.scope_of(open), &self.parts.key, &record);
        self.submit(RawCommand::ReportOutcome(envelope)).await
    }

    fn scope_of(&self, open: &OpenClaim) -> SignatureScope {
        SignatureScope { organism_id: self.parts.identity.organism, organism_epoch: open.organism_epoch }
    }

    /// Submits a claim or a report. Both are idempotent: the journal answers a repeat like the
    /// first one, so a retry is safe. The inner `Result` is the journal's answer.
    pub(crate) async fn submit(&self, command: RawCommand) -> Result<Result<Acceptance, Refusal>, GateError> {
        let bytes = command.to_canonical();
        let receipt_wait = Duration::ZERO;
        let submitted = self
            .roster_view
            .nodes
            .submit(&bytes, &Retry::SameAnswer, self.parts.time_limits.deadline, receipt_wait)
            .await?;
        Ok(submitted.accepted())
    }

    /// Asks every voter for a fresh status and judges the answers. Returns the time just before the
    /// question, which bounds the age of the answers.
    ///
    /// # Errors
    /// - [`GateError::Refused`] if one node reports a stop, or if a majority reports that the claim
    ///   is no longer open.
    /// - [`GateError::Unavailable`] if too few nodes answer in time.
    pub(crate) async fn fresh_status(
        &self,
        permit: &EffectPermit,
        scope: &SignatureScope,
    ) -> Result<Monotonic, GateError> {
        let asked_at = Monotonic::now();
        if Bug::NodesUnasked.planted() {
            return Ok(asked_at);
        }
        let nonce = nonce();
        let expected = ExpectedStatus {
            token: permit.accepted_move.token,
            roster: self.roster().roster_epoch,
            majority: self.roster().majority(),
        };
        let mut requests: FuturesUnordered<_> = self
            .roster_view
            .voters
            .iter()
            .map(|(name, id)| async move { (*id, self.request_status(name, nonce, permit.intent).await) })
            .collect();
        let mut statuses = BTreeMap::new();
        let freshness = self.parts.time_limits.freshness;
        loop {
            let elapsed = asked_at.elapsed();
            let (phase, timeout) = if requests.is_empty() || elapsed >= freshness {
                (WaitPhase::Over, Duration::ZERO)
            } else if elapsed >= STRAGGLER_WAIT {
                (WaitPhase::ForMajority, freshness - elapsed)
            } else {
                (WaitPhase::ForAll, STRAGGLER_WAIT - elapsed)
            };
            match judge(&expected, &statuses, phase) {
                StatusDecision::Permit => return Ok(asked_at),
                StatusDecision::Deny(refused) => return Err(refused.into()),
                StatusDecision::NoMajority => {
                    return Err(too_few(statuses.len(), self.roster_view.voters.len()));
                }
                StatusDecision::Wait => {}
            }
            // After a timeout or a failed request, judge again: the wait may be over.
            let Ok(Some((id, Ok(status)))) = world::timeout(timeout, requests.next()).await else {
                continue;
            };
            if status.scope().organism_epoch > scope.organism_epoch {
                return Err(Refusal::WrongOrganism.into());
            }
            if status.record().node_id == id && status.scope() == scope {
                statuses.insert(id, status.record().clone());
            }
        }
    }

    /// Returns the refusal that a retry of this claim's push would get, for example after a stop or
    /// after the deadline. Returns `None` if a retry may still pass.
    ///
    /// # Errors
    /// [`GateError`] if no majority of the voters answers, or if no node proves the commit marker.
    pub(crate) async fn retry_refusal(&self, open: &OpenClaim) -> Result<Option<GateRefusal>, GateError> {
        if Bug::NodesUnasked.planted() {
            return Ok(None);
        }
        let rosters = &self.parts.rosters;
        if let Err(ended) = check_history(open.claim.marker, rosters.first_number()) {
            return Ok(Some(ended));
        }
        let nonce = nonce();
        let history = rosters.origin().history;
        let all_voters = &self.roster_view.voters;
        let questions = all_voters.keys().map(|name| async move {
            let status = self.request_status(name, nonce, open.intent).await;
            let status = status?.record().clone();
            if status.history == history {
                Ok(status)
            } else {
                Err(CallError::Unavailable("it is in another history".into()))
            }
        });
        let majority = self.roster().majority();
        let within = self.parts.time_limits.freshness;
        let statuses = voters::answers(questions, majority, within).await;
        let statuses = statuses.map_err(|error| error.to_gate_error(all_voters.len(), "about an open claim"))?;
        // Check for a stop before fetching the marker's receipt. The receipt needs witnesses, and missing
        // witnesses must not delay a rollback.
        if let Some(refused) = retry::refusal_if_stopped(&statuses) {
            return Ok(Some(refused));
        }
        // The gate verified this receipt before it made the claim. So a missing proof is temporary, and
        // counts as an outage, not as a refusal.
        let ProvenMarker { marker, .. } = self.fetch_marker(open.id()).await.map_err(|error| match error {
            GateError::Refused(refused) => GateError::Unavailable(refused.to_string()),
            other => other,
        })?;
        let limits =
            PermitLimits { deadline: marker.effect_deadline, epoch: marker.authorization_snapshot.autonomy_epoch };
        Ok(retry::refusal_if_expired(limits, &statuses))
    }

    /// Asks one voter for its status, signed with that voter's record key.
    async fn request_status(
        &self,
        name: &str,
        nonce: Digest,
        intent: IntentDigest,
    ) -> Result<Signed<NodeStatement>, CallError> {
        self.roster_view.nodes.status(name, nonce, Some(intent), self.parts.time_limits.freshness).await
    }
}

fn too_few(valid: usize, voters: usize) -> GateError {
    GateError::Unavailable(format!("status_missing: only {valid} of {voters} nodes sent a valid fresh status"))
}

/// Returns 32 random bytes.
pub(crate) fn nonce() -> Digest {
    let mut bytes = [0; 32];
    world::rng().fill_bytes(&mut bytes);
    Digest(bytes)
}
