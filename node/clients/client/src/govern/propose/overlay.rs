//! Chooses by a trial whether runners may give a check an overlay of the checkout in place of a copy.
//!
//! A *trial* runs a check on the proposer's machine before the check is proposed. An overlay saves the time of copying
//! the checkout, but a command cannot rename a committed folder in an overlay. So a check is allowed an overlay only if
//! it has passed a trial in an overlay.

use redlatch_journal::summary::TrialVerdict;
use redlatch_types::records::CheckRule;

use super::CheckEdit;
use super::check::completed;
use crate::client::Client;
use crate::failure::Failure;
use crate::progress::Reporter;
use crate::trial_result::Trial;

impl Client {
    /// Tries the check that results from an edit. Returns the edit with its overlay option and the learned hosts, and
    /// the result of the trial. Both are meant for [`Client::propose_tried`].
    ///
    /// The trial runs a second time, with a copy, only if the default branch fails the check in an overlay.
    ///
    /// # Errors
    /// [`Failure`] of the trial, if the check is not valid, or if no node answers.
    pub async fn choose_checkout(
        &self,
        edit: &CheckEdit,
        trial: impl AsyncFn(&CheckRule) -> Result<Trial, Failure>,
    ) -> Result<(CheckEdit, Trial), Failure> {
        let in_force = self.for_call().await?.in_force().await?;
        let with_overlay = |allows_overlay| CheckEdit { overlay: Some(allows_overlay), ..edit.clone() };
        let record = |allows_overlay| completed(with_overlay(allows_overlay).applied(&in_force)?, &in_force);
        let try_with = async |allows_overlay| trial(&record(allows_overlay)?).await;
        let may_use_overlay = edit.applied(&in_force)?.ci.is_none();
        let (allows_overlay, mut result) =
            if may_use_overlay { choose(try_with, self.reporter()).await? } else { (false, try_with(false).await?) };
        // Make the result name the check that is returned. On a machine that cannot mount an overlay, the two differ:
        // the tried check allowed an overlay, but ran with a copy, so the returned check allows no overlay.
        let chosen = with_overlay(allows_overlay).with_result_of(&result, &in_force);
        result.check = Trial::digest_of(&completed(chosen.applied(&in_force)?, &in_force)?);
        Ok((chosen, result))
    }
}

/// Returns whether the check should allow an overlay, and the result of the last trial.
///
/// `try_with` runs one trial. Its argument says whether that trial may use an overlay.
async fn choose(
    try_with: impl AsyncFn(bool) -> Result<Trial, Failure>,
    reporter: &Reporter,
) -> Result<(bool, Trial), Failure> {
    let first = try_with(true).await?;
    if !first.has_used_overlay() {
        reporter.notice("this machine cannot mount an overlay, so the check gets a copy of the checkout");
        return Ok((false, first));
    }
    if first.verdict != TrialVerdict::HeadFails {
        return Ok((true, first));
    }
    reporter.notice("the check fails in an overlay, so it gets a copy of the checkout");
    Ok((false, try_with(false).await?))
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
            let try_with = async |allows_overlay: bool| {
                tries.borrow_mut().push(allows_overlay);
                let last_line = if can_mount && allows_overlay { USED_OVERLAY } else { "" };
                let verdict = if allows_overlay { first_verdict } else { Sound };
                let text = format!("check test\n{last_line}");
                Ok(Trial { check: String::new(), verdict, text, setup_hosts: Vec::new(), cannot_fail: false })
            };
            let (allows_overlay, trial) =
                futures::executor::block_on(choose(try_with, &Reporter::default())).expect("a trial");
            assert_eq!((allows_overlay, trial.verdict), expected);
            assert_eq!(tries.into_inner(), expected_tries);
        }
    }
}
