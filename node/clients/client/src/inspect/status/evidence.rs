//! Hints for `redlatch status` about what the evidence rule of a production organism lacks.

use crate::evidence::lack_of_runners;
use crate::in_force::InForce;

/// One sentence with a command for each gap.
pub(super) fn hints(rules: &InForce) -> Vec<String> {
    let Some(rule) = rules.evidence_rule() else {
        let text = "there is no evidence rule, so any file justifies a promotion. Set one: redlatch propose evidence";
        return vec![text.to_owned()];
    };
    let mut hints = Vec::from_iter(lack_of_runners(rules, rule));
    if !rules.kernel.evidence_rule_required {
        let text = "persons can remove the evidence rule, and FULL_AUTONOMY needs no tested release. Let the root \
                    require the rule: redlatch root draft --require-evidence-rule true";
        hints.push(text.to_owned());
    }
    let built_by_agents = rule.releases.iter().filter(|it| it.build.is_none());
    hints.extend(built_by_agents.map(|release| {
        format!(
            "agents build the release {} themselves. Add builders = 1 to its brief, and run redlatch propose \
             evidence --release FILE",
            release.name
        )
    }));
    hints
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::EvidenceRequirements;

    use super::*;

    #[test]
    fn names_each_step_from_no_rule_to_a_required_one() {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let says = |rules: &InForce, text: &str| hints(rules).concat().contains(text);
        assert!(says(&rules, "any file justifies"));
        rules.constitution.evidence = Some(Box::new(EvidenceRequirements::new(Vec::new())));
        assert!(says(&rules, "redlatch root draft"));
        rules.kernel.evidence_rule_required = true;
        assert!(says(&rules, "two runners") && !says(&rules, "root draft"));
        rules.constitution.evidence = Some(Box::new(redlatch_kit::small_rule()));
        assert!(says(&rules, "agents build the release app"));
    }
}
