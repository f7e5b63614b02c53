//! Advice from the brain: the impact of a landing, and the drift of blocks. No page and no decision waits for it.
//!
//! The console gets the advice by running the program `redlatch-brain`, which can take minutes. So a page starts the
//! program in a background task, shows a placeholder, and polls until the answer is stored:
//!
//! ```text
//!   page ─▶  cache  ─ starts ─▶ task: clone ─▶ redlatch-brain
//!             ▲  └ pending, or the answer            │
//!   poll ─────┴──────────────── stores ◀─────────────┘
//! ```
//!
//! The program reads the console's own clone, so no service can choose what a person sees.

pub(crate) mod drift;
pub(crate) mod impact;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::routing::get;
use maud::{Html, html};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::brain::model::BrainAnswer;
use redlatch_client::{Failure, escape};

use crate::html::quoted;
use crate::{ConsoleContext, Routes};

/// How long the program may take. Its first indexing of a large repository takes longest.
const TIME_LIMIT: Duration = Duration::from_secs(15 * 60);
/// When a page loads, it reuses a stored answer up to this age. For an older answer, the brain is asked again.
const AGE_MAX: Duration = Duration::from_secs(60);
/// Most stored and pending answers.
const ANSWERS_MAX: usize = 32;

/// These routes answer at once, so they never occupy one of the browser's connections for long.
pub(crate) fn routes() -> Routes {
    Router::new().route(impact::POLL, get(impact::poll)).route(drift::POLL, get(drift::poll))
}

/// The brain's answer or failure. `None` while the brain is still working.
type BrainOutcome = Option<Result<Arc<BrainAnswer>, Failure>>;

/// Who asks for an answer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum AnswerRequester {
    /// A page that is loading. If the stored outcome is a failure or an old answer, the brain is asked again.
    Load,
    /// The script of a loaded page that polls for the outcome. It accepts any stored outcome.
    Poll,
}

struct CachedOutcome {
    changed_at: Monotonic,
    outcome: BrainOutcome,
}

/// The latest answers of the brain, for all pages.
#[derive(Default)]
pub(crate) struct BrainAnswerCache {
    entries: Mutex<BTreeMap<String, CachedOutcome>>,
    /// One program runs at a time, because indexing a repository uses all cores.
    running: tokio::sync::Mutex<()>,
}

impl BrainAnswerCache {
    /// The outcome so far. Starts `work` in the background if this key has neither pending work nor an outcome that the
    /// `requester` accepts.
    fn get(
        self: &Arc<Self>,
        key: String,
        requester: AnswerRequester,
        work: impl Future<Output = Result<BrainAnswer, Failure>> + Send + 'static,
    ) -> BrainOutcome {
        let mut entries = self.entries();
        match entries.get(&key) {
            Some(CachedOutcome { outcome: None, .. }) => return None,
            Some(cached) if requester == AnswerRequester::Poll => return cached.outcome.clone(),
            Some(CachedOutcome { changed_at, outcome: outcome @ Some(Ok(_)) }) if changed_at.elapsed() < AGE_MAX => {
                return outcome.clone();
            }
            _ => drop(entries.remove(&key)),
        }
        if entries.len() >= ANSWERS_MAX {
            // Make room by dropping the oldest finished entry. If all entries are pending, `?` returns "pending"
            // without starting the work, and a later poll starts it.
            let ended = entries.iter().filter(|(_, it)| it.outcome.is_some());
            let oldest = ended.min_by_key(|(_, it)| it.changed_at)?.0.clone();
            entries.remove(&oldest);
        }
        entries.insert(key.clone(), CachedOutcome { changed_at: Monotonic::now(), outcome: None });
        let answers = Arc::clone(self);
        world::spawn(async move {
            let _only_program = answers.running.lock().await;
            let outcome = Some(work.await.map(Arc::new));
            answers.entries().insert(key, CachedOutcome { changed_at: Monotonic::now(), outcome });
        });
        None
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<String, CachedOutcome>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A part of a page with the id `id`. While the outcome is pending, the page's script polls the address `poll`.
fn polled_part(id: &str, poll: &str, outcome: &BrainOutcome, show: impl FnOnce(&BrainAnswer) -> Html) -> Html {
    html! {
        div.brain id=(id) data-pending=[outcome.is_none().then_some(poll)] {
            @match outcome {
                None => { span.quiet { "The brain is reading the repository…" } }
                Some(Ok(answer)) => { (show(answer)) }
                Some(Err(failure)) => { span.quiet { "Not known: " (escape::line(&failure.text)) @if let Some(hint) = &failure.hint { "; " (escape::line(hint)) } } }
            }
        }
    }
}

/// A failure if `redlatch-brain` is not installed, and otherwise `None`. Only a console on a person's own computer says
/// how to install the program, and a console on a server does not.
fn missing_program(context: &ConsoleContext) -> BrainOutcome {
    let failure = redlatch_client::brain::program().err()?;
    if context.logged_in.is_some() {
        return Some(Err(Failure::new(failure.code, "redlatch-brain is not installed on this server")));
    }
    Some(Err(failure))
}

/// Shows the limits of an answer: what the brain could not take into account.
fn limits(answer: &BrainAnswer) -> Html {
    html! { @for limit in &answer.limits { p.quiet { "Limit: " (quoted(&limit.text)) } } }
}

#[cfg(test)]
mod tests {
    use redlatch_client::ExitCode;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_page_never_waits_and_only_a_reload_repeats_a_failure() {
        let answers = Arc::<BrainAnswerCache>::default();
        let get = |key: &str, requester| answers.get(key.to_owned(), requester, std::future::pending());
        let (fail, failed) = oneshot::channel();
        let work = async { Err(failed.await.unwrap()) };
        assert_eq!(answers.get("a".to_owned(), AnswerRequester::Load, work), None);
        assert_eq!(get("a", AnswerRequester::Load), None);
        let failure = Failure::new(ExitCode::Error, "<b>").hint("install it");
        fail.send(failure.clone()).unwrap();
        while get("a", AnswerRequester::Poll).is_none() {
            tokio::task::yield_now().await;
        }
        let shown = polled_part("x", "/poll", &get("a", AnswerRequester::Poll), |_| html! {}).into_string();
        assert!(shown.contains("Not known: &lt;b&gt;; install it"), "{shown}");
        assert!(!shown.contains("data-pending"), "{shown}");
        assert_eq!(get("a", AnswerRequester::Load), None);

        for number in 0..2 * ANSWERS_MAX {
            assert_eq!(get(&number.to_string(), AnswerRequester::Load), None);
        }
        assert_eq!(answers.entries().len(), ANSWERS_MAX);
    }
}
