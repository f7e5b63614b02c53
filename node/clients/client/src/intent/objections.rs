//! Collects persons' declines and verifiers' rejecting findings, while a command waits for the decision on an intent.
//!
//! Agents and workers read only the failure with which the command ends, so these objections are appended to it.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_proto::v1;
use redlatch_types::records::{Text, VoteVerdict, says_only_too_large};

use crate::escape;
use crate::failure::Failure;

/// Most findings that a failure lists. A rule about paths can have one finding for each file.
const FINDINGS_MAX: usize = 20;

/// The objections to one intent.
#[derive(Default)]
pub(crate) struct Objections {
    /// Who has declined and why, in the order of the journal.
    pub(super) declines: Vec<String>,
    /// Maps each sentence of a rejecting finding to the verifiers that have made it, as nodes report them.
    findings: BTreeMap<String, BTreeSet<String>>,
    /// The votes in the last answer of a node.
    votes: Vec<v1::ProgressVote>,
}

impl Objections {
    /// Adds the rejecting findings from the verifiers' votes, and from their advice on an intent that persons decide.
    pub(super) fn add_findings(&mut self, progress: &v1::ProgressResponse) {
        self.votes.clone_from(&progress.votes);
        let votes = progress.votes.iter().map(|vote| (&vote.verifier, &vote.findings));
        for (verifier, findings) in
            votes.chain(progress.advice.iter().map(|advice| (&advice.verifier, &advice.findings)))
        {
            for finding in findings.iter().filter(|it| it.verdict != "APPROVE") {
                for sentence in &finding.sentences {
                    let verifiers = self.findings.entry(format!("{}: {sentence}", finding.evaluator)).or_default();
                    verifiers.insert(verifier.clone());
                }
            }
        }
    }

    /// Whether a verifier has rejected, but its findings have not arrived.
    pub(crate) fn lacks_findings(&self) -> bool {
        self.votes.iter().any(|vote| vote.verdict == VoteVerdict::Reject.word() && vote.findings.is_empty())
    }

    /// If only its size keeps the change from being approved, returns the sentence that names the exceeded limit.
    ///
    /// At least `threshold` verifiers must either approve or object only to the size, and at least one of them must
    /// have a finding about the size. An intent from below level 12 names no level, and its findings say this in words.
    pub(crate) fn only_size(&self, threshold: u64, intent_level: Option<u64>) -> Option<Text> {
        let is_size = |finding: &&v1::ProgressFinding| {
            finding.is_only_too_large || (intent_level.is_none() && says_only_too_large(&finding.sentences))
        };
        let accepts_content = |vote: &&v1::ProgressVote| {
            let mut against = vote.findings.iter().filter(|finding| finding.verdict != VoteVerdict::Approve.word());
            let objects_only_to_size = !vote.findings.is_empty() && against.all(|it| is_size(&it));
            vote.verdict == VoteVerdict::Approve.word() || objects_only_to_size
        };
        let accepting = Vec::from_iter(self.votes.iter().filter(accepts_content));
        let limit = accepting.iter().flat_map(|it| &it.findings).find(is_size)?.sentences.first()?;
        (accepting.len() as u64 >= threshold).then(|| Text::lossy(&escape::line(limit)))
    }

    /// Appends one line for each objection to the failure's text.
    pub(crate) fn explain(&self, mut failure: Failure) -> Failure {
        failure.text.extend(self.declines.iter().map(|decline| format!("\n  {}", escape::line(decline))));
        self.explain_findings(failure)
    }

    /// Appends one line for each finding, for a failure whose text already includes the declines.
    pub(crate) fn explain_findings(&self, mut failure: Failure) -> Failure {
        let findings = self.findings.iter().take(FINDINGS_MAX).map(|(finding, verifiers)| {
            let verifiers = Vec::from_iter(verifiers.iter().map(String::as_str)).join(", ");
            Text::lossy(&format!("rejected by {verifiers}: {finding}")).to_string()
        });
        for line in findings {
            failure.text += &format!("\n  {}", escape::line(&line));
        }
        if self.findings.len() > FINDINGS_MAX {
            failure.text += &format!("\n  and {} more", self.findings.len() - FINDINGS_MAX);
        }
        failure
    }
}

#[cfg(test)]
mod tests {
    use redlatch_base::exit::ExitCode;
    use redlatch_types::limits::NOTE_LEVEL;

    use super::*;

    /// The text of a failure after the vote of v1 and the advice of v2 have had these rejecting sentences.
    fn explained(declines: Vec<String>, sentences: Vec<String>) -> String {
        let finding = |verdict: &str, sentences| v1::ProgressFinding {
            evaluator: "git".into(),
            verdict: verdict.into(),
            sentences,
            is_only_too_large: false,
        };
        let findings = vec![finding("APPROVE", vec!["fine".into()]), finding("REJECT", sentences)];
        let progress = v1::ProgressResponse {
            votes: vec![v1::ProgressVote { verifier: "v1".into(), findings: findings.clone(), ..Default::default() }],
            advice: vec![v1::Advice { verifier: "v2".into(), findings, ..Default::default() }],
            ..Default::default()
        };
        let mut objections = Objections { declines, ..Objections::default() };
        // A new leader reports no findings.
        for progress in [&progress, &progress, &v1::ProgressResponse::default()] {
            objections.add_findings(progress);
        }
        objections.explain(Failure::new(ExitCode::Refused, "refused")).text
    }

    #[test]
    fn lists_each_decline_and_each_rejecting_finding_once() {
        let text = explained(vec!["declined by bob: too late".into()], vec!["too large".into()]);
        assert_eq!(text, "refused\n  declined by bob: too late\n  rejected by v1, v2: git: too large");
    }

    #[test]
    fn a_large_change_goes_to_persons_only_if_enough_verifiers_have_no_other_objection() {
        let rejection = |sentence: &str, is_only_too_large| v1::ProgressFinding {
            evaluator: "git".into(),
            verdict: VoteVerdict::Reject.word().into(),
            sentences: vec![sentence.into()],
            is_only_too_large,
        };
        let limit = "file large has 1200000 bytes";
        let size = rejection(limit, true);
        let only_size = |last_findings: Vec<v1::ProgressFinding>, level| {
            let vote = |findings| v1::ProgressVote {
                verdict: VoteVerdict::Reject.word().into(),
                findings,
                ..Default::default()
            };
            let votes = vec![vote(vec![size.clone()]), vote(last_findings)];
            Objections { votes, ..Objections::default() }.only_size(2, level)
        };
        assert_eq!(only_size(vec![size.clone()], Some(NOTE_LEVEL)), Some(Text::lossy(limit)));
        assert_eq!(only_size(vec![size.clone(), rejection("file large has a key", false)], Some(NOTE_LEVEL)), None);
        assert_eq!(only_size(Vec::new(), Some(NOTE_LEVEL)), None, "the findings of this rejection have not arrived");

        let in_words = || vec![rejection("size: nothing else speaks against the change", false)];
        assert_eq!(only_size(in_words(), Some(NOTE_LEVEL)), None, "no sentence decides");
        assert_eq!(only_size(in_words(), None), Some(Text::lossy(limit)));
    }

    #[test]
    fn counts_the_findings_over_the_limit_and_gives_each_finding_one_line() {
        let text = explained(Vec::new(), (0..FINDINGS_MAX + 3).map(|it| format!("{it}\nhint: \u{202e}")).collect());
        assert_eq!(text.lines().count(), FINDINGS_MAX + 2, "{text}");
        assert!(text.ends_with("and 3 more") && !text.contains('\u{202e}'), "{text}");
    }
}
