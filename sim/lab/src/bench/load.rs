//! The load generator of the benchmarks. It lets many clients repeat an operation, records the latencies, counts the
//! errors by kind, and shows the progress. It has two modes:
//!
//! ```text
//!   closed loop    client ─ operation ─▶ operation ─▶ …           as fast as the answers come
//!   open loop      planned starts  |   |   |   |   |   |          --rate, over all clients
//!                  each free client takes the next start. If all are busy, the start waits, and its latency grows.
//! ```
//!
//! An operation counts if it starts after the warm-up and before the end, however long it takes. All clients share one
//! histogram of latencies.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use clap::Args;
use hdrhistogram::Histogram;
use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, JoinHandle, Monotonic};
use redlatch_client::Failure;
use redlatch_client::answer::{BenchRun, Decimal};
use redlatch_terminal::{CommonOptions, ExitResult, output};

/// Longest latency that is measured, in microseconds.
const MICROS_MAX: u64 = 120_000_000;
/// The valid values of `--rate`, in operations per second. The upper limit is far above what one machine can do.
const RATES: std::ops::RangeInclusive<f64> = 0.01..=1_000_000.0;
/// How often a client lets other tasks run, even if its operation never waits.
const YIELD_INTERVAL: Duration = Duration::from_millis(50);
/// The kind of error of a planned operation that no client could start before the end.
const NOT_STARTED: &str = "not_started";

/// One client's operation, which the load generator repeats.
pub(super) trait LoadOperation: Send + 'static {
    /// Performs the operation once. An error is a short kind, such as `unavailable`.
    fn perform(&mut self) -> impl Future<Output = Result<(), String>> + Send;

    /// Leaves the organism clean after the last operation. Not measured.
    fn finish(&mut self) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }
}

/// How much load, and for how long.
#[derive(Args, Clone, Debug)]
pub(super) struct Load {
    /// Number of clients. Each performs one operation at a time.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..=512))]
    pub(super) clients: u16,
    /// Operations per second over all clients, whether or not earlier ones have ended. Latencies then include the wait
    /// for a free client. Without this option, each client starts its next operation when the last one has ended.
    #[arg(long, value_name = "PER_SECOND", value_parser = rate)]
    pub(super) rate: Option<f64>,
    /// How long to measure, in seconds.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) seconds: u32,
    /// How long to run before measuring, in seconds.
    #[arg(long, default_value_t = 2)]
    pub(super) warmup: u32,
}

/// What a run has measured.
#[derive(Clone, Debug)]
pub(super) struct LoadResult {
    /// Latencies of the successful operations, in microseconds.
    pub(super) latencies: Histogram<u64>,
    /// Number of failed operations by kind.
    pub(super) errors: BTreeMap<String, Decimal>,
    /// How long the measurement took.
    pub(super) seconds: f64,
}

/// Ends its task on drop, for example because the user interrupts the benchmark.
pub(super) struct AbortOnDrop(pub(super) JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The state that all clients of a run share.
struct LoadRun {
    /// `None` in a closed loop.
    plan: Option<PlannedStarts>,
    begun: Monotonic,
    measure_from: Monotonic,
    until: Monotonic,
    /// Successful operations including the warm-up, for the progress line.
    done: AtomicU64,
    measured: Mutex<LoadResult>,
}

/// Evenly spaced starts.
struct PlannedStarts {
    interval_ns: u64,
    /// The next start, in nanoseconds since the beginning.
    next_ns: AtomicU64,
}

fn rate(text: &str) -> Result<f64, String> {
    let rate = text.parse::<f64>().ok();
    let rate = rate.filter(|it| RATES.contains(it));
    rate.ok_or_else(|| format!("expected a number from {} to {}", RATES.start(), RATES.end()))
}

/// Runs all clients concurrently until the load's time is over. Each element of `operations` is one client. `label`
/// names the operation in the progress line.
///
/// # Errors
/// [`Failure`] if a client panics. A failed operation is counted and is not an error here.
pub(super) async fn run<O: LoadOperation>(
    load: &Load,
    operations: Vec<O>,
    label: &'static str,
) -> Result<LoadResult, Failure> {
    let run = Arc::new(LoadRun::new(load)?);
    let total_s = u64::from(load.warmup) + u64::from(load.seconds);
    let progress =
        io::stderr().is_terminal().then(|| AbortOnDrop(world::spawn(show_progress(Arc::clone(&run), label, total_s))));
    let mut clients: Vec<AbortOnDrop> = operations
        .into_iter()
        .map(|operation| AbortOnDrop(world::spawn(repeat(operation, Arc::clone(&run)))))
        .collect();
    for AbortOnDrop(client) in &mut clients {
        client.await.map_err(|error| Failure::new(ExitCode::Error, format!("a client stopped: {error}")))?;
    }
    if let Some(progress) = progress {
        drop(progress);
        writeln!(io::stderr()).ignore("a closed terminal does not end the measurement");
    }
    Ok(run.measured().clone())
}

/// Prints a measurement. The exit code is 1 if no operation succeeded.
pub(super) fn report(what: &'static str, load: &Load, measured: &LoadResult, common: &CommonOptions) -> ExitResult {
    output::print(common.output, &answer(what, load, measured), text)?;
    Ok(u8::from(measured.latencies.is_empty()))
}

fn answer(what: &str, load: &Load, measured: &LoadResult) -> BenchRun {
    let operations = measured.latencies.len();
    let per_second = measured.per_second();
    let is_append = what == "append";
    BenchRun {
        operation: what.to_owned(),
        clients: load.clients,
        rate: load.rate,
        seconds: load.seconds,
        warmup_seconds: load.warmup,
        operations: Decimal(operations),
        operations_per_second: per_second,
        appends: is_append.then_some(Decimal(operations)),
        appends_per_second: is_append.then_some(per_second),
        p50_ms: measured.ms(0.5),
        p90_ms: measured.ms(0.9),
        p99_ms: measured.ms(0.99),
        p999_ms: measured.ms(0.999),
        max_ms: measured.ms(1.0),
        errors: measured.errors.clone(),
    }
}

fn text(report: &BenchRun) -> String {
    let mut pairs = vec![("operation", report.operation.clone()), ("clients", report.clients.to_string())];
    if let Some(rate) = report.rate {
        pairs.push(("planned", format!("{} per second", super::number(rate))));
    }
    pairs.extend([
        ("measured", format!("{} in {} s", report.operations, report.seconds)),
        ("per second", format!("{:.1}", report.operations_per_second)),
        ("p50", format!("{:.2} ms", report.p50_ms)),
        ("p90", percentile(report.p90_ms, report.operations, 10)),
        ("p99", percentile(report.p99_ms, report.operations, 100)),
        ("p99.9", percentile(report.p999_ms, report.operations, 1_000)),
        ("max", format!("{:.2} ms", report.max_ms)),
        ("errors", error_text(&report.errors)),
    ]);
    output::lines(&pairs)
}

/// Formats a percentile. If fewer than `needed` operations were measured, the percentile equals the longest latency,
/// and the text says so.
pub(super) fn percentile(ms: f64, operations: Decimal, needed: u64) -> String {
    if operations.0 < needed {
        format!("{ms:.2} ms (the maximum: fewer than {needed} operations)")
    } else {
        format!("{ms:.2} ms")
    }
}

/// Formats the number of errors of each kind.
pub(super) fn error_text(errors: &BTreeMap<String, Decimal>) -> String {
    let kinds = errors.iter().map(|(kind, it)| format!("{kind}: {it}"));
    if errors.is_empty() { "none".to_owned() } else { kinds.collect::<Vec<_>>().join(", ") }
}

/// The task of one client: repeats its operation until the run ends, and records each outcome.
async fn repeat<O: LoadOperation>(mut operation: O, run: Arc<LoadRun>) {
    let mut yielded = Monotonic::now();
    while let Some(start) = run.next_start().await {
        let outcome = operation.perform().await;
        let end = Monotonic::now();
        run.record(start, end, outcome);
        if end.since(yielded) >= YIELD_INTERVAL {
            tokio::task::yield_now().await;
            yielded = Monotonic::now();
        }
    }
    operation.finish().await;
}

/// Updates a line on standard error once a second.
async fn show_progress(run: Arc<LoadRun>, label: &'static str, total_s: u64) {
    let mut before = 0;
    for second in 1..=total_s {
        world::sleep(Duration::from_secs(1)).await;
        let done = run.done.load(Ordering::Relaxed);
        let width = usize::try_from(second * 30 / total_s).unwrap_or(30);
        let bar = format!("{}{}", "#".repeat(width), ".".repeat(30 - width.min(30)));
        let speed = done - before;
        write!(io::stderr(), "\r{label} [{bar}] {second}/{total_s} s  {speed}/s   ")
            .ignore("a closed terminal does not end the measurement");
        before = done;
    }
}

impl LoadRun {
    fn new(load: &Load) -> Result<LoadRun, Failure> {
        let begun = Monotonic::now();
        let measure_from = begun.plus(Duration::from_secs(load.warmup.into()));
        Ok(LoadRun {
            plan: load.rate.map(PlannedStarts::new),
            begun,
            measure_from,
            until: measure_from.plus(Duration::from_secs(load.seconds.into())),
            done: AtomicU64::new(0),
            measured: Mutex::new(LoadResult::new(load.seconds)?),
        })
    }

    /// Waits for the next start. Returns the point from which the latency counts, or `None` after the end.
    async fn next_start(&self) -> Option<Monotonic> {
        let Some(plan) = &self.plan else {
            let now = Monotonic::now();
            return (now < self.until).then_some(now);
        };
        loop {
            let planned = self.begun.plus(plan.next());
            if planned >= self.until {
                return None;
            }
            let now = Monotonic::now();
            if now < planned {
                world::sleep(planned.since(now)).await;
                // The timer can wake up to a millisecond late. The measured system has not caused that delay, so the
                // latency counts from now, and not from the planned start.
                return Some(Monotonic::now());
            }
            if now < self.until {
                // All clients were busy at the planned start, so the latency includes the wait.
                return Some(planned);
            }
            self.record(planned, now, Err(NOT_STARTED.to_owned()));
        }
    }

    fn record(&self, start: Monotonic, end: Monotonic, outcome: Result<(), String>) {
        if outcome.is_ok() {
            self.done.fetch_add(1, Ordering::Relaxed);
        }
        if start < self.measure_from || start >= self.until {
            return;
        }
        let mut measured = self.measured();
        match outcome {
            Ok(()) => measured.add_latency(end.since(start)),
            Err(kind) => measured.errors.entry(kind).or_default().0 += 1,
        }
    }

    fn measured(&self) -> MutexGuard<'_, LoadResult> {
        // No update leaves the value half changed, so it is valid even if a client has panicked with the lock.
        self.measured.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PlannedStarts {
    fn new(rate: f64) -> PlannedStarts {
        let interval = Duration::from_secs_f64(1.0 / rate);
        PlannedStarts {
            interval_ns: u64::try_from(interval.as_nanos()).unwrap_or(u64::MAX),
            next_ns: AtomicU64::new(0),
        }
    }

    /// Takes the next start, as the time since the beginning.
    fn next(&self) -> Duration {
        let next_ns = self.next_ns.fetch_add(self.interval_ns, Ordering::Relaxed);
        Duration::from_nanos(next_ns)
    }
}

impl LoadResult {
    fn new(seconds: u32) -> Result<LoadResult, Failure> {
        let significant_digits = 3;
        let latencies = Histogram::new_with_bounds(1, MICROS_MAX, significant_digits).map_err(|error| {
            let text = format!("cannot create the histogram: {error:?}");
            Failure::new(ExitCode::Error, text)
        })?;
        Ok(LoadResult { latencies, errors: BTreeMap::new(), seconds: seconds.into() })
    }

    fn add_latency(&mut self, latency: Duration) {
        let micros = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        self.latencies.saturating_record(micros.clamp(1, MICROS_MAX));
    }

    /// Successful operations per second.
    pub(super) fn per_second(&self) -> f64 {
        // One run never has more than 2^32 operations.
        let operations = u32::try_from(self.latencies.len()).unwrap_or(u32::MAX);
        f64::from(operations) / self.seconds
    }

    /// Returns the latency at `quantile`, in milliseconds. For example, 0.5 gives the median, and 1.0 the maximum.
    pub(super) fn ms(&self, quantile: f64) -> f64 {
        super::ms(Duration::from_micros(self.latencies.value_at_quantile(quantile)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    /// Fails every third time.
    struct Fake {
        performed: u64,
        totals: Arc<Totals>,
    }

    #[derive(Default)]
    struct Totals {
        performed: AtomicU64,
        finished: AtomicU64,
    }

    impl LoadOperation for Fake {
        async fn perform(&mut self) -> Result<(), String> {
            self.performed += 1;
            self.totals.performed.fetch_add(1, Ordering::Relaxed);
            match self.performed % 3 {
                0 => Err("third".to_owned()),
                _ => Ok(()),
            }
        }

        async fn finish(&mut self) {
            self.totals.finished.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn load(rate: Option<f64>) -> Load {
        Load { clients: 3, rate, seconds: 1, warmup: 0 }
    }

    /// A run that measures from now on for `span`.
    fn run_for(span: Duration, rate: Option<f64>) -> LoadRun {
        let mut run = LoadRun::new(&load(rate)).expect("valid bounds");
        run.until = run.begun.plus(span);
        run
    }

    #[tokio::test]
    async fn counts_every_operation_of_every_client() {
        let totals = Arc::new(Totals::default());
        let fake = |_| Fake { performed: 0, totals: Arc::clone(&totals) };
        let load = load(None);
        let measured = run(&load, (0..load.clients).map(fake).collect(), "fake").await;
        let measured = measured.expect("no client panics");
        let failed: u64 = measured.errors.values().map(|it| it.0).sum();
        assert_eq!(measured.latencies.len() + failed, totals.performed.load(Ordering::Relaxed));
        assert_eq!(totals.finished.load(Ordering::Relaxed), 3);
        assert!(measured.errors.keys().all(|kind| kind == "third"));
    }

    #[test]
    fn the_warm_up_and_late_starts_are_not_measured() {
        let mut run = run_for(HOUR, None);
        run.measure_from = run.begun.plus(HOUR / 2);
        let (begun, second) = (run.begun, Duration::from_secs(1));
        for start in [begun, run.measure_from, run.until] {
            run.record(start, start.plus(second), Ok(()));
            run.record(start, start.plus(second), Err("full".to_owned()));
        }
        let measured = run.measured();
        assert_eq!(measured.latencies.len(), 1);
        assert_eq!(measured.errors, BTreeMap::from([("full".to_owned(), Decimal(1))]));
        assert!((999.0..1_002.0).contains(&measured.ms(0.5)));
        assert_eq!(run.done.load(Ordering::Relaxed), 3);
    }

    #[tokio::test]
    async fn an_operation_that_starts_late_counts_from_its_planned_start() {
        let run = run_for(HOUR, Some(1_000_000.0));
        // Two planned starts pass while no client is free.
        while run.begun.elapsed() < Duration::from_micros(2) {
            std::hint::spin_loop();
        }
        assert_eq!(run.next_start().await, Some(run.begun));
        let second = run.begun.plus(Duration::from_micros(1));
        assert_eq!(run.next_start().await, Some(second));
    }

    #[tokio::test]
    async fn planned_operations_that_never_start_are_errors() {
        let run = run_for(Duration::from_micros(5), Some(1_000_000.0));
        while run.begun.elapsed() < Duration::from_micros(5) {
            std::hint::spin_loop();
        }
        assert_eq!(run.next_start().await, None);
        let errors = run.measured().errors.clone();
        assert_eq!(errors, BTreeMap::from([(NOT_STARTED.to_owned(), Decimal(5))]));
    }

    #[test]
    fn only_possible_rates_are_accepted() {
        assert_eq!(rate("0.5"), Ok(0.5));
        for text in ["0", "-1", "NaN", "inf", "1e9", "many", ""] {
            assert!(rate(text).is_err(), "{text}");
        }
    }

    #[test]
    fn reports_appends_under_both_names() {
        let mut measured = LoadResult::new(2).expect("valid bounds");
        measured.add_latency(Duration::from_millis(5));
        let append = answer("append", &load(None), &measured);
        assert_eq!(append.appends, Some(append.operations));
        assert_eq!(append.appends_per_second, Some(0.5));
        let read = answer("read", &load(Some(7.0)), &measured);
        assert_eq!((read.appends, read.rate), (None, Some(7.0)));
        let text = text(&read);
        assert!(text.contains("fewer than 100 operations"), "{text}");
    }
}
