//! Describes the verifiers' votes on an intent, and what its decision still needs, for `redlatch intent show`.
//!
//! Once an intent is decided, its votes are read from the decision's leaf. The leaf has only the digest of a vote's
//! findings, so a node supplies them, and they are shown only if they match that digest. Everything else is what a node
//! reports, and is not verified.

use redlatch_ballot::missing::MissingApprovals;
use redlatch_ballot::tally::QuorumMinimums;
use redlatch_proto::v1;
use redlatch_types::records::{CountedVote, EvaluatorFinding, EvaluatorFindings, QuorumDecision, Text, VoteVerdict};
use redlatch_types::{FailureDomain, IntentDigest, VerifierId};

use crate::answer::{FindingsView, VerifierAdvice, VoteView};

/// State of a vote that neither a node nor the decision mentions.
const ABSENT: &str = "absent";
/// State of a vote that was revealed after its seal. Every vote in a decision has this state.
const OPENED: &str = "opened";

/// The votes in a journaled decision, and the state of the verifiers that are not in it.
pub(super) fn of_decision(decision: &QuorumDecision, reported: &[v1::ProgressVote]) -> Vec<VoteView> {
    let counted = &decision.signed_votes_dissents;
    let votes = decision.four_verifier_principals.iter().map(|verifier| {
        let reported = reported.iter().find(|it| it.verifier == verifier.as_str());
        match counted.iter().find(|it| it.verifier_id == *verifier) {
            Some(vote) => of_counted(&decision.binding.intent_digest, vote, reported),
            None => reported.map_or_else(|| absent(verifier), of_node),
        }
    });
    votes.collect()
}

fn of_counted(intent: &IntentDigest, vote: &CountedVote, reported: Option<&v1::ProgressVote>) -> VoteView {
    let findings = reported.filter(|reported| are_findings_of(intent, vote, &reported.findings));
    VoteView {
        verifier: vote.verifier_id.to_string(),
        failure_domain: vote.failure_domain.to_string(),
        state: OPENED.to_owned(),
        verdict: Some(vote.verdict.to_string()),
        refusal: None,
        findings: findings.map_or_else(Vec::new, |it| findings_of_node(&it.findings)),
    }
}

/// Whether the digest in the vote matches these findings.
fn are_findings_of(intent: &IntentDigest, vote: &CountedVote, reported: &[v1::ProgressFinding]) -> bool {
    let finding = |finding: &v1::ProgressFinding| {
        let sentences = finding.sentences.iter().map(|sentence| Text::new(sentence).ok());
        Some(EvaluatorFinding {
            evaluator: finding.evaluator.parse().ok()?,
            verdict: finding.verdict.parse().ok()?,
            sentences: sentences.collect::<Option<_>>()?,
            is_only_too_large: finding.is_only_too_large,
        })
    };
    let findings = reported.iter().map(finding).collect::<Option<Vec<_>>>();
    findings.is_some_and(|findings| {
        let record = EvaluatorFindings { intent_digest: *intent, verifier_id: vote.verifier_id.clone(), findings };
        record.digest() == vote.findings_digest
    })
}

fn absent(verifier: &VerifierId) -> VoteView {
    VoteView {
        verifier: verifier.to_string(),
        failure_domain: String::new(),
        state: ABSENT.to_owned(),
        verdict: None,
        refusal: None,
        findings: Vec::new(),
    }
}

/// A vote as a node reports it.
pub(super) fn of_node(reported: &v1::ProgressVote) -> VoteView {
    let non_empty = |text: &String| (!text.is_empty()).then(|| text.clone());
    VoteView {
        verifier: reported.verifier.clone(),
        failure_domain: reported.failure_domain.clone(),
        state: reported.state.clone(),
        verdict: non_empty(&reported.verdict),
        refusal: non_empty(&reported.refusal),
        findings: findings_of_node(&reported.findings),
    }
}

/// Findings as a node reports them.
pub(super) fn findings_of_node(reported: &[v1::ProgressFinding]) -> Vec<FindingsView> {
    let finding = |finding: &v1::ProgressFinding| FindingsView {
        evaluator: finding.evaluator.clone(),
        verdict: finding.verdict.clone(),
        sentences: finding.sentences.clone(),
    };
    reported.iter().map(finding).collect()
}

/// Says what the quorum's decision still needs: first the count of approvals so far, then a phrase for each verifier
/// that does not approve. Empty if no node reports a ballot.
pub(super) fn missing(floors: Option<QuorumMinimums>, votes: &[VoteView]) -> Vec<String> {
    let not_approving = votes.iter().filter(|it| !approves(it));
    let not_approving = not_approving.map(|vote| format!("{} {}", vote.verifier, reason(vote)));
    let approvals = floors.filter(|_| !votes.is_empty());
    let approvals = approvals.map(|floors| approvals_of(floors, votes));
    approvals.into_iter().chain(not_approving).collect()
}

/// The approvals and failure domains so far, compared with what is needed.
fn approvals_of(floors: QuorumMinimums, votes: &[VoteView]) -> String {
    let approving: Vec<(VerifierId, FailureDomain)> = votes
        .iter()
        .filter(|it| approves(it))
        .filter_map(|vote| Some((vote.verifier.parse().ok()?, vote.failure_domain.parse().ok()?)))
        .collect();
    let missing = MissingApprovals::of(floors, approving.iter().map(|(name, domain)| (name, domain)));
    let approvals = floors.threshold - missing.approvals;
    let domains = floors.domains - missing.domains;
    let from = match domains {
        0 => String::new(),
        _ if floors.domains == 1 => ", on one server".to_owned(),
        domains => format!(", from {domains} of {} failure domains", floors.domains),
    };
    format!("{approvals} of {} approvals{from}", floors.threshold)
}

/// Offline verifiers that could still complete the quorum. Empty if rejections already rule it out.
pub(super) fn offline_but_needed(floors: Option<QuorumMinimums>, votes: &[VoteView]) -> Vec<&str> {
    let rejections = votes.iter().filter(|vote| vote.verdict.is_some() && !approves(vote));
    let possible_approvals = votes.len().saturating_sub(rejections.count()) as u64;
    let is_quorum_possible = floors.is_some_and(|floors| possible_approvals >= floors.threshold);
    if !is_quorum_possible {
        return Vec::new();
    }
    let offline = votes.iter().filter(|vote| matches!(vote.state.as_str(), "silent" | "not_ready"));
    offline.map(|it| it.verifier.as_str()).collect()
}

fn approves(vote: &VoteView) -> bool {
    vote.verdict.as_deref() == Some(VoteVerdict::Approve.word())
}

/// Why a verifier does not approve, as a phrase that follows its name.
fn reason(vote: &VoteView) -> String {
    let phrase = match (vote.state.as_str(), &vote.refusal) {
        _ if vote.verdict.is_some() => "rejects",
        (_, Some(code)) => return format!("refused to vote: {code}"),
        ("silent", _) => "did not answer",
        ("not_ready", _) => "cannot vote yet",
        ("ready", _) => "was not asked",
        ("sealed", _) => "sealed a vote that was not opened",
        ("late", _) => "sealed its vote too late",
        (state, _) => state,
    };
    phrase.to_owned()
}

/// The advice as a node reports it.
pub(super) fn advice_of_node(reported: &[v1::Advice]) -> Vec<VerifierAdvice> {
    let advice = reported.iter().map(|advice| VerifierAdvice {
        verifier: advice.verifier.clone(),
        failure_domain: advice.failure_domain.clone(),
        verdict: advice.verdict.clone(),
        findings: findings_of_node(&advice.findings),
    });
    advice.collect()
}
