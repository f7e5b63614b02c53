//! The proof that a rollback works, which a higher mode needs. A drill gives this proof without harming any agent's
//! track record.
//!
//! Any stop whose rollbacks have all succeeded is a proof. For a drill, an operator lands on [`DRILL_BRANCH`], and
//! persons decide. From [`TEAM_LEVEL`] on, that landing does not count as a case, and its rollback counts neither as an
//! error nor as refused work.

use redlatch_types::IntentDigest;
use redlatch_types::limits::TEAM_LEVEL;
use redlatch_types::records::{ActorKind, AuthorityVariant};

use crate::authority::Authority;

/// The scratch branch of drills.
pub const DRILL_BRANCH: &str = "refs/heads/redlatch-drill";

impl Authority {
    /// Whether an intent is the landing of a drill. An operator must have proposed it, so an agent's landing on the
    /// drill's branch is never a drill.
    pub fn is_drill(&self, digest: &IntentDigest) -> bool {
        let (Some(tracked), Some(governance)) = (self.intents.get(digest), &self.governance) else {
            return false;
        };
        let intent = &tracked.intent;
        let caller = governance.subjects.get(&intent.caller_subject_id);
        governance.feature_level >= TEAM_LEVEL
            && intent.payload.land().is_some_and(|land| land.resource.reference.as_str() == DRILL_BRANCH)
            && caller.is_some_and(|caller| caller.actor_kind == ActorKind::Operator)
            && intent.required_authority_variant == AuthorityVariant::Human
            && intent.mission_id.is_none()
    }

    /// Whether a stop has undone all that it ordered, and persons have reset that stop.
    pub(super) fn has_proven_rollback(&self) -> bool {
        self.evidence.drill.is_some_and(|it| !self.is_stopped_by_latch(it))
    }

    /// Whether the evidence rule refuses every higher mode until a rollback is proven.
    pub fn needs_drill(&self) -> bool {
        self.feature_level() >= TEAM_LEVEL && self.evidence_rule().is_some() && !self.has_proven_rollback()
    }
}
