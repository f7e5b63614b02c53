//! Describes the verifiers' votes on an intent, and what its decision still needs, for `redlatch intent show`.
//!
//! Once an intent is decided, its votes are read from the decision's leaf. A vote's *findings* are what the verifier's
//! evaluators have said. The leaf has only their digest, so a node supplies the findings, and they are shown only if
//! they match that digest. Everything else is what a node reports, and is not verified.

use redlatch_ballot::missing::MissingApprovals;
use redlatch_ballot::tally::Floors;
use redlatch_proto::v1;
use redlatch_types::records::{CountedVote, EvaluatorFinding, EvaluatorFindings, QuorumDecision, Text, VoteVerdict};
use redlatch_types::{FailureDomain, IntentDigest, VerifierId};

use crate::answer::{VerifierAdvice, FindingsView, VoteView};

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
    let findings = reported.filter(|it| are_findings_of(intent, vote, &it.findings));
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
    let finding = |it: &v1::ProgressFinding| {
        let sentences = it.sentences.iter().map(|sentence| Text::new(sentence).ok());
        Some(EvaluatorFinding {
            evaluator: it.evaluator.parse().ok()?,
            verdict: it.verdict.parse().ok()?,
            sentences: sentences.collect::<Option<_>>()?,
            is_only_too_large: it.is_only_too_large,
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
    let finding = |it: &v1::ProgressFinding| FindingsView {
        evaluator: it.evaluator.clone(),
        verdict: it.verdict.clone(),
        sentences: it.sentences.clone(),
    };
    reported.iter().map(finding).collect()
}

/// Says what the quorum's decision still needs: first the count of approvals so far, then a phrase for each verifier
/// that does not approve. Empty if no node reports a ballot.
pub(super) fn missing(floors: Option<Floors>, votes: &[VoteView]) -> Vec<String> {
    let not_approving = votes.iter().filter(|it| !approves(it));
    let not_approving = not_approving.map(|it| format!("{} {}", it.verifier, reason(it)));
    let approvals = floors.filter(|_| !votes.is_empty());
    let approvals = approvals.map(|floors| approvals_of(floors, votes));
    approvals.into_iter().chain(not_approving).collect()
}

/// The approvals and failure domains so far, compared with what is needed.
fn approvals_of(floors: Floors, votes: &[VoteView]) -> String {
    let approving: Vec<(VerifierId, FailureDomain)> = votes
        .iter()
        .filter(|it| approves(it))
        .filter_map(|it| Some((it.verifier.parse().ok()?, it.failure_domain.parse().ok()?)))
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
pub(super) fn needed_back(floors: Option<Floors>, votes: &[VoteView]) -> Vec<&str> {
    let rejections = votes.iter().filter(|it| it.verdict.is_some() && !approves(it));
    let possible_approvals = votes.len().saturating_sub(rejections.count()) as u64;
    let is_quorum_possible = floors.is_some_and(|floors| possible_approvals >= floors.threshold);
    if !is_quorum_possible {
        return Vec::new();
    }
    let offline = votes.iter().filter(|it| matches!(it.state.as_str(), "silent" | "not_ready"));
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
    let advice = reported.iter().map(|it| VerifierAdvice {
        verifier: it.verifier.clone(),
        failure_domain: it.failure_domain.clone(),
        verdict: it.verdict.clone(),
        findings: findings_of_node(&it.findings),
    });
    advice.collect()
}
