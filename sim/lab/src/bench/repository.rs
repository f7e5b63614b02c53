//! `redlatch bench repository`: compares a landing with `git push`, and an empty check with `git worktree add`.
//!
//! ```text
//!   commit ─▶ receipt ─┬─ redlatch land ─▶ gated repository
//!                      └─ git push ──────▶ plain repository, which syncs like the gated one
//! ```
//!
//! Each commit changes one file. Both commands run as a user types them, one after the other, and the rows show the
//! medians of several samples. The git gate's service executes the landings.
//!
//! The empty check only prints `ok`, so its time is the overhead of the runner. The benchmark then measures landings
//! again after many landings, and in a repository with many files.

pub(super) mod project;

use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_client::Failure;
use redlatch_client::answer::{ComparedRow, ComparedRows};
use redlatch_terminal::output::{self, note};
use redlatch_terminal::{CommonOptions, ExitResult};

use super::beside::rows::{RatioTarget, peak_memory, row, table};
use super::{median, ms};
use project::{BenchProject, InitialContent, TimePair};

/// The number of files in the default repository. Its landings are the baseline for the later rows.
const FEW_FILES: u32 = 1_000;

/// The number of samples for one row. An extra sample runs first to fill the caches.
const SAMPLES: u16 = 15;

/// Files of the large repository, and commits of the long rebase.
const MANY_FILES: u32 = 50_000;
const REBASED_COMMITS: u32 = 1_000;

/// The number of samples for the large repository and for the long rebase, where each landing takes seconds.
const SLOW_SAMPLES: u16 = 3;

/// The landings of one simulated day. After each day, the benchmark removes the evidence of earlier days, as `gate
/// watch` would.
const LANDINGS_PER_DAY: u32 = 100;

#[derive(Args)]
pub(super) struct RepositoryBenchArguments {
    /// Measure on a copy of this git repository. Default: a generated one with 1000 files.
    #[arg(long, value_name = "PATH")]
    source: Option<PathBuf>,
    /// Measure again on a generated repository with this many files. 0: do not.
    #[arg(long, default_value_t = MANY_FILES)]
    files: u32,
    /// Measure again after this many landings. 0: do not.
    #[arg(long, default_value_t = 10_000)]
    landings: u32,
    /// Measured landings or checks of each row.
    #[arg(long, default_value_t = SAMPLES, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
}

/// The median times of a command of redlatch, and of the git command with which it is compared.
#[derive(Clone, Copy)]
struct MedianTimes {
    redlatch_ms: f64,
    git_ms: f64,
}

pub(super) async fn run(arguments: &RepositoryBenchArguments, common: &CommonOptions) -> ExitResult {
    let mut project = start(arguments.source.as_deref(), common).await?;
    let BaselineRows { baseline, mut rows } = baseline_rows(&mut project, arguments.rounds).await?;
    // Each later measurement gives two rows: its time compared with `git push`, and that ratio compared with the same
    // ratio of the baseline.
    let rows_against_baseline = |measure: String, times: MedianTimes| {
        let reference = baseline.redlatch_ms / baseline.git_ms;
        [
            row(format!("{measure}, p50"), " ms", times.redlatch_ms, times.git_ms, "git push", RatioTarget::Unbounded),
            row(
                measure,
                " × git push",
                times.redlatch_ms / times.git_ms,
                reference,
                "the first row",
                RatioTarget::AtMost(1.3),
            ),
        ]
    };
    if arguments.landings > 0 {
        for number in 1..=arguments.landings {
            project.land().await?;
            if number % LANDINGS_PER_DAY == 0 {
                project.end_day()?;
                note(&format!("{number} of {} landings", arguments.landings));
            }
        }
        project.wait_for_archives().await?;
        let times = MedianTimes::of(arguments.rounds, async || project.land_and_push().await).await?;
        rows.extend(rows_against_baseline(format!("landing after {} landings", arguments.landings), times));
    }
    drop(project);
    if arguments.files > 0 {
        let mut project = BenchProject::start(InitialContent::Generated(arguments.files), common).await?;
        let times = MedianTimes::of(arguments.rounds, async || project.land_and_push().await).await?;
        rows.extend(rows_against_baseline(format!("landing with {} files", arguments.files), times));
    }
    output::print(common.output, &ComparedRows { rows }, |it| table(&it.rows))?;
    Ok(0)
}

/// Measures the part `landings` of `--beside`. It has only the rows that take less than a minute to measure.
pub(super) async fn rows(source: Option<&Path>, common: &CommonOptions) -> Result<Vec<ComparedRow>, Failure> {
    let mut project = start(source, common).await?;
    let mut rows = baseline_rows(&mut project, SAMPLES).await?.rows;
    rows.push(peak_memory("landings", &project.pids()));
    Ok(rows)
}

/// A landing with the empty check, in a repository with many files.
pub(super) async fn large_row(common: &CommonOptions) -> Result<ComparedRow, Failure> {
    let mut project = BenchProject::start(InitialContent::SmallFiles(MANY_FILES), common).await?;
    // This first landing is not measured, because the verifiers must fetch the whole repository for it.
    project.land_and_push().await?;
    let [times, _] = MedianTimes::of_each(SLOW_SAMPLES, async || project.land_checked_and_check_out().await).await?;
    Ok(row(
        "landing with an empty check, 50,000 files, p50",
        " ms",
        times.redlatch_ms,
        times.git_ms,
        "git push and git worktree add",
        RatioTarget::AtMost(1.0),
    ))
}

/// The landing of many commits on a branch that has moved.
pub(super) async fn rebase_row(common: &CommonOptions) -> Result<ComparedRow, Failure> {
    let mut project = start(None, common).await?;
    project.land().await?;
    let times = MedianTimes::of(SLOW_SAMPLES, async || project.land_rebased_and_rebase(REBASED_COMMITS).await).await?;
    Ok(row(
        "landing a rebase of 1,000 commits, p50",
        " ms",
        times.redlatch_ms,
        times.git_ms,
        "git rebase",
        RatioTarget::AtMost(3.0),
    ))
}

async fn start(source: Option<&Path>, common: &CommonOptions) -> Result<BenchProject, Failure> {
    BenchProject::start(source.map_or(InitialContent::Generated(FEW_FILES), InitialContent::Copy), common).await
}

struct BaselineRows {
    /// The times of a landing with a ready receipt.
    baseline: MedianTimes,
    rows: Vec<ComparedRow>,
}

/// Measures a landing with a ready receipt, a landing with the empty check, and that check alone.
async fn baseline_rows(project: &mut BenchProject, rounds: u16) -> Result<BaselineRows, Failure> {
    let landing = MedianTimes::of(rounds, async || project.land_and_push().await).await?;
    let [checked, check] = MedianTimes::of_each(rounds, async || project.land_checked_and_check_out().await).await?;
    let rows = vec![
        row(
            "landing with a ready receipt, p50",
            " ms",
            landing.redlatch_ms,
            landing.git_ms,
            "git push",
            RatioTarget::AtMost(5.0),
        ),
        row(
            "landing with an empty check, p50",
            " ms",
            checked.redlatch_ms,
            checked.git_ms,
            "git push and git worktree add",
            RatioTarget::AtMost(2.0),
        ),
        row(
            "a runner's empty check, p50",
            " ms",
            check.redlatch_ms,
            check.git_ms,
            "git worktree add",
            RatioTarget::AtMost(2.0),
        ),
    ];
    Ok(BaselineRows { baseline: landing, rows })
}

impl MedianTimes {
    /// Takes `rounds` samples, and returns their medians.
    async fn of(
        rounds: u16,
        mut sample: impl AsyncFnMut() -> Result<TimePair, Failure>,
    ) -> Result<MedianTimes, Failure> {
        let [times] = MedianTimes::of_each(rounds, async || sample().await.map(|it| [it])).await?;
        Ok(times)
    }

    /// Like [`MedianTimes::of`], for a sample that measures several pairs.
    async fn of_each<const PAIRS: usize>(
        rounds: u16,
        mut sample: impl AsyncFnMut() -> Result<[TimePair; PAIRS], Failure>,
    ) -> Result<[MedianTimes; PAIRS], Failure> {
        // The first sample only fills the caches.
        sample().await?;
        let mut times = Vec::new();
        for _ in 0..rounds {
            times.push(sample().await?);
        }
        Ok(std::array::from_fn(|pair| {
            let (redlatch, git) = times.iter().map(|pairs| (pairs[pair].redlatch, pairs[pair].git)).unzip();
            MedianTimes { redlatch_ms: ms(median(redlatch)), git_ms: ms(median(git)) }
        }))
    }
}
