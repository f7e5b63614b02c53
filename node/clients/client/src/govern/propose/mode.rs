//! Builds the proposal of `redlatch propose mode`, which activates a mode.
//!
//! An evidence rule can delay a higher mode. The delay counts from the proposal, even if that is decided sooner.

use std::path::PathBuf;

use redlatch_base::exit::ExitCode;
use redlatch_base::file;
use redlatch_types::records::{ActionClass, ActionPayload, Mode, ModePayload};
use redlatch_types::time::rfc3339;
use redlatch_types::{Canonical, Digest};

use super::grants::{DEFAULT_DATASET, DEFAULT_ROLLBACK_PLAN, digest_of_file_or_text};
use crate::client::Client;
use crate::failure::Failure;
use crate::in_force::InForce;

/// A margin that is added to a delay. The state time of an idle journal is up to a minute behind, so it can jump by
/// that much when the intent is frozen.
const SLACK_MS: u64 = 2 * 60 * 1_000;

/// Builds the action that activates `mode`. Its activation time is 0, and `apply_delay` sets that time later if needed.
pub(super) fn activation(
    mode: Mode,
    evidence: &[PathBuf],
    rollback_plan: Option<&PathBuf>,
    in_force: &InForce,
) -> Result<ActionPayload, Failure> {
    let needs_files = mode > in_force.epoch.active_mode && in_force.evidence_rule().is_none();
    if mode == in_force.epoch.active_mode && evidence.is_empty() {
        return Err(Failure::usage(format!("{mode} is in force already")));
    }
    if let Some(command) = in_force.missing_allowance().filter(|_| mode > Mode::HumanGated) {
        let text = "on one server, persons decide every action until the root allows more";
        return Err(Failure::new(ExitCode::Refused, text).hint(command));
    }
    let mut digests = evidence.iter().map(|it| file::digest_file(it)).collect::<Result<Vec<Digest>, _>>()?;
    digests.sort();
    Ok(ActionPayload::ModeActivate(ModePayload {
        mode,
        activates_at: 0,
        gate_receipts_digest: if digests.is_empty() {
            digest_of_file_or_text("--evidence", None, (!needs_files).then_some(DEFAULT_DATASET))?
        } else {
            Digest::of(&digests.to_canonical())
        },
        rollback_plan_digest: digest_of_file_or_text(
            "--rollback-plan",
            rollback_plan,
            (!needs_files).then_some(DEFAULT_ROLLBACK_PLAN),
        )?,
    }))
}

/// If `payload` activates a higher mode and the evidence rule has a delay, sets the activation time in `payload`,
/// counted from the state time `now`.
///
/// Returns the wait in seconds, or 0 if there is no wait.
pub(super) fn apply_delay(payload: &mut ActionPayload, in_force: &InForce, now: u64) -> u64 {
    let seconds = in_force.evidence_rule().map_or(0, |it| it.mode_delay_seconds);
    match payload {
        ActionPayload::ModeActivate(activation) if seconds > 0 && activation.mode > in_force.epoch.active_mode => {
            let wait_ms = seconds.saturating_mul(1_000).saturating_add(SLACK_MS);
            activation.activates_at = now.saturating_add(wait_ms);
            wait_ms / 1_000
        }
        _ => 0,
    }
}

/// Tells the user when a proposed mode would begin. Also warns if the proposed change would void another mode that is
/// decided, but still waits for its delay.
pub(super) async fn report_delays(client: &Client, payload: &ActionPayload, in_force: &InForce) {
    if in_force.evidence_rule().is_none() || payload.class().is_external() {
        return;
    }
    if let ActionPayload::ModeActivate(activation) = payload
        && activation.activates_at > 0
    {
        client.reporter().notice(format!(
            "once it is decided, {} begins at {}",
            activation.mode,
            rfc3339(activation.activates_at)
        ));
    }
    let live = client.nodes.all_intents(client.left()).await.unwrap_or_default();
    if live.iter().any(|intent| intent.action == ActionClass::ModeActivate.word() && intent.stage == "committed") {
        client
            .reporter()
            .notice("warning: this change would void a mode that waits for its delay: see redlatch autonomy");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_the_act_that_a_higher_mode_needs_on_one_server() {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).unwrap();
        rules.kernel.set_one_server(&[]);
        let failure = activation(Mode::FullAutonomy, &[], None, &rules).unwrap_err();
        assert!(failure.to_string().contains("--allow agents-alone"), "{failure}");
        assert!(activation(Mode::HumanGated, &[], None, &rules).is_ok());
    }
}
