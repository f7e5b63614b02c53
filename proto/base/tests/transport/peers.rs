//! Tests links between processes of one organism: calls, rejections, reconnects, reloads and shutdown.

use std::time::Duration;

use redlatch_base::Role;
use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::transport::{Credentials, Dialer, Limits, Listener, TransportError};
use redlatch_fakes::certificates::{Authority, Files, key, leaf, organism, peer, pin, uri, write};
use redlatch_proto::answer::NoAnswer;
use tonic::Code;
use tonic_health::pb::HealthCheckRequest;

use crate::service::{TestServer, WAIT_FOR_RELEASE, any_free_port, client, is_identified_as, text_with_sources};

/// The credentials of a node, and what its clients need to trust it.
struct Fixture {
    root: Authority,
    node: Credentials,
    pin: String,
}

impl Fixture {
    fn new() -> Fixture {
        let root = Authority::root();
        let key = key();
        let node = Files::with_key(&root, &peer(Role::Node, "n1"), &key).pinned("node/n1", pin(&key)).load();
        Fixture { root, node, pin: pin(&key) }
    }

    fn client_files(&self, name: &str) -> Files {
        Files::of(&self.root, &peer(Role::Client, name)).pinned("node/n1", self.pin.clone())
    }

    fn dialer(&self, name: &str) -> Dialer {
        Dialer::new(self.client_files(name).load())
    }

    async fn serve(&self, limits: Limits) -> TestServer {
        TestServer::start(&self.node, &[Role::Client], limits).await
    }
}

#[tokio::test]
async fn identifies_each_caller_by_its_certificate() {
    let fixture = Fixture::new();
    let running = fixture.serve(Limits::default()).await;
    let address = running.address.to_string();
    for name in ["a", "b"] {
        let link = fixture.dialer(name).channel(&address, &peer(Role::Node, "n1")).expect("a valid address");
        assert!(is_identified_as(&link, &format!("client/{name}")).await.expect("the call must succeed"));
        assert!(!is_identified_as(&link, "client/other").await.expect("the call must succeed"));
    }
}

#[tokio::test]
async fn an_identity_claimed_in_metadata_changes_nothing() {
    let fixture = Fixture::new();
    let running = fixture.serve(Limits::default()).await;
    let link =
        fixture.dialer("a").channel(&running.address.to_string(), &peer(Role::Node, "n1")).expect("a valid address");
    let mut request = tonic::Request::new(HealthCheckRequest { service: "client/b".into() });
    let claim = format!("spiffe://{}/client/b", organism()).parse().expect("a header");
    request.metadata_mut().insert("redlatch-caller", claim);
    let answer = client(&link).check(request).await.expect("the call must succeed");
    assert_eq!(answer.get_ref().status(), tonic_health::pb::health_check_response::ServingStatus::NotServing);
}

#[tokio::test]
async fn sends_no_request_to_a_different_peer() {
    let fixture = Fixture::new();
    let running = fixture.serve(Limits::default()).await;
    let dialer = Dialer::new(fixture.client_files("a").pinned("node/n2", fixture.pin.clone()).load());
    let link = dialer.channel(&running.address.to_string(), &peer(Role::Node, "n2")).expect("a valid address");
    let refused = is_identified_as(&link, "client/a").await.expect_err("not n2");
    assert_eq!(refused.code(), Code::Unavailable, "{refused:?}");
    assert!(text_with_sources(&refused).contains("expected node/n2, found node/n1"), "{}", text_with_sources(&refused));
}

#[tokio::test]
async fn a_link_connects_again_by_itself() {
    let fixture = Fixture::new();
    let running = fixture.serve(Limits::default()).await;
    let address = running.address;
    let link = fixture.dialer("a").channel(&address.to_string(), &peer(Role::Node, "n1")).expect("a valid address");
    assert!(is_identified_as(&link, "client/a").await.expect("the call must succeed"));
    running.begin_stop().await.expect("the task must not panic").expect("the server must stop cleanly");
    assert!(is_identified_as(&link, "client/a").await.is_err(), "the server has stopped");
    let _running = TestServer::start_at(address, &fixture.node, &[Role::Client], Limits::default()).await;
    // Calls on the dead connection fail. The link replaces the connection by itself.
    let mut served = false;
    for _ in 0..1000 {
        served = is_identified_as(&link, "client/a").await.unwrap_or(false);
        if served {
            break;
        }
    }
    assert!(served);
}

#[tokio::test]
async fn a_reload_is_used_at_once_and_a_failed_one_changes_nothing() {
    let fixture = Fixture::new();
    let running = fixture.serve(Limits::default()).await;
    let address = running.address.to_string();
    let stranger = Authority::root();
    let files = fixture.client_files("a");
    // At first the certificate comes from an authority that only this process trusts.
    let first = key();
    write(&files.tls.authority, format!("{}{}", stranger.pem, fixture.root.pem).as_bytes());
    files.write_certificate(&stranger.sign(&leaf(vec![uri(peer(Role::Client, "a"))]), &first).pem());
    files.write_key(&first);
    let credentials = files.load();
    let dialer = Dialer::new(credentials.clone());
    let link = dialer.channel(&address, &peer(Role::Node, "n1")).expect("a valid address");
    assert!(is_identified_as(&link, "client/a").await.is_err(), "refused before");

    let second = key();
    files.write_certificate(&fixture.root.sign(&leaf(vec![uri(peer(Role::Client, "a"))]), &second).pem());
    let mismatch = credentials.reload().expect_err("the key is still the first");
    assert!(matches!(mismatch, TransportError::KeyMismatch { .. }), "{mismatch:?}");
    assert!(is_identified_as(&link, "client/a").await.is_err(), "refused still");
    files.write_key(&second);
    credentials.reload().expect("reloaded");
    assert!(is_identified_as(&link, "client/a").await.expect("served after"));

    files.write_certificate(&fixture.root.sign(&leaf(vec![uri(peer(Role::Client, "b"))]), &second).pem());
    let renamed = credentials.reload().expect_err("another identity");
    assert!(renamed.to_string().contains("expected client/a, found client/b"), "{renamed}");
    files.write_certificate("nothing");
    assert!(matches!(credentials.reload(), Err(TransportError::NotPem { .. })));
    let fresh = dialer.channel(&address, &peer(Role::Node, "n1")).expect("a valid address");
    assert!(is_identified_as(&fresh, "client/a").await.expect("served with what was in use"));
}

#[tokio::test]
async fn a_call_that_began_before_the_stop_is_finished() {
    let fixture = Fixture::new();
    let running = fixture.serve(Limits { drain: Duration::from_secs(600), ..Limits::default() }).await;
    let link =
        fixture.dialer("a").channel(&running.address.to_string(), &peer(Role::Node, "n1")).expect("a valid address");
    let calling = tokio::spawn(async move { is_identified_as(&link, WAIT_FOR_RELEASE).await });
    let gate = running.gate.clone();
    gate.entered.notified().await;
    let stopping = running.begin_stop();
    gate.release.notify_one();
    assert!(calling.await.expect("the task must not panic").expect("the call must succeed"));
    stopping.await.expect("the task must not panic").expect("the server must stop cleanly");
}

#[tokio::test]
async fn refuses_a_call_above_the_limit_of_its_caller_only() {
    let fixture = Fixture::new();
    let running = fixture.serve(Limits { calls_per_caller_max: 1, ..Limits::default() }).await;
    let address = running.address.to_string();
    let link = |name| {
        let link = fixture.dialer(name).channel(&address, &peer(Role::Node, "n1"));
        link.expect("a valid address")
    };
    let (first, again, other) = (link("a"), link("a"), link("b"));
    let calling = tokio::spawn(async move { is_identified_as(&first, WAIT_FOR_RELEASE).await });
    running.gate.entered.notified().await;
    // A second connection of the same caller counts for the same share.
    let refused = is_identified_as(&again, "client/a").await.expect_err("one more");
    assert_eq!(NoAnswer::of(&refused), Some(NoAnswer::Limit), "{refused}");
    assert!(is_identified_as(&other, "client/b").await.expect("the call must succeed"));
    running.gate.release.notify_one();
    assert!(calling.await.expect("the task must not panic").expect("the call must succeed"));
    assert!(is_identified_as(&again, "client/a").await.expect("the call must succeed"));
}

#[tokio::test]
async fn an_endless_call_does_not_delay_shutdown() {
    let fixture = Fixture::new();
    let running = fixture.serve(Limits { drain: Duration::from_millis(1), ..Limits::default() }).await;
    let link =
        fixture.dialer("a").channel(&running.address.to_string(), &peer(Role::Node, "n1")).expect("a valid address");
    let _endless = client(&link).watch(HealthCheckRequest::default()).await.expect("open");
    running.begin_stop().await.expect("the task must not panic").expect("the server must stop cleanly");
}

#[tokio::test]
async fn refuses_a_request_with_too_many_headers_but_keeps_the_connection() {
    let fixture = Fixture::new();
    let running = fixture.serve(Limits::default()).await;
    let link =
        fixture.dialer("a").channel(&running.address.to_string(), &peer(Role::Node, "n1")).expect("a valid address");
    let mut request = tonic::Request::new(HealthCheckRequest { service: "client/a".into() });
    request.metadata_mut().insert("filler", "x".repeat(16 * 1024).parse().expect("a header"));
    assert!(client(&link).check(request).await.is_err());
    assert!(is_identified_as(&link, "client/a").await.expect("the call must succeed"));
}

#[tokio::test]
async fn an_address_in_use_has_its_own_error() {
    let fixture = Fixture::new();
    let first = Listener::bind(any_free_port(), &fixture.node, &[Role::Client], Limits::default())
        .await
        .expect("the socket must be bound");
    let Err(second) = Listener::bind(first.address(), &fixture.node, &[Role::Client], Limits::default()).await else {
        panic!("bound twice");
    };
    assert!(matches!(second, TransportError::AddressInUse { .. }));
    assert_eq!(second.code(), ExitCode::Unavailable);
}

#[tokio::test]
async fn rejects_malformed_addresses() {
    let dialer = Fixture::new().dialer("a");
    for bad in ["", "localhost", "http://a:1", "a:1/x", "a:1?x", "u@a:1", "a:99999", "a b:1"] {
        let refused = dialer.channel(bad, &peer(Role::Node, "n1"));
        assert!(matches!(refused, Err(TransportError::NotAnAddress(_))), "{bad}");
    }
    for good in ["localhost:1", "127.0.0.1:1", "[::1]:1"] {
        assert!(dialer.channel(good, &peer(Role::Node, "n1")).is_ok(), "{good}");
    }
}
