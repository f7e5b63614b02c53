//! The arguments and the output of the brain's commands that examine a whole repository.
//!
//! `documents` checks what the documents cite. `blocks` compares the code with the ratified blocks, and suggests new
//! blocks. `bench` measures the brain itself, with questions whose right answer is known from a clone's past commits.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::{Args, Subcommand};
use redlatch_base::exit::ExitCode;
use redlatch_base::{config, file, text};
use redlatch_brain_graph::bench::{self, QualityReport, QualityRun, SpeedCallbacks};
use redlatch_brain_graph::{self as graph, IndexedRepository, ObjectId};
use redlatch_brain_model::report::{self, BlockReport, CitationFault, CitationReport, DriftKind};
use redlatch_brain_model::{BrainAnswer, Request};
use redlatch_client::{Failure, escape};
use redlatch_terminal::{CommonOptions, ExitResult, output};
use serde::Deserialize;

use super::{AsJson, RepositoryOptions, parsers};

/// The most bytes of the file with an earlier run.
const EARLIER_BYTES_MAX: u64 = 256 << 20;
/// A benchmark reports its progress after this many steps.
const PROGRESS_STEPS: usize = 20;

#[derive(Args)]
pub(super) struct DocumentsOptions {
    /// A document or folder [default: all but changelogs].
    path: Option<String>,
    /// How many findings to list [default: 100].
    #[arg(long, value_name = "N")]
    limit: Option<u32>,
}

impl DocumentsOptions {
    pub(super) fn request(self) -> Request {
        Request::Documents(report::Documents { path: self.path, limit: self.limit })
    }
}

#[derive(Args)]
pub(super) struct BlocksOptions {
    /// How many suggestions, and how many drifts of each kind, to list [default: 20].
    #[arg(long, value_name = "N")]
    limit: Option<u32>,
}

impl BlocksOptions {
    pub(super) fn request(self) -> Request {
        Request::Blocks(report::Blocks { limit: self.limit })
    }
}

/// Formats the reports in an answer: on documents, on blocks, and on what has gone stale. Empty if there is no report.
pub(super) fn text(answer: &BrainAnswer) -> String {
    let citations = answer.truth.iter().map(citations_text);
    let garden = answer.garden.map(|it| format!("{it}\n"));
    citations.chain(answer.xray.iter().map(blocks_text)).chain(garden).collect()
}

fn table(headings: &[&str], rows: &[Vec<String>]) -> String {
    if rows.is_empty() { String::new() } else { output::table(headings, rows) + "\n" }
}

fn citations_text(citations: &CitationReport) -> String {
    let row = |problem: &report::CitationProblem| {
        let state = match problem.state {
            CitationFault::Missing => "missing",
            CitationFault::Changed => "changed",
            CitationFault::Ambiguous => "ambiguous",
        };
        vec![
            state.to_owned(),
            format!("{}:{}", problem.document, problem.line),
            problem.cited.clone(),
            problem.reason.clone(),
        ]
    };
    let CitationReport { documents, fresh, changed, missing, ambiguous, unchecked, findings } = citations;
    let findings = table(&["STATE", "DOCUMENT", "CITES", "WHY"], &Vec::from_iter(findings.iter().map(row)));
    format!(
        "{findings}documents: {documents}; citations: {fresh} fresh, {changed} changed, {missing} missing, {ambiguous} ambiguous, {unchecked} unchecked\n"
    )
}

fn blocks_text(blocks: &BlockReport) -> String {
    let row = |drift: &report::Drift| {
        let kind = match drift.kind {
            DriftKind::MovedMember => "moved member",
            DriftKind::EmptyPath => "empty path",
            DriftKind::Unowned => "unowned",
            DriftKind::UndeclaredDependency => "undeclared dependency",
        };
        vec![kind.to_owned(), drift.block.clone().unwrap_or_default(), drift.path.clone(), drift.reason.clone()]
    };
    let mut text = table(&["DRIFT", "BLOCK", "PATH", "WHY"], &Vec::from_iter(blocks.drift.iter().map(row)));
    for suggestion in &blocks.suggestions {
        let files = if suggestion.files == 1 { "file" } else { "files" };
        let heading = format!("{}, {} {files}: {}", suggestion.name, suggestion.files, suggestion.reason);
        text += &format!("{}\n    {}\n", escape::line(&heading), escape::line(&suggestion.command));
    }
    if text.is_empty() { "no drift, and no block to suggest\n".to_owned() } else { text }
}

#[derive(Args)]
pub(super) struct BenchOptions {
    #[command(subcommand)]
    part: Option<BrainBenchPart>,
    /// Each is DIR or DIR@COMMIT [default: the clone of --repo].
    #[arg(value_name = "CLONE")]
    clones: Vec<String>,
    /// How many of the newest tasks to run. For `digests`, how many commits.
    #[arg(long, global = true, value_name = "N", default_value_t = 200, value_parser = clap::value_parser!(u16).range(1..))]
    tasks: u16,
    /// Another project, whose subjects have no answer [default: the next CLONE].
    #[arg(long, value_name = "CLONE")]
    unrelated: Option<String>,
    /// The JSON of an earlier run, to look for a regression.
    #[arg(long, value_name = "FILE")]
    against: Option<PathBuf>,
}

#[derive(Subcommand)]
enum BrainBenchPart {
    /// Time queries beside ripgrep, and ingests beside parsing alone.
    Speed,
    /// Check that incremental and full ingests give the same digests.
    Digests,
    /// Print the cost of ingesting one of EVERY files. `speed` runs this.
    #[command(hide = true)]
    Cost { every: usize },
}

/// A clone at a commit.
struct BenchClone {
    name: String,
    repository: IndexedRepository,
    tip: ObjectId,
}

impl BenchClone {
    fn open(folder: &Path, at: Option<&str>) -> Result<BenchClone, Failure> {
        let repository = IndexedRepository::open(folder).map_err(failure)?;
        let tip = repository.resolve(at.unwrap_or("HEAD")).map_err(failure)?;
        let name = repository.work_tree().unwrap_or(repository.common_dir()).file_name().unwrap_or_default();
        Ok(BenchClone { name: escape::line(&name.to_string_lossy()), repository, tip })
    }

    /// Opens `DIR` or `DIR@COMMIT`. If a path with exactly this name exists, its `@` is part of the name.
    fn named(spec: &str, at: Option<&str>) -> Result<BenchClone, Failure> {
        match spec.rsplit_once('@').filter(|_| !Path::new(spec).exists()) {
            Some((folder, commit)) => BenchClone::open(Path::new(folder), Some(commit)),
            None => BenchClone::open(Path::new(spec), at),
        }
    }

    /// Runs a benchmark on this clone, and prints its progress.
    fn measure<T>(&self, work: impl FnOnce(bench::BrainBench<'_>) -> Result<T, graph::Error>) -> Result<T, Failure> {
        let progress = |done: usize, total: usize| {
            if done.is_multiple_of(PROGRESS_STEPS) {
                output::note(&format!("{}: {done} of {total}", self.name));
            }
        };
        work(bench::BrainBench {
            repository: &self.repository,
            tip: self.tip,
            extractor: &parsers(),
            progress: &progress,
        })
        .map_err(failure)
    }
}

fn failure(error: graph::Error) -> Failure {
    redlatch_brain_memory::Error::from(error).into()
}

impl BenchOptions {
    pub(super) fn run(self, source: &RepositoryOptions, common: &CommonOptions) -> ExitResult {
        let open_clone = || BenchClone::open(&source.repo, source.at.as_deref());
        if self.part.is_some() && (!self.clones.is_empty() || self.unrelated.is_some() || self.against.is_some()) {
            return Err(Failure::new(ExitCode::Usage, "`speed` and `digests` take no CLONE, --unrelated or --against")
                .hint("name the clone with --repo"));
        }
        match self.part {
            None => common.print(&AsJson(self.quality(source)?), |it| it.0.to_string()),
            Some(BrainBenchPart::Speed) => {
                common.print(&AsJson(speed(&open_clone()?, self.tasks)?), |it| it.0.to_string())
            }
            Some(BrainBenchPart::Cost { every }) => {
                common.print(&AsJson(open_clone()?.measure(|it| it.cost(every))?), |it| format!("{:?}\n", it.0))
            }
            Some(BrainBenchPart::Digests) => {
                let digests = open_clone()?.measure(|it| it.digests(self.tasks.into()))?;
                if let Some(first) = digests.different.first() {
                    let text = format!(
                        "{} of {} commits have two digests, first {first}",
                        digests.different.len(),
                        digests.commits
                    );
                    return Err(Failure::new(ExitCode::Error, text)
                        .hint("look for FAILED files with `redlatch brain ingest --at COMMIT`"));
                }
                common.print(&AsJson(digests), |report| {
                    format!("incremental and full ingest give the same digest at {} commits\n", report.0.commits)
                })
            }
        }
    }

    /// Measures how often the brain's answers are right, in each clone.
    fn quality(&self, source: &RepositoryOptions) -> Result<QualityReport, Failure> {
        let earlier = self.against.as_deref().map(earlier_runs).transpose()?.unwrap_or_default();
        let named = self.clones.iter().map(|spec| BenchClone::named(spec, source.at.as_deref()));
        let mut clones: Vec<BenchClone> = named.collect::<Result<_, _>>()?;
        if clones.is_empty() {
            clones.push(BenchClone::open(&source.repo, source.at.as_deref())?);
        }
        let unrelated = self.unrelated.as_deref().map(|it| BenchClone::named(it, None)).transpose()?;
        let mut runs = Vec::new();
        for (clone, next) in clones.iter().zip(clones.iter().cycle().skip(1)) {
            // An unrelated project supplies questions that have no answer in this clone. By default it is the next
            // clone.
            let other = unrelated.as_ref().or((clones.len() > 1).then_some(next));
            runs.push(clone.measure(|bench| {
                let other = other.map(|unrelated| bench::BrainBench {
                    repository: &unrelated.repository,
                    tip: unrelated.tip,
                    ..bench
                });
                bench.quality(&clone.name, self.tasks.into(), other.as_ref())
            })?);
        }
        Ok(QualityReport::new(runs, &earlier))
    }
}

fn earlier_runs(path: &Path) -> Result<Vec<QualityRun>, Failure> {
    #[derive(Deserialize)]
    struct EarlierReport {
        runs: Vec<QualityRun>,
    }
    let invalid = |why: String| {
        let text = format!("cannot read the earlier run {}: {why}", path.display());
        Failure::new(ExitCode::Usage, text).hint("write one with: redlatch brain bench -o json > FILE")
    };
    let bytes = file::read_at_most(path, EARLIER_BYTES_MAX).map_err(|it| invalid(it.to_string()))?;
    let earlier: EarlierReport =
        serde_json::from_slice(text::without_byte_order_mark(&bytes)).map_err(|it| invalid(it.to_string()))?;
    Ok(earlier.runs)
}

/// Runs the speed benchmark. Queries and cost measurements start this program as a new process, with a temporary cache.
fn speed(clone: &BenchClone, tasks: u16) -> Result<bench::SpeedReport, Failure> {
    let cache = tempfile::tempdir()
        .map_err(|error| Failure::new(ExitCode::Error, format!("cannot create a temporary folder: {error}")))?;
    let folder = clone.repository.work_tree().unwrap_or(clone.repository.common_dir());
    let commit = OsString::from(clone.tip.to_string());
    let program = |words: &[&str]| {
        let mut program = Command::new(std::env::current_exe()?);
        program
            .env_remove(config::ENV_FILE)
            .arg("--repo")
            .arg(folder)
            .arg("--cache")
            .arg(cache.path())
            .arg("--at")
            .arg(&commit);
        let output = program.args(["-o", "json"]).args(words).output()?;
        if output.status.success() {
            Ok(output.stdout)
        } else {
            Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned()))
        }
    };
    let programs = SpeedCallbacks {
        query: &|query, words| program(&[query, "--", words]).map(drop),
        cost: &|every| Ok(serde_json::from_slice(&program(&["bench", "cost", &every.to_string()])?)?),
        parse: redlatch_brain_extract::parse_only,
    };
    clone.measure(|it| it.speed(tasks.into(), &programs))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_citation_cannot_add_a_line_to_the_report() {
        let finding = report::CitationProblem {
            state: CitationFault::Missing,
            document: "a.md".to_owned(),
            line: 3,
            cited: "b\n\u{1b}[2J".to_owned(),
            reason: "gone".to_owned(),
        };
        let truth = Some(CitationReport { missing: 1, findings: vec![finding], ..CitationReport::default() });
        let shown = text(&BrainAnswer { truth, ..BrainAnswer::default() });
        assert!(shown.contains("missing  a.md:3") && shown.contains(" 1 missing"), "{shown}");
        assert!(shown.lines().count() == 4 && !shown.contains('\u{1b}'), "{shown}");
        assert_eq!(text(&BrainAnswer::default()), "");
    }
}
