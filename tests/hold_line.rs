//! Tests the last line of defence: a RED reaches a crowded actuator, and denies a push while all
//! nodes are down.

use std::net::SocketAddr;

use redlatch_base::Ignore;
use redlatch_proto::v1;
use redlatch_tests::caller::{Caller, HoldLineCalls, random};
use redlatch_tests::cluster::{Cluster, STEP_TIMEOUT};
use redlatch_tests::eventually;
use redlatch_tests::organism::Organism;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpSocket;
use tokio::task::JoinHandle;
use tonic::Status;

/// Exit code of errors that may pass later.
const UNAVAILABLE: i32 = 4;
/// Maximum number of open descriptors of the crowded actuator.
const DESCRIPTORS: u64 = 256;
/// Number of clients at the diagnostics page. More than [`DESCRIPTORS`].
const CROWD: usize = 300;
/// Half of the strangers at each other listener. Together more than a quarter of [`DESCRIPTORS`].
const STRANGERS: usize = 40;

#[test]
fn a_red_denies_a_push_by_the_hold_line_alone_with_every_node_down() {
    let mut organism = Organism::start("alone");
    let commit = organism.commit("first");
    // Stop the actuator, so that the landing is committed but the gate does not move the ref.
    organism.stop("actuator");
    let landed = organism.land(&commit, 15);
    landed.assert_exit(UNAVAILABLE, &["hold_line_missing", "--intent"]);
    let frozen = organism.last_leaf("frozen").expect("the intent must be frozen");
    let intent = frozen["fields"]["intent"].as_str().expect("a digest");
    organism.start_again("actuator");

    for node in Cluster::names() {
        organism.kill(node);
    }
    let push = organism.push(&commit, intent);
    assert_ne!(push.code, Some(0), "{push:#?}");
    assert!(!push.err.contains("held"), "{push:#?}");
    let raise = ["red", "raise", "--scope", "action:land"];
    organism.tool(&[&raise[..], &["--reason", "nobody else is there"]].concat()).assert_exit(0, &[]);
    eventually("the gate denies the push because of the hold", STEP_TIMEOUT, || {
        let push = organism.push(&commit, intent);
        assert_ne!(push.code, Some(0), "{push:#?}");
        let reason = "refused held: The actuator holds this scope";
        push.err.contains(reason).then_some(())
    });
    assert_eq!(organism.head(), None, "the branch must not exist");
}

/// Connects again and again from another address than the sentinel's. Sends `message`, and waits
/// until the connection is closed.
async fn stranger(address: SocketAddr, message: &'static [u8]) {
    let other_source = SocketAddr::from(([127, 0, 0, 2], 0));
    let connect = async || {
        let socket = TcpSocket::new_v4()?;
        socket.bind(other_source)?;
        let mut stream = socket.connect(address).await?;
        stream.write_all(message).await?;
        stream.read_to_end(&mut Vec::new()).await
    };
    loop {
        // Connect again after any error.
        connect().await.ignore("the loop connects again after any error");
        tokio::task::yield_now().await;
    }
}

/// Asks the actuator for a permit beat, its signed list of everything that is stopped.
async fn ask(line: &mut HoldLineCalls) -> Result<(), Status> {
    let nonce = random().0.to_vec();
    line.permit(v1::PermitRequest { nonce }).await.map(drop)
}

/// Opens connections of gates that never stop asking, until the actuator rejects one. Then gates
/// have taken every connection that they can get. Opens them one by one, so that the handshakes do
/// not disturb each other.
fn crowd_of_gates(gate: &Caller) -> Vec<JoinHandle<()>> {
    let mut crowd = Vec::new();
    loop {
        let mut line = gate.actuator();
        if gate.run(ask(&mut line)).is_err() {
            return crowd;
        }
        crowd.push(gate.spawn(async move {
            loop {
                ask(&mut line).await.ignore("the loop connects again after any error");
            }
        }));
    }
}

/// Connects strangers to every listener of the actuator, again and again.
fn crowd_of_strangers(organism: &Organism, gate: &Caller) -> Vec<JoinHandle<()>> {
    let at = |listener| organism.address("actuator", listener);
    let mut crowd = Vec::new();
    for _ in 0..CROWD {
        crowd.push(gate.spawn(stranger(at("diagnostics"), b"GET ")));
    }
    for _ in 0..STRANGERS {
        // One half sends nothing, the other half only the beginning of a handshake.
        for word in [&b""[..], b"\x16\x03\x01"] {
            crowd.push(gate.spawn(stranger(at("red"), word)));
            crowd.push(gate.spawn(stranger(at("hold"), word)));
        }
    }
    crowd
}

#[test]
fn a_red_reaches_an_actuator_with_exhausted_connections() {
    let mut organism = Organism::start_with_failpoints("crowded");
    let gate = Caller::of(&organism, "clients/gate");
    organism.stop("sentinel");
    let actuator = organism.process("actuator");
    actuator.limit_descriptors(DESCRIPTORS);
    let mut crowd = crowd_of_gates(&gate);
    // Gates can take half of the descriptors, except for those that the actuator itself needs.
    assert!(crowd.len() as u64 >= DESCRIPTORS / 4);
    crowd.extend(crowd_of_strangers(&organism, &gate));

    // The sentinel must open a new connection to deliver its RED.
    organism.start_again("sentinel");
    let raise = ["red", "raise", "--scope", "everything", "--reason", "crowds"];
    organism.tool(&raise).assert_exit(0, &[]);
    let delivered = "redlatch_sentinel_deliveries_total{target=\"actuator\",result=\"answered\"}";
    eventually("the actuator has stored the RED", STEP_TIMEOUT, || {
        (organism.metric("sentinel", delivered) >= 1.0).then_some(())
    });
    assert!(crowd.iter().all(|task| !task.is_finished()));
    crowd.iter().for_each(JoinHandle::abort);
}
