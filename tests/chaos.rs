//! Kills all nine processes of an organism at once, during landings, freezes and a RED. Then checks
//! that every node still has everything that was acknowledged, and that nothing is half done.
//!
//! ```text
//!   authors ── land ──▶ organism ◀── freeze, withdraw ── clients       each round, until its moment
//!                          │ kill -9, all nine
//!                          ▼ restart; the authors resume committed landings
//!   acknowledged  ⊆  leaves of n1 = n2 = n3 ─▶ replay ─▶ one state = the digest of each node
//! ```
//!
//! The module `outages` takes single processes away instead, and `tool` tests `redlatch chaos`.

mod outages;
mod tool;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use redlatch_journal::State;
use redlatch_journal::authority::{EffectStage, TransactionStage};
use redlatch_tests::author::Author;
use redlatch_tests::caller::{Caller, Signer};
use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::eventually;
use redlatch_tests::journal::{Acknowledged, ReplayedJournal, agreed_journal, load};
use redlatch_tests::organism::Organism;
use redlatch_tests::process::Answer;
use redlatch_types::event::Event;
use redlatch_types::records::OutcomeKind;
use redlatch_types::{Canonical, OutboxEpoch, TransactionId};

/// One author lands on each of these branches.
const BRANCHES: [&str; 2] = ["one", "two"];
/// Number of clients that freeze and withdraw intents.
const CLIENTS: usize = 1;
/// Acknowledged landings and freezes in a round before the kill.
const COMMITS_PER_ROUND: usize = 1;
const FREEZES_PER_ROUND: usize = 10;
/// Maximum number of commands of one client in a round. Every freeze starts a ballot, and the
/// landings need the verifiers too.
const COMMANDS_PER_CLIENT: usize = 24;
/// How long a landing waits for its COMMIT, in seconds. Longer than a restart of all processes.
const LAND_TIMEOUT_S: u32 = 60;
/// How long a client waits for an answer.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(3);
/// The scope that the RED stops.
const SCOPE: &str = "action:land";

const DONE: i32 = 0;
const REFUSED: i32 = 3;
const UNAVAILABLE: i32 = 4;
const INDETERMINATE: i32 = 5;

/// The moment at which all processes are killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Moment {
    /// After a PREPARE and before its COMMIT.
    Prepared,
    /// After the gate has claimed an effect, and before it reports the outcome.
    Claimed,
    /// After the sentinel has acknowledged a RED.
    Raised,
}

/// Everything that the organism has acknowledged to authors and clients.
#[derive(Default)]
struct Acknowledgements {
    /// Marker numbers of committed intents.
    commits: Mutex<BTreeMap<String, u64>>,
    /// Idempotency keys of freezes and withdrawals.
    freezes: Arc<Mutex<Acknowledged>>,
    /// Outbox numbers of the REDs.
    reds: Mutex<Vec<u64>>,
}

impl Acknowledgements {
    fn counts(&self) -> (usize, usize) {
        let commits = self.commits.lock().expect("no thread may panic with the lock").len();
        (commits, self.freezes.lock().expect("no thread may panic with the lock").len())
    }

    /// Records the COMMIT that a landing has reported. Returns its intent.
    fn committed(&self, landing: &Answer) -> Option<String> {
        let intent = value_after(landing, "frozen", "intent")?;
        let marker = value_after(landing, "committed", "marker")?;
        let marker = marker.parse().expect("a number");
        let mut commits = self.commits.lock().expect("no thread may panic with the lock");
        let first = *commits.entry(intent.clone()).or_insert(marker);
        assert_eq!(first, marker, "one intent has one marker");
        Some(intent)
    }
}

/// Returns the last word of a line `POSITION STEP WHAT VALUE` in the landing's output, for example
/// of `7 frozen intent 5a1e…`.
fn value_after(landing: &Answer, step: &str, what: &str) -> Option<String> {
    landing.err.lines().find_map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            [_, first, second, value] if (first, second) == (step, what) => Some(value.to_owned()),
            _ => None,
        }
    })
}

/// Lands commits until `stop` is set or a RED refuses one. Resumes landings that are committed.
fn land(author: &Author, branch: &str, round: usize, acknowledgements: &Acknowledgements, stop: &AtomicBool) {
    for number in 0.. {
        if stop.load(Ordering::Relaxed) {
            return;
        }
        // Different authors must not create the same commit.
        let commit = author.commit(&format!("{branch}-{round}-{number}"));
        let mut answer = author.land(&commit, LAND_TIMEOUT_S);
        while let Some(intent) = acknowledgements.committed(&answer) {
            match answer.code {
                Some(UNAVAILABLE | INDETERMINATE) => {
                    answer = author.resume_landing(&commit, &intent, LAND_TIMEOUT_S);
                }
                _ => break,
            }
        }
        match answer.code {
            Some(DONE | UNAVAILABLE | INDETERMINATE) => {}
            Some(REFUSED) => return,
            _ => panic!("{answer:#?}"),
        }
    }
}

/// The authors and clients of one round.
struct Load {
    stop: Arc<AtomicBool>,
    authors: Vec<JoinHandle<()>>,
    clients: Vec<tokio::task::JoinHandle<()>>,
}

impl Load {
    fn start(organism: &Organism, caller: &Caller, acknowledgements: &Arc<Acknowledgements>, round: usize) -> Load {
        let stop = Arc::new(AtomicBool::new(false));
        let author = |branch: &&'static str| {
            let (author, branch) = (organism.author(branch), *branch);
            let (acknowledgements, stop) = (Arc::clone(acknowledgements), Arc::clone(&stop));
            std::thread::spawn(move || land(&author, branch, round, &acknowledgements, &stop))
        };
        let signer = Arc::new(Signer::agent(organism));
        let client = |_| {
            let (signer, freezes) = (Arc::clone(&signer), Arc::clone(&acknowledgements.freezes));
            caller.spawn(load(caller.nodes(), signer, freezes, CLIENT_TIMEOUT, COMMANDS_PER_CLIENT))
        };
        Load { authors: BRANCHES.iter().map(author).collect(), clients: (0..CLIENTS).map(client).collect(), stop }
    }

    /// Waits until all authors and clients have finished.
    fn end(self, caller: &Caller) {
        for client in self.clients {
            caller.run(client).expect("a client ends by itself");
        }
        for author in self.authors {
            author.join().expect("an author ends by themselves");
        }
    }
}

/// Waits for an event after the current end of the journal.
fn wait_for_event(caller: &Caller, wanted: fn(&Event) -> bool) {
    let size = eventually("a node answers", STEP_TIMEOUT, || caller.cluster_report("n1")).tree_size;
    let nodes = caller.nodes();
    caller.run(async {
        let mut leaves = nodes.journal(size, true, STEP_TIMEOUT).await.expect("a stream");
        loop {
            let next = tokio::time::timeout(STEP_TIMEOUT, leaves.message()).await;
            let leaf = next.expect("in time").expect("the node must be running");
            let leaf = leaf.expect("a stream that follows does not end").leaf;
            if wanted(&Event::from_canonical(&leaf).expect("an event")) {
                return;
            }
        }
    });
}

impl Moment {
    fn wait(self, organism: &Organism, caller: &Caller, acknowledgements: &Acknowledgements) {
        match self {
            Moment::Prepared => wait_for_event(caller, |event| matches!(event, Event::Prepared { .. })),
            Moment::Claimed => wait_for_event(caller, |event| matches!(event, Event::EffectClaimed { .. })),
            Moment::Raised => {
                let order = ["-o", "json", "red", "raise", "--scope", SCOPE];
                let raised = organism.tool(&[&order[..], &["--reason", "a test"]].concat());
                assert_eq!(raised.code, Some(DONE), "{raised:#?}");
                let number = raised.json()["outbox_epoch"].as_str().map(str::parse);
                let number = number.expect("a text").expect("a number");
                acknowledgements.reds.lock().expect("no thread may panic with the lock").push(number);
            }
        }
    }
}

/// Runs load until the given moment, then kills and restarts all processes.
fn round(
    organism: &mut Organism,
    caller: &Caller,
    acknowledgements: &Arc<Acknowledgements>,
    number: usize,
    at: Moment,
) {
    let (commits_before, freezes_before) = acknowledgements.counts();
    let load = Load::start(organism, caller, acknowledgements, number);
    eventually("load", STEP_TIMEOUT, || {
        let failed = load.authors.iter().any(JoinHandle::is_finished);
        assert!(!failed, "an author has given up");
        let (commits, freezes) = acknowledgements.counts();
        let enough_commits = commits >= commits_before + COMMITS_PER_ROUND;
        let enough_freezes = freezes >= freezes_before + FREEZES_PER_ROUND;
        (enough_commits && enough_freezes).then_some(())
    });
    at.wait(organism, caller, acknowledgements);
    load.stop.store(true, Ordering::Relaxed);
    organism.kill_all();
    organism.start_all();
    load.end(caller);
}

/// Waits until every RED is latched and carried out, and no transaction is half done.
fn wait_until_resolved(organism: &Organism, caller: &Caller, acknowledgements: &Acknowledgements) {
    let raised = acknowledgements.reds.lock().expect("no thread may panic with the lock").len();
    eventually("every stop and landing is complete", STEP_TIMEOUT, || {
        let mut state = State::new();
        let mut latched = 0;
        for leaf in caller.leaves("n1") {
            let event = state.replay(&leaf).expect("a leaf is an event");
            latched += usize::from(matches!(event, Event::RedLatched { .. }));
        }
        let is_half_done = state.authority.transactions.values().any(|it| {
            matches!(
                it.stage,
                TransactionStage::Prepared | TransactionStage::Committed { effect: EffectStage::Claimed { .. }, .. }
            )
        });
        // The state drops a latch once it is carried out and the sentinel has acknowledged it.
        let stops_end = latched >= raised && state.authority.latches.is_empty();
        (!is_half_done && stops_end && organism.reconcile() == 0).then_some(())
    });
}

/// Checks that the journal contains everything that was acknowledged.
#[track_caller]
fn assert_acknowledged_kept(acknowledgements: &Acknowledgements, journal: &ReplayedJournal) {
    let mut markers = BTreeMap::new();
    let mut latched = Vec::new();
    for event in &journal.events {
        match event {
            Event::Committed { marker } => {
                let second = markers.insert(marker.intent_digest.to_string(), marker.marker.0);
                assert_eq!(second, None, "one intent has one marker");
            }
            Event::RedLatched { receipt, .. } => latched.push(receipt.sentinel_outbox_epoch),
            _ => {}
        }
    }
    for (intent, marker) in acknowledgements.commits.lock().expect("no thread may panic with the lock").iter() {
        assert_eq!(markers.get(intent), Some(marker), "the COMMIT of {intent}");
    }
    let event_ids = journal.event_ids();
    let freezes = acknowledgements.freezes.lock().expect("no thread may panic with the lock");
    let lost: Vec<_> = freezes.iter().filter(|it| !event_ids.contains(it)).collect();
    assert!(lost.is_empty(), "{lost:?} of {}", freezes.len());
    let reds = acknowledgements.reds.lock().expect("no thread may panic with the lock");
    let reds: Vec<OutboxEpoch> = reds.iter().copied().map(OutboxEpoch).collect();
    assert_eq!(latched, reds, "each RED is latched once");
}

/// Checks that each claimed effect has one outcome, that the branches match the outcomes, and that
/// nothing positive follows a latch.
#[track_caller]
fn assert_consistent(organism: &Organism, journal: &ReplayedJournal) {
    let mut claimed: BTreeMap<TransactionId, u32> = BTreeMap::new();
    let mut heads = BTreeMap::new();
    let mut stopped = false;
    for (at, event) in journal.events.iter().enumerate() {
        assert!(!(stopped && event.permits_something()), "{at}: {event:?}");
        match event {
            Event::EffectClaimed { transaction_id: id, .. } => {
                assert_eq!(claimed.insert(*id, 0), None, "{at}: a second claim");
            }
            Event::EffectReported { transaction_id: id, outcome, .. } => {
                *claimed.get_mut(id).expect("claimed before") += 1;
                assert_ne!(*outcome, OutcomeKind::OutcomeUnknown, "{at}: the gate can tell");
            }
            Event::RedLatched { .. } => stopped = true,
            _ => {}
        }
    }
    assert!(claimed.values().all(|count| *count == 1), "{claimed:?}");
    for resource in journal.state.authority.resources.values() {
        let head = resource.head.as_ref().map(|head| hex::encode(&head.0));
        heads.insert(resource.resource.path().to_owned(), head);
    }
    for branch in BRANCHES {
        let known = heads.get(&format!("refs/heads/{branch}")).cloned();
        let head = organism.author(branch).head();
        assert_eq!(known.flatten(), head, "{branch}");
    }
}

#[test]
fn sigkill_of_all_nine_under_load_keeps_every_acknowledged_commit_and_red() {
    let mut organism = Organism::start("chaos");
    let caller = Caller::of(&organism, "clients/agent");
    let acknowledgements = Arc::new(Acknowledgements::default());
    let moments = [Moment::Prepared, Moment::Claimed, Moment::Raised];
    for (number, at) in moments.into_iter().enumerate() {
        round(&mut organism, &caller, &acknowledgements, number, at);
        wait_until_resolved(&organism, &caller, &acknowledgements);
        let journal = agreed_journal(&organism, &caller);
        assert_acknowledged_kept(&acknowledgements, &journal);
        assert_consistent(&organism, &journal);
    }
    let commits = acknowledgements.commits.lock().expect("no thread may panic with the lock").len();
    assert!(commits >= moments.len() * COMMITS_PER_ROUND, "{commits} COMMITs");
}
