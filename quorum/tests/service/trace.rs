//! Runs a thousand ballots while verifiers crash at a write and restart, and checks that no nonce signed twice.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rand_chacha::ChaCha20Rng;
use rand_core::{RngCore, SeedableRng};
use redlatch_base::world;
use redlatch_service::store::SyncFailure;
use redlatch_types::command::Authorization;
use redlatch_types::records::QuorumDecision;
use redlatch_types::sign::{Record, preimage};
use ring::signature::{ED25519, UnparsedPublicKey};
use tokio::sync::Semaphore;

use crate::coordinator::{Released, TestCoordinator};
use crate::node::Journal;
use crate::quorum::{NAMES, Quorum};

const BALLOTS: u32 = 1_000;
/// Concurrent ballots.
const AT_ONCE: usize = 8;
/// Ballots that may begin for each crash, so that fast ballots do not leave too few for the crashes.
const BALLOTS_PER_CRASH: usize = 40;
const SEED: u8 = 32;

/// The number of the next ballot, and the numbers of the running ones.
#[derive(Default)]
struct Numbers {
    next: u32,
    under_way: BTreeSet<u32>,
}

/// State that the workers share.
#[derive(Clone)]
struct Run {
    coordinator: TestCoordinator,
    journal: Journal,
    numbers: Arc<Mutex<Numbers>>,
    /// One permit for each ballot that may begin.
    permits: Arc<Semaphore>,
}

impl Run {
    fn begin(&self) -> Option<u32> {
        let mut numbers = self.numbers.lock().unwrap();
        let number = numbers.next;
        numbers.next += 1;
        numbers.under_way.insert(number);
        (number < BALLOTS).then_some(number)
    }

    /// Runs ballots until enough have begun. Returns the decisions.
    async fn run_ballots(self) -> Vec<Authorization> {
        let mut decided = Vec::new();
        loop {
            self.permits.acquire().await.unwrap().forget();
            let Some(number) = self.begin() else {
                return decided;
            };
            let (intent, receipt) = self.journal.freeze_nth(number + 1);
            decided.extend(self.coordinator.ballot(&intent, &receipt, 16).await.ok());
            self.numbers.lock().unwrap().under_way.remove(&number);
        }
    }

    fn begun(&self) -> u32 {
        self.numbers.lock().unwrap().next
    }

    /// Waits until all running ballots have ended.
    async fn wait_for_running(&self) {
        let until = self.begun();
        let oldest = || self.numbers.lock().unwrap().under_way.first().copied();
        while oldest().is_some_and(|it| it < until) {
            world::sleep(Duration::from_millis(1)).await;
        }
    }
}

/// Checks that no two different shares used the same nonce.
fn assert_no_nonce_reused(released: &[Released]) {
    let mut used: BTreeMap<&[u8], &Released> = BTreeMap::new();
    for one in released {
        for half in [&one.commitment.hiding, &one.commitment.binding] {
            if let Some(before) = used.insert(&half.0, one) {
                assert_eq!(before, one, "one nonce must not sign two packages");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn crashes_in_a_thousand_ballots_never_reuse_a_nonce() {
    let mut quorum = Quorum::with_key().await;
    let coordinator = quorum.coordinator().await;
    let run = Run {
        coordinator: coordinator.clone(),
        journal: quorum.journal.clone(),
        numbers: Arc::default(),
        permits: Arc::new(Semaphore::new(0)),
    };
    let workers: Vec<_> = (0..AT_ONCE).map(|_| world::spawn(run.clone().run_ballots())).collect();
    let mut rng = ChaCha20Rng::from_seed([SEED; 32]);
    let mut deaths = 0;
    // No crash in the last ballots: a crash needs another write, which might never come.
    while run.begun() < BALLOTS - 100 {
        let victim = NAMES[rng.next_u32() as usize % NAMES.len()];
        let how = [SyncFailure::Lost, SyncFailure::Written][rng.next_u32() as usize % 2];
        quorum.disks[victim].fail_next_sync(how);
        run.permits.add_permits(BALLOTS_PER_CRASH);
        quorum.ended(victim).await;
        quorum.start(victim).await.unwrap();
        quorum.ready(&[victim]).await;
        deaths += 1;
        // One crash at a time: running ballots need the other three verifiers.
        run.wait_for_running().await;
    }
    run.permits.add_permits(BALLOTS as usize + AT_ONCE);
    let mut decided = Vec::new();
    for worker in workers {
        decided.extend(worker.await.unwrap());
    }
    let released = coordinator.released();
    println!("seed {SEED}: {deaths} deaths, {} decisions, {} shares", decided.len(), released.len());
    assert_no_nonce_reused(&released);
    let group = quorum.journal.quorum_key().unwrap().group_key;
    // Verifies with a library that shares no code with the signing one.
    let judge = UnparsedPublicKey::new(&ED25519, group.0);
    for authorization in &decided {
        let decision = &authorization.decision;
        let message = preimage(QuorumDecision::TYPE, &decision.scope, &decision.digest());
        judge.verify(&message, &decision.signature.0).expect("a valid signature of the group");
    }
    assert!(
        decided.len() * 20 >= BALLOTS as usize * 19,
        "at least 95 % of the ballots must decide, because only one verifier is offline at a time"
    );
    assert!(deaths >= 20, "at least 20 verifiers must crash, not {deaths}");
    assert!(released.len() >= 3 * decided.len());
}
