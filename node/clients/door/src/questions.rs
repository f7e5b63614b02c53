//! The open requests to the brain. A request goes on after its call has answered `waiting`, and a repeat joins it.
//!
//! One request runs at a time, so that several of them do not each begin the first ingest.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_client::brain::model::{Answer, Request};
use redlatch_client::{ExitCode, Failure};
use redlatch_link::world::{self, Monotonic};
use tokio::sync::watch;

/// Most requests that run, or whose answer no call has fetched.
const OPEN_MAX: usize = 64;
/// How long the answer of a query waits for a repeat. Later the clone may have other commits.
const KEPT: Duration = Duration::from_secs(60);

type Outcome = Result<Answer, Failure>;
type Ending = watch::Receiver<Option<(Monotonic, Outcome)>>;

#[derive(Default)]
pub(crate) struct Questions {
    open: Mutex<Vec<(Request, Ending)>>,
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl Questions {
    /// Starts `work`, unless the same request is open. Returns `None` if it has not ended after `wait`.
    pub(crate) async fn ask(
        &self,
        request: &Request,
        wait: Duration,
        work: impl Future<Output = Outcome> + Send + 'static,
    ) -> Result<Option<Answer>, Failure> {
        let mut ending = self.join(request, work)?;
        if world::timeout(wait, ending.wait_for(Option::is_some)).await.is_err() {
            return Ok(None);
        }
        self.open().retain(|(_, it)| !it.same_channel(&ending));
        let ended = ending.borrow().clone();
        let lost = || Failure::new(ExitCode::Indeterminate, "the request has ended abnormally");
        ended.ok_or_else(lost)?.1.map(Some)
    }

    fn open(&self) -> MutexGuard<'_, Vec<(Request, Ending)>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn join(&self, request: &Request, work: impl Future<Output = Outcome> + Send + 'static) -> Result<Ending, Failure> {
        let age = |ending: &Ending| ending.borrow().as_ref().map(|(at, _)| at.elapsed());
        let mut open = self.open();
        // A repeat of these must not have a second effect.
        let is_write = |it: &Request| matches!(it, Request::Remember(_) | Request::Apply(_));
        open.retain(|(it, ending)| is_write(it) || age(ending).is_none_or(|it| it < KEPT));
        if let Some((_, ending)) = open.iter().find(|(it, _)| it == request) {
            return Ok(ending.clone());
        }
        if open.len() >= OPEN_MAX {
            let oldest = open.iter().position(|(_, it)| age(it).is_some());
            open.remove(oldest.ok_or_else(|| {
                let text = format!("{OPEN_MAX} requests wait for the brain already");
                Failure::new(ExitCode::Unavailable, text)
            })?);
        }
        let ((sender, ending), turn) = (watch::channel(None), Arc::clone(&self.turn));
        world::spawn(async move {
            let _turn = turn.lock().await;
            let outcome = work.await;
            sender.send_replace(Some((Monotonic::now(), outcome)));
        });
        open.push((request.clone(), ending.clone()));
        Ok(ending)
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use redlatch_client::brain::model::North;
    use tokio::sync::oneshot;

    use super::*;

    const LONG: Duration = Duration::from_secs(600);

    fn north(task: impl ToString) -> Request {
        let task = task.to_string();
        Request::North(North { task })
    }

    fn answer(generation: u64) -> Answer {
        Answer { generation, ..Answer::default() }
    }

    #[tokio::test]
    async fn a_slow_request_goes_on_and_its_repeat_starts_nothing() {
        let (questions, request) = (Questions::default(), north("slow"));
        let (end, ended) = oneshot::channel();
        let slow = async move { Ok(ended.await.unwrap()) };
        let first = questions.ask(&request, Duration::ZERO, slow).await;
        assert_eq!(first, Ok(None));
        end.send(answer(1)).expect("the work goes on");
        for generation in [1, 2] {
            let repeat = questions.ask(&request, LONG, ready(Ok(answer(2)))).await;
            assert_eq!(repeat, Ok(Some(answer(generation))));
        }
    }

    #[tokio::test]
    async fn refuses_a_request_beyond_the_limit() {
        let questions = Questions::default();
        for number in 0..OPEN_MAX {
            questions.join(&north(number), pending()).unwrap();
        }
        let refused = questions.join(&north("more"), pending()).unwrap_err();
        assert_eq!(refused.code, ExitCode::Unavailable);
        assert!(questions.join(&north(0), pending()).is_ok());
    }
}
