//! Tests `redlatch gate watch` with a repository that loses its gate, and a sentinel that records
//! the reports.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard};

use redlatch_base::Ignore;
use redlatch_base::Role;
use redlatch_base::transport::{Credentials, Limits, Listener, Routes, caller, serve};
use redlatch_proto::v1;
use redlatch_proto::v1::sentinel_server::{Sentinel, SentinelServer};
use rustix::process::{Pid, Signal, kill_process};
use tonic::{Request, Response, Status};

use crate::bench::Bench;
use crate::world::{AGENT, GATE};

/// The last report to the fake sentinel.
#[derive(Default)]
struct LastReport {
    address: Option<SocketAddr>,
    /// Sender, name and value of the signal.
    last: Option<(String, String, i64)>,
}

#[derive(Clone, Default)]
pub struct FakeSentinel(Arc<Mutex<LastReport>>);

impl FakeSentinel {
    pub async fn serve(&self, credentials: &Credentials) {
        let anywhere = SocketAddr::from(([127, 0, 0, 1], 0));
        let listener = Listener::bind(anywhere, credentials, &[Role::Gate], Limits::default());
        let listener = listener.await.expect("bound");
        self.lock().address = Some(listener.address());
        let routes = Routes::new().service(SentinelServer::new(self.clone()));
        tokio::spawn(serve(listener, routes, std::future::pending()));
    }

    fn lock(&self) -> MutexGuard<'_, LastReport> {
        self.0.lock().expect("no thread may panic while it has the lock")
    }

    /// Waits until the gate has reported this value.
    fn until(&self, value: i64) {
        let signal = Some(("gate/gate".to_owned(), "gate/repo".to_owned(), value));
        while self.lock().last != signal {
            std::thread::yield_now();
        }
    }
}

fn not_asked<T>() -> Result<Response<T>, Status> {
    Err(Status::unimplemented("a gate asks for nothing else"))
}

#[tonic::async_trait]
impl Sentinel for FakeSentinel {
    async fn report(&self, request: Request<v1::ReportRequest>) -> Result<Response<v1::ReportResponse>, Status> {
        let sender = caller(&request)?.short();
        for reading in request.into_inner().readings {
            assert_eq!(reading.lowest, reading.highest);
            self.lock().last = Some((sender.clone(), reading.name, reading.highest));
        }
        Ok(Response::new(v1::ReportResponse::default()))
    }

    async fn evaluate(&self, _: Request<v1::EvaluateRequest>) -> Result<Response<v1::EvaluateResponse>, Status> {
        not_asked()
    }

    async fn raise(&self, _: Request<v1::RaiseRequest>) -> Result<Response<v1::RaiseResponse>, Status> {
        not_asked()
    }

    async fn alarm(&self, _: Request<v1::AlarmRequest>) -> Result<Response<v1::AlarmResponse>, Status> {
        not_asked()
    }

    async fn remember(&self, _: Request<v1::RememberRequest>) -> Result<Response<v1::RememberResponse>, Status> {
        not_asked()
    }

    async fn outbox(&self, _: Request<v1::OutboxRequest>) -> Result<Response<v1::OutboxResponse>, Status> {
        not_asked()
    }
}

/// The running service of the gate. Dropping this value kills it.
struct Watch {
    process: Child,
    stderr: BufReader<std::process::ChildStderr>,
    address: SocketAddr,
}

impl Watch {
    fn start(bench: &Bench, address: SocketAddr) -> Watch {
        let mut process = Command::new(env!("CARGO_BIN_EXE_redlatch"))
            .args(["--config", &bench.path("gate.toml")])
            .args(["gate", "watch", "--repo", &bench.path("repo.git")])
            .env_remove("REDLATCH_DIR")
            .stderr(Stdio::piped())
            .spawn()
            .expect("redlatch starts");
        let stderr = BufReader::new(process.stderr.take().expect("piped"));
        Watch { process, stderr, address }
    }

    /// Reads the log until a line contains these words.
    fn until(&mut self, text: &str) {
        let mut line = String::new();
        while !line.contains(text) {
            line.clear();
            let read = self.stderr.read_line(&mut line).expect("text");
            assert_ne!(read, 0, "the service ended without the message {text:?}");
        }
    }

    fn trigger_check(&self) {
        let id = i32::try_from(self.process.id()).expect("small");
        kill_process(Pid::from_raw(id).expect("a process"), Signal::HUP).expect("signalled");
    }

    fn page(&self, path: &str) -> String {
        let mut stream = TcpStream::connect(self.address).expect("the port must be open");
        let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).expect("asked");
        let mut text = String::new();
        stream.read_to_string(&mut text).expect("answered");
        text
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.process.kill().ignore("fails only if the process has ended");
        self.process.wait().ignore("fails only if the process has ended");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn gate_watch_raises_an_alarm_if_git_bypasses_the_gate() {
    let bench = Bench::new().await;
    let free = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = free.local_addr().expect("bound");
    drop(free);
    let sentinel = bench.sentinel.lock().address.expect("the port must be open");
    bench.configure(|text| format!("diagnostics = \"{address}\"\nsentinel = \"{sentinel}\"\n{text}"));
    // Use the setup of the first release: git moves refs if it does not find the gate.
    bench.bare(&["config", "--unset-all", "receive.procReceiveRefs"]).ok();
    let hooks = ["pre-receive", "reference-transaction"].map(|it| bench.at("repo.git/hooks").join(it));
    for hook in &hooks {
        fs::rename(hook, hook.with_extension("away")).expect("moved");
    }

    let mut watch = Watch::start(&bench, address);
    watch.until("ALARM: error: there is no git gate in front of");
    assert!(watch.page("/metrics").contains("redlatch_gate_is_asked 0\n"));
    let ready = watch.page("/readyz");
    assert!(ready.contains("503") && ready.contains("there is no git gate"), "{ready}");

    bench.sentinel.until(2);

    for hook in &hooks {
        fs::rename(hook.with_extension("away"), hook).expect("moved back");
    }
    watch.trigger_check();
    watch.until("git asks the git gate again");
    assert!(watch.page("/metrics").contains("redlatch_gate_is_asked 1\n"));
    bench.sentinel.until(0);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_service_confirms_only_enrolled_senders_and_the_hook_works_without_it() {
    let bench = Bench::new().await;
    let commit = &bench.commits[1];
    let reference = format!("refs/redlatch/candidate/{commit}");
    let push = |signer| {
        bench.bare(&["update-ref", "-d", &reference]).ok();
        bench.push(&[&bench.candidate_option(signer, "repo", commit)], &format!("{commit}:{reference}"))
    };
    // This test reads no page of the service.
    let mut watch = Watch::start(&bench, SocketAddr::from(([127, 0, 0, 1], 0)));
    let key = bench.at("gate.tls.key");
    let hidden = bench.at("hidden.key");
    // The first push makes the service connect. Without the key, the hook cannot ask the nodes itself.
    let passes_by_service = || {
        push(AGENT).ok();
        fs::rename(&key, &hidden).expect("moved");
        let enrolled = push(AGENT);
        push(GATE).refused("");
        fs::rename(&hidden, &key).expect("moved back");
        enrolled.code == 0
    };
    // The service cannot start without the key.
    while !bench.at("state/senders.socket").exists() {
        assert!(watch.process.try_wait().expect("a child").is_none(), "the service has ended");
        std::thread::yield_now();
    }
    // The hook does not wait for a service that is slow, or busy with the state.
    assert!((0..50).any(|_| passes_by_service()));
    push(GATE).refused("client_refused");
    drop(watch);
    push(AGENT).ok();
}
