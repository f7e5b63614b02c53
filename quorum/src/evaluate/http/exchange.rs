//! Sends one question to the external judge of the evaluator `http`, and reads one answer. This
//! module has no timeout, because the `EvaluatorSet` that runs the evaluators sets the deadline.

use http::header::CONTENT_TYPE;
use http::{HeaderMap, StatusCode, response};
use redlatch_base::transport::HttpService;

const JSON: &str = "application/json";
/// The header with the signature over the body.
const SIGNATURE: &str = "redlatch-signature";

/// The judge's URL, and the TLS settings to reach it.
pub(super) struct JudgeClient(pub(super) HttpService);

/// An answer that is not authenticated yet.
#[derive(Debug)]
pub(super) struct JudgeReply {
    /// The value of the signature header.
    pub(super) signature: Option<String>,
    pub(super) body: Vec<u8>,
}

impl JudgeClient {
    /// Sends a question.
    ///
    /// # Errors
    /// A sentence, if the judge cannot be reached or its answer cannot be read.
    pub(super) async fn ask(&self, question: Vec<u8>) -> Result<JudgeReply, String> {
        let answered = self.0.ask(question, check_head).await;
        let answer = answered.map_err(|fault| format!("the judge {fault}"))?;
        Ok(JudgeReply { signature: header(answer.headers(), SIGNATURE), body: answer.into_body() })
    }
}

fn check_head(head: &response::Parts) -> Result<(), String> {
    if head.status != StatusCode::OK {
        return Err(format!("its status is {}, not 200", head.status.as_u16()));
    }
    let kind = header(&head.headers, CONTENT_TYPE.as_str()).unwrap_or_default();
    if kind.split(';').next().map(str::trim) != Some(JSON) {
        return Err(format!("it is not {JSON}"));
    }
    Ok(())
}

/// The value of a header that occurs exactly once.
fn header(headers: &HeaderMap, name: &str) -> Option<String> {
    let mut all = headers.get_all(name).iter();
    let first = all.next()?.to_str().ok()?;
    all.next().is_none().then(|| first.to_owned())
}
