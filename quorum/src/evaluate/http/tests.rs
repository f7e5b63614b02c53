//! Tests the evaluator against real TLS servers with prepared answers.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use rcgen::{CertificateParams, KeyPair};
use redlatch_base::Ignore;
use redlatch_base::file::{Access, replace_file};
use redlatch_fakes::certificates;
use redlatch_service::diagnostics::Registry;
use redlatch_types::sign::preimage;
use redlatch_types::{Digest, SignatureScope, SigningKey};
use rustls::pki_types::PrivateKeyDer;
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig, SupportedProtocolVersion};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::evaluate::EvaluatorSet;
use crate::evaluate::testing::{key, land_case, scope};
use crate::metrics::VerifierMetrics;

/// A certificate authority for judges and their clients.
struct Authority {
    folder: tempfile::TempDir,
    issuer: certificates::Authority,
    roots: RootCertStore,
    /// The only version of TLS that its judges speak.
    version: &'static SupportedProtocolVersion,
}

impl Authority {
    fn new() -> Authority {
        let issuer = certificates::Authority::root();
        let mut roots = RootCertStore::empty();
        roots.add(issuer.der.clone()).expect("an authority");
        let authority = Authority {
            folder: tempfile::tempdir().expect("a folder"),
            issuer,
            roots,
            version: &rustls::version::TLS13,
        };
        authority.write("ca.pem", &authority.issuer.pem);
        authority
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.folder.path().join(name);
        replace_file(&path, text.as_bytes(), Access::Private).expect("written");
        path
    }

    fn issue(&self, host: &str) -> (rcgen::Certificate, KeyPair) {
        let key = certificates::key();
        let params = CertificateParams::new(vec![host.to_owned()]).expect("a name");
        (self.issuer.sign(&params, &key), key)
    }

    /// Settings of a client that authenticates answers by mutual TLS.
    fn asks_with_certificate(&self, url: String) -> HttpConfig {
        let (certificate, key) = self.issue("verifier");
        HttpConfig {
            url,
            authority: self.folder.path().join("ca.pem"),
            certificate: self.write("own.pem", &certificate.pem()),
            key: self.write("own.key", &key.serialize_pem()),
            ..HttpConfig::default()
        }
    }

    /// Settings of a client that authenticates answers by signature.
    fn asks_for_signature(&self, url: String) -> HttpConfig {
        HttpConfig {
            url,
            authority: self.folder.path().join("ca.pem"),
            judge_key: judge_key().public_key().to_string(),
            ..HttpConfig::default()
        }
    }

    /// Starts a judge at `host`. It requires a client certificate if `mutual`, and responds with `answer`.
    async fn judge(&self, host: &str, mutual: bool, answer: Answer) -> Judge {
        let (certificate, key) = self.issue(host);
        let provider = redlatch_base::transport::tls_provider();
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[self.version])
            .expect("a supported version");
        let clients = WebPkiClientVerifier::builder_with_provider(Arc::new(self.roots.clone()), provider);
        let builder = if mutual {
            builder.with_client_cert_verifier(clients.build().expect("a verifier"))
        } else {
            builder.with_no_client_auth()
        };
        let chain = vec![certificate.der().clone()];
        let private = PrivateKeyDer::try_from(key.serialize_der()).expect("a key");
        let config = builder.with_single_cert(chain, private).expect("a pair");
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let port = listener.local_addr().expect("bound").port();
        let asked = Arc::new(AtomicUsize::new(0));
        let acceptor = TlsAcceptor::from(Arc::new(config));
        tokio::spawn(serve(listener, acceptor, answer, Arc::clone(&asked)));
        Judge { url: format!("https://localhost:{port}/judge?of=land"), asked }
    }
}

/// Returns the bytes to send for a question, normally an HTTP response.
type Answer = Arc<dyn Fn(&Value) -> Vec<u8> + Send + Sync>;

struct Judge {
    url: String,
    /// Number of questions that the judge has read.
    asked: Arc<AtomicUsize>,
}

async fn serve(listener: TcpListener, acceptor: TlsAcceptor, answer: Answer, asked: Arc<AtomicUsize>) {
    while let Ok((tcp, _)) = listener.accept().await {
        // TLS reports the refusal to the client.
        let Ok(mut tls) = acceptor.accept(tcp).await else {
            continue;
        };
        let mut request = Vec::new();
        while !is_whole(&request) {
            if tls.read_buf(&mut request).await.unwrap_or(0) == 0 {
                break;
            }
        }
        let Some((head, body)) = parts(&request) else {
            continue;
        };
        assert!(head.starts_with("POST /judge?of=land HTTP/1.1\r\n"), "{head}");
        assert!(head.contains("\r\nuser-agent: redlatch/"), "{head}");
        assert!(head.contains("\r\naccept-encoding: identity"), "{head}");
        asked.fetch_add(1, Ordering::SeqCst);
        let question = serde_json::from_slice(body).expect("a question");
        tls.write_all(&answer(&question)).await.ignore("some tests disconnect early");
        tls.shutdown().await.ignore("the other side may close the connection early");
    }
}

fn parts(request: &[u8]) -> Option<(String, &[u8])> {
    let at = request.windows(4).position(|it| it == b"\r\n\r\n")?;
    let head = String::from_utf8(request[..at + 2].to_vec()).expect("text");
    Some((head, &request[at + 4..]))
}

fn is_whole(request: &[u8]) -> bool {
    parts(request).is_some_and(|(head, body)| {
        let length = head.to_lowercase();
        let length = length.split("content-length: ").nth(1);
        let length = length.and_then(|it| it.lines().next()?.parse().ok());
        length == Some(body.len())
    })
}

fn judge_key() -> SigningKey {
    key(90)
}

fn response(status: &str, headers: &str, body: &[u8]) -> Vec<u8> {
    let length = body.len();
    let head = format!("HTTP/1.1 {status}\r\n{headers}content-length: {length}\r\n\r\n");
    [head.as_bytes(), body].concat()
}

const JSON: &str = "content-type: application/json\r\n";

/// An answer that approves.
fn approval(question: &Value) -> Value {
    json!({
        "intent_digest": question["intent_digest"],
        "nonce": question["nonce"],
        "verdict": "approve",
        "reasons": ["change window is open"],
    })
}

/// A judge that approves, after `change` has altered the answer.
fn approves(change: fn(&mut Value)) -> Answer {
    Arc::new(move |question| {
        let mut answer = approval(question);
        change(&mut answer);
        response("200 OK", JSON, answer.to_string().as_bytes())
    })
}

fn case() -> EvaluatorInput {
    EvaluatorInput { nonce: Digest::of(b"drawn"), ..land_case(&[], &[1; 20], vec![]) }
}

async fn ask(config: &HttpConfig) -> Result<EvaluatorReport, String> {
    let evaluator = config.evaluator(scope().organism_id).expect("it fits");
    evaluator.evaluate(&case()).await.map_err(|it| it.to_string())
}

/// Returns the error for this answer.
async fn refused(authority: &Authority, answer: Answer) -> String {
    let judge = authority.judge("localhost", true, answer).await;
    let report = ask(&authority.asks_with_certificate(judge.url)).await;
    // Exactly one request: no redirect is followed, and there is no retry.
    assert_eq!(judge.asked.load(Ordering::SeqCst), 1);
    report.expect_err("refused")
}

#[tokio::test]
async fn sends_the_frozen_intent_and_reports_the_judges_verdict() {
    let authority = Authority::new();
    let approves = approves(|_| {});
    let answer: Answer = Arc::new(move |question| {
        let intent = question["intent"].as_str().expect("text");
        let intent = BASE64_STANDARD.decode(intent).expect("base64");
        assert_eq!(question["intent_digest"], Digest::of(&intent).to_string());
        assert_eq!(question["resource"]["path"], "refs/heads/main");
        assert_eq!(question["new"], "01".repeat(20));
        assert_eq!(question["proposer"], "agent");
        approves(question)
    });
    let judge = authority.judge("localhost", true, answer).await;
    let report = ask(&authority.asks_with_certificate(judge.url)).await;
    let report = report.expect("an answer");
    assert_eq!(report.observations, ["change window is open"]);
    assert_eq!(report.objections, [""; 0]);

    let answer: Answer = Arc::new(|question| {
        let mut answer = approval(question);
        answer["verdict"] = "reject".into();
        response("200 OK", JSON, answer.to_string().as_bytes())
    });
    let judge = authority.judge("localhost", true, answer).await;
    let report = ask(&authority.asks_with_certificate(judge.url)).await;
    let objections = report.expect("an answer").objections;
    assert_eq!(objections, ["the judge rejects", "change window is open"]);
}

#[tokio::test]
async fn rejects_if_the_judges_answer_is_malformed_or_about_another_question() {
    type Change = fn(&mut Value);
    let changes: [(Change, &str); 8] = [
        (|it| it["nonce"] = "00".repeat(32).into(), "another question"),
        (|it| it["intent_digest"] = "00".repeat(32).into(), "another intent"),
        (|it| it["verdict"] = "maybe".into(), "unknown variant"),
        (|it| it["unless"] = "it rains".into(), "unknown field"),
        (|it| it["reasons"] = json!([" "]), "without reasons"),
        (|it| it["reasons"] = json!(vec!["x"; 31]), "more than 30"),
        (|it| it["reasons"] = "fine".into(), "is invalid"),
        (|it| *it = json!([]), "is invalid"),
    ];
    let authority = Authority::new();
    for (change, says) in changes {
        let fault = refused(&authority, approves(change)).await;
        assert!(fault.contains(says), "{says}: {fault}");
    }
}

#[tokio::test]
async fn accepts_no_redirects_other_content_types_and_oversized_answers() {
    let authority = Authority::new();
    let good = |question: &Value| approval(question).to_string().into_bytes();
    let twice = |question: &Value| {
        let text = approval(question).to_string();
        let text = text.replacen('{', r#"{"verdict":"reject","#, 1);
        response("200 OK", JSON, text.as_bytes())
    };
    let answers: [(Answer, &str); 10] = [
        (
            Arc::new(move |it| response("200 OK", &format!("{JSON}content-encoding: gzip\r\n"), &good(it))),
            "it is compressed",
        ),
        (Arc::new(twice), "occurs twice"),
        (
            Arc::new(move |it| {
                let headers = format!("{JSON}location: /elsewhere\r\n");
                response("307 Temporary Redirect", &headers, &good(it))
            }),
            "status is 307",
        ),
        (Arc::new(move |it| response("202 Accepted", JSON, &good(it))), "status is 202"),
        (Arc::new(move |it| response("200 OK", "content-type: text/html\r\n", &good(it))), "not application/json"),
        (Arc::new(|_| response("200 OK", JSON, &[b' '; 70_000])), "length limit"),
        (
            Arc::new(|_| {
                let head = format!("HTTP/1.1 200 OK\r\n{JSON}transfer-encoding: chunked\r\n\r\n");
                let chunk = format!("ffff\r\n{}\r\n", " ".repeat(0xffff));
                format!("{head}{chunk}{chunk}").into_bytes()
            }),
            "length limit",
        ),
        (Arc::new(|_| response("200 OK", &format!("x: {}\r\n", "y".repeat(40_000)), b"")), "did not answer"),
        (
            Arc::new(move |it| {
                let mut cut = response("200 OK", JSON, &good(it));
                cut.truncate(cut.len() - 1);
                cut
            }),
            "did not answer",
        ),
        (Arc::new(|_| Vec::new()), "did not answer"),
    ];
    for (answer, says) in answers {
        let fault = refused(&authority, answer).await;
        assert!(fault.contains(says), "{says}: {fault}");
    }
}

#[tokio::test]
async fn an_outage_of_the_judge_is_no_verdict_but_an_invalid_answer_is() {
    let authority = Authority::new();
    let answers: [(Answer, bool); 3] = [
        (Arc::new(|_| response("503 Service Unavailable", JSON, b"")), true),
        (Arc::new(|_| Vec::new()), true),
        (approves(|it| it["verdict"] = "maybe".into()), false),
    ];
    for (answer, is_trouble) in answers {
        let config = authority.asks_with_certificate(authority.judge("localhost", true, answer).await.url);
        let report = config.evaluator(scope().organism_id).expect("it fits").evaluate(&case()).await;
        assert_eq!(matches!(report.expect_err("no report"), EvaluatorError::Trouble(_)), is_trouble);
    }
}

#[tokio::test]
async fn sends_the_question_only_to_the_certified_host() {
    let (authority, other) = (Authority::new(), Authority::new());
    let stranger = other.judge("localhost", false, approves(|_| {})).await;
    let namesake = authority.judge("elsewhere", false, approves(|_| {})).await;
    // Requires a client certificate, and gets one of another authority.
    let strict = authority.judge("localhost", true, approves(|_| {})).await;
    let mut unknown = other.asks_with_certificate(strict.url.clone());
    unknown.authority = authority.folder.path().join("ca.pem");
    let asked = [&stranger, &namesake, &strict].map(|it| Arc::clone(&it.asked));
    let mut by_system_roots = authority.asks_for_signature(strict.url.clone());
    by_system_roots.authority = PathBuf::new();
    let untrusted = "the judge is not trusted";
    for (config, says) in [
        (authority.asks_with_certificate(stranger.url), untrusted),
        (authority.asks_with_certificate(namesake.url), untrusted),
        (by_system_roots, untrusted),
        (unknown, "the judge"),
        (authority.asks_for_signature(strict.url), "the judge"),
    ] {
        let fault = ask(&config).await.expect_err("refused");
        assert!(fault.starts_with(says), "{fault}");
    }
    assert_eq!(asked.map(|it| it.load(Ordering::SeqCst)), [0; 3]);
}

#[tokio::test]
async fn asks_a_judge_that_speaks_only_tls_1_2() {
    let mut authority = Authority::new();
    authority.version = &rustls::version::TLS12;
    let judge = authority.judge("localhost", true, approves(|_| {})).await;
    let report = ask(&authority.asks_with_certificate(judge.url)).await;
    assert_eq!(report.expect("an answer").objections, [""; 0]);
}

#[tokio::test]
async fn reaches_the_judge_through_the_configured_proxy() {
    let authority = Authority::new();
    let judge = authority.judge("localhost", true, approves(|_| {})).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let mut config = authority.asks_with_certificate(judge.url);
    config.proxy = format!("http://{}", listener.local_addr().expect("bound"));
    let tunnels = Arc::new(AtomicUsize::new(0));
    let opened = Arc::clone(&tunnels);
    tokio::spawn(async move {
        let (mut caller, _) = listener.accept().await.expect("a caller");
        let mut request = Vec::new();
        while parts(&request).is_none() {
            assert_ne!(caller.read_buf(&mut request).await.expect("a request"), 0);
        }
        let request = String::from_utf8(request).expect("text");
        let target = request.split(' ').nth(1).expect("CONNECT host:port");
        let mut judge = TcpStream::connect(target).await.expect("the judge");
        opened.fetch_add(1, Ordering::SeqCst);
        caller.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.expect("sent");
        tokio::io::copy_bidirectional(&mut caller, &mut judge)
            .await
            .ignore("the other side may close the connection early");
    });
    assert_eq!(ask(&config).await.expect("an answer").objections, [""; 0]);
    assert_eq!(tunnels.load(Ordering::SeqCst), 1);
}

/// A judge that signs with `key` for `scope`. `alter` changes the body after that.
fn signs(key: SigningKey, scope: SignatureScope, alter: fn(&mut Vec<u8>)) -> Answer {
    Arc::new(move |question| {
        let mut body = approval(question).to_string().into_bytes();
        let message = preimage("http_judgement", &scope, &Digest::of(&body));
        let signature = hex::encode(key.sign(&message).0);
        alter(&mut body);
        let headers = format!("{JSON}redlatch-signature: {signature}\r\n");
        response("200 OK", &headers, &body)
    })
}

#[tokio::test]
async fn accepts_only_answers_signed_by_the_judge_for_this_organism() {
    let authority = Authority::new();
    let later = SignatureScope { organism_epoch: scope().organism_epoch + 1, ..scope() };
    let altered: fn(&mut Vec<u8>) = |body| body.push(b' ');
    for (answer, says) in [
        (signs(judge_key(), scope(), |_| {}), None),
        (signs(key(91), scope(), |_| {}), Some("another key")),
        (signs(judge_key(), later, |_| {}), Some("another key")),
        (signs(judge_key(), scope(), altered), Some("another key")),
        (approves(|_| {}), Some("not signed")),
    ] {
        let judge = authority.judge("localhost", false, answer).await;
        let report = ask(&authority.asks_for_signature(judge.url)).await;
        match says {
            None => assert_eq!(report.expect("believed").observations, ["change window is open"]),
            Some(says) => {
                let fault = report.expect_err(says);
                assert!(fault.contains(says), "{says}: {fault}");
            }
        }
    }
}

#[tokio::test]
async fn gives_no_verdict_at_the_deadline_if_the_judge_does_not_answer() {
    let authority = Authority::new();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("bound").port();
    let config = authority.asks_with_certificate(format!("https://localhost:{port}/"));
    let evaluator = config.evaluator(scope().organism_id).expect("it fits");
    let evaluator_set = EvaluatorSet::new(vec![Arc::new(evaluator)], Duration::from_millis(50));
    let metrics = VerifierMetrics::new(&Registry::new(), evaluator_set.names());
    let verifier = "va".parse().expect("a name");
    assert_eq!(evaluator_set.evaluate(&Arc::new(case()), &verifier, &metrics).await, None);
}

#[test]
fn requires_exactly_one_way_to_authenticate_answers() {
    let authority = Authority::new();
    let url = || "https://judge.example/".to_owned();
    let fits = |config: &HttpConfig| config.evaluator(scope().organism_id).map(drop);
    let (mutual, signed) = (authority.asks_with_certificate(url()), authority.asks_for_signature(url()));
    fits(&mutual).expect("mutual TLS");
    fits(&signed).expect("a signature");
    type Change = fn(&mut HttpConfig);
    let changes: [(&HttpConfig, Change, &str); 10] = [
        (&signed, |it| it.proxy = "proxy:3128".into(), "evaluate.http.proxy"),
        (&signed, |it| it.judge_key.clear(), "evaluate.http.judge_key"),
        (&signed, |it| it.judge_key.push('0'), "evaluate.http.judge_key"),
        (&signed, |it| it.key = "own.key".into(), "evaluate.http.judge_key"),
        (&mutual, |it| it.judge_key = judge_key().public_key().to_string(), "evaluate.http.judge_key"),
        (&mutual, |it| it.key = PathBuf::new(), "evaluate.http"),
        (&mutual, |it| it.authority = PathBuf::new(), "evaluate.http.authority"),
        (&mutual, |it| it.authority = it.key.clone(), "evaluate.http"),
        (&mutual, |it| it.url = "http://judge.example/".into(), "evaluate.http.url"),
        (&mutual, |it| it.url = "https://me:secret@judge.example/".into(), "evaluate.http.url"),
    ];
    for (at, (config, change, key)) in changes.into_iter().enumerate() {
        let mut changed = config.clone();
        change(&mut changed);
        let failure = fits(&changed).expect_err("refused").to_string();
        assert!(failure.starts_with(&format!("`{key}`")), "{at}: {failure}");
    }
}

#[test]
fn the_question_about_a_guarded_call_has_the_call() {
    let scope =
        redlatch_types::SignatureScope { organism_id: redlatch_types::OrganismId(Digest::ZERO), organism_epoch: 1 };
    let question = super::question::of(&crate::evaluate::testing::call_case(), scope);
    let question: Value = serde_json::from_slice(&question).expect("JSON");
    assert_eq!(question["call"]["arguments"], json!([{ "name": "tag", "value": "next" }]));
}
