//! Converts the evaluator's input to a Cedar request. The names of the attributes
//! are those of `redlatch.cedarschema`.

use redlatch_cedar::PolicyQuestion;
use redlatch_cedar::value::{Value, number, record, subject, text, tier};
use redlatch_types::records::AutonomyGrant;

use crate::evaluate::{BallotCount, BallotHistory, EvaluatorInput};

/// The request for an input.
///
/// # Errors
/// A sentence, if a number is too large for Cedar.
pub(super) fn of(input: &EvaluatorInput) -> Result<PolicyQuestion<'_>, String> {
    // The facts that the verifier knows besides the intent.
    let mut known = vec![("history", history(&input.past)?)];
    if let Some(applicable) = &input.grant {
        known.push(("grant", grant(applicable)?));
    }
    Ok(PolicyQuestion {
        digest: input.frozen.digest(),
        intent: input.intent(),
        frozen_at: input.frozen.state_time(),
        known,
    })
}

/// The type `Grant` of the schema.
fn grant(grant: &AutonomyGrant) -> Result<Value, String> {
    record([
        ("id", text(&grant.id().to_string())),
        ("subject", subject(&grant.subject_id)?),
        ("role", text(grant.role_id.as_str())),
        ("tier", tier(grant.max_tier)),
        ("budget", number(grant.budget)?),
        ("issued_at", number(grant.issued_at)?),
        ("expires_at", number(grant.expires_at)?),
    ])
}

fn history(past: &BallotHistory) -> Result<Value, String> {
    record([
        ("proposer_hour", ballot_count(past.proposer_hour)?),
        ("proposer_day", ballot_count(past.proposer_day)?),
        ("resource_hour", ballot_count(past.resource_hour)?),
        ("resource_day", ballot_count(past.resource_day)?),
    ])
}

/// The type `Asked` of the schema: the number of ballots, and how many of them this verifier approved.
fn ballot_count(count: BallotCount) -> Result<Value, String> {
    record([("ballots", number(count.ballots)?), ("approved", number(count.approved)?)])
}
