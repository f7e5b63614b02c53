//! Which of the parties that every landing needs are known to be down.
//!
//! A party that this caller may not ask is not known to be down: its listener or a firewall rejects the caller anyway.

use std::collections::BTreeSet;
use std::error::Error;
use std::io;
use std::time::Duration;

use futures::future::join_all;
use redlatch_link::transport::{self, Failed, Link, NotTrusted};
use redlatch_link::{Role, world};
use redlatch_proto::v1;
use redlatch_proto::v1::party_client::PartyClient;
use redlatch_types::records::{ActorKind, RosterVerifier};
use tonic::Code;

use crate::answer::Status;
use crate::client::Client;

/// How many verifiers a decision needs, and in how many failure domains. A receipt needs as many witnesses.
const VERIFIERS_MIN: usize = 3;

/// How a party responds to a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Response {
    /// The party runs. It may have rejected the call or the caller's certificate.
    Runs,
    /// Its host says that nothing listens.
    NoListener,
    /// No usable answer. A firewall looks the same.
    Silence,
}

/// Role and name of every party that is known to be down. Asks all at the same time, each for at most `within`.
pub(super) async fn ask(client: &Client, within: Duration) -> Vec<(Role, String)> {
    let (holder, _) = client.certificate();
    let Some(Ok(caller)) = holder.split('/').next().map(str::parse::<Role>) else {
        return Vec::new();
    };
    let verifiers = client.rosters().roster().verifiers.iter();
    let verifiers = verifiers.map(|it| client.verifier(it.verifier_id.as_str()));
    let links = [client.sentinel(), client.hold_line()].into_iter();
    // The configuration may have no address for a party.
    let questions = links.chain(verifiers).flatten().map(|link| async move {
        let (party, response) = (link.peer(), response(&link, within).await);
        // Persons have the role of agents, but must reach the sentinel to raise a RED.
        let is_silent_sentinel = (party.role, response) == (Role::Sentinel, Response::Silence);
        let is_down = is_down(caller, party.role, response)
            || (is_silent_sentinel && is_person(client, within).await);
        is_down.then(|| (party.role, party.name.clone()))
    });
    join_all(questions).await.into_iter().flatten().collect()
}

async fn is_person(client: &Client, within: Duration) -> bool {
    let signer = world::timeout(within, client.signer_by_genesis()).await;
    matches!(signer, Ok(Ok(it)) if it.subject.actor_kind == ActorKind::Human)
}

async fn response(link: &Link, within: Duration) -> Response {
    let mut party = PartyClient::with_interceptor(link.channel(), link.interceptor());
    let status = match world::timeout(within, party.meet(v1::MeetRequest::default())).await {
        Ok(Ok(_)) => return Response::Runs,
        Ok(Err(status)) => status,
        Err(_) => return Response::Silence,
    };
    // A verifier does not have this service.
    let rejects_call = matches!(status.code(), Code::Unimplemented | Code::PermissionDenied);
    let rejects_caller = matches!(
        transport::failed(&status),
        Failed::NotTrusted(NotTrusted::OurCertificate { .. })
    );
    let mut causes = std::iter::successors(status.source(), |&it| it.source());
    let is_refused = |error: &io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
    if rejects_call || rejects_caller {
        Response::Runs
    } else if causes.any(|it| it.downcast_ref().is_some_and(is_refused)) {
        Response::NoListener
    } else {
        Response::Silence
    }
}

/// Whether a caller can conclude from this response that the party is down.
fn is_down(caller: Role, party: Role, response: Response) -> bool {
    match (caller, party) {
        (Role::Operator, _) | (Role::Gate, Role::Actuator) => response != Response::Runs,
        // The sentinel admits these roles, but its firewall may drop their calls.
        (Role::Client | Role::Runner | Role::Gate, Role::Sentinel) => {
            response == Response::NoListener
        }
        _ => false,
    }
}

/// One sentence for each outage that blocks landings. `report` adds what the nodes know.
pub(super) fn hints(
    down: &[(Role, String)],
    verifiers: &[RosterVerifier],
    report: &Status,
) -> Vec<String> {
    let start = "or run redlatch doctor on";
    let pinned = down.iter().filter(|(role, _)| *role != Role::Verifier);
    let mut hints: Vec<String> = pinned
        .map(|(role, name)| {
            format!("{role}/{name} is down, so nothing lands. Start it, {start} its host")
        })
        .collect();
    let (missing, running): (Vec<_>, Vec<_>) = verifiers
        .iter()
        .partition(|it| down.contains(&(Role::Verifier, it.verifier_id.to_string())));
    let domains: BTreeSet<&str> = running
        .iter()
        .map(|it| it.failure_domain.as_str())
        .collect();
    if !missing.is_empty() && domains.len() < VERIFIERS_MIN {
        let names: Vec<&str> = missing.iter().map(|it| it.verifier_id.as_str()).collect();
        hints.push(format!(
            "too few verifiers run: {VERIFIERS_MIN} in different failure domains are needed. Start {}, {start} their hosts",
            names.join(", ")
        ));
    }
    if hints.is_empty() {
        hints.extend(hint_of_nodes(report).map(str::to_owned));
    }
    hints
}

/// An outage that the nodes report. It also shows to callers that may not ask the party.
fn hint_of_nodes(report: &Status) -> Option<&'static str> {
    let answering = report.nodes.iter();
    let answering = answering.filter(|it| it.unreachable.is_none() && !it.earlier_history);
    let answering: Vec<_> = answering.collect();
    if !answering.is_empty() && answering.iter().all(|it| it.witnesses_missing) {
        return Some(
            "too few verifiers witness the journal, so nothing lands. Run redlatch doctor on their hosts",
        );
    }
    // The age of the test comes from a node's clock.
    let is_age_known = report.stop_path_age_ms.is_some() && answering.iter().all(|it| it.clock_fit);
    (is_age_known && !report.stop_path_proven).then_some(
        "sentinel and actuator no longer test the stop path, so nothing lands. Run redlatch doctor on their hosts",
    )
}

#[cfg(test)]
mod tests {
    use redlatch_types::{Digest, PublicKey};

    use super::*;
    use crate::answer::Node;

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
            let judged = [Response::NoListener, Response::Silence].map(down);
            assert_eq!(judged, expected, "{caller} asks {party}");
            assert!(!down(Response::Runs));
        }
    }

    #[test]
    fn a_verifier_is_needed_if_the_others_are_in_too_few_failure_domains() {
        let verifier = |(name, domain): (&str, &str)| RosterVerifier {
            verifier_id: name.parse().expect("a name"),
            identifier: 1,
            failure_domain: domain.parse().expect("a name"),
            vote_key: PublicKey([1; 32]),
            witness_key: PublicKey([2; 32]),
            builds_digest: Digest::ZERO,
            policy_digest: Digest::ZERO,
            admission_optional: None,
        };
        let verifiers = [("v1", "a"), ("v2", "a"), ("v3", "b"), ("v4", "c")].map(verifier);
        let without = |name: &str| {
            let down = [(Role::Verifier, name.to_owned())];
            hints(&down, &verifiers, &Status::default()).concat()
        };
        assert_eq!(without("v1"), "");
        assert!(without("v3").contains("Start v3,"));
    }

    #[test]
    fn believes_the_nodes_about_witnesses_and_the_stop_path() {
        let hint = |witnesses_missing: [bool; 2], clock_fit, age_ms: Option<u64>| {
            let node = |witnesses_missing| Node {
                witnesses_missing,
                clock_fit,
                ..Node::default()
            };
            let report = Status {
                nodes: witnesses_missing.map(node).to_vec(),
                stop_path_age_ms: age_ms.map(Into::into),
                ..Status::default()
            };
            hint_of_nodes(&report).unwrap_or_default()
        };
        assert!(hint([true, true], true, None).contains("witness"));
        assert_eq!(hint([true, false], true, None), "");
        assert!(hint([false; 2], true, Some(400_000)).contains("stop path"));
        assert_eq!(hint([false; 2], false, Some(400_000)), "");
    }
}
