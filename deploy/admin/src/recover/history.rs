//! How a new history follows the kept leaves and the lost acts of the root.

use redlatch_base::exit::ExitCode;
use redlatch_client::Failure;
use redlatch_journal::State;
use redlatch_journal::authority::Governance;
use redlatch_types::limits::ADMISSION_LEVEL;
use redlatch_types::records::{ClientIdentityV1, RecoveryV1, RootActV1};
use redlatch_types::{Digest, OutboxEpoch, PublicKey, Signed};

use super::findings::FindingsV1;

/// The acts of the root that the backup lacks, in order. Readers need those that survivors have too: their proofs are
/// lost.
///
/// # Errors
/// [`Failure`] if one is missing between them, or if the root did not sign one.
pub(super) fn earlier_acts(state: &State, findings: &FindingsV1) -> Result<Vec<Signed<RootActV1>>, Failure> {
    let kept = governance(state)?;
    let acts = findings.signed_acts();
    let recovery = recovery(kept, findings, &acts, last_number(findings)?);
    kept.root_in_force().before(&recovery).map_err(|why| {
        let text = format!("the acts of the root do not follow the kept leaves: {why}");
        Failure::new(ExitCode::Refused, text)
            .hint("name every act after the backup with --act, and only those that were submitted to the nodes")
    })?;
    Ok(acts)
}

/// The key of the last sentinel. Only the root replaces it. `acts` are those that the backup lacks.
///
/// # Errors
/// [`Failure`] if the backup has no genesis.
pub(super) fn last_sentinel(state: &State, acts: &[Signed<RootActV1>]) -> Result<PublicKey, Failure> {
    let kept = &governance(state)?.roster;
    let last = acts.last().map_or(kept, |act| &act.record().roster);
    Ok(last.sentinel.key)
}

/// How the journal goes on after the kept leaves, with a new outbox of the sentinel.
pub(super) fn recovery(
    kept: &Governance,
    findings: &FindingsV1,
    acts: &[Signed<RootActV1>],
    last_number: u64,
) -> RecoveryV1 {
    // An earlier run may have noted a record that the kept leaves have replaced since.
    let changes_something = |subject: &&ClientIdentityV1| {
        let known = kept.enrolled(&subject.subject_id);
        known.is_some_and(|known| {
            let has_other_terms = kept.feature_level >= ADMISSION_LEVEL
                && (subject.scopes != known.scopes || subject.admission_optional != known.admission_optional);
            let differs = subject.public_key != known.public_key || has_other_terms;
            let is_later_change = differs && subject.created_at >= known.created_at;
            subject.revoked_at_optional.is_some() || is_later_change
        })
    };
    let subjects = findings.subjects.iter().filter(changes_something);
    let last_act = acts.last().map_or(0, |act| act.record().number);
    RecoveryV1 {
        history: kept.history.saturating_add(1),
        kept: findings.kept,
        last_seen: findings.last_seen,
        last_number,
        outbox_epoch: OutboxEpoch(0),
        outbox_root: Digest::ZERO,
        root_acts: last_act.max(kept.root_acts),
        earlier_acts: acts.iter().map(|act| act.envelope().clone()).collect(),
        subjects: subjects.cloned().collect(),
        revoked_keys: findings.revoked_keys.clone(),
    }
}

pub(super) fn last_number(findings: &FindingsV1) -> Result<u64, Failure> {
    findings.last_number().ok_or_else(|| {
        let text = format!("a party knows the number {}, which leaves no room", findings.highest);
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
