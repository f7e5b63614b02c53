//! The hint that a production organism does not check the builds of its services.

use redlatch_types::limits::SERVICE_BUILDS_LEVEL;

use crate::in_force::InForce;

/// Names the command, if the roster could list these builds and does not.
pub(super) fn hint(rules: &InForce) -> Option<String> {
    let text = "git gates, effectors, runners and brains may run any build. List the executables redlatch, redlatch-runner \
                and redlatch-brain: redlatch propose builds --service FILE --service FILE --service FILE";
    (rules.feature_level >= SERVICE_BUILDS_LEVEL && rules.roster.builds.services.is_empty()).then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;

    #[test]
    fn names_a_missing_list_of_services_from_its_level_on() {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        rules.feature_level = SERVICE_BUILDS_LEVEL - 1;
        assert_eq!(hint(&rules), None);
        rules.feature_level = SERVICE_BUILDS_LEVEL;
        assert!(hint(&rules).is_some());
        rules.roster.builds.services.push(Digest::ZERO);
        assert_eq!(hint(&rules), None);
    }
}
