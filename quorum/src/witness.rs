//! The witness service: cosigns tree heads. If the nodes have signed two tree heads that contradict each
//! other, it reports them to the sentinel.
//!
//! The rules are in [`redlatch_ballot::witness`].
//! This file stores each tree head durably before it returns the cosignature.
//!
//! ```text
//!   head ─▶ redlatch_ballot::witness ─▶ store the record ─▶ cosignature
//!                          └─ two histories: store both heads ─▶ report to the sentinel until it answers
//! ```
//!
//! The witness has its own key, and handles one tree head at a time. After a recovery, the journal has a new history.
//! The witness switches to that history only when it gets the act of the root that begins it.

use std::sync::Arc;

use redlatch_ballot::witness::{
    CosignRefusal, CosignRequest, HistorySwitchError, Witness, WitnessOutcome, WitnessRecord,
};
use redlatch_base::key_value::Store;
use redlatch_base::keys::sign_until_success;
use redlatch_base::transport::Link;
use redlatch_base::world;
use redlatch_link::accuse::accuse;
use redlatch_service::alarm::MustExit;
use redlatch_service::diagnostics::Condition;
use redlatch_service::stored_state::StoredState;
use redlatch_types::note::{Note, SignatureLine};
use redlatch_types::records::{ForkReport, JournalRecovery, JournalTreeHead};
use redlatch_types::{SignatureScope, SigningKey, VerifierId};
use tokio::sync::watch;

use crate::alarm::{Alarm, FatalCause};
use crate::current_trust::CurrentTrust;
use crate::metrics::VerifierMetrics;
use crate::store::{self, StorageError};

/// The message for operators after the witness has seen two histories.
const FORKED: &str = "the nodes have signed two histories of the journal: this witness cosigns no more heads";

/// The answer to a node.
#[derive(Debug)]
pub(crate) enum WitnessReply {
    Cosigned(SignatureLine),
    /// The last cosigned tree head. The node must prove that the journal has grown from it.
    ProveFromLast(Box<Note>),
    /// No tree head of this history was cosigned. The node must prove that the journal has grown from this size.
    ProveFromSize(u64),
    Refused(CosignRefusal),
}

/// The parts of a witness.
pub(crate) struct WitnessParts<S> {
    pub(crate) store: S,
    pub(crate) current_trust: CurrentTrust,
    /// Signs tree heads and nothing else.
    pub(crate) key: SigningKey,
    pub(crate) verifier_id: VerifierId,
    pub(crate) alarm: Alarm,
    pub(crate) metrics: VerifierMetrics,
}

/// The witness with its store.
pub(crate) struct StoredWitness<S> {
    parts: WitnessParts<S>,
    witness: StoredState<Witness, FatalCause>,
    /// The report of two histories, once the witness has seen them.
    contradiction: watch::Sender<Option<ForkReport>>,
}

impl<S: Store> StoredWitness<S> {
    /// Continues from the stored record. After the root has replaced lost parties, `required_tree_head` is the tree
    /// head that its act names. A new witness cosigns only a journal that extends that tree head.
    ///
    /// # Errors
    /// [`StorageError::Unreadable`] if the record cannot be read. A witness that started afresh could cosign a second
    /// history.
    pub(crate) fn resume(
        parts: WitnessParts<S>,
        stored: Option<&WitnessRecord>,
        required_tree_head: Option<JournalTreeHead>,
    ) -> Result<StoredWitness<S>, StorageError> {
        let unreadable = |_| StorageError::Unreadable("last witnessed head");
        let witness = Witness::resume(stored).map_err(unreadable)?.with_required_tree_head(required_tree_head);
        parts.metrics.set_witnessed_leaves(witness.size());
        Ok(StoredWitness {
            contradiction: watch::Sender::new(accusation(&witness)),
            witness: StoredState::new(witness, parts.alarm.clone()),
            parts,
        })
    }

    /// Checks a tree head, stores it, and then returns the answer. Returns `None` if this verifier stops or cannot
    /// sign.
    pub(crate) async fn check_tree_head(&self, request: CosignRequest) -> Option<WitnessReply> {
        let text = request.tree_head.text().to_owned();
        let policy = self.parts.current_trust.now();
        let mut witness = self.witness.lock().await.ok()?;
        let checked = witness.check_tree_head(&policy, request);
        if let Some(record) = checked.as_ref().ok().and_then(WitnessOutcome::record_to_store) {
            self.save(record.clone()).await.ok()?;
        }
        match checked {
            Err(refused) => return Some(WitnessReply::Refused(refused)),
            Ok(WitnessOutcome::ProveFromLast(last)) => return Some(WitnessReply::ProveFromLast(last)),
            Ok(WitnessOutcome::ProveFromSize(size)) => return Some(WitnessReply::ProveFromSize(size)),
            Ok(WitnessOutcome::Forked(_)) => {
                tracing::error!("{FORKED}");
                self.contradiction.send_replace(accusation(&witness));
                return Some(WitnessReply::Refused(CosignRefusal::Forked));
            }
            Ok(WitnessOutcome::Cosign(_)) => {}
        }
        self.parts.metrics.set_witnessed_leaves(witness.size());
        let name = policy.origin().cosigner_name(self.parts.verifier_id.as_str());
        let time_s = world::now_unix_ms() / 1_000;
        // Name and text are valid, because the policy has accepted both. So signing fails only if the key does, for
        // example on a hardware token.
        let line = SignatureLine::by_cosigner(name.ok()?, &self.parts.key, &text, time_s);
        line.ok().filter(|it| !it.lacks_signature()).map(WitnessReply::Cosigned)
    }

    /// Switches to the history that an act of the root begins, unless the witness has done so before. If there are
    /// several acts, the caller must pass them in order.
    ///
    /// # Errors
    /// [`MustExit`]. The inner error says why the act does not fit the last cosigned tree head.
    pub(crate) async fn switch_history(
        &self,
        recovery: &JournalRecovery,
    ) -> Result<Result<(), HistorySwitchError>, MustExit> {
        let mut witness = self.witness.lock().await?;
        match witness.switch_history(recovery) {
            Ok(Some(record)) => self.save(record).await.map(Ok),
            Ok(None) => Ok(Ok(())),
            Err(refused) => Ok(Err(refused)),
        }
    }

    /// The last cosigned tree head, if there is one.
    pub(crate) async fn last(&self) -> Result<Option<Note>, MustExit> {
        let witness = self.witness.lock().await?;
        Ok(witness.last().cloned())
    }

    /// Stores the record while the caller has locked the witness.
    async fn save(&self, record: WitnessRecord) -> Result<(), MustExit> {
        let store = self.parts.store.clone();
        let saved = world::blocking(move || store::save_witness(&store, &record)).await;
        saved.map_err(|error| {
            let cause = FatalCause::Storage(error.to_string());
            self.parts.alarm.stop(cause)
        })
    }

    /// Waits until the witness has seen two histories. Then reports them to the sentinel, and retries until the
    /// sentinel answers.
    pub(crate) async fn watch(
        self: Arc<Self>,
        sentinel: Option<Link>,
        scope: SignatureScope,
        vote_key: SigningKey,
        condition: Condition,
    ) {
        condition.met();
        let mut reports = self.contradiction.subscribe();
        let report = reports.wait_for(Option::is_some).await;
        let Some(accusation) = report.ok().and_then(|it| it.clone()) else {
            return;
        };
        condition.unmet(FORKED);
        match sentinel {
            Some(link) => accuse(&link, &sign_until_success(scope, &vote_key, accusation).await).await,
            None => {
                tracing::error!("cannot report two histories: `sentinel` is not set. Tell the sentinel's operator now")
            }
        }
    }
}

/// The report for the sentinel, if the witness has seen two histories.
fn accusation(witness: &Witness) -> Option<ForkReport> {
    let heads = witness.contradiction();
    heads.map(|(one, other)| ForkReport::of(one, other))
}
