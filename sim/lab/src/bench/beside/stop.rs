//! The part `red` of `redlatch bench --beside`: measures how much load on the journal delays a RED.
//!
//! The part raises REDs on an idle journal, while clients append as fast as they can, and at half of that load. It
//! compares the loaded runs with the idle run. It also compares the saturated run with calls of `fdatasync` on a plain
//! file, which show the delays of the disk itself.
//!
//! ```text
//!   officer signs ─▶ sentinel signs ─┬─▶ a node has latched ─▶ a client has read the latch
//!                                    └─▶ the actuator has stored HOLD
//! ```
//!
//! The time of each step comes from the log of its process. These times are comparable, because all processes run on
//! one machine and read the same clock.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::FileError;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_client::answer::ComparedRow;
use redlatch_terminal::{CommonOptions, output};

use super::rows::{RatioTarget, row, row_without_ratio};
use super::{CLIENTS, POLL_INTERVAL, closed_loop};
use crate::bench::load::{self, Load, LoadResult};
use crate::bench::organism::BenchOrganism;
use crate::bench::{append, log, median, ms, red};

/// REDs per second. All three runs together raise fewer REDs than an organism allows. Each run measures at most 56
/// REDs. That is too few for a p99, so the rows show the longest time instead.
const REDS_PER_SECOND: u32 = 7;

/// Measured seconds of the run at half of the highest load. A longer run would raise more REDs than the organism
/// allows.
const HALF_LOAD_S: u32 = 6;

/// How long the actuator may take to store the last RED of a run.
const HOLD_TIMEOUT: Duration = Duration::from_secs(30);

/// How many bytes are appended to the file before each timed sync. This is about the size of a RED.
const SYNC_BYTES: usize = 512;

/// Seconds that the clients of the load get to connect.
const LOAD_START_S: u32 = 3;

/// The processes that yield the processor to sentinel and actuator, and by how many steps of niceness. Ten steps give
/// about the ratio that `CPUWeight` has in the systemd units.
pub(super) const LOW_PRIORITY_PROCESSES: [&str; 7] = ["n1", "n2", "n3", "v1", "v2", "v3", "v4"];
pub(super) const LOW_PRIORITY_STEPS: i32 = 10;

/// Niceness of the clients that saturate the journal. Their priority is the lowest, because real clients run on other
/// machines and take no processor time from the services.
const LOAD_NICENESS: i32 = 19;

/// How to find one step of a RED in a log.
#[derive(Clone, Copy)]
pub(super) struct StepRecord {
    message: &'static str,
    /// The field that has the RED's number.
    number_field: &'static str,
}

const SIGNED: StepRecord = StepRecord { message: "RED raised by a signed order", number_field: "outbox_epoch" };
const LATCHED: StepRecord = StepRecord { message: "RED latched", number_field: "outbox_epoch" };
pub(super) const HOLD_STORED: StepRecord =
    StepRecord { message: "RED held and stored", number_field: "acknowledged_outbox_epoch" };

/// The times of the REDs of one run.
struct RedTimes {
    /// From the officer's signature until a client has read the latch.
    to_client: LoadResult,
    /// From the sentinel's signature to the first node's latch.
    to_latch: Vec<Duration>,
    /// From the sentinel's signature to the stored HOLD.
    to_hold: Vec<Duration>,
    /// The times of `fdatasync` on a plain file during this run, one for each RED.
    disk_syncs: Vec<Duration>,
}

struct RunUnderLoad {
    reds: RedTimes,
    appends_per_second: f64,
}

pub(super) async fn rows(common: &CommonOptions) -> Result<Vec<ComparedRow>, Failure> {
    let organism = &BenchOrganism::start().await?;
    let organism_options = &organism.common(common);
    organism.lower_priority(&LOW_PRIORITY_PROCESSES, LOW_PRIORITY_STEPS)?;
    let load = Load { rate: Some(REDS_PER_SECOND.into()), ..closed_loop(8) };
    let idle = raise(organism, organism_options, &load).await?;
    red::until_complete(organism_options).await?;
    let unlimited_rate = None;
    let saturated = raise_beside_appends(organism, organism_options, &load, unlimited_rate).await?;
    red::until_complete(organism_options).await?;
    let mut rows = vec![row_without_ratio(
        "appends per second beside the REDs",
        "/s",
        saturated.appends_per_second,
        RatioTarget::Unbounded,
    )];
    rows.extend(compare(&saturated.reds, &idle));

    // A node pauses its clients during a RED, so the highest load is measured without REDs.
    let (connected, _) = tokio::sync::oneshot::channel();
    let highest =
        append_at_low_priority(Load { seconds: 4, ..closed_loop(CLIENTS[2]) }, organism_options.clone(), connected);
    let highest = highest.await?.per_second();
    let load = Load { seconds: HALF_LOAD_S, ..load };
    let half = raise_beside_appends(organism, organism_options, &load, Some(f64::max(highest / 2.0, 1.0))).await?;
    rows.push(row(
        "appends per second at half load",
        "/s",
        half.appends_per_second,
        highest,
        "highest load",
        RatioTarget::Unbounded,
    ));
    rows.push(compare_half_load(&half.reds, &idle));
    Ok(rows)
}

/// Makes one run of REDs, and times one sync of a plain file for each RED meanwhile.
async fn raise(organism: &BenchOrganism, organism_options: &CommonOptions, load: &Load) -> Result<RedTimes, Failure> {
    let clients = red::clients(organism_options, load.clients).await?;
    let path = organism.folder().join("bare-syncs");
    let (to_client, disk_syncs) = tokio::join!(load::run(load, clients, "red"), time_disk_syncs(&path, load));
    until_hold(organism).await;
    let to_client = to_client?;
    if !to_client.errors.is_empty() {
        output::note(&format!("some REDs were not latched: {}", load::error_text(&to_client.errors)));
    }
    Ok(RedTimes::of_last_run(organism, to_client, disk_syncs.map_err(FileError::io("sync", &path))?))
}

/// Waits until the actuator's log shows the HOLD of the last RED. A timeout is not an error here: the log record is
/// then missing, so the rows about HOLD get no ratio and meet no target.
async fn until_hold(organism: &BenchOrganism) {
    let last = |name, step| first_times(&organism.log(name), step).into_keys().next_back();
    let begun = Monotonic::now();
    while last("actuator", HOLD_STORED) < last("sentinel", SIGNED) && begun.elapsed() < HOLD_TIMEOUT {
        world::sleep(POLL_INTERVAL).await;
    }
}

/// Makes one run of REDs while other clients append at `rate`, or as fast as they can if `rate` is `None`.
async fn raise_beside_appends(
    organism: &BenchOrganism,
    organism_options: &CommonOptions,
    load: &Load,
    rate: Option<f64>,
) -> Result<RunUnderLoad, Failure> {
    let appending = Load { seconds: load.seconds + LOAD_START_S, rate, ..closed_loop(CLIENTS[2]) };
    let (connected, start) = tokio::sync::oneshot::channel();
    let (appended, raised) =
        tokio::join!(append_at_low_priority(appending, organism_options.clone(), connected), async {
            start.await.ignore("if the load fails before it connects, `appended` has the error");
            raise(organism, organism_options, load).await
        });
    let appends_per_second = appended?.per_second();
    Ok(RunUnderLoad { reds: raised?, appends_per_second })
}

/// Returns `row` unchanged if all REDs of both runs were latched. Otherwise removes the ratio, and marks the target as
/// missed. A lost RED has no latency, so it would not show in the times.
fn fail_if_red_lost(row: ComparedRow, runs: [&RedTimes; 2]) -> ComparedRow {
    if runs.iter().all(|it| it.to_client.errors.is_empty()) {
        return row;
    }
    ComparedRow { ratio: None, met: row.met.map(|_| false), ..row }
}

fn compare_half_load(half: &RedTimes, idle: &RedTimes) -> ComparedRow {
    let measure = "RED signed to latched at a node, half load, p50";
    let compared = row(measure, " ms", p50(&half.to_latch), p50(&idle.to_latch), "idle", RatioTarget::AtMost(2.0));
    fail_if_red_lost(compared, [half, idle])
}

fn compare(saturated: &RedTimes, idle: &RedTimes) -> Vec<ComparedRow> {
    let checked = |row| fail_if_red_lost(row, [saturated, idle]);
    let compared = |measure: &str, time: fn(&RedTimes) -> f64, target| {
        checked(row(measure, " ms", time(saturated), time(idle), "idle", target))
    };
    let compared_with_disk = |measure: &str, times: &[Duration], target| {
        checked(row(measure, " ms", longest(times), longest(&saturated.disk_syncs), "longest bare fdatasync", target))
    };
    vec![
        compared(
            "RED signed to latched at a node, saturated, longest",
            |it| longest(&it.to_latch),
            RatioTarget::Unbounded,
        ),
        compared("RED signed to latched at a node, saturated, p50", |it| p50(&it.to_latch), RatioTarget::Unbounded),
        compared(
            "RED signed to latched, journal saturated, longest",
            |it| it.to_client.ms(1.0),
            RatioTarget::Unbounded,
        ),
        compared("RED signed to HOLD, saturated, longest", |it| longest(&it.to_hold), RatioTarget::Unbounded),
        compared("RED signed to HOLD, saturated, p50", |it| p50(&it.to_hold), RatioTarget::AtMost(1.5)),
        compared_with_disk(
            "longest RED to latch over the disk, saturated",
            &saturated.to_latch,
            RatioTarget::Unbounded,
        ),
        compared_with_disk(
            "longest RED to HOLD over the disk, saturated",
            &saturated.to_hold,
            RatioTarget::AtMost(2.0),
        ),
    ]
}

/// Times one `fdatasync` for each RED of the load. Each sync begins midway between two REDs, so that it does not wait
/// for the syncs that the REDs cause.
async fn time_disk_syncs(path: &Path, load: &Load) -> io::Result<Vec<Duration>> {
    let file = File::create(path)?;
    let begun = Monotonic::now();
    let mut times = Vec::new();
    let interval = Duration::from_secs(1) / REDS_PER_SECOND;
    for number in 0..(load.warmup + load.seconds) * REDS_PER_SECOND {
        world::sleep_until(begun.plus(interval * number + interval / 2)).await;
        let mut file = file.try_clone()?;
        let sync = move || {
            file.write_all(&[1; SYNC_BYTES])?;
            let begun = Monotonic::now();
            file.sync_data().map(|()| begun.elapsed())
        };
        let time = world::blocking(sync).await?;
        if number >= load.warmup * REDS_PER_SECOND {
            times.push(time);
        }
    }
    Ok(times)
}

fn p50(times: &[Duration]) -> f64 {
    ms(median(times.to_vec()))
}

fn longest(times: &[Duration]) -> f64 {
    times.iter().copied().max().map_or(0.0, ms)
}

impl RedTimes {
    /// Collects the times of the run that has just ended. The times to the latch and to the HOLD come from the logs.
    /// The logs also contain earlier runs and the warm-up, so only the last REDs are used: as many as `to_client`
    /// has measured.
    fn of_last_run(organism: &BenchOrganism, to_client: LoadResult, disk_syncs: Vec<Duration>) -> RedTimes {
        let signed = first_times(&organism.log("sentinel"), SIGNED);
        let count = usize::try_from(to_client.latencies.len()).unwrap_or(usize::MAX);
        let since_signed = |log: &str, step| {
            let reached = first_times(log, step);
            // One record of the actuator may cover earlier REDs too.
            let time = |(red, at): (&u64, &Duration)| {
                let (_, reached_at) = reached.range(red..).next()?;
                Some(reached_at.saturating_sub(*at))
            };
            // If the record of any RED is missing, the list is empty. A row of an empty list meets no target.
            signed.iter().rev().take(count).map(time).collect::<Option<_>>().unwrap_or_default()
        };
        let nodes = ["n1", "n2", "n3"].map(|it| organism.log(it)).concat();
        RedTimes {
            to_latch: since_signed(&nodes, LATCHED),
            to_hold: since_signed(&organism.log("actuator"), HOLD_STORED),
            to_client,
            disk_syncs,
        }
    }
}

/// Maps the number of each RED to the time of the earliest log record of one step, such as `HOLD_STORED`.
pub(super) fn first_times(log: &str, step: StepRecord) -> BTreeMap<u64, Duration> {
    let mut times = BTreeMap::new();
    for (red, time) in
        log::records(log, step.message).filter_map(|record| record.number(step.number_field).zip(record.time()))
    {
        let first = times.entry(red).or_insert(time);
        *first = time.min(*first);
    }
    times
}

/// Appends from a thread with a low priority. Tells `connected` when the load begins.
async fn append_at_low_priority(
    load: Load,
    organism_options: CommonOptions,
    connected: tokio::sync::oneshot::Sender<()>,
) -> Result<LoadResult, Failure> {
    let failed = |why: String| Failure::new(ExitCode::Error, format!("cannot saturate the journal: {why}"));
    let (sender, measured) = tokio::sync::oneshot::channel();
    let append = move || {
        rustix::process::nice(LOAD_NICENESS).map_err(|error| failed(error.to_string()))?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(|error| failed(error.to_string()))?.block_on(async {
            let clients = append::clients(&organism_options, load.clients).await?;
            connected.send(()).ignore("the receiver has stopped waiting");
            load::run(&load, clients, "append").await
        })
    };
    // Start a new thread, because a thread of a pool would keep the low priority for its later work.
    std::thread::spawn(move || sender.send(append()).ignore("the receiver has stopped waiting"));
    measured.await.map_err(|error| failed(error.to_string()))?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compares_the_median_with_idle_and_the_longest_with_the_loaded_disk() {
        let stops = |times: [[u64; 3]; 3]| {
            let [to_latch, to_hold, disk_syncs] = times.map(|it| it.map(Duration::from_secs).to_vec());
            let latencies = hdrhistogram::Histogram::new(3).expect("a precision");
            RedTimes {
                to_client: LoadResult { latencies, errors: BTreeMap::new(), seconds: 1.0 },
                to_latch,
                to_hold,
                disk_syncs,
            }
        };
        let (mut saturated, idle) = (stops([[4, 4, 30], [1, 1, 5], [1, 1, 10]]), stops([[2; 3], [1; 3], [1; 3]]));
        let judged = Vec::from_iter(compare(&saturated, &idle).iter().filter_map(|it| Some((it.ratio?, it.met))));
        let longest_and_p50 = [(15.0, None), (2.0, None), (5.0, None), (1.0, Some(true))];
        assert_eq!(judged, [&longest_and_p50[..], &[(3.0, None), (0.5, Some(true))]].concat());
        assert_eq!(compare_half_load(&saturated, &idle).met, Some(true));
        saturated.to_client.errors.insert("not_latched".to_owned(), 1.into());
        assert!(compare(&saturated, &idle).iter().all(|it| it.ratio.is_none() && it.met != Some(true)));
        assert_eq!(compare_half_load(&saturated, &idle).met, Some(false));
    }

    #[test]
    fn the_earliest_record_of_a_red_counts() {
        let log = "1970-01-01T00:00:03Z RED latched outbox_epoch=1\n1970-01-01T00:00:02Z RED latched outbox_epoch=1\n";
        assert_eq!(first_times(log, LATCHED), BTreeMap::from([(1, Duration::from_secs(2))]));
    }
}
