//! `releases_are_tested`: under an evidence rule, a release is published only if it was tested and reviewed.
//!
//! A *manifest* lists the commit and the files of a release. A *gate* here is a named test of these files.
//! A *promotion* publishes the manifest in a channel: first in canary, then in stable.
//!
//! The check takes the manifest from its mission and the results from the leaves. It calls none of the journal's code.

use redlatch_types::records::*;

use super::Invariant;
use crate::journal::Journal;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "releases_are_tested",
    statement: "a promotion names a manifest whose files have passed every gate and that a reviewer has approved, and stable follows canary",
    reason: "users must get the bytes that were tested",
    check: |history| history.journal.check_steps_under_rule(check),
};

fn check(journal: &Journal, rule: &EvidenceRequirements, position: u64, intent: &Intent) -> Result<(), String> {
    let ActionPayload::ReleasePromote(swap) = &intent.payload else {
        return Ok(());
    };
    let mut drafted = journal.missions.values().filter_map(|it| match &it.change {
        MissionChange::Drafted(scope) => scope.steps.first()?.terms.release.as_deref(),
        _ => None,
    });
    let manifest = drafted
        .find(|it| swap.new.0 == it.digest().0 && rule.releases.contains(&it.terms))
        .ok_or("for a digest that is no candidate's")?;
    let (terms, digest) = (&manifest.terms, manifest.digest());
    let (mut passed_gates, mut approvals) = (Vec::new(), Vec::new());
    for (_, (signer, act)) in journal.evidence.acts.range(..position) {
        match act {
            EvidenceAct::Gate { receipt: it, .. } if it.release_candidate_digest == digest && terms.runners.contains(signer) => {
                let has_passed = it.verdict_and_findings.verdict == GateVerdict::Passed
                    && manifest.files().all(|file| it.artifact_digests.contains(&file.digest));
                passed_gates.extend(has_passed.then_some(&it.gate_id));
            }
            EvidenceAct::Review { manifest_digest: named, review: it, .. } if *named == digest && terms.reviewers.contains(signer) => {
                approvals.push(it.verdict == ReviewVerdict::Approve);
            }
            _ => {}
        }
    }
    // A gate without a command is never run, so it need not pass.
    if let Some(gate) = terms.gates.iter().find(|it| it.command.is_some() && !passed_gates.contains(&&it.name)) {
        return Err(format!("although its files have not passed the gate {}", gate.name));
    }
    if approvals.is_empty() || approvals.contains(&false) {
        return Err("without the reviewers' approval".to_owned());
    }
    let canary = terms.resource(ReleaseChannel::Canary);
    let is_canary = |it: &Intent| matches!(&it.payload, ActionPayload::ReleasePromote(it) if it.resource == canary && it.new == swap.new);
    // Either this intent promotes the release to canary, or an earlier intent has done so.
    match is_canary(intent) || journal.done_between(0, position).any(is_canary) {
        true => Ok(()),
        false => Err("before the candidate is in canary".to_owned()),
    }
}
