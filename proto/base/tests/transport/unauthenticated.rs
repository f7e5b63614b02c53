//! Tests that unauthenticated connections neither stop nor fill the listener.

use std::sync::Arc;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::Role;
use redlatch_base::transport::{Dialer, Limits};
use redlatch_fakes::certificates::{Authority, Files, key, peer, pin};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::service::{TestServer, is_identified_as};

/// Connections that one source opens without finishing a handshake. More than the listener allows.
const CROWD: usize = 300;

struct Scene {
    running: TestServer,
    dialer: Dialer,
}

impl Scene {
    async fn new(limits: Limits) -> Scene {
        let root = Authority::root();
        let key = key();
        let node = Files::with_key(&root, &peer(Role::Node, "n1"), &key).load();
        let client = Files::of(&root, &peer(Role::Client, "a")).pinned("node/n1", pin(&key)).load();
        Scene { running: TestServer::start(&node, &[Role::Client], limits).await, dialer: Dialer::new(client) }
    }

    /// Waits without a timeout: if the listener is stuck, the test hangs.
    async fn serves(&self) -> bool {
        let address = self.running.address.to_string();
        let link = self.dialer.channel(&address, &peer(Role::Node, "n1")).expect("a valid address");
        is_identified_as(&link, "client/a").await.expect("the call must succeed")
    }

    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.running.address).await.expect("the connection must succeed")
    }
}

/// Limits with such a long handshake deadline that only the other limits can protect the listener.
fn limits_without_deadline() -> Limits {
    Limits { handshake_deadline: Duration::from_secs(24 * 3600), ..Limits::default() }
}

fn client_hello() -> Vec<u8> {
    let provider = redlatch_base::transport::tls_provider();
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("a version")
        .with_root_certificates(rustls::RootCertStore::empty())
        .with_no_client_auth();
    let name = ServerName::try_from("n1").expect("a name");
    let mut tls = rustls::ClientConnection::new(Arc::new(config), name).expect("a connection");
    let mut hello = Vec::new();
    tls.write_tls(&mut hello).expect("the write must succeed");
    hello
}

#[tokio::test]
async fn closes_a_connection_with_garbage_and_serves_the_next_one() {
    let scene = Scene::new(limits_without_deadline()).await;
    let messages: [&[u8]; 5] = [
        b"GET / HTTP/1.1\r\nhost: n1\r\n\r\n",
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
        &[0xff; 512],
        &[0x16, 3, 1, 0xff, 0xff, 1],
        b"\n",
    ];
    for message in messages {
        let mut tcp = scene.connect().await;
        tcp.write_all(message).await.expect("the send must succeed");
        tcp.shutdown().await.expect("the shutdown must succeed");
        let mut answer = Vec::new();
        tcp.read_to_end(&mut answer).await.ignore("the other side may close the connection early");
        assert!(!answer.starts_with(b"HTTP"), "no HTTP before TLS: {message:?}");
        assert!(scene.serves().await, "{message:?}");
    }
}

#[tokio::test]
async fn resets_do_not_stop_the_listener() {
    let scene = Scene::new(limits_without_deadline()).await;
    for bytes in [&b""[..], b"\x16\x03\x01"] {
        for _ in 0..20 {
            let mut tcp = scene.connect().await;
            tcp.write_all(bytes).await.expect("the send must succeed");
            tcp.set_zero_linger().expect("set");
            drop(tcp);
        }
        assert!(scene.serves().await);
    }
}

#[tokio::test]
async fn a_silent_crowd_of_one_source_does_not_keep_others_out() {
    let scene = Scene::new(limits_without_deadline()).await;
    let hello = client_hello();
    let mut crowd = Vec::new();
    for n in 0..CROWD {
        let mut tcp = scene.connect().await;
        // Half of them send nothing, the others stop within their ClientHello.
        tcp.write_all(&hello[..(n % 2) * hello.len() / 2]).await.expect("the send must succeed");
        crowd.push(tcp);
    }
    assert!(scene.serves().await);
    // The oldest connection was closed. The newest may still be open.
    let mut byte = [0; 1];
    assert!(!matches!(crowd[0].read(&mut byte).await, Ok(1)), "the first was closed");
}

#[tokio::test]
async fn a_handshake_ends_at_its_deadline() {
    let scene = Scene::new(Limits { handshake_deadline: Duration::from_millis(1), ..Limits::default() }).await;
    let mut silent = scene.connect().await;
    let mut answer = Vec::new();
    silent.read_to_end(&mut answer).await.ignore("the other side may close the connection early");
    assert!(answer.is_empty(), "the listener must send nothing");
}

#[tokio::test]
async fn one_source_cannot_hold_all_connections() {
    let scene = Scene::new(Limits { connections_per_source_max: 2, ..limits_without_deadline() }).await;
    let address = scene.running.address.to_string();
    let link = || scene.dialer.channel(&address, &peer(Role::Node, "n1")).expect("a valid address");
    let links = [link(), link()];
    for link in &links {
        assert!(is_identified_as(link, "client/a").await.expect("the call must succeed"));
    }
    assert!(is_identified_as(&link(), "client/a").await.is_err(), "the share is used up");
    assert!(is_identified_as(&links[0], "client/a").await.expect("an open connection must stay open"));
}
