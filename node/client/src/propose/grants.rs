//! Renews a grant, and restores grants after a reset.

use std::path::PathBuf;

use redlatch_link::file;
use redlatch_types::records::{
    AutonomyGrantV1, RenewalPayload, RestorationPayload, RestoredGrant, Tier,
};

use crate::client::request::Content;
use crate::failure::{Failure, usage};
use crate::in_force::InForce;

/// The default budget of a grant.
pub const BUDGET: u64 = 100;
/// The default lifetime of a grant, in seconds.
pub const LIFE_S: u64 = 30 * 86_400;

/// The files that justify more autonomy.
#[derive(Clone, Debug)]
pub struct Justification {
    /// File with the data that justifies it.
    pub dataset: PathBuf,
    /// File that describes how to take it back.
    pub rollback_plan: PathBuf,
}

/// A new budget and a new end for a grant.
#[derive(Clone, Debug)]
pub struct Renewal {
    /// Id of the grant, or its subject if that has only one.
    pub grant: String,
    /// How many actions it may commit from now on.
    pub budget: u64,
    /// How many of them on one day. `None` keeps the limit, and 0 removes it.
    pub daily_budget: Option<u64>,
    /// How long it is valid from now on, in seconds of state time.
    pub life: u64,
    /// Why.
    pub justification: Justification,
}

/// Grants that get back the tier that a reset has taken.
#[derive(Clone, Debug)]
pub struct Restoration {
    /// Ids of grants, or subjects. Empty means all lowered grants.
    pub grants: Vec<String>,
    /// No grant gets more than this tier.
    pub tier: Option<Tier>,
    /// Why.
    pub justification: Justification,
}

impl Justification {
    fn add_to(&self, content: Content) -> Content {
        content
            .files("dataset", [&self.dataset])
            .files("rollback_plan", [&self.rollback_plan])
    }
}

impl Renewal {
    pub(super) fn content(&self) -> Content {
        let content = Content::of("propose grant renew")
            .text("grant", &self.grant)
            .text("budget", self.budget)
            .texts("daily_budget", self.daily_budget)
            .text("life", self.life);
        self.justification.add_to(content)
    }

    pub(super) fn payload(&self, in_force: &InForce, now: u64) -> Result<RenewalPayload, Failure> {
        let [grant] = named(in_force, &self.grant)?[..] else {
            let text = format!("{} has several grants", self.grant);
            return Err(usage(&text).hint("name one by its id: redlatch governance lists them"));
        };
        Ok(RenewalPayload {
            grant_id: grant.id(),
            subject_id: grant.subject_id.clone(),
            budget: self.budget,
            daily_budget_optional: self
                .daily_budget
                .or(grant.daily_budget_optional)
                .filter(|it| *it > 0),
            expires_at: now.saturating_add(self.life.saturating_mul(1_000)),
            dataset_digest: file::digest_file(&self.justification.dataset)?,
            rollback_digest: file::digest_file(&self.justification.rollback_plan)?,
        })
    }
}

impl Restoration {
    pub(super) fn content(&self) -> Content {
        let content = Content::of("propose grant restore")
            .texts("grants", &self.grants)
            .texts("tier", self.tier);
        self.justification.add_to(content)
    }

    pub(super) fn payload(&self, in_force: &InForce) -> Result<RestorationPayload, Failure> {
        let mut grants = Vec::new();
        if self.grants.is_empty() {
            grants = self.restored(in_force.grants.iter().map(|(it, _)| it), "the organism")?;
        }
        for name in &self.grants {
            grants.extend(self.restored(named(in_force, name)?.into_iter(), name)?);
        }
        grants.sort_by_key(|it| it.grant_id);
        grants.dedup();
        Ok(RestorationPayload {
            grants,
            dataset_digest: file::digest_file(&self.justification.dataset)?,
            rollback_digest: file::digest_file(&self.justification.rollback_plan)?,
        })
    }

    /// Those of the grants that a reset has lowered, with their new tier. There must be one.
    fn restored<'a>(
        &self,
        grants: impl Iterator<Item = &'a AutonomyGrantV1>,
        name: &str,
    ) -> Result<Vec<RestoredGrant>, Failure> {
        let restored = |it: &AutonomyGrantV1| {
            let highest = it.restorable_tier_optional?;
            let tier = self.tier.map_or(highest, |limit| limit.min(highest));
            (tier > it.max_tier).then(|| RestoredGrant {
                grant_id: it.id(),
                subject_id: it.subject_id.clone(),
                tier,
            })
        };
        let restored: Vec<RestoredGrant> = grants.filter_map(restored).collect();
        if restored.is_empty() {
            return Err(usage(&format!("{name} has nothing to restore")).hint("only a tier that a reset has taken can be restored; raise other grants with redlatch propose grant promote"));
        }
        Ok(restored)
    }
}

/// The grant with this id, or the grants of this subject. There must be one.
fn named<'a>(in_force: &'a InForce, name: &str) -> Result<Vec<&'a AutonomyGrantV1>, Failure> {
    let grants = in_force.grants.iter().map(|(it, _)| it);
    let is_named = |it: &&AutonomyGrantV1| {
        it.subject_id.as_str() == name || it.id().to_string().eq_ignore_ascii_case(name)
    };
    let found: Vec<_> = grants.filter(is_named).collect();
    match found.is_empty() {
        true => Err(usage(&format!("no grant has the id or the subject {name}"))
            .hint("redlatch governance lists the grants")),
        false => Ok(found),
    }
}
