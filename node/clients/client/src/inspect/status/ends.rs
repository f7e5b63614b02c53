//! Hints for `redlatch status` about things that end soon, or that are left unfinished: grants that run out or were
//! lowered by a stop, admissions that expire, and new nodes that have not become voters yet.

use redlatch_base::text::cut_list;
use redlatch_types::limits::DAY_MS;
use redlatch_types::records::NodeSeat;
use redlatch_types::time::rfc3339;

use crate::in_force::InForce;

/// How long before the end of an admission the hint appears.
const ADMISSION_WARNING_MS: u64 = 30 * DAY_MS;
/// At most this many hints about grants are shown, and at most this many about admissions.
const HINTS_MAX: usize = 10;
/// The options that a renewal needs if there is no evidence rule.
const FILES: &str = " --dataset FILE --rollback-plan FILE";

/// Ordered by time.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ExpiryHint {
    expires_at: u64,
    hint: String,
}

/// One sentence with a command for each thing to do, at state time `now`.
pub(super) fn hints(rules: &InForce, now: u64) -> Vec<String> {
    let files = if rules.evidence_rule().is_some() { "" } else { FILES };
    let running_out = rules.grants.iter().filter(|(it, committed)| it.is_running_out(*committed, now));
    let renewals = running_out.map(|(grant, committed)| {
        let left = grant.budget.saturating_sub(*committed);
        let end = rfc3339(grant.expires_at);
        let name = &grant.subject_id;
        let renew = format!("redlatch propose grant renew {}{files}", grant.id());
        let hint = format!("a grant of {name} runs out: {left} actions are left, until {end}. Renew it: {renew}");
        ExpiryHint { expires_at: grant.expires_at, hint }
    });
    let mut hints = earliest(renewals);
    let is_lowered = rules.grants.iter().any(|(it, _)| it.restorable_tier.is_some());
    if is_lowered && rules.stops.is_empty() {
        hints.push("since a stop, agents may do less alone. To undo that: redlatch propose grant restore".to_owned());
    }
    hints.extend(earliest(admissions(rules, now)));
    let learners = rules.roster.nodes.iter().filter(|node| node.joining.is_some() && node.seat == NodeSeat::Learner);
    hints.extend(learners.map(|learner| {
        format!(
            "{0} becomes a voter once it runs and has caught up. If it never comes: redlatch node remove {0}",
            learner.name
        )
    }));
    hints
}

/// Returns the hints that expire first, cut to `HINTS_MAX`.
fn earliest(hints: impl Iterator<Item = ExpiryHint>) -> Vec<String> {
    let mut hints = Vec::from_iter(hints);
    hints.sort();
    cut_list(hints.into_iter().map(|it| it.hint), HINTS_MAX)
}

/// A hint for each admission that ends soon or has ended.
fn admissions(rules: &InForce, now: u64) -> impl Iterator<Item = ExpiryHint> {
    let subjects = rules.subjects.iter().filter(|it| it.revoked_at.is_none());
    let subjects = subjects.map(|subject| (subject.subject_id.as_str(), &subject.admission));
    let nodes = rules.roster.nodes.iter().map(|node| (node.name.as_str(), &node.admission));
    let verifiers = rules.roster.verifiers.iter().map(|verifier| (verifier.verifier_id.as_str(), &verifier.admission));
    let parties = nodes.chain(verifiers).chain(subjects);
    parties.filter_map(move |(name, admission)| {
        let end = admission.as_ref()?.expires_at;
        let renew = format!("redlatch admit {name}.enrol --renew");
        let hint = format!("the admission of {name} ends at {}. Renew it: {renew}", rfc3339(end));
        (end.saturating_sub(now) <= ADMISSION_WARNING_MS).then_some(ExpiryHint { expires_at: end, hint })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_earliest_ends_and_counts_the_others() {
        let hints = earliest((0..12).rev().map(|end| ExpiryHint { expires_at: end, hint: end.to_string() }));
        assert_eq!(hints.join(" "), "0 1 2 3 4 5 6 7 8 and 3 more");
    }
}
