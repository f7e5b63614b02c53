//! Evaluator `http`: asks a judge, an external service that the operator has chosen, over HTTPS.
//!
//! ```text
//!   input ─▶ question (JSON) ── POST ──▶ judge ── JSON ──▶ authentic? for this question? ─▶ verdict and reasons
//! ```
//!
//! Answers are authenticated either by mutual TLS or by a signature. The configuration chooses the method, so an
//! answer cannot switch to the other method. Each connection serves one question. There are no redirects or retries:
//! without an answer the verifier does not vote, and an invalid answer rejects the intent.

mod answer;
mod exchange;
mod question;
mod settings;
#[cfg(test)]
mod tests;

use futures::future::BoxFuture;
use redlatch_types::{Name, OrganismId, SignatureScope};

use super::{Evaluator, EvaluatorError, EvaluatorInput, EvaluatorReport};
use answer::Authentication;
use exchange::JudgeClient;
pub use settings::HttpConfig;

/// The evaluator.
pub struct HttpEvaluator {
    judge: JudgeClient,
    authentication: Authentication,
    organism: OrganismId,
}

impl HttpEvaluator {
    async fn judge(&self, input: &EvaluatorInput) -> Result<EvaluatorReport, EvaluatorError> {
        // The signature must be for the organism epoch in which the intent was frozen.
        let scope = SignatureScope { organism_id: self.organism, organism_epoch: input.intent().expected_store_epoch };
        let reply = self.judge.ask(question::of(input, scope)).await.map_err(EvaluatorError::Trouble)?;
        Ok(answer::read(&reply, &self.authentication, input, scope)?)
    }
}

impl Evaluator for HttpEvaluator {
    fn name(&self) -> Name {
        Name::new("http").expect("a name")
    }

    fn evaluate<'a>(&'a self, input: &'a EvaluatorInput) -> BoxFuture<'a, Result<EvaluatorReport, EvaluatorError>> {
        Box::pin(self.judge(input))
    }
}
