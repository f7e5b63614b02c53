//! The store of a simulated verifier or actuator: the product's own simulated store with a recorder around
//! it. The recorder changes nothing. Once a write is durable, it notes every ballot, every head that a verifier
//! cosigned as a witness, and everything that the actuator holds.

use std::collections::BTreeSet;

use redlatch_actuator::Hold;
use redlatch_ballot::Row;
use redlatch_ballot::messages::SigningCommitments;
use redlatch_ballot::records::BallotRecord;
use redlatch_ballot::witness::WitnessRecord;
use redlatch_base::key_value::{Pair, Reader, Store, StoreError, Table, Writer};
use redlatch_service::store::SimStore;
use redlatch_types::checkpoint::Checkpoint;
use redlatch_types::note::Note;
use redlatch_types::records::RedScope;
use redlatch_types::{Canonical, Digest, VerifierId};

use crate::observations::{BallotSeen, HoldSeen, NonceSeen, RunObservations};
use crate::process::RunContext;
use crate::trace::{What, Who};

/// The verifier's table of ballots.
const SIGNER: Table = Table("signer");
/// The verifier's table with the head that it witnessed last.
const WITNESS: Table = Table("witness");
/// The actuator's table and key with the scopes in which it denies everything.
const HOLD: (Table, &[u8]) = (Table("hold"), b"state");

/// The recording store of one party. Clones are handles to one store.
#[derive(Clone)]
pub struct RecordedStore {
    inner: SimStore,
    who: &'static str,
    context: RunContext,
}

impl RecordedStore {
    /// Records what `inner` makes durable for the party with this name.
    pub fn new(inner: SimStore, who: &'static str, context: RunContext) -> RecordedStore {
        RecordedStore { inner, who, context }
    }

    /// The scopes that an actuator with this state denies.
    fn held_in(&self, state: &[u8], observed: &RunObservations) -> BTreeSet<RedScope> {
        let roster = observed.journal.replacements.roster.as_ref();
        let sentinel = roster.unwrap_or(&self.context.organism.genesis.roster).sentinel.key;
        let hold = Hold::load(Some(state), sentinel);
        hold.held().map(|it| it.scope.clone()).collect()
    }

    /// Records a stored ballot in the trace and for the invariants.
    fn record(&self, ballot: &BallotRecord) {
        let verifier: VerifierId = self.who.parse().expect("the name is valid");
        let seen = summarize(ballot);
        let short = &ballot.intent_digest.to_string()[..12];
        let (batches, shares) = (ballot.nonce_batches.len(), seen.packages.len());
        let opened = if seen.seal_list.is_some() { "opened" } else { "sealed" };
        self.context.note(
            Who::Party(self.who),
            What::Keeps { ballot: format!("{opened} vote on {short}: {batches} issues, {shares} shares") },
        );
        let key = (verifier, ballot.intent_digest);
        let mut observed = self.context.observed();
        observed.ballots.entry(key).or_default().push(seen);
    }
}

/// What the invariants need of a ballot.
fn summarize(ballot: &BallotRecord) -> BallotSeen {
    let mut nonces = Vec::new();
    for batch in &ballot.nonce_batches {
        // Commitments without a valid signature of the verifier are not its own.
        let Ok(signed) = batch.commitments.open::<SigningCommitments>() else {
            continue;
        };
        let record = signed.record();
        nonces.extend(record.commitments.iter().map(|commitment| NonceSeen {
            boot: batch.boot_number,
            batch: record.batch_number,
            commitment: Digest::of(&commitment.to_canonical()),
        }));
    }
    BallotSeen {
        vote: ballot.vote.digest(),
        seal_list: ballot.opened_seal_list.as_ref().map(|it| it.digest()),
        nonces,
        packages: ballot.released.iter().map(|it| it.package_digest).collect(),
    }
}

impl Store for RecordedStore {
    fn read<R, E: From<StoreError>>(&self, work: impl FnOnce(&dyn Reader) -> Result<R, E>) -> Result<R, E> {
        self.inner.read(work)
    }

    fn write<R, E: From<StoreError>>(&self, work: impl FnOnce(&mut dyn Writer) -> Result<R, E>) -> Result<R, E> {
        let (mut ballots, mut heads, mut held) = (Vec::new(), Vec::new(), None);
        let value = self
            .inner
            .write(|view| work(&mut Recording { view, ballots: &mut ballots, heads: &mut heads, held: &mut held }))?;
        ballots.iter().for_each(|ballot| self.record(ballot));
        let mut observed = self.context.observed();
        for head in heads {
            observed.witness(&head, self.who);
        }
        let at_us = self.context.now_us();
        let held = held.map(|state| self.held_in(&state, &observed));
        let held = held.map(|scopes| HoldSeen { at_us, scopes });
        observed.gate.held.extend(held);
        drop(observed);
        Ok(value)
    }
}

/// Wraps one transaction, and collects the ballots, heads and HOLD state that the transaction writes.
struct Recording<'a> {
    view: &'a mut dyn Writer,
    ballots: &'a mut Vec<BallotRecord>,
    heads: &'a mut Vec<Checkpoint>,
    held: &'a mut Option<Vec<u8>>,
}

/// The head in a witness's record.
fn head_in(value: &[u8]) -> Option<Checkpoint> {
    let record = WitnessRecord::from_canonical(value).ok()?;
    let note = Note::parse(str::from_utf8(&record.last.0).ok()?).ok()?;
    Checkpoint::parse(note.text()).ok()
}

impl Reader for Recording<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.view.get(table, key)
    }

    fn range(&self, table: Table, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<Pair>, StoreError> {
        self.view.range(table, from, to, limit)
    }
}

impl Writer for Recording<'_> {
    fn put(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        self.view.put(table, key, value)?;
        if table == SIGNER && key.first() == Some(&Row::BALLOTS) {
            self.ballots.extend(BallotRecord::from_canonical(value).ok());
        }
        if (table, key) == HOLD {
            *self.held = Some(value.to_vec());
        }
        if table == WITNESS {
            self.heads.extend(head_in(value));
        }
        Ok(())
    }

    fn delete(&mut self, table: Table, key: &[u8]) -> Result<(), StoreError> {
        self.view.delete(table, key)?;
        if (table, key) == HOLD {
            // Without this row the actuator holds everything. An empty state is loaded with the same result.
            *self.held = Some(Vec::new());
        }
        Ok(())
    }
}
