//! The benchmark of speed. It times each query as a whole process, and compares an ingest with parsing alone.
//!
//! The queries are the subject lines of past commits, and run with a warm cache.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{fmt, fs, io};

use serde::{Deserialize, Serialize};

use super::BrainBench;
use super::report::{BenchGoal, GoalResult, write_goals, write_table};
use super::ripgrep::Ripgrep;
use super::statistics::percentile;
use super::tasks::{self, BenchTask, is_source};
use crate::error::Error;
use crate::git::Blob;
use crate::ingest::{IngestOutput, PermittedPaths, threads};
use crate::snapshot::Snapshot;

/// How many commits that change a single file are timed. The median is reported.
const SMALL_COMMITS: usize = 5;

/// Steps that the caller supplies, because they need a new process or a parser, which this crate does not link.
pub struct SpeedCallbacks<'a> {
    /// Runs the program with a query, `seek` or `north`, and its words. All calls share one cache.
    pub query: &'a dyn Fn(&str, &str) -> io::Result<()>,
    /// Runs [`BrainBench::cost`] in a new process.
    pub cost: &'a dyn Fn(usize) -> io::Result<Cost>,
    /// Only parses a file, given its path and its bytes.
    pub parse: fn(&str, &[u8]) -> bool,
}

/// What one ingest has cost.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Cost {
    /// The files of the snapshot.
    pub files: usize,
    /// The whole time.
    pub total_ms: f64,
    /// The part for the history.
    pub history_ms: f64,
    /// The part for resolving references.
    pub references_ms: f64,
    /// The peak memory of the process and of its running children. `None` except on Linux.
    pub peak_kib: Option<u64>,
}

impl Cost {
    fn of(output: &IngestOutput) -> Cost {
        let IngestOutput { snapshot, timing } = output;
        Cost {
            files: snapshot.files().len(),
            total_ms: millis(timing.files + timing.history + timing.references),
            history_ms: millis(timing.history),
            references_ms: millis(timing.references),
            peak_kib: None,
        }
    }
}

/// The times of one clone.
#[derive(Debug, Serialize)]
pub struct SpeedReport {
    /// The goals, each met or missed.
    pub gates: Vec<BenchGoal>,
    /// The threads of an ingest, and of parsing alone.
    pub threads: usize,
    /// The first ingest, which has no previous snapshot to reuse.
    pub first: Cost,
    /// The first ingest of every tenth file.
    pub tenth: Cost,
    /// The ingest of a commit that changes one file, if a task is such a commit.
    pub one_file: Option<Cost>,
    /// The time for only parsing the source files, after they have been read into memory.
    pub parse_ms: f64,
    /// The time of each warm `seek`.
    pub seek_ms: Vec<f64>,
    /// The time of each warm `north`.
    pub north_ms: Vec<f64>,
    /// The time of `rg` for the same words. Empty if `rg` is not installed.
    pub ripgrep_ms: Vec<f64>,
}

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

fn timed<T, E>(work: impl FnOnce() -> Result<T, E>) -> Result<f64, E> {
    let began = Instant::now();
    work().map(|_| millis(began.elapsed()))
}

/// The sum of the peak memory of a process and of all its running descendants, read from `/proc`.
fn peak_kib(process: &str) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let own: u64 = status.split_once("VmHWM:")?.1.split_whitespace().next()?.parse().ok()?;
    let threads = fs::read_dir(format!("/proc/{process}/task")).ok()?.flatten();
    let children: String =
        threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok()).collect();
    Some(own + children.split_whitespace().filter_map(peak_kib).sum::<u64>())
}

impl BrainBench<'_> {
    /// Measures a first ingest of every n-th file, where n is `every`. The peak memory covers the whole life of the
    /// process, so it is meaningful only in a new process.
    pub fn cost(&self, every: usize) -> Result<Cost, Error> {
        let paths = if every > 1 {
            let chosen: BTreeSet<String> =
                self.repository.entries(self.tip)?.into_iter().step_by(every).map(|it| it.path).collect();
            PermittedPaths::new(vec![format!("1 of {every}")], move |path| chosen.contains(path))
        } else {
            PermittedPaths::all()
        };
        let cost = Cost::of(&self.ingest(self.tip, &paths, None)?);
        Ok(Cost { peak_kib: peak_kib("self"), ..cost })
    }

    /// Measures the ingests, and the queries for the subjects of the newest `count` tasks.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the clone has no task. Failures of `rg`, of the programs and of an ingest.
    pub fn speed(&self, count: usize, programs: &SpeedCallbacks<'_>) -> Result<SpeedReport, Error> {
        let tasks = tasks::newest(self.repository, self.tip, count)?;
        let failed = Error::io("run the brain");
        // This ingest is not timed. It also loads git's files into the system's cache for the timed ingests.
        let snapshot = self.ingest(self.tip, &PermittedPaths::all(), None)?.snapshot;
        let mut ripgrep = Ripgrep::new()?;
        ripgrep.copy(self.repository, snapshot.files().iter().filter(|it| it.outcome.is_read()))?;
        let mut speed = SpeedReport {
            gates: Vec::new(),
            threads: threads(),
            first: (programs.cost)(1).map_err(&failed)?,
            tenth: (programs.cost)(10).map_err(&failed)?,
            parse_ms: self.parse_time(&snapshot, programs)?,
            one_file: self.one_file_cost(&tasks, snapshot)?,
            seek_ms: Vec::new(),
            north_ms: Vec::new(),
            ripgrep_ms: Vec::new(),
        };
        // Run each program once without timing it, to fill the caches.
        (programs.query)("seek", "warm").map_err(&failed)?;
        ripgrep.search("warm")?;
        for (done, task) in tasks.iter().enumerate() {
            (self.progress)(done, tasks.len());
            let query = |name| timed(|| (programs.query)(name, &task.subject)).map_err(&failed);
            speed.seek_ms.push(query("seek")?);
            if ripgrep.is_installed {
                speed.ripgrep_ms.push(timed(|| ripgrep.search(&task.subject))?);
            }
            speed.north_ms.push(query("north")?);
        }
        speed.gates = speed.check_goals();
        Ok(speed)
    }

    fn parse_time(&self, snapshot: &Snapshot, programs: &SpeedCallbacks<'_>) -> Result<f64, Error> {
        let mut files = Vec::new();
        for file in snapshot.files().iter().filter(|file| file.outcome.is_read() && is_source(&file.path)) {
            if let Blob::Bytes(bytes) = self.repository.read(file.blob)? {
                files.push((file.path.clone(), bytes));
            }
        }
        let began = Instant::now();
        let next = AtomicUsize::new(0);
        let parse = programs.parse;
        let work = || {
            while let Some((path, bytes)) = files.get(next.fetch_add(1, Ordering::Relaxed)) {
                parse(path, bytes);
            }
        };
        std::thread::scope(|scope| {
            for _ in 0..threads() {
                scope.spawn(work);
            }
        });
        Ok(millis(began.elapsed()))
    }

    /// The median cost of ingesting a commit that changes a single file. Returns `None` if no task is such a commit.
    fn one_file_cost(&self, tasks: &[BenchTask], mut snapshot: Snapshot) -> Result<Option<Cost>, Error> {
        let paths = PermittedPaths::all();
        let mut costs = Vec::new();
        for task in tasks.iter().rev().filter(|it| it.changed_files == 1).take(SMALL_COMMITS) {
            snapshot = self.ingest(task.parent, &paths, Some(&snapshot))?.snapshot;
            costs.push(Cost::of(&self.ingest(task.commit, &paths, Some(&snapshot))?));
        }
        costs.sort_by(|a, b| a.total_ms.total_cmp(&b.total_ms));
        Ok(costs.get(costs.len() / 2).copied())
    }
}

impl SpeedReport {
    pub(super) fn check_goals(&self) -> Vec<BenchGoal> {
        let at_most = |measure, value: Option<f64>, bound: f64, unit| {
            BenchGoal::new(
                measure,
                &format!("at most {bound} {unit}"),
                value.map(|value| GoalResult { text: format!("{value:.1} {unit}"), is_met: value <= bound }),
            )
        };
        let medians = percentile(&self.seek_ms, 50).zip(percentile(&self.ripgrep_ms, 50));
        let first = self.first;
        let tenth = self.tenth;
        let memory_ratio = first.peak_kib.zip(tenth.peak_kib).map(|(all, part)| all as f64 / part as f64);
        vec![
            BenchGoal::new(
                "warm seek beside rg, median",
                "faster",
                medians.map(|(seek, rg)| GoalResult {
                    text: format!("{seek:.1} ms beside {rg:.1} ms"),
                    is_met: seek < rg,
                }),
            ),
            at_most("warm seek, p95", percentile(&self.seek_ms, 95), 100.0, "ms"),
            at_most("warm north, p95", percentile(&self.north_ms, 95), 500.0, "ms"),
            at_most("first ingest beside parsing alone", Some(first.total_ms / self.parse_ms), 3.0, "times"),
            at_most(
                "one-file commit beside the first ingest",
                self.one_file.map(|cost| 100.0 * cost.total_ms / first.total_ms),
                5.0,
                "%",
            ),
            at_most("time at ten times the files", Some(first.total_ms / tenth.total_ms), 12.0, "times"),
            at_most("memory at ten times the files", memory_ratio, 12.0, "times"),
        ]
    }
}

impl fmt::Display for SpeedReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let row = |name: &str, cost: Cost| {
            let mut cells = vec![name.to_owned(), cost.files.to_string()];
            cells.extend([cost.total_ms, cost.history_ms, cost.references_ms].map(|it| format!("{it:.0}")));
            cells.push(cost.peak_kib.map_or(String::new(), |it| (it / 1024).to_string()));
            cells
        };
        let mut rows = vec![row("first", self.first), row("first, every tenth file", self.tenth)];
        rows.extend(self.one_file.map(|it| row("one-file commit", it)));
        write_table(f, &["ingest", "files", "total ms", "history ms", "references ms", "peak MiB"], rows)?;
        writeln!(
            f,
            "\nParsing alone takes {:.0} ms. Threads: {}. Questions: {}.\n",
            self.parse_ms,
            self.threads,
            self.seek_ms.len()
        )?;
        write_goals(f, &self.gates)
    }
}
