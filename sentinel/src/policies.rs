//! Reads and evaluates the optional Cedar policies that an operator configures for the sentinel. They apply in
//! addition to the sentinel's rules: an intent that the policies do not permit is withheld.

use std::path::Path;

use redlatch_base::setup::SetupFailure;
use redlatch_base::{setup, text};
use redlatch_cedar::{Policies, PolicyQuestion};
use redlatch_types::records::{Intent, Text};
use redlatch_types::{IntentDigest, Name};
use redlatch_watch::rules::{RuleFinding, RuleOutcome};

/// The attributes that policies can use. They describe only the intent, because the sentinel does
/// not track grants or ballots.
const SCHEMA: &str = include_str!("redlatch.cedarschema");

/// Reads the policy file. `None` if the path is empty.
pub fn read(path: &Path) -> Result<Option<Vec<u8>>, SetupFailure> {
    if path.as_os_str().is_empty() {
        return Ok(None);
    }
    Ok(Some(setup::read_file("cedar policies", path)?))
}

/// Parses a policy file.
///
/// # Errors
/// [`SetupFailure::Setting`] if the policies are invalid.
pub fn parse(bytes: &[u8]) -> Result<Policies, SetupFailure> {
    let parse = |text: &str| Policies::parse(text.as_bytes(), SCHEMA);
    text::parse(bytes, "//", parse).map_err(|fault| SetupFailure::setting("rules.policies", fault))
}

/// Evaluates the policies for a frozen intent. If evaluating a policy fails, there is no verdict. A
/// WITHHELD would be final, and would outlive the mistake in the policy.
pub(crate) fn judge(policies: &Policies, digest: IntentDigest, intent: &Intent, frozen_at: u64) -> RuleFinding {
    // An action can bundle other actions, as an admission bundles keys and a grant. Each such part must be
    // permitted as if it were proposed alone. The strictest finding wins.
    let parts = intent.payload.parts().into_iter().map(|payload| {
        let part = Intent { action: payload.class(), payload, ..intent.clone() };
        judge_action(policies, digest, &part, frozen_at)
    });
    let whole = judge_action(policies, digest, intent, frozen_at);
    parts.fold(whole, |worst, part| if part.outcome > worst.outcome { part } else { worst })
}

fn judge_action(policies: &Policies, digest: IntentDigest, intent: &Intent, frozen_at: u64) -> RuleFinding {
    let answer = policies.ask(PolicyQuestion { digest, intent, frozen_at, known: Vec::new() });
    let (outcome, text) = match answer {
        Err(why) => (RuleOutcome::CannotJudge, why),
        Ok(answer) => match answer.failures.first() {
            Some(failure) => (RuleOutcome::CannotJudge, failure.clone()),
            None if answer.permitted => (RuleOutcome::Satisfied, answer.to_string()),
            None => (RuleOutcome::Withholds, answer.to_string()),
        },
    };
    RuleFinding { rule: Name::new("policies").expect("the name must be valid"), outcome, text: Text::lossy(&text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A policy can move from a verifier to the sentinel: all names have the same meaning. A name
    /// that only verifiers know is refused at the start.
    #[test]
    fn schema_is_a_subset_of_the_verifiers_schema() {
        let verifier = include_str!("../../quorum/src/evaluate/cedar/redlatch.cedarschema");
        let lines = |text: &'static str| {
            let all = text.lines().map(str::trim);
            all.filter(|line| !line.is_empty() && !line.starts_with("//"))
        };
        let known: Vec<&str> = lines(verifier).collect();
        for line in lines(SCHEMA) {
            assert!(known.contains(&line), "{line}");
        }
        for verifiers_only in ["context.history.proposer_day.ballots > 1", "context has grant"] {
            let text = format!("forbid(principal, action, resource) when {{ {verifiers_only} }};");
            let said = parse(text.as_bytes()).expect_err(verifiers_only).to_string();
            assert!(said.starts_with("`rules.policies`"), "{said}");
        }
    }

    #[test]
    fn a_value_that_can_never_occur_is_refused() {
        let text = r#"forbid(principal, action, resource) when { context.risk == "High" };"#;
        let said = parse(text.as_bytes()).expect_err("the policy must be refused").to_string();
        assert!(said.contains(r#"did you mean "high"?"#), "{said}");
    }

    #[test]
    fn the_sample_policies_are_valid() {
        let sample = include_bytes!("../../deploy/config/sentinel.cedar");
        parse(sample).expect("the sample must be valid");
    }
}
