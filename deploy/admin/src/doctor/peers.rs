//! Tests the connection to a process that this host calls, for `redlatch doctor`. The steps are: resolve the host name,
//! connect to the port, exchange certificates, and get an answer. The result says which step has failed.
//!
//! Every peer gets the request `cluster`, although only nodes serve it. Any answer, even a refusal, proves that both
//! ends have accepted each other's certificates.

use std::error::Error as _;
use std::io;
use std::time::Duration;

use redlatch_base::exit::ProcessError;
use redlatch_base::party::meet;
use redlatch_base::transport::{Credentials, Dialer, Link, TransportFailure, classify_failure, status_text};
use redlatch_base::{PeerIdentity, Role, world};
use redlatch_proto::v1;
use redlatch_proto::v1::authority_client::AuthorityClient;
use tokio::net::{TcpStream, lookup_host};
use tonic::Status;

use super::configuration::PeerEndpoint;
use super::judge::{PeerContact, PeerFacts};

/// Timeout of each step.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);

/// Contacts one process. Without credentials, only its port is tried. If the process does not answer and has been
/// replaced, its new address is tried too.
pub(super) async fn ask(mut endpoint: PeerEndpoint, credentials: Option<Credentials>) -> PeerFacts {
    let mut found = contact(&endpoint, credentials.as_ref()).await;
    if !matches!(found, PeerContact::Answered { .. })
        && let Some(address) = credentials.as_ref().and_then(|own| new_address(&endpoint, own))
    {
        endpoint.address = address;
        found = contact(&endpoint, credentials.as_ref()).await;
    }
    PeerFacts { name: format!("{}/{}", endpoint.role, endpoint.name), address: endpoint.address, contact: found }
}

/// The new address of a party that the root has replaced. `None` if there is none, or if it is the configured address.
fn new_address(endpoint: &PeerEndpoint, own: &Credentials) -> Option<String> {
    let peer = PeerIdentity::new(own.organism(), endpoint.role, endpoint.name.as_str()).ok()?;
    own.directory().address_after_replacement(own.identity().role, &peer).filter(|it| *it != endpoint.address)
}

async fn contact(endpoint: &PeerEndpoint, credentials: Option<&Credentials>) -> PeerContact {
    let found = with_step_timeout(lookup_host(endpoint.address.as_str())).await;
    let addresses: Vec<_> = match found {
        Ok(found) => found.collect(),
        Err(error) => return PeerContact::UnknownHost(error.to_string()),
    };
    if let Err(error) = with_step_timeout(TcpStream::connect(&addresses[..])).await {
        return PeerContact::Unreachable(error.to_string());
    }
    let Some(credentials) = credentials else {
        return PeerContact::OnlyPort;
    };
    match link(endpoint, credentials) {
        Ok(link) => with_build(request_cluster(&link).await, &link, credentials).await,
        Err(why) => PeerContact::NotTrusted {
            text: why,
            next: Some("correct the name and the address in the configuration".to_owned()),
        },
    }
}

async fn with_step_timeout<T>(step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let late = |_| Err(io::Error::from(io::ErrorKind::TimedOut));
    world::timeout(STEP_TIMEOUT, step).await.unwrap_or_else(late)
}

fn link(endpoint: &PeerEndpoint, credentials: &Credentials) -> Result<Link, String> {
    let organism = credentials.organism();
    let peer = PeerIdentity::new(organism, endpoint.role, endpoint.name.as_str());
    let peer = peer.map_err(|error| format!("{} is no name: {error}", endpoint.name))?;
    let dialer = Dialer::new(credentials.clone());
    let link = dialer.channel(&endpoint.address, &peer);
    link.map_err(|error| error.to_string())
}

/// If the peer is the sentinel or the actuator, adds its build to the contact. These two report their build through
/// the call `meet`.
///
/// The call is skipped with the sentinel's credentials. The actuator expects the sentinel to report its own build in
/// that call, and would log that the report is missing.
async fn with_build(contact: PeerContact, link: &Link, credentials: &Credentials) -> PeerContact {
    let reports_build = matches!(link.peer().role, Role::Sentinel | Role::Actuator);
    let is_sentinel = credentials.identity().role == Role::Sentinel;
    match contact {
        PeerContact::Answered { clock_skew_ms, .. } if reports_build && !is_sentinel => {
            let party = meet(link, None, STEP_TIMEOUT).await.ok();
            PeerContact::Answered { build_id: party.map(|it| it.runs_as.build.to_string()), clock_skew_ms }
        }
        other => other,
    }
}

async fn request_cluster(link: &Link) -> PeerContact {
    let mut client = AuthorityClient::with_interceptor(link.channel(), link.interceptor());
    let asked_ms = world::now_unix_ms();
    let answer = client.cluster(v1::ClusterRequest::default());
    match world::timeout(STEP_TIMEOUT, answer).await {
        Ok(Ok(answer)) => {
            let answer = answer.into_inner();
            let now_ms = world::now_unix_ms();
            PeerContact::Answered {
                build_id: Some(answer.build_id).filter(|it| !it.is_empty()),
                clock_skew_ms: Some(skew_ms(asked_ms, now_ms, answer.clock_ms)),
            }
        }
        Ok(Err(status)) => contact_from_status(&status),
        Err(late) => PeerContact::Silent(late.to_string()),
    }
}

/// How far the peer's clock is ahead of this host's clock. The peer has read its clock between `asked_ms` and `now_ms`,
/// so the result is the distance of `peer_clock_ms` from that interval, and 0 within it.
fn skew_ms(asked_ms: u64, now_ms: u64, peer_clock_ms: u64) -> i64 {
    let nearest = peer_clock_ms.clamp(asked_ms.min(now_ms), now_ms.max(asked_ms));
    let difference = i128::from(peer_clock_ms) - i128::from(nearest);
    i64::try_from(difference).unwrap_or(i64::MAX)
}

fn contact_from_status(status: &Status) -> PeerContact {
    match classify_failure(status) {
        TransportFailure::NotTrusted(reason) => {
            PeerContact::NotTrusted { text: reason.to_string(), next: reason.hint() }
        }
        TransportFailure::NeverConnected => PeerContact::Silent(status_text(status)),
        // A status with a source comes from the transport. One without a source is the peer's refusal, which is an
        // answer.
        TransportFailure::CutOff if status.source().is_some() => PeerContact::Silent(status_text(status)),
        TransportFailure::CutOff => PeerContact::Answered { build_id: None, clock_skew_ms: None },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_the_call_is_no_skew() {
        assert_eq!(skew_ms(1_000, 4_000, 1_500), 0);
        assert_eq!(skew_ms(1_000, 4_000, 9_000), 5_000);
        assert_eq!(skew_ms(1_000, 4_000, 400), -600);
        // The clock here was set back meanwhile.
        assert_eq!(skew_ms(4_000, 1_000, 2_000), 0);
    }

    #[test]
    fn a_refusal_by_the_service_proves_the_contact() {
        let contact = contact_from_status(&Status::unimplemented("no such method"));
        assert!(matches!(contact, PeerContact::Answered { .. }), "{contact:?}");
    }
}
