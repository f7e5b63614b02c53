//! The part `red` of `redlatch bench --beside`: measures how much load on the journal delays a RED.
//!
//! The part makes three *runs* of REDs: on an idle journal, on a *saturated* journal (clients append as fast as they
//! can), and at half of the highest load. It compares the loaded runs with the idle run. It also compares the saturated
//! run with *bare syncs*: calls of `fdatasync` on a plain file, which show the delays of the disk itself.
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
use redlatch_terminal::{Common, output};

use super::rows::{Target, figure, row};
use super::{CLIENTS, POLL_INTERVAL, closed_loop};
use crate::bench::load::{self, Load, Measured};
use crate::bench::organism::Organism;
use crate::bench::{append, log, median, ms, red};

/// REDs per second. All three runs together raise fewer REDs than an organism allows. Each run measures at most 56
/// REDs. That is too few for a p99, so the rows show the longest time instead.
const REDS_PER_SECOND: u32 = 7;

/// Measured seconds of the run at half of the highest load. A longer run would raise more REDs than the organism
/// allows.
const HALF_LOAD_S: u32 = 6;

/// How long the actuator may take to store the last RED of a run.
const HOLD_TIMEOUT: Duration = Duration::from_secs(30);

/// How many bytes are appended to the file before each bare sync. This is about the size of a RED.
const SYNC_BYTES: usize = 512;

/// Seconds that the clients of the load get to connect.
const LOAD_START_S: u32 = 3;

/// The processes that yield the processor to sentinel and actuator, and by how many steps of niceness. Ten steps give
/// about the ratio that `CPUWeight` has in the systemd units.
pub(super) const YIELDING: [&str; 7] = ["n1", "n2", "n3", "v1", "v2", "v3", "v4"];
pub(super) const YIELDING_NICENESS: i32 = 10;

/// Niceness of the clients that saturate the journal. Their priority is the lowest, because real clients run on other
/// machines and take no processor time from the services.
const LOAD_NICENESS: i32 = 19;

/// How to find each step of a RED in a log: the message of the record, and the field that holds the RED's number.
const SIGNED: (&str, &str) = ("RED raised by a signed order", "outbox_epoch");
const LATCHED: (&str, &str) = ("RED latched", "outbox_epoch");
pub(super) const HELD: (&str, &str) = ("RED held and stored", "acknowledged_outbox_epoch");

/// The times of the REDs of one run.
struct Stops {
    /// From the officer's signature until a client has read the latch.
    read: Measured,
    /// From the sentinel's signature to the first node's latch.
    latched: Vec<Duration>,
    /// From the sentinel's signature to the stored HOLD.
    held: Vec<Duration>,
    /// The times of the bare syncs during this run, one for each RED.
    synced: Vec<Duration>,
}

pub(super) async fn rows(common: &Common) -> Result<Vec<ComparedRow>, Failure> {
    let organism = &Organism::start().await?;
    let organism_options = &organism.common(common);
    organism.lower_priority(&YIELDING, YIELDING_NICENESS)?;
    let load = Load { rate: Some(REDS_PER_SECOND.into()), ..closed_loop(8) };
    let idle = raise(organism, organism_options, &load).await?;
    red::until_complete(organism_options).await?;
    let unlimited_rate = None;
    let (saturated, append_rate) = raise_beside_appends(organism, organism_options, &load, unlimited_rate).await?;
    red::until_complete(organism_options).await?;
    let mut rows = vec![figure("appends per second beside the REDs", "/s", append_rate, Target::Open)];
    rows.extend(compare(&saturated, &idle));

    // A node pauses its clients during a RED, so the highest load is measured without REDs.
    let (connected, _) = tokio::sync::oneshot::channel();
    let highest =
        append_at_low_priority(Load { seconds: 4, ..closed_loop(CLIENTS[2]) }, organism_options.clone(), connected);
    let highest = highest.await?.per_second();
    let load = Load { seconds: HALF_LOAD_S, ..load };
    let (half, append_rate) =
        raise_beside_appends(organism, organism_options, &load, Some(f64::max(highest / 2.0, 1.0))).await?;
    rows.push(row("appends per second at half load", "/s", append_rate, (highest, "highest load"), Target::Open));
    rows.push(compare_half_load(&half, &idle));
    Ok(rows)
}

/// Makes one run of REDs, and times one bare sync for each RED meanwhile.
async fn raise(organism: &Organism, organism_options: &Common, load: &Load) -> Result<Stops, Failure> {
    let clients = red::clients(organism_options, load.clients).await?;
    let path = organism.folder().join("bare-syncs");
    let (read, synced) = tokio::join!(load::run(load, clients, "red"), bare_syncs(&path, load));
    until_held(organism).await;
    let read = read?;
    if !read.errors.is_empty() {
        output::note(&format!("some REDs were not latched: {}", load::error_text(&read.errors)));
    }
    Ok(Stops::of_last_run(organism, read, synced.map_err(FileError::io("sync", &path))?))
}

/// Waits until the actuator's log shows the HOLD of the last RED. A timeout is not an error here: the log record is
/// then missing, so the rows about HOLD get no ratio and meet no target.
async fn until_held(organism: &Organism) {
    let last = |name, step| first_times(&organism.log(name), step).into_keys().next_back();
    let begun = Monotonic::now();
    while last("actuator", HELD) < last("sentinel", SIGNED) && begun.elapsed() < HOLD_TIMEOUT {
        world::sleep(POLL_INTERVAL).await;
    }
}

/// Makes one run of REDs while other clients append at `rate`, or as fast as they can if `rate` is `None`. Returns the
/// times of the REDs, and the appends per second that these clients have reached.
async fn raise_beside_appends(
    organism: &Organism,
    organism_options: &Common,
    load: &Load,
    rate: Option<f64>,
) -> Result<(Stops, f64), Failure> {
    let appending = Load { seconds: load.seconds + LOAD_START_S, rate, ..closed_loop(CLIENTS[2]) };
    let (connected, start) = tokio::sync::oneshot::channel();
    let (appended, raised) =
        tokio::join!(append_at_low_priority(appending, organism_options.clone(), connected), async {
            start.await.ignore("if the load fails before it connects, `appended` has the error");
            raise(organism, organism_options, load).await
        });
    let per_second = appended?.per_second();
    Ok((raised?, per_second))
}

/// Returns `row` unchanged if all REDs of both runs were latched. Otherwise removes the ratio, and marks the target as
/// missed. A lost RED has no latency, so it would not show in the times.
fn fail_if_red_lost(row: ComparedRow, runs: [&Stops; 2]) -> ComparedRow {
    if runs.iter().all(|it| it.read.errors.is_empty()) {
        return row;
    }
    ComparedRow { ratio: None, met: row.met.map(|_| false), ..row }
}

fn compare_half_load(half: &Stops, idle: &Stops) -> ComparedRow {
    let measure = "RED signed to latched at a node, half load, p50";
    let compared = row(measure, " ms", p50(&half.latched), (p50(&idle.latched), "idle"), Target::AtMost(2.0));
    fail_if_red_lost(compared, [half, idle])
}

fn compare(saturated: &Stops, idle: &Stops) -> Vec<ComparedRow> {
    let checked = |row| fail_if_red_lost(row, [saturated, idle]);
    let compared = |measure: &str, time: fn(&Stops) -> f64, target| {
        checked(row(measure, " ms", time(saturated), (time(idle), "idle"), target))
    };
    let compared_with_disk = |measure: &str, times: &[Duration], target| {
        let disk = (longest(&saturated.synced), "longest bare fdatasync");
        checked(row(measure, " ms", longest(times), disk, target))
    };
    vec![
        compared("RED signed to latched at a node, saturated, longest", |it| longest(&it.latched), Target::Open),
        compared("RED signed to latched at a node, saturated, p50", |it| p50(&it.latched), Target::Open),
        compared("RED signed to latched, journal saturated, longest", |it| it.read.ms(1.0), Target::Open),
        compared("RED signed to HOLD, saturated, longest", |it| longest(&it.held), Target::Open),
        compared("RED signed to HOLD, saturated, p50", |it| p50(&it.held), Target::AtMost(1.5)),
        compared_with_disk("longest RED to latch over the disk, saturated", &saturated.latched, Target::Open),
        compared_with_disk("longest RED to HOLD over the disk, saturated", &saturated.held, Target::AtMost(2.0)),
    ]
}

/// Times one `fdatasync` for each RED of the load. Each sync begins midway between two REDs, so that it does not wait
/// for the syncs that the REDs cause.
async fn bare_syncs(path: &Path, load: &Load) -> io::Result<Vec<Duration>> {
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

impl Stops {
    /// Collects the times of the run that has just ended. The times to the latch and to the HOLD come from the logs.
    /// The logs also contain earlier runs and the warm-up, so only the last REDs are used: as many as `read` has
    /// measured.
    fn of_last_run(organism: &Organism, read: Measured, synced: Vec<Duration>) -> Stops {
        let signed = first_times(&organism.log("sentinel"), SIGNED);
        let count = usize::try_from(read.latencies.len()).unwrap_or(usize::MAX);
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
        Stops {
            latched: since_signed(&nodes, LATCHED),
            held: since_signed(&organism.log("actuator"), HELD),
            read,
            synced,
        }
    }
}

/// Maps the number of each RED to the time of the earliest log record of one step, such as `HELD`.
pub(super) fn first_times(log: &str, (message, field): (&str, &str)) -> BTreeMap<u64, Duration> {
    let mut times = BTreeMap::new();
    for (red, time) in log::records(log, message).filter_map(|it| it.number(field).zip(it.time())) {
        let first = times.entry(red).or_insert(time);
        *first = time.min(*first);
    }
    times
}

/// Appends from a thread with a low priority. Tells `connected` when the load begins.
async fn append_at_low_priority(
    load: Load,
    organism_options: Common,
    connected: tokio::sync::oneshot::Sender<()>,
) -> Result<Measured, Failure> {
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
            let [latched, held, synced] = times.map(|it| it.map(Duration::from_secs).to_vec());
            let latencies = hdrhistogram::Histogram::new(3).expect("a precision");
            Stops { read: Measured { latencies, errors: BTreeMap::new(), seconds: 1.0 }, latched, held, synced }
        };
        let (mut saturated, idle) = (stops([[4, 4, 30], [1, 1, 5], [1, 1, 10]]), stops([[2; 3], [1; 3], [1; 3]]));
        let judged = Vec::from_iter(compare(&saturated, &idle).iter().filter_map(|it| Some((it.ratio?, it.met))));
        let longest_and_p50 = [(15.0, None), (2.0, None), (5.0, None), (1.0, Some(true))];
        assert_eq!(judged, [&longest_and_p50[..], &[(3.0, None), (0.5, Some(true))]].concat());
        assert_eq!(compare_half_load(&saturated, &idle).met, Some(true));
        saturated.read.errors.insert("not_latched".to_owned(), 1.into());
        assert!(compare(&saturated, &idle).iter().all(|it| it.ratio.is_none() && it.met != Some(true)));
        assert_eq!(compare_half_load(&saturated, &idle).met, Some(false));
    }

    #[test]
    fn the_earliest_record_of_a_red_counts() {
        let log = "1970-01-01T00:00:03Z RED latched outbox_epoch=1\n1970-01-01T00:00:02Z RED latched outbox_epoch=1\n";
        assert_eq!(first_times(log, LATCHED), BTreeMap::from([(1, Duration::from_secs(2))]));
    }
}
