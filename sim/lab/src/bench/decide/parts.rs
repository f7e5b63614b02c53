//! Times the parts of a decision one by one: cryptography, a verifier's sync, a journal entry and a round trip.
//!
//! `redlatch bench decide` does this after it has measured whole decisions, on the same organism. It then compares a
//! whole decision with the sum of the parts that no decision can avoid.

use std::path::Path;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::key_value::{Store, Table};
use redlatch_base::world::Monotonic;
use redlatch_client::config::read_policy;
use redlatch_client::{Client, Failure};
use redlatch_journal::IndexKey;
use redlatch_proto::v1::leaf_at::At;
use redlatch_service::store::{DataFolder, RedbStore};
use redlatch_terminal::CommonOptions;
use redlatch_types::IntentDigest;
use redlatch_types::in_force::GovernanceInForce;
use redlatch_types::policy::RequiredSigners;
use redlatch_types::receipt::{Receipt, verify_for};

use super::cryptography::InMemoryBallot;
use crate::bench::load::LoadOperation;
use crate::bench::{append, median};

/// How often each part is measured. The median counts.
const SAMPLES: u32 = 50;
/// Roughly the size of what a verifier writes at one step.
const ROW_BYTES: usize = 4 << 10;
/// Checks of a receipt in one decision: each of the four verifiers checks the proof that the intent is frozen.
const RECEIPT_CHECKS: u32 = 4;
/// The syncs that a verifier must make one after the other. It stores its vote before it sends the vote's seal. Later
/// it stores the list of sealed votes before it reveals its vote.
const VERIFIER_SYNCS: u32 = 2;
/// Entries of the journal from freeze to COMMIT: freeze, decision, PREPARE and COMMIT.
const JOURNAL_ENTRIES: u32 = 4;

/// How long each part of a decision takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::bench) struct DecisionParts {
    /// All signatures and checks of a ballot, on one thread.
    pub(in crate::bench) cryptography: Duration,
    /// One transaction of a verifier's store.
    pub(in crate::bench) verifier_sync: Duration,
    /// One command of a client, from the call to the applied answer.
    pub(in crate::bench) journal_entry: Duration,
    /// A call that a node answers from memory.
    pub(in crate::bench) round_trip: Duration,
}

impl DecisionParts {
    /// Measures all parts, one after the other. `intent` is an intent that the verifiers have decided.
    ///
    /// # Errors
    /// [`Failure`] if the organism does not answer, or if a part fails.
    pub(in crate::bench) async fn measure(
        common: &CommonOptions,
        client: &Client,
        folder: &Path,
        intent: IntentDigest,
    ) -> Result<DecisionParts, Failure> {
        client.restart_deadline();
        let round_trip = round_trip(client).await?;
        let journal_entry = journal_entry(common).await?;
        client.restart_deadline();
        Ok(DecisionParts {
            cryptography: ballot(client, intent).await? + receipt_check(client, intent).await? * RECEIPT_CHECKS,
            verifier_sync: verifier_sync(folder)?,
            journal_entry,
            round_trip,
        })
    }

    /// The least time for a decision whose steps wait for nothing else. Round trips are not part of it.
    pub(in crate::bench) fn sum(&self) -> Duration {
        self.cryptography + self.verifier_sync * VERIFIER_SYNCS + self.journal_entry * JOURNAL_ENTRIES
    }
}

/// Returns the median time of an in-memory ballot about this intent, under the rules in force.
async fn ballot(client: &Client, intent: IntentDigest) -> Result<Duration, Failure> {
    let (_, leaf) = client.leaf(&IndexKey::Frozen(intent)).await?;
    let in_force = client.in_force().await?;
    let rules = GovernanceInForce {
        scope: client.rosters().scope(),
        roster: in_force.roster,
        kernel: in_force.kernel,
        constitution: in_force.constitution,
        ..GovernanceInForce::of_genesis(&client.genesis)
    };
    let mut ballot = InMemoryBallot::new(rules, &leaf)?;
    let times: Result<_, Failure> = (0..SAMPLES).map(|_| ballot.decide()).collect();
    Ok(median(times?))
}

/// Returns the median time to check the proof that the intent is frozen.
async fn receipt_check(client: &Client, intent: IntentDigest) -> Result<Duration, Failure> {
    let at = At::IndexKey(IndexKey::Frozen(intent).to_bytes());
    let signers = RequiredSigners::Nodes;
    let text = client.ask(async |left| client.nodes.receipt_for(at, signers, left).await);
    let text = text.await?;
    let policy = read_policy(client.policy_file())?;
    let policy = client.rosters().policy(&policy).map_err(|error| {
        Failure::new(ExitCode::Usage, error.to_string()).hint("update the trust policy: redlatch trust-policy update")
    })?;
    let invalid = |why: String| {
        let text = format!("invalid receipt from a node: {why}");
        Failure::new(ExitCode::Error, text)
    };
    let mut times = Vec::new();
    for _ in 0..SAMPLES {
        let begun = Monotonic::now();
        let proof = Receipt::parse(text.as_bytes()).map_err(|error| invalid(error.to_string()))?;
        verify_for(&proof, &policy, signers).map_err(|error| invalid(error.to_string()))?;
        times.push(begun.elapsed());
    }
    Ok(median(times))
}

/// Returns the median time of one durable write to a store like a verifier's, on the disk of the organism.
fn verifier_sync(organism: &Path) -> Result<Duration, Failure> {
    let folder = tempfile::Builder::new().prefix("bench-").tempdir_in(organism).map_err(|error| {
        let text = format!("cannot create a folder in {}: {error}", organism.display());
        Failure::new(ExitCode::Error, text)
    })?;
    let store = RedbStore::open(DataFolder::open(&folder.path().join("store"))?)?;
    let mut times = Vec::new();
    for key in 0..SAMPLES {
        let begun = Monotonic::now();
        store.put(Table("ballots"), &key.to_be_bytes(), &[7; ROW_BYTES])?;
        times.push(begun.elapsed());
    }
    Ok(median(times))
}

/// Returns the median time of one command to the journal, sent by a single client.
async fn journal_entry(common: &CommonOptions) -> Result<Duration, Failure> {
    let mut times = Vec::new();
    for mut client in append::clients(common, 1).await? {
        for _ in 0..SAMPLES {
            let begun = Monotonic::now();
            client.perform().await.map_err(|kind| {
                let text = format!("cannot measure a journal entry: {kind}");
                Failure::new(ExitCode::Unavailable, text).hint("check with redlatch status")
            })?;
            times.push(begun.elapsed());
        }
        client.finish().await;
    }
    Ok(median(times))
}

/// Returns the median time of a call that a node answers from memory. The nodes are called in turn.
async fn round_trip(client: &Client) -> Result<Duration, Failure> {
    let names = client.nodes.members().map(|member| member.name.clone());
    let names: Vec<String> = names.collect();
    let mut times = Vec::new();
    for (name, _) in names.iter().cycle().zip(0..SAMPLES) {
        let begun = Monotonic::now();
        client.nodes.cluster(name, client.deadline()).await?;
        times.push(begun.elapsed());
    }
    Ok(median(times))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_not_moved_by_one_slow_round() {
        let times = [3, 1, 60_000].map(Duration::from_millis);
        assert_eq!(median(times.to_vec()), Duration::from_millis(3));
        assert_eq!(median(Vec::new()), Duration::ZERO);
    }

    #[test]
    fn the_sum_counts_each_sync_and_each_entry() {
        let parts = DecisionParts {
            cryptography: Duration::from_millis(1),
            verifier_sync: Duration::from_millis(10),
            journal_entry: Duration::from_millis(100),
            round_trip: Duration::from_millis(1_000),
        };
        assert_eq!(parts.sum(), Duration::from_millis(421));
    }

    #[test]
    fn measures_a_sync_and_leaves_no_files() {
        let organism = tempfile::tempdir().expect("a folder");
        verifier_sync(organism.path()).expect("measured");
        let mut left = std::fs::read_dir(organism.path()).expect("readable");
        assert!(left.next().is_none());
    }
}
