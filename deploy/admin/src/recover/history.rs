//! Builds the `JournalRecovery`: the part of an act that says how a new history continues the old one.
//!
//! `recover collect` and `recover draft` share these functions. `state` is always the state after the kept leaves.

use redlatch_base::exit::ExitCode;
use redlatch_client::Failure;
use redlatch_journal::State;
use redlatch_journal::authority::Governance;
use redlatch_types::limits::ADMISSION_LEVEL;
use redlatch_types::records::{ClientIdentity, JournalRecovery, RootAct};
use redlatch_types::{Digest, OutboxEpoch, PublicKey, Signed};

use super::findings::RecoveryFindings;

/// The acts of the root that the backup lacks, in order. This includes an act whose leaf a surviving node still has:
/// the proof of that leaf is lost, so readers of the journal need the signed act itself.
///
/// # Errors
/// [`Failure`] if the sequence of acts has a gap, or if the root did not sign one of the acts.
pub(super) fn earlier_acts(state: &State, findings: &RecoveryFindings) -> Result<Vec<Signed<RootAct>>, Failure> {
    let kept_governance = governance(state)?;
    let acts = findings.signed_acts();
    let recovery = recovery(kept_governance, findings, &acts, last_number(kept_governance, findings)?);
    kept_governance.root_in_force().before(&recovery).map_err(|why| {
        let text = format!("the acts of the root do not follow the kept leaves: {why}");
        Failure::new(ExitCode::Refused, text)
            .hint("name every act after the backup with --act, and only those that were submitted to the nodes")
    })?;
    Ok(acts)
}

/// The key of the latest sentinel. Only the root replaces a sentinel, so the key is in the last of the `acts` that the
/// backup lacks, or else in the kept roster.
///
/// # Errors
/// [`Failure`] if the backup has no genesis.
pub(super) fn last_sentinel(state: &State, acts: &[Signed<RootAct>]) -> Result<PublicKey, Failure> {
    let kept_roster = &governance(state)?.roster;
    let last = acts.last().map_or(kept_roster, |act| &act.record().roster);
    Ok(last.sentinel.key)
}

/// Builds the record of a recovery that begins the next history after the kept leaves. The record names an empty outbox
/// of the sentinel, so a caller that knows the outbox must fill it in.
pub(super) fn recovery(
    kept_governance: &Governance,
    findings: &RecoveryFindings,
    acts: &[Signed<RootAct>],
    last_number: u64,
) -> JournalRecovery {
    // Take only the records that revoke or change an enrolled subject. An earlier run of `recover collect` may have
    // noted a record that is outdated, because a later run has kept more leaves.
    let changes_something = |subject: &&ClientIdentity| {
        let enrolled = kept_governance.enrolled(&subject.subject_id);
        enrolled.is_some_and(|enrolled| {
            let has_other_terms = kept_governance.feature_level >= ADMISSION_LEVEL
                && (subject.scopes != enrolled.scopes || subject.admission != enrolled.admission);
            let differs = subject.public_key != enrolled.public_key || has_other_terms;
            let is_later_change = differs && subject.created_at >= enrolled.created_at;
            subject.revoked_at.is_some() || is_later_change
        })
    };
    let subjects = findings.subjects.iter().filter(changes_something);
    let last_act = acts.last().map_or(0, |act| act.record().number);
    JournalRecovery {
        history: kept_governance.history.saturating_add(1),
        kept: findings.kept,
        last_seen: findings.last_seen,
        last_number,
        outbox_epoch: OutboxEpoch(0),
        outbox_root: Digest::ZERO,
        root_acts: last_act.max(kept_governance.root_acts),
        earlier_acts: acts.iter().map(|act| act.envelope().clone()).collect(),
        subjects: subjects.cloned().collect(),
        revoked_keys: findings.revoked_keys.clone(),
    }
}

pub(super) fn last_number(kept_governance: &Governance, findings: &RecoveryFindings) -> Result<u64, Failure> {
    findings.last_number(kept_governance.feature_level).ok_or_else(|| {
        let text = format!("a party knows the number {}, which leaves no room", findings.highest_counter);
        Failure::new(ExitCode::Error, text)
            .hint("no journal reaches it: find out which party reports it, and leave that party out")
    })
}

pub(super) fn governance(state: &State) -> Result<&Governance, Failure> {
    state.authority.governance.as_ref().ok_or_else(no_genesis)
}

pub(super) fn no_genesis() -> Failure {
    Failure::new(ExitCode::Error, "the backup has no genesis").hint("use another backup")
}
