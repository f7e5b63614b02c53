//! The workload of the scenario `brain`: the real runtime of the brain's service over simulated disks, and its callers.
//!
//! Here a snapshot has no content, a checkpoint stores only the snapshot's generation, and a record is just a number.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::key_value::{Store, Table};
use redlatch_base::world::{sleep, spawn};
use redlatch_brain::service::runtime::{Backend, NumberedSnapshot, Runtime};
use redlatch_brain::service::schedule::{CallAccess, JobVerdict, ScheduleLimits};
use redlatch_service::diagnostics::Diagnostics;
use redlatch_service::store::SimDisk;

use super::Workload;
use crate::observations::BrainEvent;
use crate::seed::Rng;
use crate::trace::Who;

const BRAINS: [&str; 3] = ["app", "docs", "web"];
const LIMITS: ScheduleLimits = ScheduleLimits { workers: 2, queue: 2, loaded_max: 1, job_ms: 400 };
const CALLERS: u64 = 4;

/// The machine of the brain's service. It outlives the process.
#[derive(Clone)]
pub struct BrainHost {
    load: Workload,
    /// The disk with the records.
    pub records: SimDisk,
    /// The disk with the checkpoints.
    pub checkpoints: SimDisk,
}

fn table(name: &str) -> Table {
    Table(BRAINS.into_iter().find(|it| *it == name).expect("a served brain"))
}

fn number(bytes: &[u8]) -> u64 {
    u64::from_be_bytes(bytes.try_into().expect("eight bytes"))
}

impl Backend for BrainHost {
    type Source = ();
    type Snapshot = ();

    fn fits((): &(), (): &()) -> bool {
        true
    }

    fn load(&self, name: &str) -> Result<Option<NumberedSnapshot<()>>, String> {
        let keys = |disk: &SimDisk| -> Result<BTreeSet<u64>, String> {
            let rows = disk.open().and_then(|store| store.range(table(name), &[], None, usize::MAX));
            Ok(rows.map_err(|it| it.to_string())?.iter().map(|it| number(&it.0)).collect())
        };
        let (records, saved) = (keys(&self.records)?, keys(&self.checkpoints)?.pop_last());
        self.record(
            "brains loaded",
            BrainEvent::Loaded { brain: name.to_owned(), generation: saved.unwrap_or(0), records },
        );
        Ok(saved.map(|generation| NumberedSnapshot { snapshot: (), generation }))
    }

    fn ingest(&self, _: &str, (): &(), _: Option<&()>, _: &AtomicBool) -> Result<Option<()>, String> {
        Ok(Some(()))
    }

    fn checkpoint(&self, name: &str, (): &(), generation: u64) -> Result<(), String> {
        let saved = self.checkpoints.open().and_then(|store| store.put(table(name), &generation.to_be_bytes(), &[]));
        self.load.count(if saved.is_ok() { "checkpoints" } else { "failed checkpoints" });
        saved.map_err(|it| it.to_string())
    }
}

impl BrainHost {
    /// A machine with empty disks.
    pub fn new(load: &Workload) -> BrainHost {
        BrainHost { load: load.clone(), records: SimDisk::new(), checkpoints: SimDisk::new() }
    }

    fn record(&self, what: &'static str, event: BrainEvent) {
        self.load.count(what);
        self.load.context.observed().brain.push(event);
    }

    /// Runs one process of the service, with its callers.
    pub async fn run(self, process: u64) {
        self.load.context.note(Who::World, "the brain starts");
        self.record("brain processes", BrainEvent::Started);
        let runtime = Runtime::new(self.clone(), LIMITS, &Diagnostics::default());
        runtime.serve(BRAINS.map(|it| (it.to_owned(), ())).into());
        for caller in 0..CALLERS {
            spawn(call(Arc::clone(&runtime), self.load.rng(&format!("caller {caller} of brain {process}"))));
        }
        spawn(cancel_jobs(Arc::clone(&runtime), self.load.rng(&format!("jobs of brain {process}"))));
        runtime.run().await;
    }
}

/// Runs one caller. It writes a record to a random brain, reads from that brain, and sometimes asks for a refresh.
async fn call(runtime: Arc<Runtime<BrainHost>>, mut rng: Rng) {
    loop {
        sleep(Duration::from_millis(rng.below(1_000))).await;
        let (name, record) = (rng.one_of(&BRAINS).expect("three brains"), rng.below(u64::MAX));
        let write = move |host: &BrainHost, _: &_| host.records.open()?.put(table(name), &record.to_be_bytes(), &[]);
        if let Ok(Ok(())) = runtime.call(name, CallAccess::Write, write).await {
            runtime.backend().record("brain writes", BrainEvent::Acknowledged { brain: name.to_owned(), record });
        }
        let read = runtime.call(name, CallAccess::Read, move |host, published| {
            host.record(
                "brain reads",
                BrainEvent::Answered { brain: name.to_owned(), generation: published.generation },
            );
        });
        if read.await.is_ok() && rng.percent(30) {
            runtime.refresh(name);
        }
    }
}

/// The subject `ann`, and sometimes `bob`, asks for an ingest. Then `ann` tries to cancel every open job, including the
/// jobs of `bob` and of the service itself. The cancelled jobs are recorded for the invariants.
async fn cancel_jobs(runtime: Arc<Runtime<BrainHost>>, mut rng: Rng) {
    let host = runtime.backend();
    loop {
        let name = rng.one_of(&BRAINS).expect("three brains");
        for subject in ["ann"].into_iter().chain(rng.percent(30).then_some("bob")) {
            runtime.request(name, subject).expect("a served brain");
        }
        sleep(Duration::from_millis(rng.below(LIMITS.job_ms / 2))).await;
        for job in runtime.status(name).tickets.iter().filter(|it| it.is_open()).map(|it| it.id) {
            host.record("brain cancel requests", BrainEvent::CancelAsked { job, subject: "ann".to_owned() });
            runtime.cancel(name, job, "ann").ignore("the invariants judge the result");
        }
        sleep(Duration::from_millis(rng.between(1_000, 3_000))).await;
        for ticket in runtime.status(name).tickets.iter().filter(|ticket| ticket.verdict == Some(JobVerdict::Cancelled))
        {
            host.record("cancelled jobs seen", BrainEvent::Cancelled { job: ticket.id, caller: ticket.caller.clone() });
        }
    }
}
