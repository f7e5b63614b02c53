//! The verifier's metrics. They are explained in docs/reference/metrics.md.
//!
//! A vote stays secret until the verifier opens it. So its verdict is counted only then.

use std::time::Duration;

use redlatch_ballot::messages::SigningCommitments;
use redlatch_ballot::records::BallotRecord;
use redlatch_ballot::{Row, VerifierEffect};
use redlatch_service::diagnostics::{
    Counter, CounterName, Gauge, GaugeName, Histogram, HistogramName, LATENCY_BUCKETS, Registry,
};
use redlatch_types::records::{EvaluatorFindings, VerifierVote, VoteVerdict};
use redlatch_types::{Canonical, KeyEpoch, Name};

/// Votes cast, with any verdict.
const BALLOTS: CounterName = CounterName::new("redlatch_verifier_ballots_cast_total");
/// Votes opened. Labels: `verdict`.
const VOTES: CounterName = CounterName::new("redlatch_verifier_votes_total");
/// Findings of each evaluator, for opened votes. Labels: `evaluator`, `verdict`.
const FINDINGS: CounterName = CounterName::new("redlatch_verifier_findings_total");
/// Time from a coordinator's request to the answer: ballot (with the time of the evaluators), open, sign. Labels:
/// `round`.
const ROUND: HistogramName = HistogramName::new("redlatch_verifier_round_seconds");
/// Time of an evaluator for one candidate, up to its deadline, for votes and advice. Labels: `evaluator`.
const EVALUATION: HistogramName = HistogramName::new("redlatch_verifier_evaluation_seconds");
/// Intents with a running ballot call.
const EVALUATING: GaugeName = GaugeName::new("redlatch_verifier_evaluating_intents_count");
/// Ballots in memory, at most 64.
const SESSIONS: GaugeName = GaugeName::new("redlatch_verifier_open_sessions_count");
/// Commitments issued. Issuing one uses it up. Each ballot, boot and higher term takes three.
const BURNED: CounterName = CounterName::new("redlatch_verifier_burned_commitments_total");
/// Signature shares released.
const SHARES: CounterName = CounterName::new("redlatch_verifier_released_shares_total");
/// Epoch of the quorum key in force on this verifier. At 0 it cannot sign.
const KEY_EPOCH: GaugeName = GaugeName::new("redlatch_verifier_key_epoch_number");
/// Leaves under the last head that this verifier has cosigned as a witness.
const WITNESSED: GaugeName = GaugeName::new("redlatch_verifier_witnessed_leaves");
/// Number of this boot.
const GENERATION: GaugeName = GaugeName::new("redlatch_verifier_boot_generation_number");

/// The phases of a ballot, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BallotPhase {
    /// A sealed vote. Includes the evaluators' time.
    Ballot,
    Open,
    Sign,
}

impl BallotPhase {
    const ALL: [BallotPhase; 3] = [BallotPhase::Ballot, BallotPhase::Open, BallotPhase::Sign];

    const fn label(self) -> &'static str {
        match self {
            BallotPhase::Ballot => "ballot",
            BallotPhase::Open => "open",
            BallotPhase::Sign => "sign",
        }
    }
}

/// The verifier's metrics. Clones share one set.
#[derive(Clone)]
pub(crate) struct VerifierMetrics {
    registry: Registry,
    cast: Counter,
    commitments_generated: Counter,
    shares: Counter,
    evaluating: Gauge,
    sessions: Gauge,
    key_epoch: Gauge,
    witnessed: Gauge,
}

/// What one step has added to a ballot's record.
pub(crate) struct BallotProgress {
    /// Whether this step has cast the vote.
    cast: bool,
    /// Number of commitments that this step has generated.
    commitments_generated: usize,
    /// The vote, if this step opened it.
    pub(crate) opened: Option<VerifierVote>,
}

impl BallotProgress {
    /// Compares the ballot record that `effects` write with the record `before` the step. Returns `None` if the effects
    /// write no ballot record.
    pub(crate) fn of(before: Option<&BallotRecord>, effects: &[VerifierEffect]) -> Option<BallotProgress> {
        let rows = effects.iter().filter_map(|effect| match effect {
            VerifierEffect::Persist(rows) => Some(rows),
            VerifierEffect::Send(_) => None,
        });
        let mut ballots = rows.flatten().filter_map(|row| match row {
            Row::Ballot(ballot) => Some(&**ballot),
            _ => None,
        });
        let after = ballots.next()?;
        // Count only the batches that this step has added.
        let batches_before = before.map_or(0, |it| it.nonce_batches.len());
        let new_batches = after.nonce_batches.iter().skip(batches_before);
        let commitments = new_batches.filter_map(|batch| {
            SigningCommitments::from_canonical(&batch.commitments.body.0).ok().map(|decoded| decoded.commitments.len())
        });
        let was_open = before.is_some_and(|it| it.opened_seal_list.is_some());
        let opens = !was_open && after.opened_seal_list.is_some();
        let opened = if opens { VerifierVote::from_canonical(&after.vote.body.0).ok() } else { None };
        Some(BallotProgress { cast: before.is_none(), commitments_generated: commitments.sum(), opened })
    }
}

impl VerifierMetrics {
    /// Registers all metrics, so that each counter starts at 0.
    pub(crate) fn new(registry: &Registry, evaluators: impl Iterator<Item = Name>) -> VerifierMetrics {
        let counter = |name, help| registry.counter(name, help, &[]);
        let gauge = |name, help| registry.gauge(name, help, &[]);
        let metrics = VerifierMetrics {
            cast: counter(BALLOTS, "Votes cast, by any verdict."),
            commitments_generated: counter(BURNED, "Nonce commitments issued. Each is used at most once."),
            shares: counter(SHARES, "Signature shares released."),
            evaluating: gauge(EVALUATING, "Intents with an open ballot."),
            sessions: gauge(SESSIONS, "Ballots in memory, of at most 64."),
            key_epoch: gauge(KEY_EPOCH, "Epoch of the quorum key in force. 0 if there is none."),
            witnessed: gauge(WITNESSED, "Leaves under the last head cosigned as a witness."),
            registry: registry.clone(),
        };
        for phase in BallotPhase::ALL {
            metrics.phase(phase);
        }
        for verdict in VoteVerdict::ALL {
            metrics.votes(*verdict);
        }
        for evaluator in evaluators {
            metrics.evaluation(&evaluator);
            for verdict in VoteVerdict::ALL {
                metrics.findings(&evaluator, *verdict);
            }
        }
        metrics
    }

    fn votes(&self, verdict: VoteVerdict) -> Counter {
        let labels = [("verdict", verdict.word())];
        let help = "Votes opened, by verdict.";
        self.registry.counter(VOTES, help, &labels)
    }

    fn findings(&self, evaluator: &Name, verdict: VoteVerdict) -> Counter {
        let labels = [("evaluator", evaluator.as_str()), ("verdict", verdict.word())];
        let help = "Findings of opened votes, by evaluator and verdict.";
        self.registry.counter(FINDINGS, help, &labels)
    }

    fn phase(&self, phase: BallotPhase) -> Histogram {
        let labels = [("round", phase.label())];
        let help = "Time from a coordinator's request to the answer, by round.";
        self.registry.histogram(ROUND, help, LATENCY_BUCKETS, &labels)
    }

    fn evaluation(&self, evaluator: &Name) -> Histogram {
        let labels = [("evaluator", evaluator.as_str())];
        let help = "Time an evaluator took for one candidate.";
        self.registry.histogram(EVALUATION, help, LATENCY_BUCKETS, &labels)
    }

    pub(crate) fn set_boot(&self, generation: u64) {
        let help = "Number of this boot.";
        self.registry.gauge(GENERATION, help, &[]).set(generation);
    }

    pub(crate) fn set_key_epoch(&self, epoch: Option<KeyEpoch>) {
        self.key_epoch.set(epoch.map_or(0, |epoch| epoch.0));
    }

    pub(crate) fn set_witnessed_leaves(&self, leaves: u64) {
        self.witnessed.set(leaves);
    }

    pub(crate) fn set_intents_in_progress(&self, intents: usize) {
        self.evaluating.set(intents);
    }

    pub(crate) fn record_answer(&self, phase: BallotPhase, span: Duration) {
        self.phase(phase).observe_span(span);
    }

    pub(crate) fn record_evaluation(&self, evaluator: &Name, span: Duration) {
        self.evaluation(evaluator).observe_span(span);
    }

    /// Counts a stored step, and sets the number of ballots in memory.
    pub(crate) fn record_step(&self, step: Option<&BallotProgress>, sessions: usize) {
        self.sessions.set(sessions);
        let Some(step) = step else {
            return;
        };
        self.cast.add(u64::from(step.cast));
        self.commitments_generated.add(step.commitments_generated as u64);
        if let Some(vote) = &step.opened {
            self.votes(vote.verdict).increment();
        }
    }

    /// Counts new signature shares.
    pub(crate) fn record_shares(&self, released: u64) {
        self.shares.add(released);
    }

    /// Counts the findings of an opened vote, by evaluator.
    pub(crate) fn record_findings(&self, findings: &EvaluatorFindings) {
        for finding in &findings.findings {
            self.findings(&finding.evaluator, finding.verdict).increment();
        }
    }
}

#[cfg(test)]
mod tests {
    use redlatch_ballot::SignerSubset;
    use redlatch_ballot::messages::EncodedNonceCommitment;
    use redlatch_ballot::records::NonceBatch;
    use redlatch_types::records::SealList;
    use redlatch_types::{Bytes, Digest, Envelope, IntentDigest, OrganismId, RosterEpoch, SignatureScope, SigningKey};

    use super::*;

    fn seal<T: redlatch_types::Record>(record: &T) -> Envelope {
        let scope = SignatureScope { organism_id: OrganismId(Digest::ZERO), organism_epoch: 1 };
        Envelope::sign(scope, &SigningKey::from_seed([9; 32]), record)
    }

    /// A ballot with a vote to reject.
    fn cast() -> BallotRecord {
        let (intent_digest, verifier_id) = (IntentDigest(Digest::ZERO), "va".parse().unwrap());
        let commitments = SignerSubset::of_member(1).map(|subset| EncodedNonceCommitment {
            subset,
            hiding: Bytes(vec![1; 32]),
            binding: Bytes(vec![2; 32]),
        });
        let issue = SigningCommitments {
            intent_digest,
            verifier_id,
            vote_digest: Digest::ZERO,
            quorum_key_epoch: KeyEpoch(1),
            boot_number: 1,
            batch_number: 1,
            commitments: commitments.collect(),
        };
        let vote = VerifierVote {
            intent_digest,
            verifier_id: issue.verifier_id.clone(),
            verdict: VoteVerdict::Reject,
            findings_digest: Digest::ZERO,
            salt: Digest::ZERO,
            roster_epoch: RosterEpoch(1),
            quorum_key_epoch: KeyEpoch(1),
        };
        BallotRecord {
            intent_digest,
            intent: Bytes(Vec::new()),
            frozen_at: 0,
            vote: seal(&vote),
            nonce_batches: vec![NonceBatch { boot_number: 1, term: 1, commitments: seal(&issue) }],
            opened_seal_list: None,
            released: Vec::new(),
        }
    }

    fn step(before: Option<&BallotRecord>, after: &BallotRecord) -> Option<BallotProgress> {
        let row = Row::Ballot(Box::new(after.clone()));
        BallotProgress::of(before, &[VerifierEffect::Persist(vec![row])])
    }

    #[test]
    fn counts_a_verdict_only_after_its_vote_was_opened() {
        let registry = Registry::new();
        let metrics = VerifierMetrics::new(&registry, std::iter::empty());
        let assert_shows = |line: &str| {
            let text = registry.render();
            let line = format!("redlatch_verifier_{line}\n");
            assert!(text.contains(&line), "{line} in {text}");
        };
        let cast = cast();
        metrics.record_step(step(None, &cast).as_ref(), 1);
        assert_shows("ballots_cast_total 1");
        assert_shows("burned_commitments_total 3");
        assert_shows("votes_total{verdict=\"REJECT\"} 0");

        let mut opened = cast.clone();
        opened.opened_seal_list = Some(SealList { intent_digest: cast.intent_digest, seals: Vec::new() });
        metrics.record_step(step(Some(&cast), &opened).as_ref(), 1);
        assert_shows("votes_total{verdict=\"REJECT\"} 1");
        // A repeated request writes nothing.
        metrics.record_step(BallotProgress::of(Some(&opened), &[]).as_ref(), 1);

        let mut renewed = opened.clone();
        renewed.nonce_batches.extend(cast.nonce_batches.clone());
        metrics.record_step(step(Some(&opened), &renewed).as_ref(), 1);
        metrics.record_shares(1);
        assert_shows("ballots_cast_total 1");
        assert_shows("burned_commitments_total 6");
        assert_shows("released_shares_total 1");
        assert_shows("votes_total{verdict=\"REJECT\"} 1");
        assert_shows("open_sessions_count 1");
    }
}
