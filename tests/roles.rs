//! Tests access control: every call with the certificate of every role, and with invalid
//! certificates.

use redlatch_base::Ignore;
use redlatch_base::Role;
use redlatch_base::exit::chain;
use redlatch_base::transport::{self, Tls, TransportFailure};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_tests::caller::Caller;
use redlatch_tests::cluster::{Cluster, STEP_TIMEOUT};
use redlatch_tests::eventually;
use redlatch_tests::identity::Authority;
use redlatch_types::event::Reply;
use redlatch_types::{Canonical, Digest, OrganismId, Refusal};
use tonic::{Code, Response, Status, Streaming};

/// Whether a service accepts a caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Access {
    /// The service has read the message.
    Open,
    /// The service rejected the caller.
    Closed,
}

/// Derives the access from the answer to an empty message.
///
/// # Panics
/// If the answer is ambiguous.
fn access<T>(call: &str, answer: Result<Response<T>, Status>) -> Access {
    let Err(status) = answer else {
        return Access::Open;
    };
    match NoAnswer::of(&status) {
        Some(NoAnswer::Denied) => return Access::Closed,
        Some(_) => return Access::Open,
        None => {}
    }
    match status.code() {
        Code::PermissionDenied | Code::Unauthenticated | Code::Unimplemented => Access::Closed,
        Code::InvalidArgument | Code::FailedPrecondition => Access::Open,
        // The handshake has failed.
        _ if matches!(transport::classify_failure(&status), TransportFailure::NotTrusted(_)) => Access::Closed,
        _ => panic!("{call}: {}", chain(&status)),
    }
}

/// The first answer on a stream. A service may accept a stream and then reject its first message.
async fn first_answer<T>(answers: Result<Response<Streaming<T>>, Status>) -> Result<Response<Option<T>>, Status> {
    answers?.into_inner().message().await.map(Response::new)
}

/// Counts the refused connections in n1's log.
fn refusals(cluster: &Cluster) -> usize {
    let log = std::fs::read_to_string(cluster.organism_folder().join("logs/n1.log"));
    log.expect("n1 writes it").matches("connection refused peer=").count()
}

/// Waits until n1's log has more than `before` refused connections.
fn wait_for_refusal(cluster: &Cluster, before: usize) {
    eventually("n1 logs the refusal", STEP_TIMEOUT, || (refusals(cluster) > before).then_some(()));
}

/// Raft ids of the nodes n2 and n3.
const N2: u64 = 2;
const N3: u64 = 3;
const PUBLIC_CALLS: usize = 14;
const PEER_CALLS: usize = 8;

/// Calls every method of the public service on n1.
fn probe_public_calls(caller: &Caller) -> [Access; PUBLIC_CALLS] {
    let mut client = caller.authority("n1");
    let nothing = v1::JournalRequest { from: u64::MAX, follow: false };
    caller.run(async move {
        [
            access("submit", client.submit(v1::SubmitRequest::default()).await),
            access("outcome", client.outcome(v1::OutcomeRequest::default()).await),
            access("status", client.status(v1::StatusRequest::default()).await),
            access("receipt", client.receipt(v1::ReceiptRequest::default()).await),
            access("leaf", client.leaf(v1::LeafRequest::default()).await),
            access("journal", client.journal(nothing).await),
            access("resource", client.resource(v1::ResourceRequest::default()).await),
            access("progress", client.progress(v1::ProgressRequest::default()).await),
            access("intents", client.intents(v1::IntentsRequest::default()).await),
            access("missions", client.missions(v1::MissionsRequest::default()).await),
            access("governance", client.governance(v1::GovernanceRequest::default()).await),
            access("rosters", client.rosters(v1::RostersRequest::default()).await),
            access("rollbacks", client.rollbacks(v1::RollbacksRequest::default()).await),
            access("cluster", client.cluster(v1::ClusterRequest::default()).await),
        ]
    })
}

/// Calls every method of the service for peers on a listener of n1 (`peers` or `clients`). The
/// messages claim to come from the node with the id `sender`.
fn probe_peer_calls(caller: &Caller, listener: &str, sender: u64) -> [Access; PEER_CALLS] {
    let mut client = caller.peer("n1", listener);
    let header = v1::SnapshotHeader { sender, ..Default::default() };
    let part = v1::SnapshotPart { header: Some(header), ..Default::default() };
    let append = v1::AppendRequest { sender, ..Default::default() };
    let vote = v1::VoteRequest { sender, ..Default::default() };
    let hello = v1::HelloRequest { sender, ..Default::default() };
    let reading = v1::ReadingRequest { sender, ..Default::default() };
    let heads = v1::HeadsRequest { sender, ..Default::default() };
    let leaves = v1::LeavesRequest { sender, ..Default::default() };
    let appends = futures::stream::iter([append]);
    caller.run(async move {
        [
            access("appends", first_answer(client.appends(appends).await).await),
            access("vote", client.vote(vote).await),
            access("snapshot", client.snapshot(futures::stream::iter([part])).await),
            access("hello", client.hello(hello).await),
            access("reading", client.reading(reading).await),
            access("heads", client.heads(heads).await),
            access("leaves", client.leaves(leaves).await),
            access("read_point", client.read_point(v1::ReadPointRequest { sender }).await),
        ]
    })
}

/// Returns a caller for each role. `init` does not issue a certificate for a runner or a brain, so
/// the test does.
fn every_role(cluster: &Cluster) -> Vec<(Role, Caller)> {
    let authority = Authority::of(&cluster.organism_folder());
    let organism = cluster.genesis().organism_id();
    let issued = |role: Role| {
        let folder = cluster.folder().process(role.as_str());
        authority.issue(organism, role, "ci", &folder, &authority)
    };
    Role::ALL
        .into_iter()
        .map(|role| {
            let folder = match role {
                Role::Node => "nodes/n2",
                Role::Verifier => "verifiers/v1",
                Role::Sentinel => "sentinel",
                Role::Actuator => "actuator",
                Role::Client => "clients/agent",
                Role::Gate => "clients/gate",
                Role::Operator => "clients/operator",
                Role::Runner | Role::Brain => return (role, Caller::with(cluster, &issued(role))),
            };
            (role, Caller::of(cluster, folder))
        })
        .collect()
}

/// The commands that each role may submit. The rows are the kinds of commands, in the order of
/// their wire numbers. The columns are the roles, in the order of `Role::ALL`: node, verifier,
/// sentinel, actuator, client, gate, operator, runner, brain.
const SUBMITS: [(&str, &str); 32] = [
    ("bootstrap", "........."),
    ("tick", "........."),
    ("activate quorum key", ".x......."),
    ("freeze intent", "....x.x.."),
    ("authorize", "........."),
    ("prepare", "........."),
    ("commit", "........."),
    ("abort", "........."),
    ("withdraw", "....x.x.."),
    ("claim effect", ".....x..."),
    ("report outcome", ".....x..."),
    ("latch red", "..x......"),
    ("store safety intent", "...x....."),
    ("prepare safety", "...x....."),
    ("claim safety", "...x....."),
    ("finish safety", "...x....."),
    ("acknowledge outbox", "..x......"),
    ("checkpoint", "......x.."),
    ("open challenge", "....x.x.."),
    ("authorize human", "........."),
    ("authorize policy", "........."),
    ("activate", "........."),
    ("root act", "......x.."),
    ("raise feature level", "......x.."),
    ("rejoin", "........."),
    ("prove stop path", "...x....."),
    ("count boot", ".x......."),
    ("record approval", "........."),
    ("record decline", "........."),
    ("mission", "....x.x.."),
    ("verify mission", ".......x."),
    ("answer mission", "....x.x.."),
];

/// Methods that only some roles may call, with the same columns.
const RESTRICTED_CALLS: [(&str, &str); 3] =
    [("support", "....x.x.."), ("feature", "......x.."), ("begin", "......x..")];

fn restricted_calls(caller: &Caller) -> [Access; RESTRICTED_CALLS.len()] {
    let mut client = caller.authority("n1");
    let mut founding = caller.founding("n1");
    caller.run(async move {
        [
            access("support", client.support(v1::SupportRequest::default()).await),
            access("feature", client.feature(v1::FeatureRequest::default()).await),
            access("begin", founding.begin(v1::BeginRequest::default()).await),
        ]
    })
}

#[test]
fn m1_i7_every_call_refuses_every_wrong_role() {
    let cluster = Cluster::start("roles");
    for (column, (role, caller)) in every_role(&cluster).into_iter().enumerate() {
        let node = role == Role::Node;
        let open_if = |may: bool| if may { Access::Open } else { Access::Closed };
        let before = refusals(&cluster);
        assert_eq!(probe_public_calls(&caller), [open_if(!node); PUBLIC_CALLS], "{role} on the client listener");
        assert_eq!(probe_peer_calls(&caller, "peers", N2), [open_if(node); PEER_CALLS], "{role} on the peer listener");
        // One of the two listeners must have rejected the role.
        wait_for_refusal(&cluster, before);
        // The listener for clients does not offer the service for peers.
        let on_client_listener = probe_peer_calls(&caller, "clients", N2);
        assert_eq!(
            on_client_listener,
            [Access::Closed; PEER_CALLS],
            "{role} on the client listener, for peers' methods"
        );
        if node {
            let forged = probe_peer_calls(&caller, "peers", N3);
            assert_eq!(forged, [Access::Closed; PEER_CALLS], "n2 in the name of n3");
            continue;
        }
        for (access, (call, row)) in restricted_calls(&caller).into_iter().zip(RESTRICTED_CALLS) {
            let may = row.as_bytes()[column] == b'x';
            assert_eq!(access, open_if(may), "{role} calls {call}");
        }
        for (number, (kind, row)) in (1_u8..).zip(SUBMITS) {
            let may = row.as_bytes()[column] == b'x';
            assert_eq!(may_submit(&caller, number), may, "{role} submits {kind}");
        }
    }
    // No call has stopped anything.
    cluster.assert_nodes_work();
}

/// Whether the role may submit this kind of command. The command itself is invalid, so an accepted
/// one is refused later.
fn may_submit(caller: &Caller, kind: u8) -> bool {
    let mut client = caller.authority("n1");
    let request = v1::SubmitRequest {
        // The last byte follows the end of the command. So a command without fields is invalid too.
        command: match kind {
            0..24 => vec![0x82, kind, 0x80, 0],
            _ => vec![0x82, 0x18, kind, 0x80, 0],
        },
        receipt_wait_ms: 0,
    };
    match caller.run(async move { client.submit(request).await }) {
        Ok(answer) => {
            let reply = Reply::from_canonical(&answer.into_inner().reply).expect("canonical");
            assert_eq!(reply, Reply::Refused(Refusal::NotCanonical));
            true
        }
        Err(status) => {
            assert_eq!(NoAnswer::of(&status), Some(NoAnswer::Denied), "{status}");
            false
        }
    }
}

#[track_caller]
fn assert_refused_everywhere(cluster: &Cluster, what: &str, tls: &Tls) {
    let caller = Caller::with(cluster, tls);
    let before = refusals(cluster);
    assert_eq!(probe_public_calls(&caller), [Access::Closed; PUBLIC_CALLS], "{what}");
    wait_for_refusal(cluster, before);
    let before = refusals(cluster);
    let access = probe_peer_calls(&caller, "peers", N2);
    assert_eq!(access, [Access::Closed; PEER_CALLS], "{what}");
    wait_for_refusal(cluster, before);
}

#[test]
fn accepts_a_certificate_by_organism_authority_and_key_not_by_name() {
    let cluster = Cluster::start("strangers");
    let ours = Authority::of(&cluster.organism_folder());
    let stranger = Authority::stranger();
    let organism = cluster.genesis().organism_id();
    let other = OrganismId(Digest::of(b"another organism"));
    let cases = [
        ("another organism's client", &ours, other, Role::Client, "agent"),
        ("another organism's node", &ours, other, Role::Node, "n2"),
        ("a strange authority's client", &stranger, organism, Role::Client, "agent"),
        ("a strange authority's node", &stranger, organism, Role::Node, "n2"),
        ("the sentinel with another key", &ours, organism, Role::Sentinel, "sentinel"),
        ("a node with another key", &ours, organism, Role::Node, "n2"),
        ("a node that is in no roster", &ours, organism, Role::Node, "n9"),
        ("a verifier that is in no roster", &ours, organism, Role::Verifier, "v9"),
    ];
    for (number, (what, authority, id, role, name)) in cases.into_iter().enumerate() {
        let folder = cluster.folder().process(&format!("case-{number}"));
        let tls = authority.issue(id, role, name, &folder, &ours);
        assert_refused_everywhere(&cluster, what, &tls);
    }
    // A valid certificate with a new name is accepted. This proves that the cases above can fail.
    let folder = cluster.folder().process("guest");
    let guest = ours.issue(organism, Role::Operator, "guest", &folder, &ours);
    let guest = Caller::with(&cluster, &guest);
    assert_eq!(probe_public_calls(&guest), [Access::Open; PUBLIC_CALLS]);
}

#[test]
fn bad_handshakes_and_silent_connections_block_no_client() {
    use std::io::Write;
    let cluster = Cluster::start("handshakes");
    let mut held = Vec::new();
    for node in Cluster::names() {
        for listener in ["peers", "clients"] {
            let address = cluster.address(node, listener);
            for number in 0..80 {
                let mut stream = std::net::TcpStream::connect(address).expect("it listens");
                if number % 2 == 0 {
                    stream
                        .write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
                        .ignore("the node may close the connection at once");
                }
                held.push(stream);
            }
        }
    }
    cluster.freeze("refs/heads/through-the-crowd");
    cluster.assert_nodes_work();
    drop(held);
}

#[test]
fn the_poll_of_a_firewall_is_no_sign_of_life() {
    let cluster = Cluster::start("firewall-poll");
    let operator = Caller::of(&cluster, "clients/operator");
    for folder in ["sentinel", "actuator", "verifiers/v1"] {
        let caller = Caller::of(&cluster, folder);
        let mut client = caller.authority("n1");
        let answer = caller.run(async move { client.rosters(v1::RostersRequest::default()).await });
        assert_eq!(access("rosters", answer), Access::Open);
    }
    let mut client = operator.authority("n1");
    let answer = operator.run(async move { client.presence(v1::PresenceRequest::default()).await });
    let calls = answer.expect("an answer").into_inner().last_calls;
    assert_eq!(Vec::from_iter(calls.into_iter().map(|it| it.party)), ["verifier/v1"]);
}
