//! Tracks whether persons and the root still have to answer about the unsafe defaults of earlier releases.
//!
//! They have signed those defaults, and the journal never reinterprets what is signed. The answers are due from the
//! raise to [`STOP_LEVEL`] on.

use redlatch_types::builds::BootPolicy;
use redlatch_types::event::Event;
use redlatch_types::limits::STOP_LEVEL;
use redlatch_types::records::{ActionPayload, Constitution, OrganismKind};

use crate::authority::Authority;

/// Updates the due answers. Must run before the event is applied, while a declined intent is still in the state.
pub(crate) fn update_due_answers(state: &mut Authority, event: &Event) {
    if let Event::FeatureLevelRaised { level, .. } = event
        && let Some(governance) =
            state.governance.as_ref().filter(|governance| (governance.feature_level + 1..=*level).contains(&STOP_LEVEL))
    {
        let kernel = &governance.kernel;
        let is_strict = BootPolicy::of(kernel) == BootPolicy::Refuse && kernel.evidence_rule_required;
        state.root_review_is_due = governance.kind == OrganismKind::Production && !is_strict;
        state.persons_review_is_due = !is_safe(&governance.constitution);
    } else if let Event::ConstitutionAmended { constitution: accepted } = event {
        state.persons_review_is_due &= !is_safe(accepted);
    } else if let Event::Declined { intent_digest: intent, .. } = event
        && let Some(ActionPayload::ConstitutionAmend(refused)) = state.intents.get(intent).map(|it| &it.intent.payload)
    {
        state.persons_review_is_due &= !is_safe(&refused.constitution);
    } else if let Event::RootActed { stop: Some(_), .. } = event {
        state.root_review_is_due = false;
    }
}

fn is_safe(constitution: &Constitution) -> bool {
    constitution.checks.iter().all(|it| !it.has_old_defaults())
        && constitution.protections.iter().all(|it| it.has_tags())
}
