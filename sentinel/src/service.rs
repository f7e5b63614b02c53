//! The gRPC service `redlatch.v1.Sentinel`: checks the caller's role, and converts requests and
//! answers.
//!
//! Nodes call the service for verdicts, officers to order a stop, and other subjects to report the readings of signals.
//! `SentinelContext` does the work of each call. A call that can change the sentinel's state runs to its end even if
//! its caller disconnects.

use std::future::Future;
use std::sync::Arc;

use redlatch_base::key_value::Store;
use redlatch_base::transport::Limits;
use redlatch_base::{Role, server_type, transport, world};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_proto::v1::sentinel_server::{Sentinel, SentinelServer};
use redlatch_types::{AutonomyEpoch, Canonical, Refusal};
use redlatch_watch::demotion::AgentReading;
use redlatch_watch::outbox::{EntryProgress, StoredEntry};
use redlatch_watch::signals::SignalReading;
use tonic::{Request, Response, Status};

use crate::context::{EvaluateError, OrderedRed, RequestError, SentinelContext};

/// The calls of the service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SentinelCall {
    /// Ask for a verdict.
    Evaluate,
    /// Order a stop.
    Raise,
    /// Report two signed tree heads of the journal that contradict each other.
    Alarm,
    /// Compare the outbox with the last beat that a verifier remembers.
    Remember,
    /// Report readings of signals.
    Report,
    /// Show the outbox.
    Outbox,
}

/// The roles that may make a call.
pub(crate) const fn callers_of(call: SentinelCall) -> &'static [Role] {
    match call {
        SentinelCall::Evaluate => &[Role::Node],
        // Persons and agents both have the role client, so the role cannot exclude agents. The sentinel does that
        // later, by the key that has signed the order, or by the name of the caller.
        SentinelCall::Raise | SentinelCall::Outbox => &[Role::Operator, Role::Client],
        SentinelCall::Alarm => &[Role::Verifier, Role::Node],
        SentinelCall::Remember => &[Role::Verifier],
        SentinelCall::Report => &[Role::Runner, Role::Operator, Role::Gate],
    }
}

/// The roles that may connect.
pub(crate) const CALLERS: [Role; 6] =
    [Role::Node, Role::Verifier, Role::Client, Role::Operator, Role::Runner, Role::Gate];

/// The maximum number of open calls of one caller. Agents may connect too, and must not be able to overload the
/// sentinel.
const CALLS_PER_CALLER_MAX: usize = 256;

/// The limits of the sentinel's listener.
pub(crate) fn limits() -> Limits {
    Limits { calls_per_caller_max: CALLS_PER_CALLER_MAX, ..Limits::default() }
}

/// The maximum number of readings in one report.
const READINGS_MAX: usize = 64;

/// The implementation of the service.
pub(crate) struct SentinelService<S>(Arc<SentinelContext<S>>);

impl<S: Store> SentinelService<S> {
    /// The tonic service.
    pub(crate) fn server(context: Arc<SentinelContext<S>>) -> server_type!(SentinelServer<SentinelService<S>>) {
        SentinelServer::new(SentinelService(context))
    }
}

/// Refuses a caller whose role is not allowed to make this call.
fn check_role<T>(request: &Request<T>, call: SentinelCall) -> Result<(), Status> {
    let caller = transport::caller(request)?;
    if callers_of(call).contains(&caller.role) {
        return Ok(());
    }
    let text = format!("role {} may not call {call:?}", caller.role);
    Err(NoAnswer::Denied.status(text))
}

/// Runs a call to its end, even if the caller disconnects.
async fn run_to_completion<T: Send + 'static>(call: impl Future<Output = T> + Send + 'static) -> Result<T, Status> {
    world::spawn(call).await.map_err(|_| NoAnswer::Unavailable.status("the call failed"))
}

fn no_verdict_status(error: &EvaluateError) -> Status {
    match error {
        EvaluateError::NotProven(why) => NoAnswer::Invalid.status(why.to_string()),
        EvaluateError::NoVerdict(_) | EvaluateError::MustExit => {
            let code = Refusal::SentinelRequired.code();
            NoAnswer::Unavailable.status(format!("{code}: {error}"))
        }
    }
}

fn request_error_status(why: &RequestError) -> Status {
    let kind = match why {
        RequestError::Refused { refusal: Refusal::Unauthorized, .. } => NoAnswer::Denied,
        RequestError::Refused { .. } => NoAnswer::Invalid,
        RequestError::OtherStopRunning
        | RequestError::NotCompared
        | RequestError::CannotSign(_)
        | RequestError::MustExit => NoAnswer::Unavailable,
    };
    kind.status(why.to_string())
}

struct ReportedReadings {
    plain_readings: Vec<SignalReading>,
    agent_readings: Vec<AgentReading>,
}

fn parse_readings(report: v1::ReportRequest) -> Result<ReportedReadings, Status> {
    let invalid = |what: String| NoAnswer::Invalid.status(what);
    if report.readings.len() > READINGS_MAX {
        return Err(invalid(format!("more than {READINGS_MAX} readings")));
    }
    let mut plain_readings = Vec::new();
    let mut agent_readings = Vec::new();
    for reported in report.readings {
        let reading = SignalReading {
            name: reported.name.parse().map_err(|error| invalid(format!("{error}")))?,
            lowest: reported.lowest,
            highest: reported.highest,
        };
        match reported.subject.as_str() {
            "" => plain_readings.push(reading),
            agent => agent_readings.push(AgentReading {
                reading,
                agent: agent.parse().map_err(|error| invalid(format!("subject: {error}")))?,
                epoch: AutonomyEpoch(reported.autonomy_epoch),
            }),
        }
    }
    Ok(ReportedReadings { plain_readings, agent_readings })
}

/// Converts an entry of the outbox for the answer.
fn entry_to_wire(entry: &StoredEntry, ordered_by: Option<String>) -> v1::OutboxEntry {
    let (progress, latch) = match entry.progress {
        _ if entry.envelope.lacks_signature() => ("unsigned", None),
        EntryProgress::Chained => ("chained", None),
        EntryProgress::Latched(latch) => ("latched", Some(latch.0)),
        EntryProgress::Terminal(latch) => ("terminal", Some(latch.0)),
        EntryProgress::Closed => ("closed", None),
    };
    v1::OutboxEntry { entry: entry.envelope.to_canonical(), progress: progress.to_owned(), latch, ordered_by }
}

#[tonic::async_trait]
impl<S: Store> Sentinel for SentinelService<S> {
    async fn evaluate(&self, request: Request<v1::EvaluateRequest>) -> Result<Response<v1::EvaluateResponse>, Status> {
        check_role(&request, SentinelCall::Evaluate)?;
        let context = Arc::clone(&self.0);
        let receipt = request.into_inner().freeze_receipt;
        let evaluate = async move { context.evaluate(&receipt).await };
        match run_to_completion(evaluate).await? {
            Ok(verdict) => Ok(Response::new(v1::EvaluateResponse { verdict_envelope: verdict.to_canonical() })),
            Err(error) => Err(no_verdict_status(&error)),
        }
    }

    async fn raise(&self, request: Request<v1::RaiseRequest>) -> Result<Response<v1::RaiseResponse>, Status> {
        check_role(&request, SentinelCall::Raise)?;
        let permit = transport::call_permit(&request);
        let context = Arc::clone(&self.0);
        let order = request.into_inner().order;
        let raise = async move {
            // Holding the permit counts this call against its caller's limit until the work ends, even if the caller
            // disconnects.
            let _permit = permit;
            context.raise(&order).await
        };
        match run_to_completion(raise).await? {
            // The hardware token that holds the sentinel's key has failed to sign the RED.
            Ok(OrderedRed { number, entry: Some(entry) }) if entry.lacks_signature() => {
                let text = format!(
                    "RED {number} is stored, but takes effect in the journal only when the sentinel's token signs again"
                );
                Err(NoAnswer::Indeterminate.status(text))
            }
            Ok(OrderedRed { number, entry }) => Ok(Response::new(v1::RaiseResponse {
                outbox_epoch: number.0,
                entry: entry.map(|it| it.to_canonical()).unwrap_or_default(),
            })),
            Err(why) => Err(request_error_status(&why)),
        }
    }

    async fn alarm(&self, request: Request<v1::AlarmRequest>) -> Result<Response<v1::AlarmResponse>, Status> {
        check_role(&request, SentinelCall::Alarm)?;
        let context = Arc::clone(&self.0);
        let alarm = request.into_inner().alarm;
        let answer_alarm = async move { context.handle_fork_alarm(&alarm).await };
        match run_to_completion(answer_alarm).await? {
            Ok(number) => Ok(Response::new(v1::AlarmResponse { outbox_epoch: number.0 })),
            Err(why) => Err(request_error_status(&why)),
        }
    }

    async fn remember(&self, request: Request<v1::RememberRequest>) -> Result<Response<v1::RememberResponse>, Status> {
        check_role(&request, SentinelCall::Remember)?;
        let verifier = transport::caller(&request)?.name;
        let context = Arc::clone(&self.0);
        let beat = request.into_inner().beat;
        let compare_beat = async move { context.compare_beat(&verifier, &beat).await };
        match run_to_completion(compare_beat).await? {
            Ok(beat) => {
                Ok(Response::new(v1::RememberResponse { beat: beat.map(|it| it.to_canonical()).unwrap_or_default() }))
            }
            Err(why) => Err(request_error_status(&why)),
        }
    }

    async fn report(&self, request: Request<v1::ReportRequest>) -> Result<Response<v1::ReportResponse>, Status> {
        check_role(&request, SentinelCall::Report)?;
        let reporter = transport::caller(&request)?.name;
        let ReportedReadings { plain_readings, agent_readings } = parse_readings(request.into_inner())?;
        let context = Arc::clone(&self.0);
        let report = async move { context.handle_report(&reporter, &plain_readings, &agent_readings).await };
        match run_to_completion(report).await? {
            Ok(reds) => Ok(Response::new(v1::ReportResponse { reds: reds.into_iter().map(|red| red.0).collect() })),
            Err(why) => Err(request_error_status(&why)),
        }
    }

    async fn outbox(&self, request: Request<v1::OutboxRequest>) -> Result<Response<v1::OutboxResponse>, Status> {
        check_role(&request, SentinelCall::Outbox)?;
        let caller = transport::caller(&request)?;
        let name = caller.name;
        if self.0.is_revoked(&name) {
            return Err(NoAnswer::Denied.status(format!("{name} is revoked")));
        }
        if caller.role == Role::Client && !name.parse().is_ok_and(|it| self.0.officers().is_officer(&it)) {
            return Err(
                NoAnswer::Denied.status(format!("{name} is no person or operator, and may not read the outbox"))
            );
        }
        let outbox = self.0.outbox_view().await;
        let outbox = outbox.map_err(|_| NoAnswer::Unavailable.status("the sentinel is stopping"))?;
        let causes =
            outbox.causes.into_iter().map(|(cause, red)| v1::Cause { name: cause.to_string(), outbox_epoch: red.0 });
        let entries = outbox.entries.into_iter().map(|entry| {
            let ordered_by = self.0.officers().author_of(&entry.envelope).map(ToString::to_string);
            entry_to_wire(&entry, ordered_by)
        });
        Ok(Response::new(v1::OutboxResponse {
            entries: entries.collect(),
            head: outbox.last_red.number.0,
            head_root: outbox.last_red.hash.0.to_vec(),
            health: outbox.health.to_string(),
            causes: causes.collect(),
            sentinel_key: self.0.key.public_key().0.to_vec(),
        }))
    }
}
