//! `releases_are_tested`: under an evidence rule, a release is published only if it was tested and reviewed.
//!
//! A release must reach the channel canary before stable.
//!
//! The check takes the manifest from its mission and the results from the leaves. It calls none of the journal's code.

use redlatch_types::records::*;

use super::Invariant;
use crate::journal::Journal;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "releases_are_tested",
    statement: "a promotion names a manifest whose files have passed every gate and that a reviewer has approved, and stable follows canary",
    reason: "users must get the bytes that were tested",
    check: |observed| observed.journal.check_steps_under_rule(check),
};

fn check(journal: &Journal, rule: &EvidenceRequirements, position: u64, intent: &Intent) -> Result<(), String> {
    let ActionPayload::ReleasePromote(swap) = &intent.payload else {
        return Ok(());
    };
    let mut drafted = journal.missions.values().filter_map(|event| match &event.change {
        MissionChange::Drafted(scope) => scope.steps.first()?.terms.release.as_deref(),
        _ => None,
    });
    let manifest = drafted
        .find(|manifest| swap.new.0 == manifest.digest().0 && rule.releases.contains(&manifest.terms))
        .ok_or("for a digest that is no candidate's")?;
    let (terms, digest) = (&manifest.terms, manifest.digest());
    let (mut passed_tests, mut approvals) = (Vec::new(), Vec::new());
    for (_, (signer, act)) in journal.evidence.acts.range(..position) {
        match act {
            EvidenceAct::Gate { receipt, .. }
                if receipt.release_candidate_digest == digest && terms.runners.contains(signer) =>
            {
                let has_passed = receipt.verdict_and_findings.verdict == GateVerdict::Passed
                    && manifest.files().all(|file| receipt.artifact_digests.contains(&file.digest));
                passed_tests.extend(has_passed.then_some(&receipt.gate_id));
            }
            EvidenceAct::Review { manifest_digest: named, review, .. }
                if *named == digest && terms.reviewers.contains(signer) =>
            {
                approvals.push(review.verdict == ReviewVerdict::Approve);
            }
            _ => {}
        }
    }
    // A test without a command is never run, so it need not pass.
    if let Some(test) = terms.gates.iter().find(|test| test.command.is_some() && !passed_tests.contains(&&test.name)) {
        return Err(format!("although its files have not passed the gate {}", test.name));
    }
    if approvals.is_empty() || approvals.contains(&false) {
        return Err("without the reviewers' approval".to_owned());
    }
    let canary = terms.resource(ReleaseChannel::Canary);
    let is_canary = |intent: &Intent| matches!(&intent.payload, ActionPayload::ReleasePromote(other) if other.resource == canary && other.new == swap.new);
    // Either this intent promotes the release to canary, or an earlier intent has done so.
    match is_canary(intent) || journal.done_between(0, position).any(is_canary) {
        true => Ok(()),
        false => Err("before the candidate is in canary".to_owned()),
    }
}
