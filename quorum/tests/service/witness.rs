//! Tests the verifiers as witnesses: they never witness two histories, and report them to the sentinel.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};

use redlatch_ballot::witness::CosignRequest;
use redlatch_base::Ignore;
use redlatch_base::transport::{Limits, Listener, Routes};
use redlatch_base::{Role, transport, world};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_proto::v1::sentinel_server::{Sentinel, SentinelServer};
use redlatch_proto::v1::witness_response::Result as Wire;
use redlatch_types::checkpoint::Origin;
use redlatch_types::limits::HEAD_BYTES_MAX;
use redlatch_types::note::Note;
use redlatch_types::policy::{NotMet, Policy, RequiredSigners, TreeHeadError};
use redlatch_types::records::ForkReport;
use redlatch_types::{Canonical, Envelope};
use tokio::sync::mpsc;
use tonic::{Request, Response, Status};

use crate::quorum::{NAMES, Quorum, key};
use redlatch_kit::history::History;

fn request(presented: &CosignRequest) -> v1::WitnessRequest {
    let CosignRequest { old_size, old_root, proof, tree_head } = presented;
    v1::WitnessRequest::new(*old_size, old_root, proof, tree_head)
}

/// Sends a head to one witness.
pub(crate) async fn present(quorum: &Quorum, witness: &str, presented: &CosignRequest) -> Wire {
    let mut client = quorum.client(Role::Node, "n1", witness);
    let answer = client.witness(request(presented)).await.unwrap();
    answer.into_inner().result.unwrap()
}

/// Sends a head, and adds the cosignature to the note.
async fn cosign(quorum: &Quorum, witness: &str, presented: &CosignRequest, note: &mut Note) {
    match present(quorum, witness, presented).await {
        Wire::Cosignature(line) => note.add(line.parse().unwrap()).unwrap(),
        other => panic!("{witness}: {other:?}"),
    }
}

/// A fake sentinel that passes all calls to the test.
pub(crate) struct FakeSentinel {
    alarms: mpsc::UnboundedSender<Envelope>,
    /// The beats that verifiers remember, with the verifiers' names.
    remembered_beats: mpsc::UnboundedSender<(String, Vec<u8>)>,
    beat: Arc<Mutex<Option<Vec<u8>>>>,
}

/// The test's access to the calls that a [`FakeSentinel`] gets.
pub(crate) struct SentinelCalls {
    pub(crate) alarms: mpsc::UnboundedReceiver<Envelope>,
    pub(crate) remembered_beats: mpsc::UnboundedReceiver<(String, Vec<u8>)>,
    /// The sentinel's answer. Empty if other verifiers remember another outbox.
    pub(crate) beat: Arc<Mutex<Option<Vec<u8>>>>,
}

impl FakeSentinel {
    /// Starts a fake sentinel. Verifiers that start later get its address.
    pub(crate) async fn serve(quorum: &mut Quorum) -> SentinelCalls {
        let own = quorum.authority.credentials(Role::Sentinel, "sentinel");
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let listener = Listener::bind(any, &own, &[Role::Verifier], Limits::default());
        let listener = listener.await.unwrap();
        quorum.sentinel = Some(listener.address().to_string());
        let (alarm_sender, alarms) = mpsc::unbounded_channel();
        let (remembered_beats, remembered) = mpsc::unbounded_channel();
        let beat = Arc::default();
        let sentinel = FakeSentinel { alarms: alarm_sender, remembered_beats, beat: Arc::clone(&beat) };
        let routes = Routes::new().service(SentinelServer::new(sentinel));
        world::spawn(transport::serve(listener, routes, std::future::pending()));
        SentinelCalls { alarms, remembered_beats: remembered, beat }
    }
}

#[tonic::async_trait]
impl Sentinel for FakeSentinel {
    async fn alarm(&self, request: Request<v1::AlarmRequest>) -> Result<Response<v1::AlarmResponse>, Status> {
        let alarm = Envelope::from_canonical(&request.into_inner().alarm).unwrap();
        self.alarms.send(alarm).unwrap();
        Ok(Response::new(v1::AlarmResponse { outbox_epoch: 1 }))
    }
    async fn evaluate(&self, _: Request<v1::EvaluateRequest>) -> Result<Response<v1::EvaluateResponse>, Status> {
        Err(Status::unimplemented("no witness makes this call"))
    }
    async fn raise(&self, _: Request<v1::RaiseRequest>) -> Result<Response<v1::RaiseResponse>, Status> {
        Err(Status::unimplemented("no witness makes this call"))
    }
    async fn report(&self, _: Request<v1::ReportRequest>) -> Result<Response<v1::ReportResponse>, Status> {
        Err(Status::unimplemented("no witness makes this call"))
    }
    async fn remember(&self, request: Request<v1::RememberRequest>) -> Result<Response<v1::RememberResponse>, Status> {
        let verifier = transport::caller(&request)?.name;
        self.remembered_beats
            .send((verifier, request.into_inner().beat))
            .ignore("fails if the test does not read the beats");
        let beat = self.beat.lock().unwrap().clone();
        beat.map(|beat| Response::new(v1::RememberResponse { beat }))
            .ok_or_else(|| Status::unimplemented("the test has set no beat"))
    }
    async fn outbox(&self, _: Request<v1::OutboxRequest>) -> Result<Response<v1::OutboxResponse>, Status> {
        Err(Status::unimplemented("no witness makes this call"))
    }
}

/// Starts four verifiers and a fake sentinel.
async fn witnesses() -> (Quorum, Policy, mpsc::UnboundedReceiver<Envelope>) {
    let mut quorum = Quorum::new().await;
    let alarms = FakeSentinel::serve(&mut quorum).await.alarms;
    for name in NAMES {
        quorum.start(name).await.unwrap();
    }
    quorum.ready(&NAMES).await;
    let policy = Policy::of(&origin(&quorum), &quorum.journal.genesis().roster).unwrap();
    (quorum, policy, alarms)
}

fn origin(quorum: &Quorum) -> Origin {
    *quorum.journal.policy().origin()
}

#[tokio::test(flavor = "multi_thread")]
async fn three_cosignatures_make_a_witnessed_head_and_survive_a_restart() {
    let (mut quorum, policy, _alarms) = witnesses().await;
    let history = History::new(origin(&quorum), 40, 40, [1, 2]);
    let (first, next) = (history.presented(0, 9), history.presented(9, 40));
    let mut note = first.tree_head.clone();
    for (witness, missing) in [("v1", 1), ("v2", 2)] {
        cosign(&quorum, witness, &first, &mut note).await;
        let few = TreeHeadError::NotMet(NotMet::WitnessesMissing { found: missing, needed: 3 });
        assert_eq!(policy.accept(&note, RequiredSigners::Quorum), Err(few));
    }
    cosign(&quorum, "v4", &first, &mut note).await;
    policy.accept(&note, RequiredSigners::Quorum).unwrap();

    quorum.stop("v4").await;
    quorum.start("v4").await.unwrap();
    quorum.ready(&["v4"]).await;
    // The witness remembers its last head, and demands a proof that starts there.
    let last = Wire::Last(first.tree_head.to_string());
    assert_eq!(present(&quorum, "v4", &history.presented(0, 20)).await, last);
    cosign(&quorum, "v4", &next, &mut next.tree_head.clone()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn witnesses_reject_a_forked_journal_and_report_the_node_that_signed_both() {
    let (quorum, policy, mut alarms) = witnesses().await;
    // Node 1 is the leader and signs two journals: one with the RED together with node 2, one with the COMMIT with node
    // 3.
    let red = History::new(origin(&quorum), 12, 7, [1, 2]);
    let commit = History::new(origin(&quorum), 15, 7, [1, 3]);
    let (red_head, commit_head) = (red.presented(0, 12), commit.presented(0, 15));
    let (mut red_note, mut commit_note) = (red_head.tree_head.clone(), commit_head.tree_head.clone());
    cosign(&quorum, "v1", &red_head, &mut red_note).await;
    cosign(&quorum, "v2", &red_head, &mut red_note).await;
    cosign(&quorum, "v3", &commit_head, &mut commit_note).await;
    cosign(&quorum, "v4", &commit_head, &mut commit_note).await;
    for note in [&red_note, &commit_note] {
        policy.accept(note, RequiredSigners::Nodes).unwrap();
        let few = TreeHeadError::NotMet(NotMet::WitnessesMissing { found: 2, needed: 3 });
        assert_eq!(policy.accept(note, RequiredSigners::Quorum), Err(few));
    }
    // Neither head can get a third cosignature: the witness demands a proof from its last head, and there is none.
    let last = Wire::Last(red_head.tree_head.to_string());
    assert_eq!(present(&quorum, "v1", &commit_head).await, last);
    let forked = Wire::Refused(v1::Unwitnessed::Forked.into());
    let from_there = commit.presented(12, 15);
    assert_eq!(present(&quorum, "v1", &from_there).await, forked);
    assert_eq!(present(&quorum, "v1", &red_head).await, forked, "after two histories, the witness must cosign no head");

    let envelope = alarms.recv().await.unwrap();
    let accusation = envelope.open::<ForkReport>().unwrap();
    assert_eq!(*accusation.key(), key(21).public_key(), "v1 must sign the report with its vote key");
    let evidence = ForkReport::of(&red_head.tree_head, &commit_head.tree_head);
    assert_eq!(*accusation.record(), evidence);
    let signers = |note: &Note| {
        let lines = note.signatures().iter();
        lines.map(|line| line.name.to_string()).collect::<Vec<_>>()
    };
    let (one, other) = (signers(&red_head.tree_head), signers(&commit_head.tree_head));
    let both: Vec<_> = one.iter().filter(|name| other.contains(name)).collect();
    // One of the two is the journal's own name, which is on every head.
    assert_eq!(both.len(), 2);
    assert!(both[1].ends_with("/cosigner/n1"), "{both:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_a_head_of_one_node_and_malformed_requests() {
    let (quorum, _, _alarms) = witnesses().await;
    let alone = History::new(origin(&quorum), 9, 9, [2, 2]);
    let refused = Wire::Refused(v1::Unwitnessed::Head.into());
    assert_eq!(present(&quorum, "v1", &alone.presented(0, 9)).await, refused);
    let good = request(&History::new(origin(&quorum), 9, 9, [1, 2]).presented(0, 9));
    let bad = [
        v1::WitnessRequest { old_root: vec![0; 31], ..good.clone() },
        v1::WitnessRequest { proof: vec![vec![0; 32]; 64], ..good.clone() },
        v1::WitnessRequest { head: String::new(), ..good.clone() },
    ];
    let mut client = quorum.client(Role::Node, "n1", "v1");
    for request in bad {
        let status = client.witness(request).await.unwrap_err();
        assert_eq!(status.code(), tonic::Code::InvalidArgument);
    }
    assert!(client.witness(good).await.is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_a_head_that_is_too_long_for_the_sentinel() {
    let (quorum, _, _alarms) = witnesses().await;
    let history = History::new(origin(&quorum), 9, 9, [1, 2]);
    let mut first = history.presented(0, 9);
    let mut padding = first.tree_head.signatures()[0].clone();
    padding.signature = vec![7; HEAD_BYTES_MAX];
    first.tree_head.add(padding).unwrap();
    let mut client = quorum.client(Role::Node, "n1", "v1");
    let refused = client.witness(request(&first)).await.expect_err("too long");
    assert_eq!(NoAnswer::of(&refused), Some(NoAnswer::Invalid));
}
