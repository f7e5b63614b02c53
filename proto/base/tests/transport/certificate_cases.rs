//! Shows many kinds of certificates to a listener and to a dialer, and checks which of them are admitted.
//!
//! Only one end is redlatch's transport. The other end is bare rustls and shows any certificate. "Admitted" means that
//! redlatch's end went on to HTTP/2.

use std::sync::Arc;
use std::time::Duration;

use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair, PKCS_ED25519, SanType, SerialNumber};
use redlatch_base::Role;
use redlatch_base::transport::{Dialer, Limits};
use redlatch_fakes::certificates::{Authority, Files, key, leaf, organism, peer, pin, uri};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme, SupportedProtocolVersion};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::client::TlsStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::service::{TestServer, any_free_port, is_identified_as};

/// How long the listener may take to close a dead connection, on a busy machine.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(60);
pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
pub(crate) const EMPTY_SETTINGS: &[u8] = &[0, 0, 0, 4, 0, 0, 0, 0, 0];

/// One certificate chain with its key, and whether each end admits it.
struct Case {
    name: &'static str,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    as_client: bool,
    as_server: bool,
}

/// All test certificates, with the keys and the authority that they are made from.
struct CertificateCases {
    root: Authority,
    /// The pinned keys of node/n1, node/n2, verifier/v1 and client/pinned.
    keys: [KeyPair; 4],
    cases: Vec<Case>,
}

fn der(key: &KeyPair) -> PrivateKeyDer<'static> {
    PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.serialize_der()))
}

fn spiffe(role: &str, name: &str) -> SanType {
    uri(format!("spiffe://{}/{role}/{name}", organism()))
}

fn node() -> SanType {
    spiffe("node", "n1")
}

impl CertificateCases {
    fn new() -> CertificateCases {
        let mut certificate_cases =
            CertificateCases { root: Authority::root(), keys: [key(), key(), key(), key()], cases: vec![] };
        certificate_cases.add_names();
        certificate_cases.add_keys_and_usages();
        certificate_cases.add_unusual_names();
        certificate_cases.add_chains();
        certificate_cases
    }

    /// Writes the files of redlatch's end, which has all pins.
    fn files(&self, own: &str) -> Files {
        let key = if own == "n1" { &self.keys[0] } else { &self.keys[1] };
        Files::with_key(&self.root, &peer(Role::Node, own), key)
            .pinned("node/n1", pin(&self.keys[0]))
            .pinned("node/n2", pin(&self.keys[1]))
            .pinned("verifier/v1", pin(&self.keys[2]))
            .pinned("client/pinned", pin(&self.keys[3]))
    }

    /// Adds a certificate that the root has signed.
    fn add(&mut self, name: &'static str, params: &CertificateParams, key: &KeyPair, admitted: (bool, bool)) {
        let chain = vec![self.root.sign(params, key).der().clone()];
        self.add_chain(name, chain, key, admitted);
    }

    fn add_chain(
        &mut self,
        name: &'static str,
        chain: Vec<CertificateDer<'static>>,
        key: &KeyPair,
        (as_client, as_server): (bool, bool),
    ) {
        self.cases.push(Case { name, chain, key: der(key), as_client, as_server });
    }

    /// Adds a certificate with the pinned key of node/n1.
    fn add_n1(&mut self, name: &'static str, params: &CertificateParams, admitted: (bool, bool)) {
        let key = KeyPair::from_pem(&self.keys[0].serialize_pem()).expect("the same key");
        self.add(name, params, &key, admitted);
    }

    fn pinned(&self, which: usize) -> KeyPair {
        KeyPair::from_pem(&self.keys[which].serialize_pem()).expect("the same key")
    }

    fn add_names(&mut self) {
        let (n2, v1, pinned) = (self.pinned(1), self.pinned(2), self.pinned(3));
        self.add_n1("the right node", &leaf(vec![node()]), (true, true));
        self.add("another node", &leaf(vec![spiffe("node", "n2")]), &n2, (true, false));
        self.add("a client", &leaf(vec![spiffe("client", "c1")]), &key(), (true, false));
        self.add("a gate", &leaf(vec![spiffe("gate", "g1")]), &key(), (true, false));
        self.add("a role that is not admitted", &leaf(vec![spiffe("operator", "o1")]), &key(), (false, false));
        self.add("a pinned role that is not admitted", &leaf(vec![spiffe("verifier", "v1")]), &v1, (false, false));
        self.add("a pinned client", &leaf(vec![spiffe("client", "pinned")]), &pinned, (true, false));
        self.add("a pinned client with another key", &leaf(vec![spiffe("client", "pinned")]), &key(), (false, false));
        self.add("the right name, another key", &leaf(vec![node()]), &key(), (false, false));
        self.add("a node without a pin", &leaf(vec![spiffe("node", "n3")]), &key(), (false, false));
        self.add("a node's name under another node's key", &leaf(vec![node()]), &n2, (false, false));
    }

    fn add_keys_and_usages(&mut self) {
        use ExtendedKeyUsagePurpose as Usage;
        let cases = [
            ("for clients only", vec![Usage::ClientAuth], (true, false)),
            ("for servers only", vec![Usage::ServerAuth], (false, true)),
            ("for nothing", vec![], (false, false)),
            ("for anything", vec![Usage::Any], (false, false)),
            ("for signing code", vec![Usage::CodeSigning], (false, false)),
        ];
        for (name, usages, admitted) in cases {
            let mut params = leaf(vec![node()]);
            params.extended_key_usages = usages;
            self.add_n1(name, &params, admitted);
        }
        let ed25519 = KeyPair::generate_for(&PKCS_ED25519).expect("a key");
        self.add("an Ed25519 client", &leaf(vec![spiffe("client", "c2")]), &ed25519, (true, false));
        let chain = vec![self.root.sign(&leaf(vec![spiffe("client", "c3")]), &key()).der().clone()];
        self.add_chain("somebody else's certificate", chain, &key(), (false, false));
        for (name, years) in [("expired", (2000, 2001)), ("not valid yet", (3000, 3001))] {
            let mut params = leaf(vec![node()]);
            params.not_before = rcgen::date_time_ymd(years.0, 1, 1);
            params.not_after = rcgen::date_time_ymd(years.1, 1, 1);
            self.add_n1(name, &params, (false, false));
        }
    }

    fn add_unusual_names(&mut self) {
        let dns = SanType::DnsName("n1".try_into().expect("ASCII"));
        self.add_n1("two URIs", &leaf(vec![node(), spiffe("node", "n2")]), (false, false));
        self.add_n1("the same URI twice", &leaf(vec![node(), node()]), (false, false));
        self.add_n1("a second URI that is no identity", &leaf(vec![node(), uri("https://n1")]), (false, false));
        self.add_n1("a host name only", &leaf(vec![dns.clone()]), (false, false));
        self.add_n1("a host name beside the URI", &leaf(vec![dns, node()]), (true, true));
        self.add_n1("no name at all", &leaf(vec![]), (false, false));
        let named = |names| {
            let mut params = leaf(names);
            params.distinguished_name.push(DnType::CommonName, format!("spiffe://{}/node/n1", organism()));
            params
        };
        self.add_n1("a common name only", &named(vec![]), (false, false));
        self.add("a node's common name on a client", &named(vec![spiffe("client", "c4")]), &key(), (true, false));
        self.add("a node's common name, another key", &named(vec![spiffe("node", "n3")]), &key(), (false, false));
        let other = format!("spiffe://{}/node/n1", "cd".repeat(32));
        let texts = [
            ("another organism", other),
            ("an unknown role", format!("spiffe://{}/owner/n1", organism())),
            ("a role in capitals", format!("spiffe://{}/NODE/n1", organism())),
            ("a slash at the end", format!("spiffe://{}/node/n1/", organism())),
            ("a path before the role", format!("spiffe://{}/x/node/n1", organism())),
            ("a query", format!("spiffe://{}/node/n1?x", organism())),
            ("an escaped letter", format!("spiffe://{}/node/n%31", organism())),
            ("an empty name", format!("spiffe://{}/node/", organism())),
            ("another scheme", format!("https://{}/node/n1", organism())),
            ("an organism in capitals", format!("spiffe://{}/node/n1", organism().to_string().to_uppercase())),
        ];
        for (name, text) in texts {
            self.add_n1(name, &leaf(vec![uri(text)]), (false, false));
        }
    }

    fn add_chains(&mut self) {
        let key = self.pinned(0);
        let stranger = Authority::root();
        let by_stranger = stranger.sign(&leaf(vec![node()]), &key).der().clone();
        self.add_chain("another authority of the same name", vec![by_stranger.clone()], &key, (false, false));
        self.add_chain("another authority, sent along", vec![by_stranger, stranger.der.clone()], &key, (false, false));

        let mut params = leaf(vec![node()]);
        params.serial_number = Some(SerialNumber::from(vec![7]));
        self.add_n1("serial number 7", &params, (true, true));
        let self_signed = params.self_signed(&key).expect("signing must succeed").der().clone();
        self.add_chain("self-signed with serial number 7", vec![self_signed], &key, (false, false));

        let below = self.root.intermediate();
        let by_below = below.sign(&leaf(vec![node()]), &key).der().clone();
        self.add_chain("below an intermediate", vec![by_below.clone(), below.der.clone()], &key, (true, true));
        self.add_chain("below one that is not sent", vec![by_below.clone()], &key, (false, false));
        let all = vec![by_below, below.der.clone(), self.root.der.clone()];
        self.add_chain("the whole chain", all, &key, (true, true));

        let not_an_authority = leaf(vec![spiffe("client", "c5")]);
        let signer = redlatch_fakes::certificates::key();
        let signer_der = self.root.sign(&not_an_authority, &signer).der().clone();
        let issuer = rcgen::Issuer::new(not_an_authority, signer);
        let by_leaf = leaf(vec![node()]).signed_by(&key, &issuer).expect("signing must succeed").der().clone();
        self.add_chain("signed by a client", vec![by_leaf, signer_der], &key, (false, false));

        let mut authority = leaf(vec![node()]);
        authority.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        self.add_n1("an authority with a name", &authority, (false, false));
    }
}

pub(crate) fn provider() -> Arc<rustls::crypto::CryptoProvider> {
    redlatch_base::transport::tls_provider()
}

impl Case {
    /// Combines the chain with the key, whether or not they belong together.
    fn certified(&self) -> Arc<SingleCertAndKey> {
        let key = provider().key_provider.load_private_key(self.key.clone_key()).expect("a usable key");
        Arc::new(SingleCertAndKey::from(CertifiedKey::new(self.chain.clone(), key)))
    }
}

/// Accepts every certificate. Only the end that is not under test uses this.
#[derive(Debug)]
pub(crate) struct AcceptAnyCertificate;

impl ServerCertVerifier for AcceptAnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider().signature_verification_algorithms.supported_schemes()
    }
}

impl ClientCertVerifier for AcceptAnyCertificate {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider().signature_verification_algorithms.supported_schemes()
    }
}

/// Opens bare TLS to a listener with the certificate `shown` or none, and sends the first bytes of an HTTP/2 client.
async fn open_http2(
    address: std::net::SocketAddr,
    shown: Option<&Case>,
    version: &'static SupportedProtocolVersion,
) -> Option<TlsStream<TcpStream>> {
    let builder = rustls::ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[version])
        .expect("a version")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AcceptAnyCertificate));
    let mut config = match shown {
        Some(case) => builder.with_client_cert_resolver(case.certified()),
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    let tcp = TcpStream::connect(address).await.expect("the connection must succeed");
    let name = ServerName::try_from("n1").expect("a name");
    let mut tls = TlsConnector::from(Arc::new(config)).connect(name, tcp).await.ok()?;
    tls.write_all(PREFACE).await.ok()?;
    tls.write_all(EMPTY_SETTINGS).await.ok()?;
    Some(tls)
}

/// Returns the first HTTP/2 frame that the listener sends, if it sends one.
async fn first_frame(
    address: std::net::SocketAddr,
    shown: Option<&Case>,
    version: &'static SupportedProtocolVersion,
) -> Option<Vec<u8>> {
    let mut tls = open_http2(address, shown, version).await?;
    let mut head = [0; 9];
    tls.read_exact(&mut head).await.ok()?;
    let mut frame = vec![0; usize::from(head[1]) << 8 | usize::from(head[2])];
    tls.read_exact(&mut frame).await.ok()?;
    Some([&head[..], &frame].concat())
}

/// Accepts a connection of a dialer that expects node/n1, and shows `shown`. Returns whether the dialer speaks HTTP/2.
async fn dialer_speaks_http2(dialer: &Dialer, shown: &Case) -> bool {
    let mut config = rustls::ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("a version")
        .with_client_cert_verifier(Arc::new(AcceptAnyCertificate))
        .with_cert_resolver(shown.certified());
    config.alpn_protocols = vec![b"h2".to_vec()];
    let tcp = TcpListener::bind(any_free_port()).await.expect("the socket must be bound");
    let address = tcp.local_addr().expect("the socket must be bound").to_string();
    let link = dialer.channel(&address, &peer(Role::Node, "n1")).expect("an address");
    let calling = tokio::spawn(async move { is_identified_as(&link, "whoever").await });
    let (stream, _) = tcp.accept().await.expect("a connection must arrive");
    let mut heard = vec![0; PREFACE.len()];
    let spoken = match TlsAcceptor::from(Arc::new(config)).accept(stream).await {
        Ok(mut tls) => {
            // An HTTP/2 server sends first, and the dialer waits for that.
            tls.write_all(EMPTY_SETTINGS).await.is_ok()
                && tls.flush().await.is_ok()
                && tls.read_exact(&mut heard).await.is_ok()
                && heard == PREFACE
        }
        Err(_) => false,
    };
    calling.abort();
    spoken
}

#[tokio::test]
async fn the_listener_admits_only_the_right_client_certificates() {
    let certificate_cases = CertificateCases::new();
    let credentials = certificate_cases.files("n1").load();
    let roles = [Role::Node, Role::Client, Role::Gate];
    let running = TestServer::start(&credentials, &roles, Limits::default()).await;
    assert!(certificate_cases.cases.len() >= 40, "{} cases", certificate_cases.cases.len());
    for case in &certificate_cases.cases {
        let words = first_frame(running.address, Some(case), &rustls::version::TLS13).await;
        assert_eq!(words.is_some(), case.as_client, "{}", case.name);
    }
}

#[tokio::test]
async fn the_dialer_accepts_only_the_right_server_certificates() {
    let certificate_cases = CertificateCases::new();
    let dialer = Dialer::new(certificate_cases.files("n2").load());
    for case in &certificate_cases.cases {
        assert_eq!(dialer_speaks_http2(&dialer, case).await, case.as_server, "{}", case.name);
    }
}

#[tokio::test]
async fn m1_i7_no_certificate_and_old_tls_are_refused() {
    let certificate_cases = CertificateCases::new();
    let running = TestServer::start(&certificate_cases.files("n1").load(), &[Role::Node], Limits::default()).await;
    let right = &certificate_cases.cases[0];
    assert!(first_frame(running.address, Some(right), &rustls::version::TLS13).await.is_some());
    assert!(first_frame(running.address, Some(right), &rustls::version::TLS12).await.is_none());
    assert!(first_frame(running.address, None, &rustls::version::TLS13).await.is_none());
}

#[tokio::test]
async fn the_listener_announces_its_limits() {
    let certificate_cases = CertificateCases::new();
    let running = TestServer::start(&certificate_cases.files("n1").load(), &[Role::Node], Limits::default()).await;
    let frame = first_frame(running.address, Some(&certificate_cases.cases[0]), &rustls::version::TLS13)
        .await
        .expect("the certificate must be admitted");
    assert_eq!(frame[3], 4, "a SETTINGS frame");
    let settings: Vec<(u16, u32)> = frame[9..]
        .as_chunks::<6>()
        .0
        .iter()
        .map(|s| (u16::from_be_bytes([s[0], s[1]]), u32::from_be_bytes([s[2], s[3], s[4], s[5]])))
        .collect();
    assert!(settings.contains(&(3, 64)), "SETTINGS_MAX_CONCURRENT_STREAMS: {settings:?}");
    assert!(settings.contains(&(6, 8192)), "SETTINGS_MAX_HEADER_LIST_SIZE: {settings:?}");
}

/// Without this, a peer that has disappeared would keep its connection forever.
#[tokio::test]
async fn closes_a_connection_that_does_not_answer_keepalives() {
    let certificate_cases = CertificateCases::new();
    let limits = Limits { keepalive: Duration::from_millis(20), ..Limits::default() };
    let running = TestServer::start(&certificate_cases.files("n1").load(), &[Role::Node], limits).await;
    let shown = Some(&certificate_cases.cases[0]);
    let tls = open_http2(running.address, shown, &rustls::version::TLS13).await;
    // This peer reads, but answers no PING.
    let mut tls = tls.expect("the certificate must be admitted");
    let closed = tokio::time::timeout(CLOSE_TIMEOUT, tls.read_to_end(&mut Vec::new())).await;
    assert!(closed.is_ok(), "the listener must close the connection");
}
