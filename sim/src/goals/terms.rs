//! Goals about the terms of work: the mode, the constitution and the grants. The function for a goal looks at the
//! present state, and returns the next step towards that goal.

use redlatch_journal::authority::Governance;
use redlatch_types::Digest;
use redlatch_types::records::{
    ActionPayload, AmendPayload, AutonomyGrant, Constitution, GrantPayload, Mode, ModePayload, PromotionPayload,
    RestorationPayload, RestoredGrant, Tier,
};

use super::NextStep;
use crate::human_decisions::LANDS;
use crate::organism::{Organism, agent_name};

/// The next step towards activating a mode. Before that, the constitution must allow the mode.
pub(super) fn mode(governance: &Governance, mode: Mode) -> NextStep {
    if governance.epoch.active_mode == mode {
        return NextStep::Done;
    }
    if !governance.constitution.allowed_autonomy_modes.contains(&mode) {
        return NextStep::Change(amend_constitution(governance, |constitution| {
            constitution.allowed_autonomy_modes.push(mode);
        }));
    }
    NextStep::Change(ActionPayload::ModeActivate(ModePayload {
        mode,
        activates_at: 0,
        gate_receipts_digest: Digest::of(b"gates"),
        rollback_plan_digest: Digest::of(b"rollback"),
    }))
}

/// An amendment that replaces the constitution by its successor, after `change` has edited that successor.
pub(crate) fn amend_constitution(governance: &Governance, change: impl FnOnce(&mut Constitution)) -> ActionPayload {
    let mut next = governance.constitution.successor();
    next.old_runtime_approval_digest = Digest::ZERO;
    change(&mut next);
    ActionPayload::ConstitutionAmend(Box::new(AmendPayload { constitution: next }))
}

/// The next step towards demoting an agent to tier A1, at which it may only propose.
pub(super) fn demotion(governance: &Governance, agent: u64) -> NextStep {
    let grant_above_a1 = find_grant(governance, &agent_name(agent)).filter(|it| it.max_tier > Tier::A1);
    grant_above_a1
        .map_or(NextStep::Done, |grant| change_grant(GrantPayload::Demote { grant_id: grant.id(), tier: Tier::A1 }))
}

/// The next step towards revoking an agent's grant.
pub(super) fn revocation(governance: &Governance, agent: u64) -> NextStep {
    find_grant(governance, &agent_name(agent))
        .map_or(NextStep::Done, |grant| change_grant(GrantPayload::Revoke(grant.id())))
}

/// The next step towards letting every agent land changes that had a grant in the genesis. Agents with a revoked key
/// are skipped. Each promotion raises a grant by one tier. An agent without a grant gets a new one, at tier A1.
pub(super) fn promotions(organism: &Organism, governance: &Governance) -> NextStep {
    let grants = organism.genesis.grants.iter();
    for genesis_grant in grants.filter(|grant| governance.enrolled(&grant.subject_id).is_some()) {
        let grant = match find_grant(governance, genesis_grant.subject_id.as_str()) {
            Some(grant) if grant.max_tier >= LANDS => continue,
            Some(grant) => promote(grant, next_tier(grant.max_tier), Some(grant)),
            None => promote(genesis_grant, Tier::A1, None),
        };
        return change_grant(GrantPayload::Promote(grant));
    }
    NextStep::Done
}

/// The next step towards restoring a grant to `tier`, after a reset has lowered it.
pub(crate) fn restoration(grant: &AutonomyGrant, tier: Tier) -> NextStep {
    if grant.max_tier == tier {
        return NextStep::Done;
    }
    change_grant(GrantPayload::Restore(RestorationPayload {
        grants: vec![RestoredGrant { grant_id: grant.id(), subject_id: grant.subject_id.clone(), tier }],
        dataset_digest: Digest::of(b"dataset"),
        rollback_digest: Digest::of(b"rollback"),
    }))
}

fn promote(grant: &AutonomyGrant, max_tier: Tier, replaces: Option<&AutonomyGrant>) -> PromotionPayload {
    PromotionPayload {
        grant: AutonomyGrant { max_tier, promotion_receipt_id: Digest::ZERO, restorable_tier: None, ..grant.clone() },
        replaces: replaces.map(AutonomyGrant::id),
        dataset_digest: Digest::of(b"dataset"),
        rollback_digest: Digest::of(b"rollback"),
    }
}

pub(crate) fn find_grant<'a>(governance: &'a Governance, subject: &str) -> Option<&'a AutonomyGrant> {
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
