//! Finds out how far the contact with another process gets: its name, its port, its certificate, its answer.
//!
//! Every process is asked for the state of its node. Only nodes have one. But any answer, also a refusal, proves that
//! both ends have accepted each other's certificates.

use std::error::Error as _;
use std::io;
use std::time::Duration;

use redlatch_base::exit::ProcessError;
use redlatch_base::transport::{Credentials, Dialer, Failed, Link, failed, status_text};
use redlatch_base::{PeerIdentity, Role, world};
use redlatch_proto::v1;
use redlatch_proto::v1::authority_client::AuthorityClient;
use redlatch_service::pins::meet;
use tokio::net::{TcpStream, lookup_host};
use tonic::Status;

use super::configuration::Called;
use super::judge::{Contact, PeerFacts};

/// Timeout of each step.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);

/// Contacts one process. Without credentials, only its port is tried.
pub(super) async fn ask(mut called: Called, credentials: Option<Credentials>) -> PeerFacts {
    let mut found = contact(&called, credentials.as_ref()).await;
    if !matches!(found, Contact::Answered { .. })
        && let Some(address) = credentials.as_ref().and_then(|own| new_address(&called, own))
    {
        called.address = address;
        found = contact(&called, credentials.as_ref()).await;
    }
    PeerFacts { name: format!("{}/{}", called.role, called.name), address: called.address, contact: found }
}

/// The address of a replaced party, unless the configuration has it.
fn new_address(called: &Called, own: &Credentials) -> Option<String> {
    let peer = PeerIdentity::new(own.organism(), called.role, called.name.as_str()).ok()?;
    own.directory().address_after_replacement(own.identity().role, &peer).filter(|it| *it != called.address)
}

async fn contact(called: &Called, credentials: Option<&Credentials>) -> Contact {
    let found = in_time(lookup_host(called.address.as_str())).await;
    let addresses: Vec<_> = match found {
        Ok(found) => found.collect(),
        Err(error) => return Contact::UnknownHost(error.to_string()),
    };
    if let Err(error) = in_time(TcpStream::connect(&addresses[..])).await {
        return Contact::Unreachable(error.to_string());
    }
    let Some(credentials) = credentials else {
        return Contact::OnlyPort;
    };
    match link(called, credentials) {
        Ok(link) => with_build(answer(&link).await, &link, credentials).await,
        Err(why) => Contact::NotTrusted {
            text: why,
            next: Some("correct the name and the address in the configuration".to_owned()),
        },
    }
}

async fn in_time<T>(step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let late = |_| Err(io::Error::from(io::ErrorKind::TimedOut));
    world::timeout(STEP_TIMEOUT, step).await.unwrap_or_else(late)
}

fn link(called: &Called, credentials: &Credentials) -> Result<Link, String> {
    let organism = credentials.organism();
    let peer = PeerIdentity::new(organism, called.role, called.name.as_str());
    let peer = peer.map_err(|error| format!("{} is no name: {error}", called.name))?;
    let dialer = Dialer::new(credentials.clone());
    let link = dialer.channel(&called.address, &peer);
    link.map_err(|error| error.to_string())
}

/// Adds the build of a sentinel or an actuator, which another service of theirs reports. A sentinel does not ask: the
/// actuator would log that its caller does not say what it runs as.
async fn with_build(contact: Contact, link: &Link, credentials: &Credentials) -> Contact {
    let reports = matches!(link.peer().role, Role::Sentinel | Role::Actuator);
    let is_sentinel = credentials.identity().role == Role::Sentinel;
    match contact {
        Contact::Answered { clock_skew_ms, .. } if reports && !is_sentinel => {
            let party = meet(link, None, STEP_TIMEOUT).await.ok();
            Contact::Answered { build_id: party.map(|it| it.runs_as.build.to_string()), clock_skew_ms }
        }
        other => other,
    }
}

async fn answer(link: &Link) -> Contact {
    let mut client = AuthorityClient::with_interceptor(link.channel(), link.interceptor());
    let asked_ms = world::now_unix_ms();
    let answer = client.cluster(v1::ClusterRequest::default());
    match world::timeout(STEP_TIMEOUT, answer).await {
        Ok(Ok(answer)) => {
            let answer = answer.into_inner();
            let now_ms = world::now_unix_ms();
            Contact::Answered {
                build_id: Some(answer.build_id).filter(|it| !it.is_empty()),
                clock_skew_ms: Some(skew_ms(asked_ms, now_ms, answer.clock_ms)),
            }
        }
        Ok(Err(status)) => refused(&status),
        Err(late) => Contact::Silent(late.to_string()),
    }
}

/// The clock of the other side minus the nearest time here at which it can have answered.
fn skew_ms(asked_ms: u64, now_ms: u64, theirs_ms: u64) -> i64 {
    let nearest = theirs_ms.clamp(asked_ms.min(now_ms), now_ms.max(asked_ms));
    let difference = i128::from(theirs_ms) - i128::from(nearest);
    i64::try_from(difference).unwrap_or(i64::MAX)
}

fn refused(status: &Status) -> Contact {
    match failed(status) {
        Failed::NotTrusted(reason) => Contact::NotTrusted { text: reason.to_string(), next: reason.hint() },
        Failed::NeverConnected => Contact::Silent(status_text(status)),
        // Only a status that the transport created has a source.
        Failed::CutOff if status.source().is_some() => Contact::Silent(status_text(status)),
        Failed::CutOff => Contact::Answered { build_id: None, clock_skew_ms: None },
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
        let contact = refused(&Status::unimplemented("no such method"));
        assert!(matches!(contact, Contact::Answered { .. }), "{contact:?}");
    }
}
