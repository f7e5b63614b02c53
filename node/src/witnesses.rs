//! Asks witnesses to cosign the journal's heads, and alarms the sentinel if this node sees two
//! histories.
//!
//! A *head* is the size and root of the journal's Merkle tree, signed by nodes. The verifiers are
//! also its *witnesses*: each cosigns a head only if it extends the last one that it cosigned.
//!
//! ```text
//!   a receipt needs witnesses, or a second has passed ─▶ the highest head that a majority of nodes has cosigned
//!      ─▶ each witness, with a consistency proof ─▶ three cosignatures ─▶ a witnessed head, for every node
//! ```
//!
//! While receipts of several leaves wait, one head serves them all, so witnesses do not slow the
//! journal under load.
//!
//! The leader does this. Another node does it too if the leader does not, so a leader that
//! withholds heads cannot prevent receipts. Witnesses trust no node: they check the majority and
//! the consistency proof. Two nodes may send different heads without harm: the one with the older
//! head gets the newer one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use redlatch_base::keys::seal_when_able;
use redlatch_base::world::{self, Monotonic};
use redlatch_link::accuse::accuse;
use redlatch_proto::v1;
use redlatch_raft::cosign::CosignedHead;
use redlatch_raft::engine::{Engine, StorageFault};
use redlatch_types::VerifierId;
use redlatch_types::note::SignatureLine;
use redlatch_types::policy::WITNESS_THRESHOLD_MIN;
use redlatch_types::records::HeadsContradictV1;

use crate::context::NodeContext;
use crate::coordinator::{PartyClients, WitnessAnswer};

/// How often to have a head witnessed even if no receipt needs it, so that a fork is noticed soon.
const WITNESS_INTERVAL: Duration = Duration::from_secs(1);
/// How long a follower waits for the leader to have a head witnessed.
const FOLLOWER_DELAY: Duration = Duration::from_millis(500);
/// Time limit for the witnesses to cosign one head.
const ROUND_DEADLINE: Duration = Duration::from_secs(2);
/// Longest pause between two heads that receipts wait for.
const GROUP_PAUSE_MAX: Duration = Duration::from_millis(25);
/// Most requests to one witness for the same head. If the proof does not start at the witness's
/// last head, it answers with that head, and the next proof starts there.
const ATTEMPTS_MAX: usize = 3;

/// How long a head has been waiting for its witnesses.
#[derive(Default)]
struct Wait {
    started: Option<WaitStart>,
}

#[derive(Clone, Copy)]
struct WaitStart {
    /// Size of the last witnessed head when the wait began.
    witnessed_size: u64,
    at: Duration,
}

impl Wait {
    /// Whether a head is waiting since the journal was witnessed up to this size.
    fn is_for(&self, witnessed_size: u64) -> bool {
        self.started.is_some_and(|it| it.witnessed_size == witnessed_size)
    }

    /// How much of `delay` is left at `now`. `witnessed_size` is `None` if there is no higher head
    /// to witness. The result is then [`WITNESS_INTERVAL`]. A new `witnessed_size` restarts the wait.
    fn remaining(&mut self, now: Duration, witnessed_size: Option<u64>, delay: Duration) -> Duration {
        let earlier = self.started;
        self.started = witnessed_size.map(|witnessed_size| {
            let same = earlier.filter(|it| it.witnessed_size == witnessed_size);
            same.unwrap_or(WaitStart { witnessed_size, at: now })
        });
        let waited = self.started.map(|it| now.saturating_sub(it.at));
        waited.map_or(WITNESS_INTERVAL, |waited| delay.saturating_sub(waited))
    }
}

/// How long to wait after a head was witnessed, so that the next head serves several receipts.
/// `took` is the time that the witnesses needed, so they are busy half of the time at most. There is
/// no pause unless a receipt of a later leaf was requested while the witnesses worked for another
/// receipt. So a single receipt never waits.
fn group_pause(was_demanded: bool, later_demanded: bool, took: Duration) -> Duration {
    if was_demanded && later_demanded { took.min(GROUP_PAUSE_MAX) } else { Duration::ZERO }
}

/// Has heads witnessed until it is aborted.
pub(crate) async fn request_cosignatures<E: Engine>(context: Arc<NodeContext<E>>, parties: Arc<PartyClients>) {
    let cosigner = context.raft.cosigner();
    let mut cosigned = cosigner.watch_cosigned();
    // The size up to which receipts need a witnessed head.
    let mut demand = cosigner.watch_witness_demand();
    // The last known head size of each witness.
    let mut sizes = BTreeMap::new();
    let begun = Monotonic::now();
    let mut wait = Wait::default();
    loop {
        cosigned.borrow_and_update();
        let demanded_size = *demand.borrow_and_update();
        let witnessed = *cosigner.watch_witnessed().borrow();
        // After a change of the roster there may be no head any more, because a head needs a
        // majority of the current nodes.
        let head = cosigner.cosigned().filter(|head| head.size > witnessed);
        if !wait.is_for(witnessed) {
            context.witnesses_missing.store(false, Ordering::Relaxed);
        }
        let delay = match (context.raft.leads(), demanded_size > witnessed) {
            (true, true) => Duration::ZERO,
            (false, true) => FOLLOWER_DELAY,
            (true, false) => WITNESS_INTERVAL,
            (false, false) => WITNESS_INTERVAL + FOLLOWER_DELAY,
        };
        let pause = wait.remaining(begun.elapsed(), head.as_ref().map(|_| witnessed), delay);
        let pause = if head.is_some() { pause } else { world::poll_pause(pause) };
        if let Some(head) = head
            && pause.is_zero()
        {
            let asked_at = Monotonic::now();
            let is_witnessed = collect_cosignatures(&context, &parties, &mut sizes, &head).await;
            context.witnesses_missing.store(!is_witnessed, Ordering::Relaxed);
            let later_demanded = *demand.borrow() > head.size;
            let pause = if is_witnessed {
                group_pause(demanded_size > witnessed, later_demanded, asked_at.elapsed())
            } else {
                // The witnesses are unavailable, or have not followed the roster yet.
                FOLLOWER_DELAY
            };
            if !pause.is_zero() {
                world::sleep(pause).await;
            }
            continue;
        }
        let news = async {
            tokio::select! {
                biased;
                changed = cosigned.changed() => changed,
                changed = demand.changed() => changed,
            }
        };
        if matches!(world::timeout(pause, news).await, Ok(Err(_))) {
            return;
        }
    }
}

/// Asks all witnesses for one head until enough have cosigned it. Returns whether they have.
async fn collect_cosignatures<E: Engine>(
    context: &NodeContext<E>,
    parties: &PartyClients,
    sizes: &mut BTreeMap<VerifierId, u64>,
    head: &CosignedHead,
) -> bool {
    let requests = parties.voters().map(|witness| {
        let from = sizes.get(&witness).copied().unwrap_or(0);
        async move {
            let answer = cosignature(context, parties, &witness, from, head).await;
            (witness, answer)
        }
    });
    let mut requests: FuturesUnordered<_> = requests.collect();
    let begun = Monotonic::now();
    let mut lines = Vec::new();
    let cosigner = context.raft.cosigner();
    while let Ok(Some((witness, answer))) =
        world::timeout(ROUND_DEADLINE.saturating_sub(begun.elapsed()), requests.next()).await
    {
        let Some((size, line)) = answer else { continue };
        sizes.insert(witness, size);
        lines.extend(line);
        if lines.len() >= WITNESS_THRESHOLD_MIN {
            let note = cosigner.with_witnesses(head, &lines);
            // An invalid line does not count, so too few may be left. The fourth witness may still
            // answer.
            if cosigner.receive_own_witnessed(&note).is_ok() {
                // The slowest witness has the head too. A proof from an earlier one would cost it a
                // second request.
                for witness in parties.voters() {
                    let size = sizes.entry(witness).or_default();
                    *size = head.size.max(*size);
                }
                return true;
            }
        }
    }
    false
}

/// Asks one witness to cosign a head. `from` is the size of the last head that the witness probably
/// has. If that is wrong, the witness says so. Returns the size of its last head now, and its signature if it cosigned this head.
/// `None` if the witness was not reached or refuses.
async fn cosignature<E: Engine>(
    context: &NodeContext<E>,
    parties: &PartyClients,
    witness: &VerifierId,
    mut from: u64,
    head: &CosignedHead,
) -> Option<(u64, Option<SignatureLine>)> {
    for _ in 0..ATTEMPTS_MAX {
        let request = request(context, from.min(head.size), head).ok()??;
        match parties.witness(witness, request).await? {
            WitnessAnswer::Cosigned(line) => return Some((head.size, Some(line))),
            WitnessAnswer::Last(None) => from = 0,
            WitnessAnswer::Begin(size) => from = size,
            WitnessAnswer::Last(Some(note)) => {
                // Nodes have signed this head too. If it belongs to another history, this node now
                // knows of the fork.
                from = context.raft.cosigner().receive_witness_head(&note).ok()?;
                if from > head.size {
                    return Some((from, None));
                }
            }
        }
    }
    None
}

/// The request to cosign a head, with the consistency proof from the head of size `from`. `None`
/// while this node still fetches leaves.
fn request<E: Engine>(
    context: &NodeContext<E>,
    from: u64,
    head: &CosignedHead,
) -> Result<Option<v1::WitnessRequest>, StorageFault> {
    let consistency_proof = context.raft.consistency_proof(from, head.size)?;
    Ok(consistency_proof.map(|(root, proof)| v1::WitnessRequest::new(from, &root, &proof, &head.note)))
}

/// If this node sees two histories, tells the sentinel until the sentinel has answered.
pub(crate) async fn report_fork<E: Engine>(context: Arc<NodeContext<E>>, parties: Arc<PartyClients>) {
    let mut applied_positions = context.raft.watch_applied_position();
    let fork = loop {
        if let Some(fork) = context.raft.fork() {
            break fork;
        }
        // A peer's head can also show a fork, without any change of this node's state.
        let _ = world::timeout(world::poll_pause(WITNESS_INTERVAL), applied_positions.changed()).await;
    };
    tracing::error!(%fork, "this node has seen two histories of the journal and cosigns no more heads");
    let Some(link) = parties.sentinel_link() else {
        tracing::error!("no sentinel is configured to receive the alarm: tell the administrator of the sentinel");
        return;
    };
    let (other, own) = loop {
        if let Some(both) = context.raft.cosigner().contradiction() {
            break both;
        }
        world::sleep(WITNESS_INTERVAL).await;
    };
    let scope = context.raft.read(|state| state.authority.scope());
    if let Some(scope) = scope {
        let accusation = HeadsContradictV1::of(&other, &own);
        accuse(&link, &seal_when_able(scope, &context.record_key, accusation).await).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn only_overlapping_receipts_share_a_head() {
        let took = Duration::from_millis(4);
        assert_eq!(group_pause(true, false, took), Duration::ZERO);
        assert_eq!(group_pause(false, true, took), Duration::ZERO);
        assert_eq!(group_pause(true, true, took), took);
        assert_eq!(group_pause(true, true, SECOND), GROUP_PAUSE_MAX);
    }

    /// After a change of the roster there may be no head that counts, although receipts still wait
    /// for one.
    #[test]
    fn pauses_while_there_is_no_head_to_show() {
        let mut wait = Wait::default();
        assert_eq!(wait.remaining(SECOND, Some(3), Duration::ZERO), Duration::ZERO);
        assert_eq!(wait.remaining(2 * SECOND, None, Duration::ZERO), WITNESS_INTERVAL);
        assert!(!wait.is_for(3));
    }

    #[test]
    fn the_wait_restarts_when_the_witnessed_size_changes() {
        let mut wait = Wait::default();
        assert_eq!(wait.remaining(SECOND, Some(3), 2 * SECOND), 2 * SECOND);
        assert_eq!(wait.remaining(2 * SECOND, Some(3), 2 * SECOND), SECOND);
        assert!(wait.is_for(3));
        // Another node has sent a witnessed head, and there are new leaves again.
        assert_eq!(wait.remaining(2 * SECOND, Some(5), 2 * SECOND), 2 * SECOND);
    }
}
