//! Keeps an agent's requests to the brain running in the background, for `operations/brain.rs`.
//!
//! A request can take longer than one call of a tool may. The call then answers `waiting`, and the request goes on.
//! If the agent repeats the call, the repeat waits for the same request. A request stays open until a call has fetched
//! its answer.
//!
//! Only one request runs at a time. Otherwise several requests could each begin to index the repository.
//! The agent sees each open request as a job. Cancelling the job kills the brain's program.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_client::brain::model::job::Job;
use redlatch_client::brain::model::{BrainAnswer, Limit, LimitKind, Request};
use redlatch_client::{ExitCode, Failure};
use tokio::sync::{Notify, watch};

/// The first character of the job id of an open request. The jobs of the brain's service have plain numbers as ids.
pub(crate) const ID_PREFIX: char = 'q';
/// Most requests that run, or whose answer no call has fetched.
const OPEN_MAX: usize = 64;
/// How long the answer to a read-only request is kept for a repeat. After that, the clone may have other commits.
const ANSWER_RETENTION: Duration = Duration::from_secs(60);
const MAY_BE_STALE: &str = "your earlier call began this answer: if you have changed files since, ask again";

type BrainResult = Result<BrainAnswer, Failure>;
#[derive(Clone, Debug)]
struct RequestCompletion {
    at: Monotonic,
    outcome: BrainResult,
}

/// Holds `None` until the request ends.
type CompletionWatch = watch::Receiver<Option<RequestCompletion>>;

struct OpenBrainRequest {
    id: String,
    request: Request,
    completion: CompletionWatch,
    opened: Monotonic,
    /// When the request got its turn, and began to run.
    started: Arc<OnceLock<Monotonic>>,
    stop: Arc<Notify>,
    is_cancelled: bool,
}

impl OpenBrainRequest {
    fn ended(&self) -> Option<Monotonic> {
        self.completion.borrow().as_ref().map(|it| it.at)
    }

    fn is_write(&self) -> bool {
        matches!(self.request, Request::Remember(_) | Request::Apply(_))
    }

    /// Whether the request stays open. A write does not expire, because its repeat must not write a second time.
    fn is_kept(&self) -> bool {
        self.is_write() || self.ended().is_none_or(|at| at.elapsed() < ANSWER_RETENTION)
    }

    /// Whether a call with `request` can use this request's answer.
    fn answers(&self, request: &Request) -> bool {
        self.request == *request && !self.is_cancelled
    }

    fn job(&self) -> Job {
        let is_ok = self.completion.borrow().as_ref().map(|it| it.outcome.is_ok());
        let state = match is_ok {
            _ if self.is_cancelled => "cancelled",
            Some(true) => "done",
            Some(false) => "failed",
            None if self.started.get().is_some() => "running",
            None => "waiting",
        };
        let ended = self.ended().unwrap_or_else(Monotonic::now);
        let started = self.started.get().copied().unwrap_or(ended);
        let request = serde_json::json!(self.request);
        Job {
            id: self.id.clone(),
            kind: request.as_object().and_then(|it| it.keys().next()).cloned().unwrap_or_default(),
            state: state.to_owned(),
            caller: None,
            waited_seconds: started.since(self.opened).as_secs(),
            ran_seconds: ended.since(started).as_secs(),
        }
    }
}

#[derive(Default)]
pub(crate) struct BrainRequests {
    open: Mutex<Vec<OpenBrainRequest>>,
    /// How many requests have been opened so far. It numbers the jobs.
    count: AtomicU64,
    /// Locked by the one request that is running.
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl BrainRequests {
    /// Starts `work`, unless the same request is open, and waits for the answer. Returns `None` if the request has not
    /// ended after `wait`.
    pub(crate) async fn ask(
        &self,
        request: &Request,
        wait: Duration,
        work: impl Future<Output = BrainResult> + Send + 'static,
    ) -> Result<Option<BrainAnswer>, Failure> {
        let is_repeat =
            self.open().iter().any(|earlier| earlier.answers(request) && !earlier.is_write() && earlier.is_kept());
        let mut completion = self.join(request, work)?;
        if world::timeout(wait, completion.wait_for(Option::is_some)).await.is_err() {
            return Ok(None);
        }
        self.open().retain(|open_request| !open_request.completion.same_channel(&completion));
        let ended = completion.borrow().clone();
        let lost = || Failure::new(ExitCode::Indeterminate, "the request has ended abnormally");
        let mut answer = ended.ok_or_else(lost)?.outcome?;
        // The files may have changed since the first call. Warn the agent, but do not run the request again: a second
        // run could be as slow as the first, so the agent would never get an answer.
        if is_repeat {
            answer.limits.insert(0, Limit { kind: LimitKind::Lag, text: MAY_BE_STALE.to_owned() });
        }
        Ok(Some(answer))
    }

    /// The id of the job that works on a request.
    pub(crate) fn id_of(&self, request: &Request) -> Option<String> {
        self.open().iter().find(|it| it.answers(request)).map(|it| it.id.clone())
    }

    pub(crate) fn jobs(&self) -> Vec<Job> {
        self.open().iter().map(OpenBrainRequest::job).collect()
    }

    /// Returns one job. With `cancel`, it first stops the job, unless the job has ended.
    pub(crate) fn job(&self, id: &str, cancel: bool) -> Result<Job, Failure> {
        let mut open = self.open();
        let open_request = open.iter_mut().find(|it| it.id == id).ok_or_else(|| {
            Failure::new(ExitCode::Usage, "no open job has this id").hint("Call `jobs` without arguments for a list.")
        })?;
        if cancel && open_request.ended().is_none() {
            if open_request.is_write() {
                return Err(Failure::new(ExitCode::Refused, "a write cannot be cancelled, because it may be stored")
                    .hint("Repeat its call to get the outcome."));
            }
            open_request.is_cancelled = true;
            open_request.stop.notify_one();
        }
        Ok(open_request.job())
    }

    fn open(&self) -> MutexGuard<'_, Vec<OpenBrainRequest>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Watches the same open request, or else opens the request and spawns `work`. If too many requests are open,
    /// drops the oldest one that has ended, and fails if none has ended.
    fn join(
        &self,
        request: &Request,
        work: impl Future<Output = BrainResult> + Send + 'static,
    ) -> Result<CompletionWatch, Failure> {
        let mut open = self.open();
        open.retain(OpenBrainRequest::is_kept);
        if let Some(open_request) = open.iter().find(|it| it.answers(request)) {
            return Ok(open_request.completion.clone());
        }
        if open.len() >= OPEN_MAX {
            let oldest = open.iter().position(|it| it.ended().is_some());
            open.remove(oldest.ok_or_else(|| {
                let text = format!("{OPEN_MAX} requests wait for the brain already");
                Failure::new(ExitCode::Unavailable, text)
            })?);
        }
        let (sender, completion) = watch::channel(None);
        let turn = Arc::clone(&self.turn);
        let started = Arc::new(OnceLock::<Monotonic>::new());
        let stop = Arc::new(Notify::new());
        open.push(OpenBrainRequest {
            id: format!("{ID_PREFIX}{}", self.count.fetch_add(1, Ordering::Relaxed) + 1),
            request: request.clone(),
            completion: completion.clone(),
            opened: Monotonic::now(),
            started: Arc::clone(&started),
            stop: Arc::clone(&stop),
            is_cancelled: false,
        });
        let in_turn = async move {
            let _turn = turn.lock().await;
            started.get_or_init(Monotonic::now);
            work.await
        };
        world::spawn(async move {
            let outcome = tokio::select! {
                biased;
                () = stop.notified() => Err(Failure::new(ExitCode::Refused, "you have cancelled this request")),
                outcome = in_turn => outcome,
            };
            sender.send_replace(Some(RequestCompletion { at: Monotonic::now(), outcome }));
        });
        Ok(completion)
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

    fn answer(generation: u64) -> BrainAnswer {
        BrainAnswer { generation, ..BrainAnswer::default() }
    }

    #[tokio::test]
    async fn a_slow_request_goes_on_and_its_repeat_starts_nothing() {
        let (brain_requests, request) = (BrainRequests::default(), north("slow"));
        let (end, ended) = oneshot::channel();
        let slow = async move { Ok(ended.await.unwrap()) };
        let first = brain_requests.ask(&request, Duration::ZERO, slow).await;
        assert_eq!(first, Ok(None));
        end.send(answer(1)).expect("the work goes on");
        for (generation, may_be_stale) in [(1, true), (2, false)] {
            let repeat = brain_requests.ask(&request, LONG, ready(Ok(answer(2)))).await.unwrap().unwrap();
            assert_eq!(repeat.generation, generation);
            assert_eq!(repeat.limits.iter().any(|it| it.text == MAY_BE_STALE), may_be_stale);
        }
    }

    #[tokio::test]
    async fn refuses_a_request_beyond_the_limit() {
        let brain_requests = BrainRequests::default();
        for number in 0..OPEN_MAX {
            brain_requests.join(&north(number), pending()).unwrap();
        }
        let refused = brain_requests.join(&north("more"), pending()).unwrap_err();
        assert_eq!(refused.code, ExitCode::Unavailable);
        assert!(brain_requests.join(&north(0), pending()).is_ok());
    }

    #[tokio::test]
    async fn a_cancelled_query_frees_its_turn_and_a_write_cannot_be_cancelled() {
        let (brain_requests, request) = (BrainRequests::default(), north("slow"));
        let (begin, begun) = oneshot::channel();
        let endless = async move {
            begin.send(()).unwrap();
            pending::<BrainResult>().await
        };
        brain_requests.join(&request, endless).unwrap();
        begun.await.unwrap();
        let id = brain_requests.id_of(&request).unwrap();
        assert_eq!(brain_requests.job(&id, false).unwrap().state, "running");
        assert_eq!(brain_requests.job(&id, true).unwrap().state, "cancelled");
        assert_eq!(brain_requests.ask(&request, LONG, ready(Ok(answer(2)))).await, Ok(Some(answer(2))));
        brain_requests.join(&Request::Remember(Default::default()), pending()).unwrap();
        assert_eq!(brain_requests.job("q3", true).unwrap_err().code, ExitCode::Refused);
        assert_eq!(brain_requests.job("q4", true).unwrap_err().code, ExitCode::Usage);
    }
}
