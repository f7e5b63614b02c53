//! Records the progress of each decision, so that the leader can show it to people: the votes or the advice of the
//! verifiers, their reasons, and what the decision waits for.
//!
//! No decision depends on these records. They are limited in number, and deleted when this node stops leading. Only
//! opened votes are shown.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use redlatch_proto::v1;
use redlatch_types::records::{
    CountedVote, EvaluatorFinding, EvaluatorFindings, Roster, RosterVerifier, SentinelVerdict, VerdictKind,
    VerifierVote,
};
use redlatch_types::{IntentDigest, Refusal, VerifierId};

use super::parties::VerifierStatus;

/// Most intents that are remembered. The oldest are dropped first.
const INTENTS_MAX: usize = 1024;
/// Most notes per intent.
const NOTES_MAX: usize = 64;

/// The recorded progress of one decision.
#[derive(Clone, Debug, Default, PartialEq)]
struct DecisionRecord {
    /// The order in which intents were added.
    number: u64,
    votes: BTreeMap<VerifierId, v1::ProgressVote>,
    /// What verifiers found about an intent that persons decide.
    advice: BTreeMap<VerifierId, v1::Advice>,
    /// The sentinel's verdict. Empty until the sentinel has answered.
    verdict: String,
    verdict_reason: String,
    /// What currently keeps the intent from its next step.
    refusal: Option<Refusal>,
    /// Whether the ballot has ended without a decision.
    over: bool,
    notes: Vec<String>,
}

/// The progress of all remembered decisions.
#[derive(Default)]
pub(crate) struct DecisionProgress {
    records: Mutex<DecisionRecords>,
}

#[derive(Default)]
struct DecisionRecords {
    /// The number of the newest record.
    last_number: u64,
    by_intent: BTreeMap<IntentDigest, DecisionRecord>,
}

impl DecisionProgress {
    fn lock(&self) -> MutexGuard<'_, DecisionRecords> {
        self.records.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the record of an intent, and creates it first if it is missing.
    fn change(&self, digest: &IntentDigest, change: impl FnOnce(&mut DecisionRecord)) {
        let mut guard = self.lock();
        let DecisionRecords { last_number, by_intent } = &mut *guard;
        change(by_intent.entry(*digest).or_insert_with(|| {
            *last_number += 1;
            DecisionRecord { number: *last_number, ..DecisionRecord::default() }
        }));
        if by_intent.len() > INTENTS_MAX {
            let oldest = by_intent.iter().min_by_key(|(_, it)| it.number);
            if let Some(oldest) = oldest.map(|(digest, _)| *digest) {
                by_intent.remove(&oldest);
            }
        }
    }

    /// Records the start of a ballot. All voters are silent so far.
    pub(super) fn started(&self, digest: &IntentDigest, roster: &Roster) {
        self.change(digest, |record| {
            record.refusal = None;
            for verifier in &roster.verifiers {
                let silent = v1::ProgressVote {
                    verifier: verifier.verifier_id.to_string(),
                    failure_domain: verifier.failure_domain.to_string(),
                    state: "silent".to_owned(),
                    ..v1::ProgressVote::default()
                };
                record.votes.insert(verifier.verifier_id.clone(), silent);
            }
        });
    }

    /// Records the status of each verifier, after the ballot has found that too few of them can vote.
    pub(super) fn verifiers_not_ready(&self, digest: &IntentDigest, statuses: &BTreeMap<VerifierId, VerifierStatus>) {
        for (verifier, status) in statuses {
            let state = match status {
                VerifierStatus::Ready(_) => "ready",
                VerifierStatus::NotReady => "not_ready",
                VerifierStatus::Silent => "silent",
            };
            self.change_vote(digest, verifier, |vote| vote.state = state.to_owned());
        }
    }

    fn change_vote(&self, digest: &IntentDigest, verifier: &VerifierId, change: impl FnOnce(&mut v1::ProgressVote)) {
        self.change(digest, |record| {
            if let Some(vote) = record.votes.get_mut(verifier) {
                change(vote);
            }
        });
    }

    /// Records that a verifier has sent its seal. `late` means that the coordinator had already
    /// fixed which seals count.
    pub(super) fn sealed(&self, digest: &IntentDigest, verifier: &VerifierId, late: bool) {
        self.change_vote(digest, verifier, |vote| {
            if vote.state != "opened" {
                vote.state = if late { "late" } else { "sealed" }.to_owned();
                vote.refusal.clear();
            }
        });
    }

    /// Records a verifier's refusal.
    pub(super) fn voter_refused(&self, digest: &IntentDigest, verifier: &VerifierId, refusal: Refusal) {
        self.change_vote(digest, verifier, |vote| {
            if vote.state == "silent" {
                vote.state = "refused".to_owned();
            }
            vote.refusal = refusal.code().to_owned();
        });
    }

    /// Records an opened vote.
    pub(super) fn opened(&self, digest: &IntentDigest, record: &VerifierVote) {
        self.change_vote(digest, &record.verifier_id, |vote| {
            vote.state = "opened".to_owned();
            vote.verdict = record.verdict.to_string();
            vote.findings_digest = record.findings_digest.0.to_vec();
        });
    }

    /// Records the findings of an opened vote. Does nothing if the record was deleted meanwhile,
    /// because a new record would have no votes, and would be shown in place of the votes in the journal.
    pub(crate) fn record_findings(&self, digest: &IntentDigest, findings: &EvaluatorFindings) {
        let mut records = self.lock();
        let record = records.by_intent.get_mut(digest);
        if let Some(vote) = record.and_then(|record| record.votes.get_mut(&findings.verifier_id)) {
            vote.findings = finding_lines(findings);
        }
    }

    /// Records a verifier's advice on an intent that persons decide.
    pub(super) fn advised(&self, digest: &IntentDigest, verifier: &RosterVerifier, findings: &EvaluatorFindings) {
        let advice = v1::Advice {
            verifier: verifier.verifier_id.to_string(),
            failure_domain: verifier.failure_domain.to_string(),
            verdict: findings.verdict().to_string(),
            findings: finding_lines(findings),
        };
        self.change(digest, |record| {
            record.advice.insert(verifier.verifier_id.clone(), advice);
        });
    }

    /// Records the sentinel's verdict.
    pub(super) fn verdict(&self, digest: &IntentDigest, verdict: &SentinelVerdict) {
        self.change(digest, |record| {
            record.verdict = verdict.verdict.to_string();
            if verdict.verdict != VerdictKind::Green {
                let reason = verdict.reason.as_ref();
                record.verdict_reason = reason.map_or_else(String::new, ToString::to_string);
            }
        });
    }

    /// Records that the sentinel has not answered yet.
    pub(super) fn sentinel_silent(&self, digest: &IntentDigest) {
        self.change(digest, |record| {
            if record.verdict.is_empty() && record.refusal.is_none() {
                record.refusal = Some(Refusal::SentinelRequired);
            }
        });
    }

    /// Records an obstacle that may be temporary, with a note for people.
    pub(super) fn waiting(&self, digest: &IntentDigest, refusal: Refusal, note: &str) {
        self.change(digest, |record| {
            record.refusal = Some(refusal);
            note_once(record, note);
        });
    }

    /// Records that the journal refused a step.
    pub(super) fn refused(&self, digest: &IntentDigest, refusal: Refusal) {
        self.waiting(digest, refusal, &format!("the journal refused a step: {refusal}"));
    }

    /// Records that the ballot ended without a decision. This is final, unless only the sentinel's
    /// verdict is missing: the coordinator then repeats the ballot until the intent ends.
    pub(super) fn abstained(&self, digest: &IntentDigest, refusal: Refusal) {
        self.change(digest, |record| {
            record.refusal = Some(refusal);
            record.over = refusal != Refusal::SentinelRequired || !record.verdict.is_empty();
        });
    }

    /// Adds a note for people.
    pub(super) fn note(&self, digest: &IntentDigest, note: &str) {
        self.change(digest, |it| note_once(it, note));
    }

    /// Records that a decision was reached.
    pub(super) fn decided(&self, digest: &IntentDigest) {
        self.change(digest, |it| it.refusal = None);
    }

    /// Whether the ballot on an intent has ended without a decision.
    pub(super) fn is_over(&self, digest: &IntentDigest) -> bool {
        self.lock().by_intent.get(digest).is_some_and(|it| it.over)
    }

    /// Deletes everything.
    pub(super) fn forget(&self) {
        self.lock().by_intent.clear();
    }

    /// The recorded progress of an intent.
    pub(crate) fn of(&self, digest: &IntentDigest) -> Option<v1::ProgressResponse> {
        let guard = self.lock();
        let record = guard.by_intent.get(digest)?;
        Some(v1::ProgressResponse {
            stage: String::new(),
            verdict: record.verdict.clone(),
            verdict_reason: record.verdict_reason.clone(),
            votes: record.votes.values().cloned().collect(),
            refusal: record.refusal.map(|it| it.code().to_owned()).unwrap_or_default(),
            over: record.over,
            notes: record.notes.clone(),
            advice: record.advice.values().cloned().collect(),
            ballot_ms: 0,
        })
    }
}

/// Adds a note, unless it repeats the last one.
fn note_once(record: &mut DecisionRecord, note: &str) {
    if record.notes.len() < NOTES_MAX && record.notes.last().is_none_or(|last| last != note) {
        let fills_list = record.notes.len() + 1 == NOTES_MAX;
        let note = if fills_list { "later notes are left out" } else { note };
        record.notes.push(note.to_owned());
    }
}

/// Converts findings into the messages that are shown to people.
fn finding_lines(findings: &EvaluatorFindings) -> Vec<v1::ProgressFinding> {
    let line = |finding: &EvaluatorFinding| v1::ProgressFinding {
        evaluator: finding.evaluator.to_string(),
        verdict: finding.verdict.to_string(),
        sentences: finding.sentences.iter().map(ToString::to_string).collect(),
        is_only_too_large: finding.is_only_too_large,
    };
    findings.findings.iter().map(line).collect()
}

/// Describes a vote that has counted in a decision in the journal. `findings` is present if the verifier still has
/// them.
pub(crate) fn counted_vote(vote: &CountedVote, findings: Option<&EvaluatorFindings>) -> v1::ProgressVote {
    v1::ProgressVote {
        verifier: vote.verifier_id.to_string(),
        failure_domain: vote.failure_domain.to_string(),
        state: "opened".to_owned(),
        verdict: vote.verdict.to_string(),
        refusal: String::new(),
        findings_digest: vote.findings_digest.0.to_vec(),
        findings: findings.map(finding_lines).unwrap_or_default(),
    }
}

/// Describes a vote that was still sealed at the decision. `vote` is present if the verifier has opened it
/// since.
pub(crate) fn unopened_vote(
    verifier: &RosterVerifier,
    vote: Option<&VerifierVote>,
    findings: Option<&EvaluatorFindings>,
) -> v1::ProgressVote {
    v1::ProgressVote {
        verifier: verifier.verifier_id.to_string(),
        failure_domain: verifier.failure_domain.to_string(),
        state: if vote.is_some() { "late" } else { "sealed" }.to_owned(),
        verdict: vote.map(|it| it.verdict.to_string()).unwrap_or_default(),
        refusal: String::new(),
        findings_digest: vote.map(|it| it.findings_digest.0.to_vec()).unwrap_or_default(),
        findings: findings.map(finding_lines).unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::{Digest, PublicKey};

    use super::*;

    fn intent(n: usize) -> IntentDigest {
        IntentDigest(Digest::of(&n.to_be_bytes()))
    }

    #[test]
    fn forgets_the_oldest_intents_first_and_limits_notes() {
        let progress = DecisionProgress::default();
        for n in 0..=INTENTS_MAX {
            progress.abstained(&intent(n), Refusal::InsufficientQuorum);
        }
        assert!(progress.of(&intent(0)).is_none());
        assert!(progress.is_over(&intent(1)) && progress.is_over(&intent(INTENTS_MAX)));
        for n in 0..2 * NOTES_MAX {
            progress.note(&intent(1), &n.to_string());
        }
        assert_eq!(progress.of(&intent(1)).expect("known").notes.len(), NOTES_MAX);
    }

    #[test]
    fn only_a_verdict_of_the_sentinel_is_final_and_not_its_silence() {
        let progress = DecisionProgress::default();
        progress.abstained(&intent(1), Refusal::SentinelRequired);
        assert!(!progress.is_over(&intent(1)));
        progress.change(&intent(1), |it| it.verdict = "WITHHELD".to_owned());
        progress.abstained(&intent(1), Refusal::SentinelRequired);
        assert!(progress.is_over(&intent(1)));
    }

    #[test]
    fn advice_is_no_vote() {
        let progress = DecisionProgress::default();
        let verifier = RosterVerifier {
            verifier_id: "va".parse().expect("a name"),
            identifier: 1,
            failure_domain: "east".parse().expect("a name"),
            vote_key: PublicKey([1; 32]),
            witness_key: PublicKey([2; 32]),
            builds_digest: Digest::ZERO,
            policy_digest: Digest::ZERO,
            admission: None,
        };
        let findings = EvaluatorFindings {
            intent_digest: intent(1),
            verifier_id: verifier.verifier_id.clone(),
            findings: Vec::new(),
        };
        progress.advised(&intent(1), &verifier, &findings);
        progress.advised(&intent(1), &verifier, &findings);
        let shown = progress.of(&intent(1)).expect("known");
        assert!(shown.votes.is_empty() && !shown.over);
        assert_eq!(shown.advice.len(), 1);
        assert_eq!(shown.advice[0].verdict, "REJECT", "no evaluator approves");
    }

    #[test]
    fn late_findings_do_not_restore_a_deleted_record() {
        let progress = DecisionProgress::default();
        progress.abstained(&intent(1), Refusal::InsufficientQuorum);
        progress.forget();
        let findings = EvaluatorFindings {
            intent_digest: intent(1),
            verifier_id: "va".parse().expect("a name"),
            findings: Vec::new(),
        };
        progress.record_findings(&intent(1), &findings);
        assert!(progress.of(&intent(1)).is_none());
    }

    #[test]
    fn a_silent_sentinel_never_hides_another_reason() {
        let progress = DecisionProgress::default();
        progress.sentinel_silent(&intent(1));
        let refusal = |n| progress.of(&intent(n)).expect("known").refusal;
        assert_eq!(refusal(1), "sentinel_required");
        progress.decided(&intent(1));
        assert_eq!(refusal(1), "");
        progress.waiting(&intent(2), Refusal::RedLatched, "stopped");
        progress.sentinel_silent(&intent(2));
        assert_eq!(refusal(2), "red_latched");
    }
}
