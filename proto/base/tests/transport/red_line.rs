//! Tests that an expired certificate is accepted only on the RED line, where the holder's pinned key suffices.

use rcgen::KeyPair;
use redlatch_base::transport::{
    Credentials, Dialer, Limits, Link, Listener, TransportError, TransportFailure, classify_failure,
};
use redlatch_base::validity::CertificateHealth;
use redlatch_base::{Role, world};
use redlatch_fakes::certificates::{Authority, Files, key, peer, pin};

use crate::service::{TestServer, any_free_port, is_identified_as};

const ROLES: [Role; 2] = [Role::Sentinel, Role::Client];

/// The keys of a sentinel and an actuator that pin each other. The *RED line* is the connection on which the sentinel
/// sends its stop orders (REDs).
struct Keys {
    root: Authority,
    sentinel: KeyPair,
    actuator: KeyPair,
}

impl Keys {
    fn new() -> Keys {
        Keys { root: Authority::root(), sentinel: key(), actuator: key() }
    }

    fn pinned(&self, files: Files) -> Credentials {
        files.pinned("sentinel/s", pin(&self.sentinel)).pinned("actuator/a", pin(&self.actuator)).load()
    }

    fn valid(&self, role: Role, name: &str, key: &KeyPair) -> Credentials {
        self.pinned(Files::with_key(&self.root, &peer(role, name), key))
    }

    fn expired(&self, role: Role, name: &str, key: &KeyPair) -> Credentials {
        self.pinned(Files::expired(&self.root, &peer(role, name), key))
    }
}

async fn listener(credentials: &Credentials) -> Listener {
    let bound = Listener::bind(any_free_port(), credentials, &ROLES, Limits::default()).await;
    bound.expect("the socket must be bound")
}

fn links(own: &Credentials, running: &TestServer) -> [Link; 2] {
    let (dialer, address) = (Dialer::new(own.clone()), running.address.to_string());
    let actuator = peer(Role::Actuator, "a");
    let links = [dialer.red_line(&address, &actuator), dialer.channel(&address, &actuator)];
    links.map(|it| it.expect("an address"))
}

async fn is_refused(link: &Link) -> bool {
    let refused = is_identified_as(link, "sentinel/s").await;
    refused.is_err_and(|it| matches!(classify_failure(&it), TransportFailure::NotTrusted(_)))
}

#[tokio::test]
async fn accepts_an_expired_sentinel_certificate_only_on_the_red_line() {
    let keys = Keys::new();
    let actuator = keys.valid(Role::Actuator, "a", &keys.actuator);
    let red = TestServer::serve(listener(&actuator).await.on_red_line());
    let ordinary = TestServer::serve(listener(&actuator).await);
    let sentinel = keys.expired(Role::Sentinel, "s", &keys.sentinel);
    let [link, _] = links(&sentinel, &red);
    assert!(is_identified_as(&link, "sentinel/s").await.expect("the call must succeed"));
    let [link, _] = links(&sentinel, &ordinary);
    assert!(is_refused(&link).await);
}

#[tokio::test]
async fn the_red_line_refuses_an_expired_certificate_of_another_key_or_role() {
    let keys = Keys::new();
    let actuator = keys.valid(Role::Actuator, "a", &keys.actuator);
    let red = TestServer::serve(listener(&actuator).await.on_red_line());
    let other = key();
    // The thief has pinned its own key, but no other process has.
    let thief = Files::expired(&keys.root, &peer(Role::Sentinel, "s"), &other)
        .pinned("sentinel/s", pin(&other))
        .pinned("actuator/a", pin(&keys.actuator))
        .load();
    let [link, _] = links(&thief, &red);
    assert!(is_refused(&link).await);
    // A client needs a valid certificate here. With an expired one it does not even start.
    let client = Files::expired(&keys.root, &peer(Role::Client, "c"), &other);
    let refused = Credentials::load(&client.tls);
    assert!(matches!(refused, Err(TransportError::OutOfValidity { .. })));
}

#[tokio::test]
async fn a_sentinel_reaches_an_actuator_whose_certificate_has_expired() {
    let keys = Keys::new();
    let actuator = keys.expired(Role::Actuator, "a", &keys.actuator);
    let red = TestServer::serve(listener(&actuator).await.on_red_line());
    let sentinel = keys.valid(Role::Sentinel, "s", &keys.sentinel);
    let [red_line, ordinary] = links(&sentinel, &red);
    assert!(is_identified_as(&red_line, "sentinel/s").await.expect("the call must succeed"));
    assert!(is_refused(&ordinary).await);
}

/// Callers without the pinned key are answered on other threads, and stop together with the listener.
#[tokio::test]
async fn a_listener_of_the_red_line_answers_other_callers_until_it_stops() {
    let keys = Keys::new();
    let actuator = keys.valid(Role::Actuator, "a", &keys.actuator);
    let red = TestServer::serve(listener(&actuator).await.on_red_line());
    let client = keys.valid(Role::Client, "c", &key());
    let [_, link] = links(&client, &red);
    let call = is_identified_as(&link, "client/c");
    assert!(call.await.expect("the call must succeed"));
    let stopped = red.begin_stop().await.expect("no panic");
    assert!(stopped.is_ok(), "{stopped:?}");
    assert!(is_identified_as(&link, "client/c").await.is_err());
}

#[test]
fn red_line_roles_start_with_an_expired_certificate_and_report_it() {
    let keys = Keys::new();
    let own = key();
    for (role, starts) in [
        (Role::Node, true),
        (Role::Sentinel, true),
        (Role::Actuator, true),
        (Role::Verifier, false),
        (Role::Gate, false),
    ] {
        let files = Files::expired(&keys.root, &peer(role, "x"), &own);
        let loaded = Credentials::load(&files.tls);
        assert_eq!(loaded.is_ok(), starts, "{role}");
        let Ok(credentials) = loaded else { continue };
        let health = credentials.validity().health(world::now_unix_ms());
        assert!(matches!(health, CertificateHealth::Expired(_)), "{health:?}");
        // A reload never replaces files that work by worse ones.
        assert!(credentials.reload().is_err());
        let refused = credentials.validity().refused_reload;
        assert!(refused.ends_with("has expired"), "{refused}");
    }
}
