//! Tests the evaluator `command`, which runs programs of the operator in a sandbox. The programs here are honest,
//! broken or hostile.
#![cfg(not(madsim))]
#![allow(clippy::unwrap_used, reason = "a test binary")]

mod answers;
mod example;
mod fixture;
mod impact;
mod limits;
mod machine;
mod secrets;

use redlatch_verifier::evaluate::EvaluatorInput;

// Shared with the unit tests of the library.
#[expect(dead_code, reason = "not every helper is needed here")]
#[path = "../../src/evaluate/testing.rs"]
mod testing;

/// An intent that moves a branch to a new commit.
fn case() -> EvaluatorInput {
    testing::land_case(&[2; 20], &[1; 20], vec![])
}
