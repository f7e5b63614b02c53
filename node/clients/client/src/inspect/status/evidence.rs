//! Hints for `redlatch status` about what the evidence rule of a production organism lacks.

use redlatch_types::limits::FOUNDED_RULE_LEVEL;

use crate::evidence::lack_of_runners;
use crate::in_force::InForce;

/// One sentence with a command for each gap.
pub(super) fn hints(rules: &InForce) -> Vec<String> {
    // The words that go before each suggested command if the feature level must be raised first.
    let first = if rules.feature_level < FOUNDED_RULE_LEVEL { "redlatch raise-level, then " } else { "" };
    let Some(rule) = rules.evidence_rule() else {
        return vec![format!(
            "there is no evidence rule, so any file justifies a promotion. Set one: {first}redlatch propose evidence"
        )];
    };
    let mut hints = Vec::from_iter(lack_of_runners(rules, rule));
    if !rules.kernel.evidence_rule_required {
        hints.push(format!(
            "persons can remove the evidence rule, and FULL_AUTONOMY needs no tested release. Let the root require the \
             rule: {first}redlatch root draft --require-evidence-rule true"
        ));
    }
    let built_by_agents = rule.releases.iter().filter(|it| it.build_optional.is_none());
    hints.extend(built_by_agents.map(|it| {
        format!(
            "agents build the release {} themselves. Add builders = 1 to its brief, and run {first}redlatch propose \
             evidence --release FILE",
            it.name
        )
    }));
    hints
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::EvidenceRuleV1;

    use super::*;

    #[test]
    fn names_each_step_from_no_rule_to_a_required_one() {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let says = |rules: &InForce, text: &str| hints(rules).concat().contains(text);
        assert!(says(&rules, "any file justifies") && !says(&rules, "raise-level"));
        rules.constitution.evidence_optional = Some(Box::new(EvidenceRuleV1::new(Vec::new())));
        rules.feature_level = FOUNDED_RULE_LEVEL - 1;
        assert!(says(&rules, "raise-level, then redlatch root draft"));
        rules.kernel.evidence_rule_required = true;
        assert!(says(&rules, "two runners") && !says(&rules, "root draft"));
        rules.constitution.evidence_optional = Some(Box::new(redlatch_kit::small_rule()));
        assert!(says(&rules, "agents build the release app"));
    }
}
