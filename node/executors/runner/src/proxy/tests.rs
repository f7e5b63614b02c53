//! Tests the proxy against servers that each test starts on the loopback address.

use std::net::SocketAddr;
use std::sync::Mutex;

use futures::FutureExt;
use hyper_util::client::proxy::matcher::Matcher;
use redlatch_base::Ignore;
use redlatch_base::file::{self, Access};
use redlatch_client::{ExitCode, Failure};
use redlatch_fakes::model;
use redlatch_types::Refusal;
use redlatch_types::records::RunAct;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::*;
use crate::config::{ApiConfig, Price};

const KEY: &str = "sk-0123456789";
/// One unit for each token of an answer.
const PRICE: Price =
    Price { input: 0, output: 1_000_000, cache_read: None, cache_write: None, exact: None, long: None };

type Acts = Arc<Mutex<Vec<RunAct>>>;

struct Served {
    proxy: Arc<Proxy>,
    address: SocketAddr,
    task: world::JoinHandle<!>,
}

async fn server() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

fn dialer(private: &str, company_proxy: &str) -> Arc<ProxyDialer> {
    let mut dialer = ProxyDialer::new(&[private.to_owned()]).unwrap();
    dialer.company_proxy = Matcher::builder().all(company_proxy).build_strict().unwrap();
    Arc::new(dialer)
}

fn proxy_to(host: &str) -> Proxy {
    Proxy::new([host], &dialer("127.0.0.0/8", ""))
}

/// A meter whose journal has this budget, and the acts that it has accepted.
fn meter(budget: u64) -> (Arc<UsageMeter>, Acts) {
    let acts = Acts::default();
    let accepted = Arc::clone(&acts);
    let report_to_journal = move |act| {
        if matches!(&act, RunAct::Reserve(it) if it.cost > budget) {
            let refused = Failure { refusal: Some(Refusal::BudgetExceeded), ..Failure::new(ExitCode::Error, "no") };
            return std::future::ready(Err(refused)).boxed();
        }
        accepted.lock().unwrap().push(act);
        std::future::ready(Ok(())).boxed()
    };
    (UsageMeter::new(Some(Arc::new(report_to_journal))), acts)
}

async fn read_until(stream: &mut TcpStream, end: &str) -> String {
    let mut text = String::new();
    while !text.ends_with(end) {
        text.push(stream.read_u8().await.expect(&text).into());
    }
    text
}

/// All that arrives until the other side closes.
async fn rest(mut stream: TcpStream) -> String {
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).await.ignore("the other side may close the connection early");
    String::from_utf8_lossy(&bytes).into_owned()
}

impl Served {
    async fn new(proxy: Proxy) -> Served {
        let ((listener, address), proxy) = (server().await, Arc::new(proxy));
        let own = Arc::clone(&proxy);
        Served {
            proxy,
            address: address.parse().unwrap(),
            task: world::spawn(async move { own.serve(listener).await }),
        }
    }

    async fn with_provider(url: String, meter: Arc<UsageMeter>, folder: &std::path::Path) -> Served {
        let key_file = folder.join("key");
        file::create_file(&key_file, KEY.as_bytes(), Access::Private).unwrap();
        let config = ApiConfig { url, key_file, ..ApiConfig::default() };
        let upstream = Upstream::new(&config, &[("m".to_owned(), PRICE)].into()).unwrap();
        let listed = proxy_to(&upstream.endpoint.to_string());
        Served::new(Proxy { upstream: Some(Arc::new(upstream)), meter, ..listed }).await
    }

    async fn send(&self, request: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        stream
    }

    async fn tunnel(&self, host: &str) -> Result<TcpStream, String> {
        let mut stream = self.send(&format!("CONNECT {host} HTTP/1.1\r\n\r\n")).await;
        match read_until(&mut stream, "\r\n\r\n").await.contains(" 200 ") {
            true => Ok(stream),
            false => Err(read_until(&mut stream, "\n").await),
        }
    }

    async fn call(&self, max_tokens: u64) -> TcpStream {
        let body = json!({"model": "m", "max_tokens": max_tokens}).to_string();
        let head = "POST /v1/messages HTTP/1.1\r\nconnection: close\r\nauthorization: foreign";
        self.send(&format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len())).await
    }
}

#[tokio::test]
async fn a_setup_that_learns_reaches_a_mirror_on_loopback_and_no_other_local_server() {
    let (_mirror, mirror) = server().await;
    let (_other, other) = server().await;
    let environment = BTreeMap::from([("INDEX_URL".to_owned(), format!("http://{mirror}/simple"))]);
    for is_learning in [true, false] {
        let setup = Some(SetupRules::new(&environment, is_learning));
        let served = Served::new(Proxy { setup, ..Proxy::new([], &dialer("10.0.0.1", "")) }).await;
        assert_eq!(served.tunnel(&mirror).await.is_ok(), is_learning);
        assert!(served.tunnel(&other).await.is_err());
        assert_eq!(served.proxy.traffic().contacted.len(), usize::from(is_learning));
        let mut variables = BTreeMap::new();
        served.proxy.add_variables(&mut variables, None);
        assert_eq!(variables["NO_PROXY"].contains("127.0.0.0/8"), !is_learning);
    }
}

#[tokio::test]
async fn only_a_reset_by_the_host_cuts_a_program_off() {
    for is_reset in [false, true] {
        let (listener, host) = server().await;
        let served = Served::new(proxy_to(&host)).await;
        let mut program = served.tunnel(&host).await.unwrap();
        let (mut at_host, _) = listener.accept().await.unwrap();
        program.write_all(b"?").await.unwrap();
        // Closing a socket with an unread byte resets it.
        if is_reset {
            at_host.peek(&mut [0]).await.unwrap()
        } else {
            at_host.read(&mut [0]).await.unwrap()
        };
        drop(at_host);
        rest(program).await;
        assert_eq!(served.proxy.meter.has_lost_connection(), is_reset);
    }
}

#[tokio::test]
async fn connects_only_to_a_listed_port_at_a_permitted_address() {
    let ((listed, host), (unlisted, other)) = (server().await, server().await);
    let strict = Served::new(Proxy::new([&*other], &dialer("10.0.0.1", ""))).await;
    assert!(strict.tunnel(&other).await.unwrap_err().contains("private_addresses"));
    let served = Served::new(proxy_to(&host)).await;
    assert!(served.tunnel(&other).await.unwrap_err().contains("not confirmed"));
    assert!(rest(served.send(&format!("GET http://{other}/ HTTP/1.0\r\n\r\n")).await).await.contains(" 403 "));
    assert!(unlisted.into_std().unwrap().accept().is_err());

    let program = served.send(&format!("GET http://{host}/a?b HTTP/1.0\r\nhost: other.example\r\n\r\n")).await;
    let (mut stream, _) = listed.accept().await.unwrap();
    let head = read_until(&mut stream, "\r\n\r\n").await;
    assert!(head.starts_with("GET /a?b ") && head.contains(&host) && !head.contains("example"), "{head}");
    stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nhi").await.unwrap();
    assert!(rest(program).await.ends_with("hi"));
    let [contacted, refused] = [host, other].map(|it| it.parse::<Endpoint>().unwrap().entries().into_iter().collect());
    assert_eq!(served.proxy.traffic(), HostTraffic { contacted, refused, is_cut: false });
}

#[tokio::test]
async fn a_tunnel_goes_through_the_proxy_of_a_company_and_closes_with_the_job() {
    let ((company_proxy, url), (_listed, host)) = (server().await, server().await);
    let served = Served::new(Proxy::new([&*host], &dialer("127.0.0.1", &format!("http://a:b@{url}")))).await;
    let (program, stream) = tokio::join!(served.tunnel(&host), async {
        let (mut stream, _) = company_proxy.accept().await.unwrap();
        let head = read_until(&mut stream, "\r\n\r\n").await;
        assert!(head.starts_with(&format!("CONNECT {host} ")) && head.contains("Basic YTpi"), "{head}");
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.map(|()| stream)
    });
    let (mut program, mut stream) = (program.unwrap(), stream.unwrap());
    stream.write_all(b"greeting").await.unwrap();
    read_until(&mut program, "greeting").await;
    served.task.abort();
    assert_eq!([rest(program).await, rest(stream).await], ["", ""]);
}

#[tokio::test]
async fn records_and_names_a_refused_host_of_253_characters() {
    let host = format!("{}:80", "a".repeat(253));
    let served = Served::new(proxy_to(&host.replace(":80", ":81"))).await;
    assert_eq!(served.proxy.hosts.len(), 1);
    assert!(served.tunnel(&host).await.unwrap_err().contains(&host));
    assert_eq!(redlatch_types::endpoint::as_typed(&served.proxy.traffic().refused), [host]);
}

#[tokio::test]
async fn passes_tls_unchanged_unless_it_asks_for_another_site() {
    let (listed, host) = server().await;
    let host = host.replace("127.0.0.1", "localhost");
    let served = Served::new(proxy_to(&host)).await;
    for (name, passes) in [("localhost", true), ("other.example", false)] {
        let config = rustls::ClientConfig::builder_with_provider(redlatch_base::transport::tls_provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(rustls::RootCertStore::empty());
        let client = rustls::ClientConnection::new(Arc::new(config.with_no_client_auth()), name.try_into().unwrap());
        let mut hello = Vec::new();
        client.unwrap().write_tls(&mut hello).unwrap();
        served.tunnel(&host).await.unwrap().write_all(&hello).await.unwrap();
        hello.retain(|_| passes);
        assert_eq!(rest(listed.accept().await.unwrap().0).await, String::from_utf8_lossy(&hello));
    }
    assert!(served.proxy.traffic().refused.iter().any(|it| it.as_str().starts_with("other.example/")));
}

#[tokio::test]
async fn adds_the_key_and_forwards_no_call_whose_maximum_is_over_the_budget() {
    let measured = ("200 OK", json!({"usage": {"input_tokens": 5, "output_tokens": 3}}));
    let (url, requests) =
        model::serve(vec![measured, ("401 No", json!(KEY)), ("200 OK", json!({})), ("200 OK", json!({}))]);
    let ((meter, acts), folder) = (meter(100), tempfile::tempdir().unwrap());
    let served = Served::with_provider(url, Arc::clone(&meter), folder.path()).await;
    let provider = served.proxy.hosts.first().unwrap().to_string();
    assert!(served.tunnel(&provider).await.unwrap_err().contains("tunnel to the provider"));
    // The first call costs 3, the refused one nothing, and the one without usage its maximum.
    for (max_tokens, status) in [(100, " 200 "), (97, " 401 "), (50, " 200 "), (48, " 402 "), (1, " 402 ")] {
        let answer = rest(served.call(max_tokens).await).await;
        assert!(answer.contains(status) && !answer.contains(KEY), "{answer}");
    }
    let heads = Vec::from_iter(requests.try_iter().map(|(head, _)| head));
    assert!(heads.len() == 3 && heads[0].contains(&format!("x-api-key: {KEY}")) && !heads[0].contains("foreign"));
    let mut variables = BTreeMap::new();
    served.proxy.add_variables(&mut variables, None);
    assert!(variables.values().all(|it| !it.contains(KEY)));
    // A provider on this machine does not keep the program from its own servers.
    assert!(variables["NO_PROXY"].split(',').any(|it| it == "127.0.0.1"));
    assert_eq!(meter.exhausted_limit(), Some(ExhaustedLimit::Budget(101)));
    assert_eq!(meter.models(), ["m"]);
    meter.settle().await;
    let last = acts.lock().unwrap().pop();
    assert!(matches!(&last, Some(RunAct::Settle(it)) if (it.cost, it.usage.output_tokens) == (53, 3)), "{last:?}");
}

#[tokio::test]
async fn streams_an_answer_and_charges_its_maximum_if_the_job_ends_first() {
    let ((provider, host), (meter, acts), folder) = (server().await, meter(100), tempfile::tempdir().unwrap());
    let served = Served::with_provider(format!("http://{host}"), Arc::clone(&meter), folder.path()).await;
    let mut program = served.call(60).await;
    let (mut stream, _) = provider.accept().await.unwrap();
    assert!(matches!(acts.lock().unwrap().last(), Some(RunAct::Reserve(it)) if it.cost == 60));
    read_until(&mut stream, "}").await;
    stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\n\r\ndata: {}\n\n").await.unwrap();
    read_until(&mut program, "data: {}\n\n").await;
    served.task.abort();
    assert_eq!(rest(stream).await, "");
    meter.settle().await;
    assert!(matches!(acts.lock().unwrap().last(), Some(RunAct::Settle(it)) if it.cost == 60));
    assert!(meter.reserve(Tokens::default(), PRICE).await.is_err());
}

#[tokio::test]
async fn a_refusal_inside_a_stream_costs_nothing_unless_output_follows() {
    let (provider, host) = server().await;
    let (meter, acts) = meter(100);
    let folder = tempfile::tempdir().unwrap();
    let served = Served::with_provider(format!("http://{host}"), Arc::clone(&meter), folder.path()).await;
    for later in ["", "", r#"data: {"delta": {"text": "a"}}"#] {
        let mut program = served.call(60).await;
        let (mut stream, _) = provider.accept().await.unwrap();
        read_until(&mut stream, "}").await;
        let head = "HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\n\r\n";
        stream.write_all(format!("{head}data: {}\n\n", json!({"type": "error"})).as_bytes()).await.unwrap();
        read_until(&mut program, "}\n\n").await;
        stream.write_all(later.as_bytes()).await.unwrap();
        drop(stream);
        rest(program).await;
    }
    meter.settle().await;
    assert!(matches!(acts.lock().unwrap().last(), Some(RunAct::Settle(it)) if it.cost == 60));
}

#[tokio::test]
async fn a_limit_in_tokens_outlasts_its_program_and_counts_an_unmeasured_call_in_full() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("count");
    let program = || UsageMeter::with_allowance(None, Some(TokenAllowance::open(file.clone(), 24_096).unwrap()));
    // Each call reserves 10,000 tokens, and a measured one uses 4,096.
    let maximum = Tokens::at_most(0, 5_904);
    program().reserve(maximum, Price::default()).await.unwrap().correct(Some(Tokens::at_most(0, 0)));
    program().reserve(maximum, Price::default()).await.unwrap().waive();
    drop(program().reserve(maximum, Price::default()).await.unwrap());
    // This call never ends, as after a crash.
    let _open = program().reserve(maximum, Price::default()).await.unwrap();
    let last = program();
    assert_eq!(last.reserve(maximum, Price::default()).await.err(), Some(ProxyDenial::Tokens(10_000)));
    assert_eq!(last.exhausted_limit(), Some(ExhaustedLimit::Tokens));
    std::fs::write(&file, "damaged").unwrap();
    assert!(TokenAllowance::open(file, 1).is_err());
}

#[tokio::test]
async fn a_call_that_does_not_fit_waits_for_the_open_ones() {
    let ((meter, _), maximum) = (meter(100), Tokens::at_most(0, 60));
    let mut first = meter.reserve(maximum, PRICE).await.unwrap();
    let mut second = Box::pin(meter.reserve(maximum, PRICE));
    assert!((&mut second).now_or_never().is_none());
    first.correct(Some(Tokens::at_most(0, 40)));
    drop(first);
    assert!(second.await.is_ok());
}
