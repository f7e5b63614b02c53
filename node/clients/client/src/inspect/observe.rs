//! Gathers the facts for the verdict in [`crate::health`], from the nodes and from the parties that the caller may ask.
//!
//! Not every role may call every party. If the party or its firewall would reject the caller anyway, a missing answer
//! does not show that the party is down. For such a party, the caller relies on what the nodes report.

use std::error::Error;
use std::io;
use std::time::Duration;

use futures::future::{OptionFuture, join_all};
use redlatch_base::exit::ExitCode;
use redlatch_base::transport::{self, Link, NotTrusted, TransportFailure};
use redlatch_base::{Role, world};
use redlatch_proto::v1;
use redlatch_proto::v1::party_client::PartyClient;
use redlatch_types::records::ActorKind;
use tonic::Code;

use crate::answer::{OrganismStatus, SourceReply};
use crate::client::Client;
use crate::failure::Failure;
use crate::govern::red::show;
use crate::inspect::health::ServiceObservations;
use crate::node_status::{self, NODE_TIMEOUT, StatusWithReports};

/// Everything that the verdict on health needs, except the rules.
pub struct HealthFacts {
    /// The status on which to call [`OrganismStatus::judge`].
    pub status: OrganismStatus,
    /// The argument for that call.
    pub observed: ServiceObservations,
}

/// Asks the nodes and the services at the same time.
///
/// # Errors
/// [`Failure`] if no node accepts the caller.
pub async fn facts(client: &Client) -> Result<HealthFacts, Failure> {
    let (reported, observed) = futures::join!(node_status::with_reports(client), ask_services(client));
    Ok(merge(reported?, observed))
}

/// Adds to `observed` the reports that the leader has collected from the parties.
///
/// If a party has just answered the caller itself, that newer report is kept, and only `unreached_ms` is taken from the
/// leader.
pub(super) fn merge(of_nodes: StatusWithReports, mut observed: ServiceObservations) -> HealthFacts {
    let StatusWithReports { status, reports } = of_nodes;
    observed.knows_all_calls = observed.present.len() >= status.answering().count().max(1);
    for report in reports {
        let unreached_ms = report.unreached_ms;
        let entry = observed.reports.entry(report.party.clone());
        entry.or_insert(report).unreached_ms = unreached_ms;
    }
    HealthFacts { status, observed }
}

/// Asks the sentinel, the actuator and the verifiers, as far as the caller's role allows, and asks the nodes who has
/// called them. All calls run at the same time.
pub(super) async fn ask_services(client: &Client) -> ServiceObservations {
    let within = client.left().min(NODE_TIMEOUT);
    let hurried = client.with_deadline(within);
    let caller = client.credentials().identity().role;
    let verifiers = client.rosters().roster().verifiers.iter();
    let verifiers = verifiers.map(|verifier| client.verifier(verifier.verifier_id.as_str()));
    // `flatten` drops each party for which the configuration has no address.
    let links = [client.sentinel(), client.hold_line()].into_iter();
    let links = links.chain(verifiers).flatten();
    // Ask only the parties whose outage this caller could detect.
    let links = links.filter(|link| is_down(caller, link.peer().role, PartyResponse::NoListener));
    let (answers, outbox, hold, presence) = futures::join!(
        join_all(links.map(|it| ask_party(client, it, within))),
        OptionFuture::from((caller == Role::Operator).then(|| show::outbox(&hurried))),
        OptionFuture::from(matches!(caller, Role::Operator | Role::Gate).then(|| show::hold(&hurried))),
        client.nodes.presence(None, within),
    );
    let mut observed = ServiceObservations {
        outbox: outbox.and_then(reply_if_allowed),
        hold: hold.and_then(reply_if_allowed),
        ..ServiceObservations::default()
    };
    for PartyProbe { party, is_down, report } in answers {
        if is_down {
            observed.down.insert(party.clone());
        }
        observed.reports.extend(report.map(|it| (party, it)));
    }
    for answer in presence {
        for call in answer.last_calls {
            let age = observed.last_calls.entry(call.party).or_insert(u64::MAX);
            *age = call.age_ms.min(*age);
        }
        observed.present.push(answer.present);
    }
    observed
}

/// Returns `None` if the caller cannot ask that party at all: the party does not accept the caller's key, or the
/// configuration has no address for it.
fn reply_if_allowed<T>(answer: Result<T, Failure>) -> Option<SourceReply<T>> {
    match answer {
        Err(failure) if matches!(failure.code, ExitCode::Refused | ExitCode::Usage) => None,
        answer => Some(show::source_reply(answer)),
    }
}

/// How a party responds to a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PartyResponse {
    /// The party runs. It may have rejected the call or the caller's certificate.
    Runs,
    /// Its host says that nothing listens.
    NoListener,
    /// No usable answer. A firewall looks the same.
    Silence,
}

struct PartyProbe {
    /// `role/name`.
    party: String,
    /// False if the caller cannot tell.
    is_down: bool,
    report: Option<v1::PartyReport>,
}

async fn ask_party(client: &Client, link: Link, within: Duration) -> PartyProbe {
    let mut party = PartyClient::with_interceptor(link.channel(), link.interceptor());
    let (response, report) = match world::timeout(within, party.meet(v1::MeetRequest::default())).await {
        Ok(Ok(answer)) => {
            let v1::MeetResponse { report, certificate, .. } = answer.into_inner();
            (PartyResponse::Runs, report.map(|report| v1::PartyReport { certificate, ..report }))
        }
        Ok(Err(status)) => (response(&status), None),
        Err(_) => (PartyResponse::Silence, None),
    };
    let caller = client.credentials().identity().role;
    let party = link.peer();
    // A person's certificate has the same role as an agent's, for which a silent sentinel proves nothing. But a person
    // must be able to reach the sentinel to raise a RED, so for a person its silence counts as an outage.
    let is_silent_sentinel = (party.role, response) == (Role::Sentinel, PartyResponse::Silence);
    let is_down = is_down(caller, party.role, response) || (is_silent_sentinel && is_person(client, within).await);
    PartyProbe { party: party.short(), is_down, report }
}

async fn is_person(client: &Client, within: Duration) -> bool {
    let signer = world::timeout(within, client.signer_by_genesis()).await;
    matches!(signer, Ok(Ok(it)) if it.subject.actor_kind == ActorKind::Human)
}

fn response(status: &tonic::Status) -> PartyResponse {
    // A verifier does not implement the call `meet`, but its rejection still shows that it runs.
    let rejects_call = matches!(status.code(), Code::Unimplemented | Code::PermissionDenied);
    let rejects_caller =
        matches!(transport::classify_failure(status), TransportFailure::NotTrusted(NotTrusted::OurCertificate { .. }));
    let mut causes = std::iter::successors(status.source(), |&it| it.source());
    let is_refused = |error: &io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
    if rejects_call || rejects_caller {
        PartyResponse::Runs
    } else if causes.any(|cause| cause.downcast_ref().is_some_and(is_refused)) {
        PartyResponse::NoListener
    } else {
        PartyResponse::Silence
    }
}

/// Whether a caller can conclude from this response that the party is down.
fn is_down(caller: Role, party: Role, response: PartyResponse) -> bool {
    match (caller, party) {
        (Role::Operator, _) | (Role::Gate, Role::Actuator) => response != PartyResponse::Runs,
        // The sentinel accepts these roles, but its firewall may drop their calls. So silence alone proves nothing.
        (Role::Client | Role::Runner | Role::Gate, Role::Sentinel) => response == PartyResponse::NoListener,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_counts_only_for_callers_that_must_reach_the_party() {
        let table = [
            (Role::Operator, Role::Sentinel, [true, true]),
            (Role::Operator, Role::Verifier, [true, true]),
            (Role::Gate, Role::Actuator, [true, true]),
            (Role::Client, Role::Sentinel, [true, false]),
            (Role::Client, Role::Actuator, [false, false]),
            (Role::Gate, Role::Verifier, [false, false]),
        ];
        for (caller, party, expected) in table {
            let down = |response| is_down(caller, party, response);
            let judged = [PartyResponse::NoListener, PartyResponse::Silence].map(down);
            assert_eq!(judged, expected, "{caller} asks {party}");
            assert!(!down(PartyResponse::Runs));
        }
    }
}
