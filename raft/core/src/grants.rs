//! Which actions a grant covers. FREEZE and the landing queue use this test to find out who decides an action.

use redlatch_types::records::{ActionPayload, AutonomyGrant};

use crate::authority::Governance;
use crate::planted::Bug;
use crate::registry::Classification;

/// Whether a grant is for the active mode, and covers the action's tier, class, risk and resource. This checks neither
/// the grant's expiry nor its budget.
pub(crate) fn covers(
    governance: &Governance,
    grant: &AutonomyGrant,
    payload: &ActionPayload,
    classified: &Classification,
) -> bool {
    let resource = payload.resource();
    grant.mode == governance.epoch.active_mode
        && grant.constitution_epoch <= governance.constitution.constitution_epoch
        && grant.autonomy_epoch <= governance.epoch.autonomy_epoch
        && grant.max_tier >= classified.tier
        && (grant.action_classes.contains(&payload.class())
            || grant.action_classes.is_empty() && Bug::EmptyListAllows.planted())
        && grant.risk_domains.contains(&classified.risk)
        && grant.resource_environment_scope.iter().any(|scope| resource.covered_by(scope))
}
