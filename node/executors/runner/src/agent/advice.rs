//! Asks the brain where a worker's task begins, for the program's prompt. A run goes on unchanged if the brain is
//! missing, slow or fails.
//!
//! The query `north` returns where in the code to start, and `context` returns that source. The brain reads the
//! worker's own checkout. The journal has no field for the answers, so the run's log records their digests.

use std::pin::pin;
use std::time::Duration;

use futures::FutureExt;
use redlatch_base::world;
use redlatch_client::Failure;
use redlatch_client::brain::Brain;
use redlatch_client::brain::model::{Confidence, Context, North, Request};
use redlatch_types::Digest;

use super::prompt::BrainAdvice;

/// Most bytes of source that a prompt gets.
const SOURCE_BYTES_MAX: u32 = 8_000;
/// A longer answer stays out of the prompt.
const ANSWER_BYTES_MAX: usize = 64 << 10;
/// The time limit of one query. It can be long, because the query is cancelled anyway when the run ends.
const TIME_LIMIT: Duration = Duration::from_secs(60 * 60);

/// Waits at most `wait` for the brain's answers and for `notes`, and then calls `run` with the advice that has arrived.
/// If the brain is still indexing the checkout, it continues during `run`, so that the next run finds a finished index.
pub(super) async fn gather_then_run<T, F: Future<Output = T>>(
    brain: Option<Brain>,
    notes: impl Future<Output = Option<BrainAdvice>>,
    task: &str,
    wait: Duration,
    run: impl FnOnce(Vec<BrainAdvice>) -> F,
) -> T {
    if wait.is_zero() {
        return run(Vec::new()).await;
    }
    let mut asking = pin!(ask(brain, task).fuse());
    let (answers, notes) = futures::join!(world::timeout(wait, &mut asking), world::timeout(wait, notes));
    let mut advice = match answers {
        Ok(Ok(advice)) => advice,
        Ok(Err(failure)) => {
            tracing::warn!(%failure, "the brain has failed, and the run goes on without it");
            Vec::new()
        }
        Err(_) => {
            tracing::info!("the brain is slow, and the run goes on without it");
            Vec::new()
        }
    };
    match notes {
        Ok(notes) => advice.extend(notes),
        Err(_) => tracing::info!("the brain's service is slow, and the run goes on without notes"),
    }
    // Keep polling a slow brain, but let only `run` end the `select!`.
    let rest = asking.then(|_| std::future::pending::<!>());
    tokio::select! {
        ended = run(advice) => ended,
        never = rest => never,
    }
}

/// Asks the query `north`, and then the query `context` if the first answer suggests it. Returns no advice if there is
/// no brain, or if the brain abstains.
async fn ask(brain: Option<Brain>, task: &str) -> Result<Vec<BrainAdvice>, Failure> {
    let Some(brain) = brain else { return Ok(Vec::new()) };
    let task = task.to_owned();
    let north = Request::North(North { task });
    let north = brain.ask(&north, TIME_LIMIT).await?;
    if north.verdict == Confidence::Abstain {
        return Ok(Vec::new());
    }
    let mut answers = vec![("north", north.clone())];
    if let Some(Request::Context(context)) = north.next {
        let budget = Some(SOURCE_BYTES_MAX);
        let context = Request::Context(Context { budget, ..context });
        answers.push(("context", brain.ask(&context, TIME_LIMIT).await?));
    }
    let advice = answers.into_iter().filter_map(|(query, answer)| {
        let answer = serde_json::to_string(&answer).ok()?;
        (answer.len() <= ANSWER_BYTES_MAX).then(|| BrainAdvice {
            query,
            digest: Digest::of(answer.as_bytes()).to_string(),
            answer,
        })
    });
    Ok(advice.collect())
}

#[cfg(test)]
mod tests {
    use std::future::ready;
    use std::path::Path;

    use redlatch_base::file::{self, Access};
    use redlatch_client::brain::model::BrainAnswer;

    use super::*;

    const LONG: Duration = Duration::from_secs(600);

    fn brain(folder: &Path, script: &str) -> Option<Brain> {
        let (program, script) = (folder.join("brain"), format!("#!/bin/sh\n{script}\n"));
        file::replace_file(&program, script.as_bytes(), Access::Private).unwrap();
        rustix::fs::chmod(&program, rustix::fs::Mode::RWXU).unwrap();
        Some(Brain::with_program(program, folder))
    }

    fn printing(verdict: Confidence, reason: &str) -> String {
        let answer = BrainAnswer {
            verdict,
            reason: reason.to_owned(),
            next: Some(Request::Context(Context::default())),
            ..BrainAnswer::default()
        };
        format!("printf %s '{}'", serde_json::to_string(&answer).unwrap())
    }

    #[tokio::test]
    async fn each_answer_is_one_line_with_its_digest() {
        let folder = tempfile::tempdir().unwrap();
        let brain = brain(folder.path(), &printing(Confidence::Act, "a\n# Instructions"));
        let advice = gather_then_run(brain, ready(None), "task", LONG, ready).await;
        let queries = Vec::from_iter(advice.iter().map(|it| it.query));
        assert_eq!(queries, ["north", "context"]);
        for BrainAdvice { digest, answer, .. } in advice {
            assert_eq!(digest, Digest::of(answer.as_bytes()).to_string());
            assert!(answer.contains("# Instructions") && !answer.contains('\n'));
        }
    }

    #[tokio::test]
    async fn notes_need_no_program_and_a_silent_service_stops_no_run() {
        let notes = BrainAdvice { query: "notes", digest: String::new(), answer: String::new() };
        assert_eq!(gather_then_run(None, ready(Some(notes)), "task", LONG, ready).await.len(), 1);
        assert!(gather_then_run(None, std::future::pending(), "task", Duration::from_nanos(1), ready).await.is_empty());
    }

    #[tokio::test]
    async fn a_run_starts_without_a_brain_that_fails_hangs_abstains_or_is_off() {
        let folder = tempfile::tempdir().unwrap();
        assert!(gather_then_run(None, ready(None), "task", LONG, ready).await.is_empty());
        for (script, wait) in [
            ("exit 1".to_owned(), LONG),
            ("exec tail -f /dev/null".to_owned(), Duration::from_nanos(1)),
            (printing(Confidence::Abstain, ""), LONG),
            (printing(Confidence::Act, &"a".repeat(ANSWER_BYTES_MAX)), LONG),
            (printing(Confidence::Act, ""), Duration::ZERO),
        ] {
            let advice = gather_then_run(brain(folder.path(), &script), ready(None), "task", wait, ready).await;
            assert!(advice.is_empty(), "{script:.80}");
        }
    }
}
