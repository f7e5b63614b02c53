//! Remembers the state of the sentinel's outbox, to detect a sentinel whose disk was rolled back.
//!
//! A beat is the sentinel's signed statement of the outbox's
//! length and hash.
//!
//! ```text
//!   every second ─▶ send the remembered beat ─▶ the sentinel compares it with its outbox
//!     the outbox extends that beat ─▶ the answer is the current beat ─▶ remember it, if the outbox has grown
//!     the outbox does not          ─▶ the answer is empty            ─▶ keep the old beat, and sign no decision
//! ```
//!
//! The sentinel's own records may be rolled back together with its outbox, so each verifier keeps a beat.
//! A remembered beat is signed by the sentinel. It therefore proves to any third party that the RED existed. A verifier
//! that lags behind, or that has lost its disk, cannot accuse an honest sentinel.

use std::sync::Arc;
use std::time::Duration;

use redlatch_base::key_value::Store;
use redlatch_base::transport::Link;
use redlatch_base::{client_type, world};
use redlatch_proto::v1::RememberRequest;
use redlatch_proto::v1::sentinel_client::SentinelClient;
use redlatch_service::diagnostics::Condition;
use redlatch_types::records::SentinelBeat;
use redlatch_types::{Canonical, Digest, Envelope, OutboxEpoch, PublicKey};

use crate::alarm::{Alarm, FatalCause};
use crate::signer::Signer;
use crate::store::{self, StorageError};

/// Pause between two calls.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long the sentinel may take to answer.
const CALL_DEADLINE: Duration = Duration::from_secs(5);

/// The message for operators while the sentinel's outbox does not match.
const FORGOTTEN: &str = "the sentinel's outbox lacks a RED that this verifier remembers, so it signs no decision";

/// The result of comparing the sentinel's answer with the remembered beat.
#[derive(Debug, PartialEq, Eq)]
enum BeatComparison {
    /// The same outbox with newer REDs.
    Grown(Envelope),
    /// No change.
    Same,
    /// A shorter outbox, or one with other REDs.
    Contradicts,
    /// Not signed by the sentinel of the roster in force.
    NotBySentinel,
}

/// Compares the sentinel's answer with the remembered beat. An empty answer means that the sentinel's outbox does not
/// contain the state that the remembered beat describes.
fn compare(remembered: Option<&Envelope>, answer: &[u8], sentinel: &PublicKey) -> BeatComparison {
    if answer.is_empty() {
        return BeatComparison::Contradicts;
    }
    // Reads the outbox's length (its epoch) and root hash from a beat, if the sentinel has signed the beat.
    let outbox_state = |envelope: &Envelope| {
        let beat = envelope.open::<SentinelBeat>().ok();
        let beat = beat.filter(|beat| beat.key() == sentinel)?;
        Some((beat.record().outbox_epoch, beat.record().outbox_root_digest))
    };
    let answer = Envelope::from_canonical(answer).ok();
    let answer = answer.and_then(|envelope| Some((envelope.clone(), outbox_state(&envelope)?)));
    let Some((envelope, (epoch, root))) = answer else {
        return BeatComparison::NotBySentinel;
    };
    let known = remembered.and_then(outbox_state);
    let (known_epoch, known_root) = known.unwrap_or((OutboxEpoch(0), Digest::ZERO));
    match epoch.cmp(&known_epoch) {
        std::cmp::Ordering::Greater => BeatComparison::Grown(envelope),
        std::cmp::Ordering::Equal if root == known_root => BeatComparison::Same,
        _ => BeatComparison::Contradicts,
    }
}

/// Compares and stores the sentinel's beats.
pub(crate) struct OutboxMemory<S> {
    pub(crate) store: S,
    /// Key of the sentinel in the roster in force.
    pub(crate) sentinel: PublicKey,
    /// The signer, which must sign no decision while the outbox contradicts the remembered beat.
    pub(crate) signer: Arc<Signer<S>>,
    pub(crate) alarm: Alarm,
}

impl<S: Store> OutboxMemory<S> {
    /// Compares and stores beats until this verifier stops. An offline sentinel is no error here.
    pub(crate) async fn run(self, link: Option<Link>, condition: Condition) {
        condition.met();
        let Some(link) = link else {
            return;
        };
        if let Err(error) = self.follow(&link, &condition).await {
            self.alarm.raise(FatalCause::Storage(error.to_string()));
        }
    }

    async fn follow(&self, link: &Link, condition: &Condition) -> Result<(), StorageError> {
        let store = self.store.clone();
        let mut remembered = world::blocking(move || store::outbox(&store)).await?;
        loop {
            if let Some(answer) = ask(link, remembered.as_ref()).await {
                let comparison = compare(remembered.as_ref(), &answer, &self.sentinel);
                let is_trusted = comparison != BeatComparison::Contradicts;
                match comparison {
                    BeatComparison::Grown(beat) => {
                        let store = self.store.clone();
                        let kept = beat.clone();
                        world::blocking(move || store::save_outbox(&store, &kept)).await?;
                        remembered = Some(beat);
                        self.set_trusted(condition, is_trusted);
                    }
                    BeatComparison::Same | BeatComparison::Contradicts => self.set_trusted(condition, is_trusted),
                    BeatComparison::NotBySentinel => {
                        tracing::debug!("ignored a beat: its signer is not the sentinel in the roster");
                    }
                }
            }
            world::sleep(world::poll_pause(POLL_INTERVAL)).await;
        }
    }

    fn set_trusted(&self, condition: &Condition, is_trusted: bool) {
        let was_trusted = self.signer.set_sentinel_trusted(is_trusted);
        if was_trusted && !is_trusted {
            tracing::error!("{FORGOTTEN}");
        }
        if is_trusted { condition.met() } else { condition.unmet(FORGOTTEN) }
    }
}

/// Sends the remembered beat to the sentinel, and returns the bytes of its answer. `None` if it does not answer.
async fn ask(link: &Link, remembered: Option<&Envelope>) -> Option<Vec<u8>> {
    type Sentinel = client_type!(SentinelClient);
    let mut sentinel: Sentinel = SentinelClient::with_interceptor(link.channel(), link.interceptor());
    let beat = remembered.map(Canonical::to_canonical).unwrap_or_default();
    let asked = sentinel.remember(RememberRequest { beat });
    match world::timeout(CALL_DEADLINE, asked).await {
        Ok(Ok(answer)) => Some(answer.into_inner().beat),
        Ok(Err(status)) => {
            tracing::debug!(%status, "the sentinel did not answer; retrying");
            None
        }
        Err(late) => {
            tracing::debug!(%late, "the sentinel did not answer; retrying");
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::{OrganismId, SignatureScope, SigningKey};

    use super::*;

    fn beat(key: u8, number: u64, root: &str) -> Envelope {
        let scope = SignatureScope { organism_id: OrganismId(Digest::ZERO), organism_epoch: 1 };
        let beat = SentinelBeat {
            sequence: 1,
            writer_generation: 1,
            outbox_epoch: OutboxEpoch(number),
            outbox_root_digest: match number {
                0 => Digest::ZERO,
                _ => Digest::of(root.as_bytes()),
            },
        };
        Envelope::sign(scope, &SigningKey::from_seed([key; 32]), &beat)
    }

    #[test]
    fn detects_an_outbox_that_is_shorter_or_different() {
        let sentinel = SigningKey::from_seed([1; 32]).public_key();
        let compared =
            |remembered: Option<&Envelope>, answer: &Envelope| compare(remembered, &answer.to_canonical(), &sentinel);
        let (two, three) = (beat(1, 2, "a"), beat(1, 3, "a"));
        assert_eq!(compared(None, &beat(1, 0, "")), BeatComparison::Same);
        assert_eq!(compared(None, &two), BeatComparison::Grown(two.clone()));
        assert_eq!(compared(Some(&two), &three), BeatComparison::Grown(three.clone()));
        assert_eq!(compared(Some(&three), &three), BeatComparison::Same);
        assert_eq!(compared(Some(&three), &two), BeatComparison::Contradicts);
        assert_eq!(compared(Some(&three), &beat(1, 3, "b")), BeatComparison::Contradicts);
        assert_eq!(compare(Some(&three), &[], &sentinel), BeatComparison::Contradicts);
        // After the root has replaced the sentinel, the old sentinel's beats no longer count. Unknown signers never do.
        let first = beat(1, 1, "new");
        assert_eq!(compared(Some(&beat(9, 7, "a")), &first), BeatComparison::Grown(first.clone()));
        assert_eq!(compared(None, &beat(9, 7, "a")), BeatComparison::NotBySentinel);
        assert_eq!(compare(None, b"no beat", &sentinel), BeatComparison::NotBySentinel);
    }
}
