//! `redlatch bench repository`: compares a landing with `git push`, and an empty check with `git worktree add`.
//!
//! ```text
//!   commit ─▶ receipt ─┬─ redlatch land ─▶ gated repository
//!                      └─ git push ──────▶ plain repository, which syncs like the gated one
//! ```
//!
//! Each commit changes one file. Both commands run as a user types them, one after the other, and the rows show
//! the medians of several such *rounds*. The git gate's service carries out the landings.
//!
//! The *empty check* is a check that only prints `ok`, so its time is the overhead of the runner. The benchmark then
//! measures landings again after many landings, and in a repository with many files.

pub(super) mod project;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use redlatch_client::Failure;
use redlatch_client::answer::{ComparedRow, ComparedRows};
use redlatch_terminal::output::{self, note};
use redlatch_terminal::{Common, Done};

use super::beside::rows::{Target, peak_memory, row, table};
use super::{median, ms};
use project::{Content, Project};

/// The number of files in the default repository. Its landings are the baseline for the later rows.
const FEW_FILES: u32 = 1_000;

/// The number of measured rounds for one row. An extra round runs first to fill the caches.
const ROUNDS: u16 = 15;

/// Files of the large repository, and commits of the long rebase.
const MANY_FILES: u32 = 50_000;
const REBASED_COMMITS: u32 = 1_000;

/// The number of measured rounds for the large repository and for the long rebase, where each landing takes seconds.
const SLOW_ROUNDS: u16 = 3;

/// The landings of one simulated day. After each day, the benchmark removes the evidence of earlier days, as `gate
/// watch` would.
const LANDINGS_PER_DAY: u32 = 100;

#[derive(Args)]
pub(super) struct Repository {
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
    #[arg(long, default_value_t = ROUNDS, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
}

/// The median times of a command of redlatch, and of the git command with which it is compared, in milliseconds.
#[derive(Clone, Copy)]
struct Times {
    own: f64,
    git: f64,
}

pub(super) async fn run(arguments: &Repository, common: &Common) -> Done {
    let mut project = start(arguments.source.as_deref(), common).await?;
    let (baseline, mut rows) = first_rows(&mut project, arguments.rounds).await?;
    // Each later measurement gives two rows: its time compared with `git push`, and that ratio compared with the same
    // ratio of the baseline.
    let rows_against_baseline = |measure: String, times: Times| {
        let reference = (baseline.own / baseline.git, "the first row");
        [
            row(format!("{measure}, p50"), " ms", times.own, (times.git, "git push"), Target::Open),
            row(measure, " × git push", times.own / times.git, reference, Target::AtMost(1.3)),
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
        let times = Times::of(arguments.rounds, async || project.land_and_push().await).await?;
        rows.extend(rows_against_baseline(format!("landing after {} landings", arguments.landings), times));
    }
    drop(project);
    if arguments.files > 0 {
        let mut project = Project::start(Content::Generated(arguments.files), common).await?;
        let times = Times::of(arguments.rounds, async || project.land_and_push().await).await?;
        rows.extend(rows_against_baseline(format!("landing with {} files", arguments.files), times));
    }
    output::print(common.output, &ComparedRows { rows }, |it| table(&it.rows))?;
    Ok(0)
}

/// Measures the part `landings` of `--beside`. It has only the rows that take less than a minute to measure.
pub(super) async fn rows(source: Option<&Path>, common: &Common) -> Result<Vec<ComparedRow>, Failure> {
    let mut project = start(source, common).await?;
    let (_, mut rows) = first_rows(&mut project, ROUNDS).await?;
    rows.push(peak_memory("landings", &project.pids()));
    Ok(rows)
}

/// A landing with the empty check, in a repository with many files.
pub(super) async fn large_row(common: &Common) -> Result<ComparedRow, Failure> {
    let mut project = Project::start(Content::SmallFiles(MANY_FILES), common).await?;
    // This first landing is not measured, because the verifiers must fetch the whole repository for it.
    project.land_and_push().await?;
    let [times, _] = Times::of_each(SLOW_ROUNDS, async || project.land_checked_and_check_out().await).await?;
    let git = (times.git, "git push and git worktree add");
    Ok(row("landing with an empty check, 50,000 files, p50", " ms", times.own, git, Target::AtMost(1.0)))
}

/// The landing of many commits on a branch that has moved.
pub(super) async fn rebase_row(common: &Common) -> Result<ComparedRow, Failure> {
    let mut project = start(None, common).await?;
    project.land().await?;
    let times = Times::of(SLOW_ROUNDS, async || project.land_rebased_and_rebase(REBASED_COMMITS).await).await?;
    Ok(row("landing a rebase of 1,000 commits, p50", " ms", times.own, (times.git, "git rebase"), Target::AtMost(3.0)))
}

async fn start(source: Option<&Path>, common: &Common) -> Result<Project, Failure> {
    Project::start(source.map_or(Content::Generated(FEW_FILES), Content::Copy), common).await
}

/// Measures a landing with a ready receipt, a landing with the empty check, and that check alone. Returns the times of
/// the first of these, which are the baseline, and the rows of all three.
async fn first_rows(project: &mut Project, rounds: u16) -> Result<(Times, Vec<ComparedRow>), Failure> {
    let landing = Times::of(rounds, async || project.land_and_push().await).await?;
    let [checked, check] = Times::of_each(rounds, async || project.land_checked_and_check_out().await).await?;
    let rows = vec![
        row("landing with a ready receipt, p50", " ms", landing.own, (landing.git, "git push"), Target::AtMost(5.0)),
        row(
            "landing with an empty check, p50",
            " ms",
            checked.own,
            (checked.git, "git push and git worktree add"),
            Target::AtMost(2.0),
        ),
        row("a runner's empty check, p50", " ms", check.own, (check.git, "git worktree add"), Target::AtMost(2.0)),
    ];
    Ok((landing, rows))
}

impl Times {
    /// Repeats `round`, which returns the time of redlatch and the time of git. Returns the median of each.
    async fn of(
        rounds: u16,
        mut round: impl AsyncFnMut() -> Result<(Duration, Duration), Failure>,
    ) -> Result<Times, Failure> {
        let [times] = Times::of_each(rounds, async || round().await.map(|it| [it])).await?;
        Ok(times)
    }

    /// Like [`Times::of`], for a round that measures several pairs.
    async fn of_each<const PAIRS: usize>(
        rounds: u16,
        mut round: impl AsyncFnMut() -> Result<[(Duration, Duration); PAIRS], Failure>,
    ) -> Result<[Times; PAIRS], Failure> {
        // The first round only fills the caches.
        round().await?;
        let mut times = Vec::new();
        for _ in 0..rounds {
            times.push(round().await?);
        }
        Ok(std::array::from_fn(|pair| {
            let (own, git) = times.iter().map(|it| it[pair]).unzip();
            Times { own: ms(median(own)), git: ms(median(git)) }
        }))
    }
}
