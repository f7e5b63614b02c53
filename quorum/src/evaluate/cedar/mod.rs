//! Evaluator `cedar`: checks the intent with the operator's Cedar policies.
//!
//! ```text
//!   policy file ── parsed, validated against the schema ──▶ Policies ─┐
//!   Case ── the intent, its grant, the earlier ballots ───────────────┴▶ permitted, and no policy failed ─▶ approve
//! ```
//!
//! An intent is rejected unless a policy permits it. Cedar skips a policy that fails during evaluation. Skipping a
//! `forbid` policy could permit a forbidden intent. So this evaluator rejects the intent if any policy fails.

mod question;
mod settings;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use futures::future::BoxFuture;
use redlatch_base::world;
use redlatch_cedar::Policies;
use redlatch_types::Name;

use super::{Evaluator, EvaluatorError, EvaluatorInput, EvaluatorReport};
pub use settings::CedarConfig;

/// Attributes that policies can use.
const SCHEMA: &str = include_str!("redlatch.cedarschema");

/// The evaluator.
pub struct CedarEvaluator(Arc<Policies>);

impl CedarEvaluator {
    /// Creates the evaluator. The policies must have been parsed with this evaluator's schema.
    pub fn new(policies: Policies) -> CedarEvaluator {
        CedarEvaluator(Arc::new(policies))
    }
}

impl Evaluator for CedarEvaluator {
    fn name(&self) -> Name {
        Name::new("cedar").expect("a name")
    }

    fn remarks(&self) -> Vec<String> {
        self.0.remarks().to_vec()
    }

    fn evaluate<'a>(&'a self, input: &'a EvaluatorInput) -> BoxFuture<'a, Result<EvaluatorReport, EvaluatorError>> {
        let policies = Arc::clone(&self.0);
        let input = input.clone();
        // On a thread for blocking calls, because policies can take long.
        Box::pin(world::blocking(move || Ok(judge(&policies, &input)?)))
    }
}

/// Asks the policies about an input.
fn judge(policies: &Policies, input: &EvaluatorInput) -> Result<EvaluatorReport, String> {
    let answer = policies.ask(question::of(input)?)?;
    let mut report = EvaluatorReport::default();
    // Any entry in `objections` rejects the intent. Entries in `observations` only say what was checked.
    let sentences = if answer.permitted { &mut report.observations } else { &mut report.objections };
    sentences.push(answer.to_string());
    report.objections.extend(answer.failures);
    Ok(report)
}
