//! Chooses whether runners may give a check an overlay of the checkout in place of a copy.
//!
//! An overlay saves the time of copying the checkout, but a command cannot rename a committed folder in an overlay. So
//! a check is allowed an overlay only if it has passed a trial run in one, on the proposer's machine.

use redlatch_journal::summary::TrialVerdict;
use redlatch_types::records::CheckRule;

use super::CheckEdit;
use super::check::completed;
use crate::client::Client;
use crate::failure::Failure;
use crate::progress::Reporter;
use crate::trial_result::Trial;

/// The result of [`Client::choose_checkout`]. Both fields are meant for [`Client::propose_tried`].
pub struct ChosenCheckout {
    /// The edit, with its overlay option and the hosts that the trial has found.
    pub edit: CheckEdit,
    /// The result of the trial.
    pub trial: Trial,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum CheckoutKind {
    Overlay,
    Copy,
}

/// The kind of checkout that the check should get, and the result of the last trial.
struct CheckoutTrial {
    kind: CheckoutKind,
    result: Trial,
}

impl Client {
    /// Tries the check that results from an edit.
    ///
    /// The trial runs a second time, with a copy, only if the default branch fails the check in an overlay.
    ///
    /// # Errors
    /// [`Failure`] of the trial, if the check is not valid, or if no node answers.
    pub async fn choose_checkout(
        &self,
        edit: &CheckEdit,
        trial: impl AsyncFn(&CheckRule) -> Result<Trial, Failure>,
    ) -> Result<ChosenCheckout, Failure> {
        let in_force = self.for_call().await?.in_force().await?;
        let with_checkout =
            |kind: CheckoutKind| CheckEdit { overlay: Some(kind == CheckoutKind::Overlay), ..edit.clone() };
        let record = |kind| completed(with_checkout(kind).applied(&in_force)?, &in_force);
        let try_with = async |kind| trial(&record(kind)?).await;
        let may_use_overlay = edit.applied(&in_force)?.ci.is_none();
        let CheckoutTrial { kind, mut result } = if may_use_overlay {
            choose(try_with, self.reporter()).await?
        } else {
            CheckoutTrial { kind: CheckoutKind::Copy, result: try_with(CheckoutKind::Copy).await? }
        };
        // Make the result name the check that is returned. On a machine that cannot mount an overlay, the two differ:
        // the tried check allowed an overlay, but ran with a copy, so the returned check allows no overlay.
        let chosen = with_checkout(kind).with_result_of(&result, &in_force);
        result.check = Trial::digest_of(&completed(chosen.applied(&in_force)?, &in_force)?);
        Ok(ChosenCheckout { edit: chosen, trial: result })
    }
}

/// `try_with` runs one trial. If this machine cannot mount an overlay, that trial falls back to a copy.
async fn choose(
    try_with: impl AsyncFn(CheckoutKind) -> Result<Trial, Failure>,
    reporter: &Reporter,
) -> Result<CheckoutTrial, Failure> {
    let first = try_with(CheckoutKind::Overlay).await?;
    if !first.has_used_overlay() {
        reporter.notice("this machine cannot mount an overlay, so the check gets a copy of the checkout");
        return Ok(CheckoutTrial { kind: CheckoutKind::Copy, result: first });
    }
    if first.verdict != TrialVerdict::HeadFails {
        return Ok(CheckoutTrial { kind: CheckoutKind::Overlay, result: first });
    }
    reporter.notice("the check fails in an overlay, so it gets a copy of the checkout");
    Ok(CheckoutTrial { kind: CheckoutKind::Copy, result: try_with(CheckoutKind::Copy).await? })
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use TrialVerdict::{HeadFails, Sound};

    use super::*;
    use crate::trial_result::USED_OVERLAY;

    #[test]
    fn allows_an_overlay_only_after_a_pass_in_one_and_repeats_only_a_failure_in_one() {
        for (can_mount, first_verdict, expected, expected_tries) in [
            (true, Sound, (true, Sound), &[true][..]),
            (true, HeadFails, (false, Sound), &[true, false]),
            (false, Sound, (false, Sound), &[true]),
            (false, HeadFails, (false, HeadFails), &[true]),
        ] {
            let tries = RefCell::new(Vec::new());
            let try_with = async |kind: CheckoutKind| {
                let allows_overlay = kind == CheckoutKind::Overlay;
                tries.borrow_mut().push(allows_overlay);
                let last_line = if can_mount && allows_overlay { USED_OVERLAY } else { "" };
                let verdict = if allows_overlay { first_verdict } else { Sound };
                let text = format!("check test\n{last_line}");
                Ok(Trial { check: String::new(), verdict, text, setup_hosts: Vec::new(), cannot_fail: false })
            };
            let chosen = futures::executor::block_on(choose(try_with, &Reporter::default())).expect("a trial");
            assert_eq!((chosen.kind == CheckoutKind::Overlay, chosen.result.verdict), expected);
            assert_eq!(tries.into_inner(), expected_tries);
        }
    }
}
