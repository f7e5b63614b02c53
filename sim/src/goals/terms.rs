//! Goals about the terms of work: the mode, the constitution and the grants.

use redlatch_journal::authority::Governance;
use redlatch_types::Digest;
use redlatch_types::records::{
    ActionPayload, AmendPayload, AutonomyGrantV1, ConstitutionV1, GrantPayload, Mode, ModePayload, PromotionPayload,
    RestorationPayload, RestoredGrant, Tier,
};

use super::NextStep;
use crate::human_decisions::LANDS;
use crate::organism::{Organism, agent_name};

/// The next step until a mode is active. Before that, the constitution must allow the mode.
pub(super) fn mode(governance: &Governance, mode: Mode) -> NextStep {
    if governance.epoch.active_mode == mode {
        return NextStep::Done;
    }
    if !governance.constitution.allowed_autonomy_modes.contains(&mode) {
        return NextStep::Change(amend_constitution(governance, |it| {
            it.allowed_autonomy_modes.push(mode);
        }));
    }
    NextStep::Change(ActionPayload::ModeActivate(ModePayload {
        mode,
        activates_at: 0,
        gate_receipts_digest: Digest::of(b"gates"),
        rollback_plan_digest: Digest::of(b"rollback"),
    }))
}

/// The next constitution, with a change.
pub(crate) fn amend_constitution(governance: &Governance, change: impl FnOnce(&mut ConstitutionV1)) -> ActionPayload {
    let mut next = governance.constitution.successor();
    next.old_runtime_approval_digest = Digest::ZERO;
    change(&mut next);
    ActionPayload::ConstitutionAmend(Box::new(AmendPayload { constitution: next }))
}

/// The next step until an agent may only propose.
pub(super) fn demotion(governance: &Governance, agent: u64) -> NextStep {
    let high = find_grant(governance, &agent_name(agent)).filter(|it| it.max_tier > Tier::A1);
    high.map_or(NextStep::Done, |it| change_grant(GrantPayload::Demote(it.id(), Tier::A1)))
}

/// The next step until an agent has no grant.
pub(super) fn revocation(governance: &Governance, agent: u64) -> NextStep {
    find_grant(governance, &agent_name(agent)).map_or(NextStep::Done, |it| change_grant(GrantPayload::Revoke(it.id())))
}

/// The next step until every agent with a grant in the genesis may land changes, unless its key is revoked. Each
/// change raises one tier, and a new grant begins low.
pub(super) fn promotions(organism: &Organism, governance: &Governance) -> NextStep {
    let grants = organism.genesis.grants.iter();
    for first in grants.filter(|it| governance.enrolled(&it.subject_id).is_some()) {
        let grant = match find_grant(governance, first.subject_id.as_str()) {
            Some(grant) if grant.max_tier >= LANDS => continue,
            Some(grant) => promote(grant, next_tier(grant.max_tier), Some(grant)),
            None => promote(first, Tier::A1, None),
        };
        return change_grant(GrantPayload::Promote(grant));
    }
    NextStep::Done
}

/// The next step until a grant has this tier again, after a reset.
pub(crate) fn restoration(grant: &AutonomyGrantV1, tier: Tier) -> NextStep {
    if grant.max_tier == tier {
        return NextStep::Done;
    }
    change_grant(GrantPayload::Restore(RestorationPayload {
        grants: vec![RestoredGrant { grant_id: grant.id(), subject_id: grant.subject_id.clone(), tier }],
        dataset_digest: Digest::of(b"dataset"),
        rollback_digest: Digest::of(b"rollback"),
    }))
}

fn promote(grant: &AutonomyGrantV1, max_tier: Tier, replaces: Option<&AutonomyGrantV1>) -> PromotionPayload {
    PromotionPayload {
        grant: AutonomyGrantV1 { max_tier, promotion_receipt_id: Digest::ZERO, ..grant.clone() },
        replaces_optional: replaces.map(AutonomyGrantV1::id),
        dataset_digest: Digest::of(b"dataset"),
        rollback_digest: Digest::of(b"rollback"),
    }
}

pub(crate) fn find_grant<'a>(governance: &'a Governance, subject: &str) -> Option<&'a AutonomyGrantV1> {
    let mut grants = governance.grants.values().map(|it| &it.grant);
    grants.find(|it| it.subject_id.as_str() == subject)
}

fn next_tier(tier: Tier) -> Tier {
    let next_tier = Tier::ALL.iter().find(|it| **it > tier);
    next_tier.copied().unwrap_or(tier)
}

fn change_grant(change: GrantPayload) -> NextStep {
    NextStep::Change(ActionPayload::GrantChange(Box::new(change)))
}
