//! The runtime on real threads, with a backend whose jobs the test can block and fail.

use std::sync::atomic::AtomicU64;

use redlatch_base::exit::ExitCode;
use serde_json::{Value, json};

use super::*;
use crate::service::jobs;

const LIMITS: ScheduleLimits = ScheduleLimits { workers: 2, queue: 4, loaded_max: 1, job_ms: 600_000 };
const NAMES: [&str; 4] = ["a", "b", "c", "d"];

/// A snapshot is the paths that it was built for.
#[derive(Default)]
struct Fake {
    /// An ingest waits for this lock, and ignores its cancellation.
    ingest_lock: tokio::sync::Mutex<()>,
    ingests: AtomicU64,
    is_full: AtomicBool,
    checkpoints: Mutex<BTreeMap<String, (String, u64)>>,
    /// By the paths of the snapshot that the write has seen.
    records: Mutex<BTreeMap<String, Vec<u64>>>,
}

impl Backend for Fake {
    type Source = String;
    type Snapshot = String;

    fn fits(snapshot: &String, source: &String) -> bool {
        snapshot == source
    }

    fn load(&self, name: &str) -> Result<Option<NumberedSnapshot<String>>, String> {
        let saved = self.checkpoints.lock().unwrap().get(name).cloned();
        Ok(saved.map(|(snapshot, generation)| NumberedSnapshot { snapshot, generation }))
    }

    fn ingest(&self, _: &str, source: &String, _: Option<&String>, _: &AtomicBool) -> Result<Option<String>, String> {
        self.ingests.fetch_add(1, Ordering::SeqCst);
        drop(self.ingest_lock.blocking_lock());
        assert_ne!(source, "panic");
        Ok(Some(source.clone()))
    }

    fn checkpoint(&self, name: &str, snapshot: &String, generation: u64) -> Result<(), String> {
        if self.is_full.load(Ordering::SeqCst) {
            return Err("the disk is full".to_owned());
        }
        self.checkpoints.lock().unwrap().insert(name.to_owned(), (snapshot.clone(), generation));
        Ok(())
    }
}

fn start(limits: ScheduleLimits) -> (Arc<Runtime<Fake>>, Diagnostics) {
    let diagnostics = Diagnostics::default();
    let runtime = Runtime::new(Fake::default(), limits, &diagnostics);
    world::spawn(Arc::clone(&runtime).run());
    (runtime, diagnostics)
}

fn serve(runtime: &Runtime<Fake>, sources: &[(&str, &str)]) {
    runtime.serve(sources.iter().map(|it| (it.0.to_owned(), it.1.to_owned())).collect());
}

async fn read(runtime: &Arc<Runtime<Fake>>, name: &str) -> Result<(String, u64), CallRefusal> {
    runtime.call(name, CallAccess::Read, |_, it| (it.snapshot.to_string(), it.generation)).await
}

async fn until(holds: impl Fn() -> bool) {
    let waiting = async {
        while !holds() {
            world::sleep(Duration::from_millis(5)).await;
        }
    };
    world::timeout(Duration::from_secs(60), waiting).await.unwrap();
}

fn remarks(diagnostics: &Diagnostics) -> String {
    diagnostics.readiness.states().into_iter().filter_map(|it| it.note).collect()
}

/// Reads, and writes later: a second writer in the same brain would lose a record.
fn append(fake: &Fake, published: &PublishedSnapshot<Fake>, number: u64) -> usize {
    let mut records = fake.records.lock().unwrap().get(&*published.snapshot).cloned().unwrap_or_default();
    std::thread::yield_now();
    records.push(number);
    let revision = records.len();
    fake.records.lock().unwrap().insert(published.snapshot.to_string(), records);
    revision
}

#[tokio::test(flavor = "multi_thread")]
async fn ten_thousand_operations_of_concurrent_clients_lose_no_write_and_put_none_in_another_brain() {
    let (runtime, _) = start(LIMITS);
    serve(&runtime, &NAMES.map(|it| (it, it)));
    let name_of = |number: u64| NAMES[usize::try_from(number / 7 % 4).unwrap()];
    let clients = (0..25).map(|client| {
        let runtime = Arc::clone(&runtime);
        world::spawn(async move {
            for number in (0..200).map(|it| client * 200 + it) {
                let name = name_of(number);
                let revision = loop {
                    match runtime.call(name, CallAccess::Write, move |fake, it| append(fake, it, number)).await {
                        Err(CallRefusal::QueueFull) => world::sleep(Duration::from_millis(1)).await,
                        written => break written.unwrap(),
                    }
                };
                let read = runtime.call(name, CallAccess::Read, move |fake, it| {
                    fake.records.lock().unwrap()[&*it.snapshot][revision - 1]
                });
                assert_eq!(read.await, Ok(number));
            }
        })
    });
    futures::future::try_join_all(clients).await.unwrap();
    for name in NAMES {
        let mut stored = runtime.backend.records.lock().unwrap()[name].clone();
        stored.sort_unstable();
        assert_eq!(stored, Vec::from_iter((0..5_000).filter(|it| name_of(*it) == name)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn health_and_calls_answer_while_a_job_runs_after_its_timeout() {
    let (runtime, diagnostics) = start(ScheduleLimits { job_ms: 0, ..LIMITS });
    runtime.backend.checkpoints.lock().unwrap().insert("a".into(), ("src".into(), 7));
    let blocked = runtime.backend.ingest_lock.lock().await;
    serve(&runtime, &[("a", "src")]);
    until(|| remarks(&diagnostics).contains("a: running_after_timeout (ingest")).await;
    assert!(diagnostics.readiness.is_ready());
    assert!(diagnostics.metrics.render().contains("{state=\"running_after_timeout\"} 1"));
    assert_eq!(read(&runtime, "a").await, Ok(("src".into(), 7)));
    assert_eq!(runtime.call("a", CallAccess::Write, |fake, it| append(fake, it, 1)).await, Ok(1));
    drop(blocked);
    until(|| diagnostics.metrics.render().contains("result=\"late\"")).await;
    assert_eq!(read(&runtime, "a").await, Ok(("src".into(), 7)));
}

#[tokio::test(flavor = "multi_thread")]
async fn narrower_paths_hide_the_snapshot_at_once_and_void_the_running_ingest() {
    let (runtime, _) = start(LIMITS);
    serve(&runtime, &[("a", "wide")]);
    assert_eq!(read(&runtime, "a").await, Ok(("wide".into(), 1)));
    let blocked = runtime.backend.ingest_lock.lock().await;
    runtime.refresh("a");
    until(|| runtime.backend.ingests.load(Ordering::SeqCst) == 2).await;
    serve(&runtime, &[("a", "narrow")]);
    assert_eq!(runtime.published("a").err(), Some(CallRefusal::Building));
    drop(blocked);
    assert_eq!(read(&runtime, "a").await, Ok(("narrow".into(), 2)));
    serve(&runtime, &[("b", "panic")]);
    assert_eq!(read(&runtime, "a").await, Err(CallRefusal::NotServed));
    assert_eq!(read(&runtime, "b").await, Err(CallRefusal::Failing));
}

#[tokio::test(flavor = "multi_thread")]
async fn m1_i5_after_a_failed_checkpoint_the_brain_serves_on_and_stays_in_memory() {
    let (runtime, diagnostics) = start(LIMITS);
    runtime.backend.is_full.store(true, Ordering::SeqCst);
    serve(&runtime, &[("a", "a"), ("b", "b")]);
    until(|| remarks(&diagnostics) == "a: degraded_persistence, b: degraded_persistence").await;
    for name in ["a", "b"] {
        assert_eq!(read(&runtime, name).await, Ok((name.into(), 1)));
    }
    assert!(runtime.published("a").unwrap().status.is_degraded);
    runtime.backend.is_full.store(false, Ordering::SeqCst);
    until(|| runtime.published("a").is_err()).await;
    assert_eq!(runtime.backend.checkpoints.lock().unwrap()["a"], ("a".into(), 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_caller_follows_and_cancels_its_job_and_every_wait_is_measured() {
    let (runtime, diagnostics) = start(LIMITS);
    let ask = |subject: &str, request: Value| {
        let answer = jobs::answer(&runtime, "a", subject, &serde_json::from_value(request).unwrap());
        answer.map(|mut it| it.jobs.remove(0)).map_err(|it| it.code)
    };
    let blocked = runtime.backend.ingest_lock.lock().await;
    serve(&runtime, &[("a", "src")]);
    until(|| runtime.backend.ingests.load(Ordering::SeqCst) == 1).await;
    let first = ask("ann", json!({})).unwrap();
    assert_eq!(first.state, "running");
    assert_eq!(jobs::job_suffix(&runtime.status("a")), format!(" (job {})", first.id));
    drop(blocked);
    read(&runtime, "a").await.unwrap();
    assert_eq!(ask("ann", json!({"id": first.id})).unwrap().state, "done");

    let blocked = runtime.backend.ingest_lock.lock().await;
    let cancel = json!({"id": ask("ann", json!({"refresh": true})).unwrap().id, "cancel": true});
    until(|| runtime.backend.ingests.load(Ordering::SeqCst) == 2).await;
    assert_eq!(ask("bob", cancel.clone()), Err(ExitCode::Refused));
    assert_eq!(ask("ann", cancel).unwrap().state, "cancelled");
    until(|| runtime.lock().slots["a"].is_cancelled.load(Ordering::Relaxed)).await;
    drop(blocked);
    until(|| diagnostics.metrics.render().contains("result=\"cancelled\"")).await;
    assert_eq!(read(&runtime, "a").await, Ok(("src".into(), 1)));
    for kind in ["ingest", "read"] {
        assert!(diagnostics.metrics.render().contains(&format!("wait_seconds_count{{kind=\"{kind}\"}} 2")));
    }
    for invalid in [json!({"cancel": true}), json!({"id": "1"}), json!({"id": first.id, "refresh": true})] {
        assert_eq!(ask("ann", invalid), Err(ExitCode::Usage));
    }
}
