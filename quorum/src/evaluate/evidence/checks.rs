//! Compares the receipts of a landing with the checks that the constitution requires.

use redlatch_types::PublicKey;
use redlatch_types::records::{GateReceiptV1, LandPayload};

use super::{Case, Report};

/// Adds a sentence for each required check. `passed` are the receipts that count for this verifier, with their signers.
/// `paths` differ between the candidate and its base.
pub(super) fn judge(
    case: &Case,
    land: &LandPayload,
    passed: &[(PublicKey, GateReceiptV1)],
    paths: &[String],
    report: &mut Report,
) {
    let intent = case.intent();
    let base = land.base_commit(intent.base_optional.as_ref());
    for (check, runners) in &case.checks {
        let name = &check.name;
        if intent.waived_checks.contains(name) {
            report.against.push(format!("check {name} is waived"));
            continue;
        }
        let by_its_runners = passed.iter().filter(|(key, _)| runners.contains(key));
        let mut checked = by_its_runners.filter_map(|(_, it)| it.check_optional.as_ref());
        let Some(checked) =
            checked.find(|it| it.definition_digest == check.digest() && it.base_commit == *base)
        else {
            report.against.push(format!(
                "check {name} has no passed receipt that this verifier counts"
            ));
            continue;
        };
        // The intent repeats the receipt that the journal has recorded. The evidence can contain others.
        let is_declared = checked.is_redefined && intent.redefined_checks.contains(name);
        match check.first_defining(paths.iter().map(String::as_str)) {
            Some(path) if !is_declared => report.against.push(format!(
                "{path} defines check {name} and has changed, but the runner has signed that it has not"
            )),
            Some(path) => report.seen.push(format!("{path} defines check {name} and has changed")),
            None => report.seen.push(format!("no path that defines check {name} has changed")),
        }
    }
}
