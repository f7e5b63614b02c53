//! The gRPC endpoint of the brain's service. It answers agents and persons, each only about the repositories in its
//! scope. For each request, it gets current facts from the nodes, checks the caller, and passes the request to
//! `runtime`. It adds warnings, for example that the answer is about an older commit.

use std::sync::Arc;

use redlatch_base::PeerIdentity;
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::transport::{Routes, caller};
use redlatch_base::world;
use redlatch_brain_memory::{BrainCaller, is_write};
use redlatch_brain_model::{Limit, LimitKind};
use redlatch_proto::v1::brain_server::{Brain, BrainServer};
use redlatch_proto::v1::{AskRequest, AskResponse, BrainFailure};
use redlatch_service::diagnostics::{CounterName, Registry};
use tonic::{Request, Response, Status};

use super::backend::{AnswerWithRevision, BrainQuestion, DiskBackend};
use super::jobs;
use super::runtime::Runtime;
use super::schedule::{CallAccess, CallRefusal, RETRY_PAUSE_MS, RepositoryStatus};
use super::watch::FactsHandle;

/// The largest request. JSON can make a patch of 1 MiB six times as long.
pub(super) const REQUEST_BYTES_MAX: usize = 7 << 20;
/// How long a caller should wait before it retries, if the write queue is full or the snapshot is still being built.
const QUEUE_RETRY_MS: u64 = 100;
/// The `retry_after_ms` that tells a caller not to retry.
const NO_RETRY: u64 = 0;

/// Requests: answered, refused, unavailable or failed. Labels: `result`.
const CALLS: CounterName = CounterName::new("redlatch_brain_calls_total");

#[derive(Clone)]
pub(super) struct BrainEndpoint {
    pub(super) runtime: Arc<Runtime<DiskBackend>>,
    pub(super) facts_handle: FactsHandle,
    pub(super) metrics: Registry,
}

struct FailureWithRetry {
    failure: Failure,
    /// When a retry can help, or [`NO_RETRY`].
    retry_after_ms: u64,
}

impl From<Failure> for FailureWithRetry {
    fn from(failure: Failure) -> FailureWithRetry {
        FailureWithRetry { failure, retry_after_ms: NO_RETRY }
    }
}

fn failure_of(refusal: CallRefusal, name: &str, status: &RepositoryStatus) -> FailureWithRetry {
    let unavailable = |text: String, hint, ms| FailureWithRetry {
        failure: Failure::new(ExitCode::Unavailable, text).hint(hint),
        retry_after_ms: ms,
    };
    match refusal {
        CallRefusal::NotServed => Failure::new(ExitCode::Refused, format!("{name} has no served paths")).into(),
        CallRefusal::QueueFull => unavailable(format!("too many writes wait for {name}"), "try again", QUEUE_RETRY_MS),
        CallRefusal::Building => unavailable(
            format!("the brain is still reading {name}{}", jobs::job_suffix(status)),
            "follow the job with `redlatch brain jobs` and try again, or ask your clone with --local",
            QUEUE_RETRY_MS,
        ),
        CallRefusal::Failing => unavailable(
            format!("the brain cannot read {name}"),
            "the service's log says why; ask your clone with --local",
            RETRY_PAUSE_MS,
        ),
    }
}

/// Chooses the request's repository among the `permitted` ones. `named` is the name in the request, and may be empty if
/// only one repository is permitted. A refusal does not reveal whether any other repository exists.
fn choose<'a>(permitted: &[&'a str], named: &str, subject: &str) -> Result<&'a str, Failure> {
    let refused = |what: &str| {
        Failure::new(ExitCode::Refused, format!("the brain serves {what} to {subject}"))
            .hint("a repository needs served paths, and must be in the scope of the brain and of the caller")
    };
    match (permitted, named) {
        ([], _) => Err(refused("no repository")),
        ([only], "") => Ok(only),
        (several, "") => {
            Err(Failure::new(ExitCode::Usage, format!("the repository is ambiguous: {}", several.join(", ")))
                .hint("name one with --repository"))
        }
        _ => permitted
            .iter()
            .copied()
            .find(|it| *it == named)
            .ok_or_else(|| refused(&format!("only {}", permitted.join(", ")))),
    }
}

/// The warnings for an answer about `commit`: the commit is or may be outdated, or its snapshot is not saved.
/// `landed` is the commit that the journal has on the branch, if it has one.
fn warnings(commit: &str, landed: Option<&str>, status: &RepositoryStatus) -> Vec<Limit> {
    let lag = match landed {
        Some(landed) if landed != commit => {
            Some(format!("the journal has {landed} on the branch, and this answer is of {commit}"))
        }
        None if status.is_failing => {
            Some("the last fetch or ingest has failed, so the branch may have moved".to_owned())
        }
        _ => None,
    };
    let lag = lag.map(|it| it + &jobs::job_suffix(status));
    let degraded =
        status.is_degraded.then(|| "the last checkpoint has failed, so the snapshot is only in memory".to_owned());
    let warnings = [(LimitKind::Lag, lag), (LimitKind::DegradedPersistence, degraded)];
    warnings.into_iter().filter_map(|(kind, text)| Some(Limit { kind, text: text? })).collect()
}

impl BrainEndpoint {
    pub(super) fn routes(self) -> Routes {
        Routes::new().service(BrainServer::new(self).max_decoding_message_size(REQUEST_BYTES_MAX + 1_024))
    }

    /// Answers a `garden` request from the cache. `None` if no cached answer is valid, or if it would need a warning.
    ///
    /// Each console polls the counts of all repositories. That polling must not load a snapshot into memory, or
    /// displace a snapshot that agents use.
    async fn cached_garden(&self, question: Arc<BrainQuestion>, landed: Option<&str>) -> Option<AnswerWithRevision> {
        let runtime = Arc::clone(&self.runtime);
        let status = self.runtime.status(&question.repository);
        let generation = status.published.or(status.saved)?;
        let cached = world::blocking(move || runtime.backend().cached_garden(&question, generation)).await;
        cached.filter(|AnswerWithRevision { answer, .. }| warnings(&answer.commit, landed, &status).is_empty())
    }

    /// An answer about jobs has revision 0.
    async fn answer(&self, peer: &PeerIdentity, asked: AskRequest) -> Result<AnswerWithRevision, FailureWithRetry> {
        let current = self.facts_handle.current().await.ok_or_else(|| {
            let text = "no majority of the nodes confirms the served paths, so the brain shows nothing";
            Failure::new(ExitCode::Unavailable, text)
                .hint("redlatch status names the nodes that are down; ask your clone with --local")
        })?;
        let served = current.facts.repositories.keys().map(String::as_str);
        let permitted = Vec::from_iter(served.filter(|it| current.facts.may_ask(peer, it)));
        let name = choose(&permitted, &asked.repository, &peer.name)?;
        let request: redlatch_brain_model::Request = serde_json::from_slice(&asked.request)
            .map_err(|error| Failure::new(ExitCode::Usage, format!("the request is invalid: {error}")))?;
        if let redlatch_brain_model::Request::Jobs(request) = &request {
            return Ok(AnswerWithRevision {
                answer: jobs::answer(&self.runtime, name, &peer.name, request)?,
                revision: 0,
            });
        }
        let access = if is_write(&request) { CallAccess::Write } else { CallAccess::Read };
        let question = Arc::new(BrainQuestion {
            repository: name.to_owned(),
            request,
            caller: BrainCaller { subject: peer.name.to_string(), mission: None, is_remote: true },
            organism: current.facts.for_brain(name),
            min_revision: asked.min_revision,
        });
        let landed = current.landed.get(name).cloned();
        if matches!(question.request, redlatch_brain_model::Request::Garden(_))
            && let Some(cached) = self.cached_garden(Arc::clone(&question), landed.as_deref()).await
        {
            return Ok(cached);
        }
        let answered = self.runtime.call(name, access, move |disk, published| {
            let AnswerWithRevision { mut answer, revision } = disk.answer(published, &question)?;
            let commit = published.snapshot.snapshot.commit().to_string();
            answer.limits.extend(warnings(&commit, landed.as_deref(), &published.status));
            Ok::<_, Failure>(AnswerWithRevision { answer, revision })
        });
        Ok(answered.await.map_err(|refusal| failure_of(refusal, name, &self.runtime.status(name)))??)
    }
}

#[tonic::async_trait]
impl Brain for BrainEndpoint {
    async fn ask(&self, request: Request<AskRequest>) -> Result<Response<AskResponse>, Status> {
        let peer = caller(&request)?;
        let answered = self.answer(&peer, request.into_inner()).await;
        let result = match answered.as_ref().map_err(|FailureWithRetry { failure, .. }| failure.code) {
            Ok(_) => "answered",
            Err(ExitCode::Usage | ExitCode::Refused) => "refused",
            Err(ExitCode::Unavailable) => "unavailable",
            Err(_) => "failed",
        };
        self.metrics.counter(CALLS, "Requests of agents and persons.", &[("result", result)]).increment();
        Ok(Response::new(match answered {
            Ok(AnswerWithRevision { answer, revision }) => {
                AskResponse { answer: serde_json::json!(answer).to_string().into_bytes(), revision, failure: None }
            }
            Err(FailureWithRetry { failure: Failure { code, text, hint }, retry_after_ms }) => AskResponse {
                failure: Some(BrainFailure {
                    exit_code: code as u32,
                    cause: text,
                    hint: hint.unwrap_or_default(),
                    retry_after_ms,
                }),
                ..AskResponse::default()
            },
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_an_ambiguous_repository_and_one_outside_the_scope() {
        let choose = |permitted, named| choose(permitted, named, "agent").map_err(|it| it.code);
        assert_eq!(choose(&["a"], ""), Ok("a"));
        assert_eq!(choose(&["a", "b"], "b"), Ok("b"));
        assert_eq!(choose(&["a", "b"], ""), Err(ExitCode::Usage));
        assert_eq!(choose(&["a"], "b"), Err(ExitCode::Refused));
        assert_eq!(choose(&[], ""), Err(ExitCode::Refused));
    }

    #[test]
    fn an_answer_names_its_lag_and_a_failed_checkpoint() {
        let kinds = |landed, status: &RepositoryStatus| {
            Vec::from_iter(warnings("old", landed, status).into_iter().map(|it| it.kind))
        };
        let mut status = RepositoryStatus::default();
        assert_eq!(kinds(Some("old"), &status), []);
        assert_eq!(kinds(Some("new"), &status), [LimitKind::Lag]);
        status.is_failing = true;
        status.is_degraded = true;
        assert_eq!(kinds(None, &status), [LimitKind::Lag, LimitKind::DegradedPersistence]);
    }

    #[test]
    fn a_full_queue_names_a_retry_time() {
        let FailureWithRetry { failure, retry_after_ms } =
            failure_of(CallRefusal::QueueFull, "a", &RepositoryStatus::default());
        assert_eq!((failure.code, retry_after_ms), (ExitCode::Unavailable, QUEUE_RETRY_MS));
    }

    #[test]
    fn a_caller_without_a_current_snapshot_learns_the_job() {
        let mut status = RepositoryStatus::default();
        status.tickets.open(None, &mut 6, 0);
        assert_eq!(
            failure_of(CallRefusal::Building, "a", &status).failure.text,
            "the brain is still reading a (job 7)"
        );
        assert!(warnings("old", Some("new"), &status)[0].text.ends_with("(job 7)"));
    }
}
