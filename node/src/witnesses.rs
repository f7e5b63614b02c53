//! Two background tasks of every node. One asks the witnesses to cosign the journal's tree heads. The other alerts the
//! sentinel if this node sees two versions of the journal that contradict each other.
//!
//! A witness cosigns a tree head only if it extends the last one that the witness cosigned.
//!
//! ```text
//!   a receipt needs witnesses, or a second has passed ─▶ the highest head that a majority of nodes has cosigned
//!      ─▶ each witness, with a consistency proof ─▶ three cosignatures ─▶ a witnessed head, for every node
//! ```
//!
//! While receipts of several leaves wait, one head serves them all, so witnesses do not slow the
//! journal under load.
//!
//! Normally the leader asks the witnesses. If it does not, a follower asks after a delay, so a leader that
//! withholds heads cannot prevent receipts. Witnesses trust no node: they check the majority and
//! the consistency proof. Two nodes may send different heads without harm: the node with the older
//! head gets the newer head as its answer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use redlatch_base::Ignore;
use redlatch_base::keys::sign_until_success;
use redlatch_base::world::{self, Monotonic};
use redlatch_link::accuse::accuse;
use redlatch_proto::v1;
use redlatch_raft::cosign::ForkEvidence;
use redlatch_raft::heads::MajorityTreeHead;
use redlatch_store::{Engine, StorageFault};
use redlatch_types::VerifierId;
use redlatch_types::note::SignatureLine;
use redlatch_types::policy::WITNESS_THRESHOLD_MIN;
use redlatch_types::records::ForkReport;

use crate::context::NodeContext;
use crate::coordinator::{PartyClients, WitnessAnswer};

/// How often to have a head witnessed even if no receipt needs it, so that a fork is noticed soon.
const WITNESS_INTERVAL: Duration = Duration::from_secs(1);
/// How long a follower waits for the leader to have a head witnessed.
const FOLLOWER_DELAY: Duration = Duration::from_millis(500);
/// Time limit for the witnesses to cosign one head.
const COSIGN_DEADLINE: Duration = Duration::from_secs(2);
/// Longest pause between two requests to the witnesses while receipts are waiting. See `group_pause`.
const GROUP_PAUSE_MAX: Duration = Duration::from_millis(25);
/// Most requests to one witness for the same head. If the proof does not start at the witness's
/// last head, the witness answers with that head, and the next proof starts there.
const ATTEMPTS_MAX: usize = 3;

/// Measures how long this node has had a head that is not witnessed yet.
#[derive(Default)]
struct WitnessWait {
    started: Option<WaitStart>,
}

#[derive(Clone, Copy)]
struct WaitStart {
    /// Size of the last witnessed head when the wait began.
    witnessed_size: u64,
    at: Duration,
}

impl WitnessWait {
    /// Whether a wait is running that began when the last witnessed head had this size.
    fn is_for(&self, witnessed_size: u64) -> bool {
        self.started.is_some_and(|start| start.witnessed_size == witnessed_size)
    }

    /// Starts or continues the wait, and returns how much of `delay` is left at `now`.
    ///
    /// `witnessed_size` is the size of the last witnessed head, and a new size restarts the wait. It is `None` if there
    /// is no higher head to witness. The wait then ends, and the result is [`WITNESS_INTERVAL`].
    fn remaining(&mut self, now: Duration, witnessed_size: Option<u64>, delay: Duration) -> Duration {
        let earlier = self.started;
        self.started = witnessed_size.map(|witnessed_size| {
            let continued = earlier.filter(|start| start.witnessed_size == witnessed_size);
            continued.unwrap_or(WaitStart { witnessed_size, at: now })
        });
        let waited = self.started.map(|it| now.saturating_sub(it.at));
        waited.map_or(WITNESS_INTERVAL, |waited| delay.saturating_sub(waited))
    }
}

/// How long to wait after a head was witnessed, so that the next head serves several receipts.
///
/// There is a pause only if a receipt needed this head (`was_demanded`), and the receipt of a later leaf has been
/// requested too (`later_demanded`). So a single receipt never waits. The pause is as long as the witnesses needed
/// (`took`), up to `GROUP_PAUSE_MAX`. Below that limit, they are busy half of the time at most.
fn group_pause(was_demanded: bool, later_demanded: bool, took: Duration) -> Duration {
    if was_demanded && later_demanded { took.min(GROUP_PAUSE_MAX) } else { Duration::ZERO }
}

/// Asks the witnesses to cosign each new head when it is due. Runs until the task is aborted.
pub(crate) async fn request_cosignatures<E: Engine>(context: Arc<NodeContext<E>>, parties: Arc<PartyClients>) {
    let cosigner = context.raft.cosigner();
    let mut cosigned = cosigner.watch_cosigned();
    // The size up to which receipts need a witnessed head.
    let mut demand = cosigner.watch_witness_demand();
    // The last known head size of each witness.
    let mut last_tree_sizes = BTreeMap::new();
    let begun = Monotonic::now();
    let mut wait = WitnessWait::default();
    loop {
        cosigned.borrow_and_update();
        let demanded_size = *demand.borrow_and_update();
        let witnessed = *cosigner.watch_witnessed().borrow();
        // The head to witness next. After a change of the roster there may be no head at all, because a head needs the
        // signatures of a majority of the current nodes.
        let tree_head = cosigner.cosigned().filter(|tree_head| tree_head.size > witnessed);
        // If a newer head was witnessed or no head is waiting, an earlier failure to get cosignatures is obsolete.
        if !wait.is_for(witnessed) {
            context.witnesses_missing.store(false, Ordering::Relaxed);
        }
        let is_demanded = demanded_size > witnessed;
        let delay = match (context.raft.leads(), is_demanded) {
            (true, true) => Duration::ZERO,
            (false, true) => FOLLOWER_DELAY,
            (true, false) => WITNESS_INTERVAL,
            (false, false) => WITNESS_INTERVAL + FOLLOWER_DELAY,
        };
        let pause = wait.remaining(begun.elapsed(), tree_head.as_ref().map(|_| witnessed), delay);
        let pause = if tree_head.is_some() { pause } else { world::poll_pause(pause) };
        if let Some(tree_head) = tree_head
            && pause.is_zero()
        {
            let asked_at = Monotonic::now();
            let is_witnessed = collect_cosignatures(&context, &parties, &mut last_tree_sizes, &tree_head).await;
            context.witnesses_missing.store(!is_witnessed, Ordering::Relaxed);
            let later_demanded = *demand.borrow() > tree_head.size;
            let pause = if is_witnessed {
                group_pause(is_demanded, later_demanded, asked_at.elapsed())
            } else {
                // The witnesses are unavailable, or have not learned of the new roster yet.
                FOLLOWER_DELAY
            };
            if !pause.is_zero() {
                world::sleep(pause).await;
            }
            continue;
        }
        let next_change = async {
            tokio::select! {
                biased;
                changed = cosigned.changed() => changed,
                changed = demand.changed() => changed,
            }
        };
        // `Ok(Err(_))` means that a watch channel was closed, so the cosigner is gone.
        if matches!(world::timeout(pause, next_change).await, Ok(Err(_))) {
            return;
        }
    }
}

/// Asks all witnesses at once to cosign `tree_head`. Returns whether enough of them did so within `COSIGN_DEADLINE`.
async fn collect_cosignatures<E: Engine>(
    context: &NodeContext<E>,
    parties: &PartyClients,
    last_tree_sizes: &mut BTreeMap<VerifierId, u64>,
    tree_head: &MajorityTreeHead,
) -> bool {
    let requests = parties.voters().map(|witness| {
        let from = last_tree_sizes.get(&witness).copied().unwrap_or(0);
        async move {
            let answer = cosignature(context, parties, &witness, from, tree_head).await;
            (witness, answer)
        }
    });
    let mut requests: FuturesUnordered<_> = requests.collect();
    let begun = Monotonic::now();
    let mut signature_lines = Vec::new();
    let cosigner = context.raft.cosigner();
    while let Ok(Some((witness, answer))) =
        world::timeout(COSIGN_DEADLINE.saturating_sub(begun.elapsed()), requests.next()).await
    {
        let Some(CosignAttemptResult { tree_size, signature }) = answer else { continue };
        last_tree_sizes.insert(witness, tree_size);
        signature_lines.extend(signature);
        if signature_lines.len() >= WITNESS_THRESHOLD_MIN {
            let note = cosigner.with_witnesses(tree_head, &signature_lines);
            // This fails if too few of the signatures are valid. The loop then goes on, because the fourth witness may
            // still answer.
            if cosigner.receive_own_witnessed(&note).is_ok() {
                // The slowest witness was sent this head too, so assume that it has the head. If the next proof began
                // at an earlier head, that witness would need a second request.
                for witness in parties.voters() {
                    let size = last_tree_sizes.entry(witness).or_default();
                    *size = tree_head.size.max(*size);
                }
                return true;
            }
        }
    }
    false
}

/// The result of the requests to one witness.
struct CosignAttemptResult {
    /// The size of its last tree head.
    tree_size: u64,
    /// Its signature, if it has cosigned the requested tree head.
    signature: Option<SignatureLine>,
}

/// Asks one witness to cosign a head. `from` is the size of the last head that the witness probably
/// has. If that guess is wrong, the witness says so, and the request is repeated.
///
/// Returns `None` if the witness was not reached or refuses, or if this node cannot build the proof.
async fn cosignature<E: Engine>(
    context: &NodeContext<E>,
    parties: &PartyClients,
    witness: &VerifierId,
    mut from: u64,
    tree_head: &MajorityTreeHead,
) -> Option<CosignAttemptResult> {
    for _ in 0..ATTEMPTS_MAX {
        let request = request(context, from.min(tree_head.size), tree_head).ok()??;
        match parties.witness(witness, request).await? {
            WitnessAnswer::Cosigned(line) => {
                return Some(CosignAttemptResult { tree_size: tree_head.size, signature: Some(line) });
            }
            WitnessAnswer::Last(None) => from = 0,
            WitnessAnswer::Begin(size) => from = size,
            WitnessAnswer::Last(Some(note)) => {
                // The witness's last head also has signatures of nodes. The cosigner compares it with this node's
                // tree, and so detects a fork.
                from = context.raft.cosigner().receive_witness_tree_head(&note).ok()?;
                if from > tree_head.size {
                    return Some(CosignAttemptResult { tree_size: from, signature: None });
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
    tree_head: &MajorityTreeHead,
) -> Result<Option<v1::WitnessRequest>, StorageFault> {
    let consistency_proof = context.raft.consistency_proof(from, tree_head.size)?;
    Ok(consistency_proof.map(|proof| v1::WitnessRequest::new(from, &proof.old_root, &proof.hashes, &tree_head.note)))
}

/// Waits until this node sees a fork. Then sends the two contradicting heads to the sentinel, and retries until the
/// sentinel has answered.
pub(crate) async fn report_fork<E: Engine>(context: Arc<NodeContext<E>>, parties: Arc<PartyClients>) {
    let mut applied_positions = context.raft.watch_applied_position();
    let fork = loop {
        if let Some(fork) = context.raft.fork() {
            break fork;
        }
        // Also wake up after a timeout: a peer's head can reveal a fork without any change of this node's state.
        world::timeout(world::poll_pause(WITNESS_INTERVAL), applied_positions.changed())
            .await
            .ignore("the timeout only ends the wait");
    };
    tracing::error!(%fork, "this node has seen two histories of the journal and cosigns no more heads");
    let Some(link) = parties.sentinel_link() else {
        tracing::error!("no sentinel is configured to receive the alarm: tell the administrator of the sentinel");
        return;
    };
    let ForkEvidence { other: other_head, own: own_head } = loop {
        if let Some(both) = context.raft.cosigner().contradiction() {
            break both;
        }
        world::sleep(WITNESS_INTERVAL).await;
    };
    let scope = context.raft.read(|state| state.authority.scope());
    if let Some(scope) = scope {
        let accusation = ForkReport::of(&other_head, &own_head);
        accuse(&link, &sign_until_success(scope, &context.record_key, accusation).await).await;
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
        let mut wait = WitnessWait::default();
        assert_eq!(wait.remaining(SECOND, Some(3), Duration::ZERO), Duration::ZERO);
        assert_eq!(wait.remaining(2 * SECOND, None, Duration::ZERO), WITNESS_INTERVAL);
        assert!(!wait.is_for(3));
    }

    #[test]
    fn the_wait_restarts_when_the_witnessed_size_changes() {
        let mut wait = WitnessWait::default();
        assert_eq!(wait.remaining(SECOND, Some(3), 2 * SECOND), 2 * SECOND);
        assert_eq!(wait.remaining(2 * SECOND, Some(3), 2 * SECOND), SECOND);
        assert!(wait.is_for(3));
        // Another node has sent a witnessed head, and there are new leaves again.
        assert_eq!(wait.remaining(2 * SECOND, Some(5), 2 * SECOND), 2 * SECOND);
    }
}
