//! Tests that the upper half of the process's descriptors stays free for listeners that must always accept.
//!
//! This test has its own file, because it lowers the descriptor limit of the whole process.

#![cfg(not(madsim))]

#[path = "../../base/tests/transport/service.rs"]
#[allow(dead_code, reason = "other tests need more of it")]
mod service;

use std::fs::File;
use std::os::fd::AsRawFd;

use redlatch_base::Ignore;
use redlatch_base::Role;
use redlatch_base::transport::{Dialer, Limits};
use redlatch_fakes::certificates::{Authority, Files, key, peer, pin};
use redlatch_service::diagnostics::{self, Diagnostics};
use rustix::process::{Resource, Rlimit, setrlimit};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use service::{TestServer, any_free_port, is_identified_as};

/// The descriptor limit of the process.
const DESCRIPTORS: u64 = 200;

#[tokio::test]
async fn a_low_priority_listener_leaves_half_of_the_descriptors_to_others() {
    let (root, own) = (Authority::root(), key());
    let node = Files::with_key(&root, &peer(Role::Node, "n1"), &own).load();
    let client = Files::of(&root, &peer(Role::Client, "a"));
    let dialer = Dialer::new(client.pinned("node/n1", pin(&own)).load());
    let low_priority = Limits { low_priority: true, ..Limits::default() };
    let low_priority_server = TestServer::start(&node, &[Role::Client], low_priority).await;
    let ordinary_server = TestServer::start(&node, &[Role::Client], Limits::default()).await;
    let diagnostics_endpoint =
        diagnostics::start(any_free_port(), Diagnostics::default()).expect("the start must succeed");
    let serves = async |running: &TestServer| {
        let address = running.address.to_string();
        let link = dialer.channel(&address, &peer(Role::Node, "n1"));
        is_identified_as(&link.expect("an address"), "client/a").await.is_ok()
    };
    let answers_livez = async || {
        let mut stream = TcpStream::connect(diagnostics_endpoint.address()).await.expect("the connection must succeed");
        let ask = b"GET /livez HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
        let mut answer = Vec::new();
        stream
            .write_all(ask)
            .await
            .ignore("if the endpoint closes the connection before it has read this, the connection is reset");
        stream.read_to_end(&mut answer).await.ignore("the other side may close the connection early");
        answer.ends_with(b"alive\n")
    };

    let limit = Rlimit { current: Some(DESCRIPTORS), maximum: Some(DESCRIPTORS) };
    setrlimit(Resource::Nofile, limit).expect("lower than before");
    // All descriptors below the half are in use now. An earlier connection could free one at any time, so none came first.
    let half = i32::try_from(DESCRIPTORS / 2).expect("small");
    let open = || File::open("/").expect("a descriptor must be free");
    let open_files: Vec<File> = std::iter::repeat_with(open).take_while(|file| file.as_raw_fd() < half).collect();
    assert!(!serves(&low_priority_server).await && !answers_livez().await);
    assert!(serves(&ordinary_server).await, "the ordinary listener may use the upper half");
    drop(open_files);
    assert!(serves(&low_priority_server).await && answers_livez().await);
}
