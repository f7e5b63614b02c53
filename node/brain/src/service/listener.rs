//! The gRPC endpoint of the brain's service. It answers agents and persons, each only about the repositories in its
//! scope. For each request, it gets current facts from the nodes, checks the caller, and passes the request to
//! `runtime`.
//! It also adds *limits* to the answer: caveats, for example that the answer is about an older commit.

use std::sync::Arc;

use redlatch_base::PeerIdentity;
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::transport::{Routes, caller};
use redlatch_base::world;
use redlatch_brain_memory::{Caller, is_write};
use redlatch_brain_model::{BrainAnswer, Limit, LimitKind};
use redlatch_proto::v1::brain_server::{Brain, BrainServer};
use redlatch_proto::v1::{AskRequest, AskResponse, BrainFailure};
use redlatch_service::diagnostics::{CounterName, Registry};
use tonic::{Request, Response, Status};

use super::backend::{Disk, Question};
use super::jobs;
use super::runtime::Runtime;
use super::schedule::{self, Access, RETRY_PAUSE_MS, Refusal};
use super::watch::Asker;

/// The largest request. JSON can make a patch of 1 MiB six times as long.
pub(super) const REQUEST_BYTES_MAX: usize = 7 << 20;
/// How long a caller should wait before it retries, if the write queue is full or the snapshot is still being built.
const QUEUE_RETRY_MS: u64 = 100;
/// The `retry_after_ms` that tells a caller not to retry.
const NO_RETRY: u64 = 0;

/// Requests: answered, refused, unavailable or failed. Labels: `result`.
const CALLS: CounterName = CounterName::new("redlatch_brain_calls_total");

#[derive(Clone)]
pub(super) struct Listener {
    pub(super) runtime: Arc<Runtime<Disk>>,
    pub(super) asker: Asker,
    pub(super) metrics: Registry,
}

/// A failure, and the milliseconds after which a retry can help, or [`NO_RETRY`].
struct Unanswered(Failure, u64);

impl From<Failure> for Unanswered {
    fn from(failure: Failure) -> Unanswered {
        Unanswered(failure, NO_RETRY)
    }
}

fn unanswered(refusal: Refusal, name: &str, status: &schedule::Status) -> Unanswered {
    let unavailable = |text: String, hint, ms| Unanswered(Failure::new(ExitCode::Unavailable, text).hint(hint), ms);
    match refusal {
        Refusal::NotServed => Failure::new(ExitCode::Refused, format!("{name} has no served paths")).into(),
        Refusal::QueueFull => unavailable(format!("too many writes wait for {name}"), "try again", QUEUE_RETRY_MS),
        Refusal::Building => unavailable(
            format!("the brain is still reading {name}{}", jobs::mention(status)),
            "follow the job with `redlatch brain jobs` and try again, or ask your clone with --local",
            QUEUE_RETRY_MS,
        ),
        Refusal::Failing => unavailable(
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

/// The limits for an answer about `commit`: that the commit is or may be outdated, and that its snapshot is not saved.
/// `landed` is the commit that the journal has on the branch, if it has one.
fn limits(commit: &str, landed: Option<&str>, status: &schedule::Status) -> Vec<Limit> {
    let lag = match landed {
        Some(landed) if landed != commit => {
            Some(format!("the journal has {landed} on the branch, and this answer is of {commit}"))
        }
        None if status.is_failing => {
            Some("the last fetch or ingest has failed, so the branch may have moved".to_owned())
        }
        _ => None,
    };
    let lag = lag.map(|it| it + &jobs::mention(status));
    let degraded =
        status.is_degraded.then(|| "the last checkpoint has failed, so the snapshot is only in memory".to_owned());
    let limits = [(LimitKind::Lag, lag), (LimitKind::DegradedPersistence, degraded)];
    limits.into_iter().filter_map(|(kind, text)| Some(Limit { kind, text: text? })).collect()
}

impl Listener {
    pub(super) fn routes(self) -> Routes {
        Routes::new().service(BrainServer::new(self).max_decoding_message_size(REQUEST_BYTES_MAX + 1_024))
    }

    /// Answers a `garden` request from the gardener's cached counts of what has gone stale. `None` if no cached answer
    /// is valid, or if the answer would need a limit.
    ///
    /// Each console polls the counts of all repositories. That polling must not load a snapshot into memory, or
    /// displace a snapshot that agents use.
    async fn repeat_counts(&self, question: Arc<Question>, landed: Option<&str>) -> Option<(BrainAnswer, u64)> {
        let runtime = Arc::clone(&self.runtime);
        let status = self.runtime.status(&question.repository);
        let generation = status.published.or(status.saved)?;
        let repeated = world::blocking(move || runtime.backend().repeat_counts(&question, generation)).await;
        repeated.filter(|(answer, _)| limits(&answer.commit, landed, &status).is_empty())
    }

    /// Returns the answer, and the revision of the records that it includes. An answer about jobs has revision 0.
    async fn answer(&self, peer: &PeerIdentity, asked: AskRequest) -> Result<(BrainAnswer, u64), Unanswered> {
        let current = self.asker.current().await.ok_or_else(|| {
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
            return Ok((jobs::answer(&self.runtime, name, &peer.name, request)?, 0));
        }
        let access = if is_write(&request) { Access::Write } else { Access::Read };
        let question = Arc::new(Question {
            repository: name.to_owned(),
            request,
            caller: Caller { subject: peer.name.to_string(), mission: None, is_remote: true },
            organism: current.facts.for_brain(name),
            min_revision: asked.min_revision,
        });
        let landed = current.landed.get(name).cloned();
        if matches!(question.request, redlatch_brain_model::Request::Garden(_))
            && let Some(repeated) = self.repeat_counts(Arc::clone(&question), landed.as_deref()).await
        {
            return Ok(repeated);
        }
        let answered = self.runtime.call(name, access, move |disk, published| {
            let (mut answer, revision) = disk.answer(published, &question)?;
            let commit = published.snapshot.snapshot.commit().to_string();
            answer.limits.extend(limits(&commit, landed.as_deref(), &published.status));
            Ok::<_, Failure>((answer, revision))
        });
        Ok(answered.await.map_err(|it| unanswered(it, name, &self.runtime.status(name)))??)
    }
}

#[tonic::async_trait]
impl Brain for Listener {
    async fn ask(&self, request: Request<AskRequest>) -> Result<Response<AskResponse>, Status> {
        let peer = caller(&request)?;
        let answered = self.answer(&peer, request.into_inner()).await;
        let result = match answered.as_ref().map_err(|Unanswered(failure, _)| failure.code) {
            Ok(_) => "answered",
            Err(ExitCode::Usage | ExitCode::Refused) => "refused",
            Err(ExitCode::Unavailable) => "unavailable",
            Err(_) => "failed",
        };
        self.metrics.counter(CALLS, "Requests of agents and persons.", &[("result", result)]).increment();
        Ok(Response::new(match answered {
            Ok((answer, revision)) => {
                AskResponse { answer: serde_json::json!(answer).to_string().into_bytes(), revision, failure: None }
            }
            Err(Unanswered(Failure { code, text, hint }, retry_after_ms)) => AskResponse {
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
        let kinds = |landed, status: &schedule::Status| {
            Vec::from_iter(limits("old", landed, status).into_iter().map(|it| it.kind))
        };
        let mut status = schedule::Status::default();
        assert_eq!(kinds(Some("old"), &status), []);
        assert_eq!(kinds(Some("new"), &status), [LimitKind::Lag]);
        status.is_failing = true;
        status.is_degraded = true;
        assert_eq!(kinds(None, &status), [LimitKind::Lag, LimitKind::DegradedPersistence]);
    }

    #[test]
    fn a_full_queue_names_a_retry_time() {
        let Unanswered(failure, retry_after_ms) = unanswered(Refusal::QueueFull, "a", &schedule::Status::default());
        assert_eq!((failure.code, retry_after_ms), (ExitCode::Unavailable, QUEUE_RETRY_MS));
    }

    #[test]
    fn a_caller_without_a_current_snapshot_learns_the_job() {
        let mut status = schedule::Status::default();
        status.tickets.open(None, &mut 6, 0);
        assert_eq!(unanswered(Refusal::Building, "a", &status).0.text, "the brain is still reading a (job 7)");
        assert!(limits("old", Some("new"), &status)[0].text.ends_with("(job 7)"));
    }
}
