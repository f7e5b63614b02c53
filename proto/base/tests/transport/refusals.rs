//! Tests that a client learns why its certificate was rejected, even if it has already sent data.
//!
//! A TLS 1.3 client finishes its handshake before the server has checked the client's certificate. If the server then
//! closes the connection with unread data, TCP can discard the TLS alert that names the reason.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures::FutureExt;
use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, KeyPair};
use redlatch_base::Role;
use redlatch_base::certificate::NotAuthorised;
use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::transport::{
    CertificateRejection, Dialer, Limits, Link, NotTrusted, TransportFailure, classify_failure,
};
use redlatch_fakes::certificates::{Authority, Files, key, leaf, peer, pin, uri, write};
use redlatch_types::{Digest, OrganismId};
use rustls::AlertDescription;
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::Status;

use crate::certificate_cases::{AcceptAnyCertificate, EMPTY_SETTINGS, PREFACE, provider};
use crate::service::{TestServer, any_free_port, is_identified_as};

/// How often each rejection is repeated, because a lost alert depends on timing.
const ATTEMPTS: usize = 40;
/// How much a client sends before it can read the alert. It is less than the listener reads from a rejected peer.
const EARLY_BYTES: usize = 48 << 10;

/// The node n1, which serves clients and one pinned operator, and the authority that certifies all of them.
struct Server {
    root: Authority,
    node_key: KeyPair,
    running: TestServer,
}

impl Server {
    async fn new() -> Server {
        let root = Authority::root();
        let node_key = key();
        let files = Files::with_key(&root, &peer(Role::Node, "n1"), &node_key)
            .pinned("operator/o", pin(&key()))
            .pinned("node/n1", pin(&node_key));
        let roles = [Role::Client, Role::Operator];
        let running = TestServer::start(&files.load(), &roles, Limits::default()).await;
        Server { root, node_key, running }
    }

    fn link(&self, dialer: &Files, node: &str) -> Link {
        let address = self.running.address.to_string();
        let dialer = Dialer::new(dialer.load());
        let peer = peer(Role::Node, node);
        dialer.channel(&address, &peer).expect("an address")
    }
}

/// A certificate with its key, as a TLS client presents it.
type ClientCertificate = Arc<SingleCertAndKey>;

fn client_certificate(authority: &Authority, params: &CertificateParams) -> ClientCertificate {
    let key = key();
    let certificate = authority.sign(params, &key).der().clone();
    let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.serialize_der()));
    let key = provider().key_provider.load_private_key(key);
    let certified = CertifiedKey::new(vec![certificate], key.expect("a usable key"));
    Arc::new(SingleCertAndKey::from(certified))
}

fn client_params(name: &str) -> CertificateParams {
    leaf(vec![uri(peer(Role::Client, name))])
}

/// Connects with bare TLS.
async fn connect(address: SocketAddr, certificate: Option<&ClientCertificate>) -> io::Result<TlsStream<TcpStream>> {
    let builder = rustls::ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("a version")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AcceptAnyCertificate));
    let mut config = match certificate {
        Some(certificate) => builder.with_client_cert_resolver(Arc::clone(certificate) as Arc<_>),
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    let tcp = TcpStream::connect(address).await.expect("the connection must succeed");
    let name = ServerName::try_from("n1").expect("a name");
    TlsConnector::from(Arc::new(config)).connect(name, tcp).await
}

#[tokio::test]
async fn a_client_that_never_speaks_does_not_delay_shutdown() {
    let root = Authority::root();
    let files = Files::with_key(&root, &peer(Role::Node, "n1"), &key());
    let limits = Limits { drain: std::time::Duration::from_secs(600), ..Limits::default() };
    let running = TestServer::start(&files.load(), &[Role::Client], limits).await;
    let certificate = client_certificate(&root, &client_params("a"));
    let mut silent = connect(running.address, Some(&certificate)).await.expect("accepted");
    silent.read_u8().await.expect("the server must send its settings");
    running.begin_stop().await.expect("the task must not panic").expect("the server must stop cleanly");
}

/// Sends [`EARLY_BYTES`] right after the client's half of the handshake. Returns the error that ends the connection.
async fn error_after_early_data(address: SocketAddr, certificate: Option<&ClientCertificate>) -> io::Error {
    let mut tls = match connect(address, certificate).await {
        Ok(tls) => tls,
        Err(error) => return error,
    };
    let early_data = [PREFACE, EMPTY_SETTINGS, &[0; EARLY_BYTES]].concat();
    if let Err(error) = tls.write_all(&early_data).await {
        return error;
    }
    match tls.read_to_end(&mut Vec::new()).await {
        Ok(_) => panic!("the connection ended without a TLS alert"),
        Err(error) => error,
    }
}

fn alert(error: &io::Error) -> Option<AlertDescription> {
    match error.get_ref()?.downcast_ref::<rustls::Error>()? {
        rustls::Error::AlertReceived(alert) => Some(*alert),
        _ => None,
    }
}

#[tokio::test]
async fn a_client_that_sends_early_still_receives_the_alert() {
    use AlertDescription as A;
    let server = Server::new().await;
    let mut expired = client_params("a");
    expired.not_before = rcgen::date_time_ymd(2000, 1, 1);
    expired.not_after = rcgen::date_time_ymd(2001, 1, 1);
    let mut not_yet_valid = client_params("a");
    not_yet_valid.not_before = rcgen::date_time_ymd(3000, 1, 1);
    not_yet_valid.not_after = rcgen::date_time_ymd(3001, 1, 1);
    let mut server_only = client_params("a");
    server_only.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let other_organism = format!("spiffe://{}/client/a", OrganismId(Digest([1; 32])));
    let other_authority = Authority::root();
    let signed = |params: &CertificateParams| client_certificate(&server.root, params);
    let cases = [
        ("unknown CA", client_certificate(&other_authority, &client_params("a")), A::UnknownCA),
        ("expired", signed(&expired), A::CertificateExpired),
        ("not valid yet", signed(&not_yet_valid), A::CertificateExpired),
        ("wrong organism", signed(&leaf(vec![uri(other_organism)])), A::CertificateUnknown),
        ("wrong role", signed(&leaf(vec![uri(peer(Role::Gate, "g"))])), A::CertificateUnknown),
        ("wrong key of a pinned name", signed(&leaf(vec![uri(peer(Role::Operator, "o"))])), A::CertificateUnknown),
        ("wrong usage", signed(&server_only), A::UnsupportedCertificate),
    ];
    let cases = cases.map(|(name, certificate, alert)| (name, Some(certificate), alert));
    let without_certificate = [("no certificate", None, A::CertificateRequired)];
    for (name, certificate, expected) in cases.iter().chain(&without_certificate) {
        for attempt in 0..ATTEMPTS {
            let address = server.running.address;
            let error = error_after_early_data(address, certificate.as_ref()).await;
            let message = format!("{name}, attempt {attempt}: {error}");
            assert_eq!(alert(&error), Some(*expected), "{message}");
        }
    }
}

async fn failed_call(link: &Link) -> Status {
    let answer = is_identified_as(link, "client/a").await;
    answer.expect_err("the call must fail")
}

/// Makes many calls over new connections. Returns the reason why all of them failed.
async fn common_rejection(server: &Server, files: &Files, node: &str) -> NotTrusted {
    let mut reasons = Vec::new();
    for _ in 0..ATTEMPTS {
        let status = failed_call(&server.link(files, node)).await;
        let TransportFailure::NotTrusted(reason) = classify_failure(&status) else {
            panic!("{status:?}");
        };
        reasons.push(reason);
    }
    reasons.dedup();
    assert_eq!(reasons.len(), 1, "{reasons:?}");
    reasons.remove(0)
}

/// Writes the files of a caller that has pinned n1. `issuer` signs its certificate, and it trusts `authorities`.
fn caller_files(server: &Server, issuer: &Authority, role: Role, authorities: &[&Authority]) -> Files {
    let name = if role == Role::Operator { "o" } else { "a" };
    let files = Files::of(issuer, &peer(role, name)).pinned("node/n1", pin(&server.node_key));
    let pem: String = authorities.iter().map(|it| it.pem.as_str()).collect();
    write(&files.tls.authority, pem.as_bytes());
    files
}

#[tokio::test]
async fn a_link_says_which_certificate_is_not_accepted_and_why() {
    let server = Server::new().await;
    let (root, other_authority) = (&server.root, Authority::root());
    let our_certificate =
        |reason| NotTrusted::OurCertificate { peer: format!("node/n1 at {}", server.running.address), reason };
    let both = [root, &other_authority];
    let unknown = caller_files(&server, &other_authority, Role::Client, &both);
    assert_eq!(
        common_rejection(&server, &unknown, "n1").await,
        our_certificate(CertificateRejection::UnknownAuthority)
    );
    for role in [Role::Gate, Role::Operator] {
        let not_admitted = caller_files(&server, root, role, &[root]);
        let rejection = common_rejection(&server, &not_admitted, "n1").await;
        let expected = our_certificate(CertificateRejection::NotAdmitted);
        assert_eq!(rejection, expected, "{role}");
        assert_eq!(rejection.code(), ExitCode::Refused);
        assert!(rejection.hint().is_some());
    }

    let their_certificate = |node: &str, reason: &str| NotTrusted::TheirCertificate {
        peer: format!("node/{node} at {}", server.running.address),
        reason: reason.to_owned(),
    };
    let only_other = [&other_authority];
    let distrusts_n1 = caller_files(&server, &other_authority, Role::Client, &only_other);
    assert_eq!(
        common_rejection(&server, &distrusts_n1, "n1").await,
        their_certificate("n1", "it was not issued by the configured authority")
    );
    let expects_n2 = caller_files(&server, root, Role::Client, &[root]);
    let expects_n2 = expects_n2.pinned("node/n2", pin(&server.node_key));
    let found = NotAuthorised::WrongPeer { expected: "node/n2".into(), found: "node/n1".into() };
    assert_eq!(common_rejection(&server, &expects_n2, "n2").await, their_certificate("n2", &found.to_string()));
    let admitted = caller_files(&server, root, Role::Client, &[root]);
    let link = server.link(&admitted, "n1");
    assert!(is_identified_as(&link, "client/a").await.expect("the call must succeed"));
}

#[tokio::test]
async fn a_connection_closed_before_the_first_server_bytes_counts_as_never_connected() {
    let server = Server::new().await;
    let files = caller_files(&server, &server.root, Role::Client, &[&server.root]);
    // Stays open, so that no part of the call can fail with "connection refused".
    let listener = TcpListener::bind(any_free_port()).await.expect("a free port");
    let address = listener.local_addr().expect("the socket must be bound").to_string();
    let dialer = Dialer::new(files.load());
    let link = dialer.channel(&address, &peer(Role::Node, "n1"));
    let link = link.expect("an address");
    let call = tokio::spawn(async move { failed_call(&link).await });
    let (stream, _) = listener.accept().await.expect("a connection");
    drop(stream);
    let status = call.await.expect("the task must not panic");
    assert_eq!(classify_failure(&status), TransportFailure::NeverConnected, "{status:?}");
    let retry = listener.accept().now_or_never();
    assert!(retry.is_none(), "the link must not connect twice for a call");
}
