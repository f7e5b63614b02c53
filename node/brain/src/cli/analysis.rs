//! The arguments and the output of the brain's commands that examine a whole repository.
//!
//! `documents` checks what the documents cite, and its report is a `CitationReport`. `blocks` compares the code with the
//! ratified blocks and suggests new blocks, and its report is an `BlockReport`. `bench` measures the brain itself. It turns a
//! clone's past commits into *tasks*: questions whose right answer is known from the history.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::{Args, Subcommand};
use redlatch_base::exit::ExitCode;
use redlatch_base::{config, file, text};
use redlatch_brain_graph::bench::{self, SpeedCallbacks, QualityReport, QualityRun};
use redlatch_brain_graph::{self as graph, ObjectId, IndexedRepository};
use redlatch_brain_model::report::{self, DriftKind, CitationFault, CitationReport, BlockReport};
use redlatch_brain_model::{BrainAnswer, Request};
use redlatch_client::{Failure, escape};
use redlatch_terminal::{Common, Done, output};
use serde::Deserialize;

use super::{Printed, Source, parsers};

/// The most bytes of the file with an earlier run.
const EARLIER_BYTES_MAX: u64 = 256 << 20;
/// A benchmark reports its progress after this many steps.
const PROGRESS_STEPS: usize = 20;

#[derive(Args)]
pub(super) struct Documents {
    /// A document or folder [default: all but changelogs].
    path: Option<String>,
    /// How many findings to list [default: 100].
    #[arg(long, value_name = "N")]
    limit: Option<u32>,
}

impl Documents {
    pub(super) fn request(self) -> Request {
        Request::Documents(report::Documents { path: self.path, limit: self.limit })
    }
}

#[derive(Args)]
pub(super) struct Blocks {
    /// How many suggestions, and how many drifts of each kind, to list [default: 20].
    #[arg(long, value_name = "N")]
    limit: Option<u32>,
}

impl Blocks {
    pub(super) fn request(self) -> Request {
        Request::Blocks(report::Blocks { limit: self.limit })
    }
}

/// Formats the reports in an answer: on documents, on blocks, and on what has gone stale. Empty if there is no report.
pub(super) fn text(answer: &BrainAnswer) -> String {
    let truth = answer.truth.iter().map(truth_text);
    let garden = answer.garden.map(|it| format!("{it}\n"));
    truth.chain(answer.xray.iter().map(xray_text)).chain(garden).collect()
}

fn table(headings: &[&str], rows: &[Vec<String>]) -> String {
    if rows.is_empty() { String::new() } else { output::table(headings, rows) + "\n" }
}

fn truth_text(truth: &CitationReport) -> String {
    let row = |it: &report::CitationProblem| {
        let state = match it.state {
            CitationFault::Missing => "missing",
            CitationFault::Changed => "changed",
            CitationFault::Ambiguous => "ambiguous",
        };
        vec![state.to_owned(), format!("{}:{}", it.document, it.line), it.cited.clone(), it.reason.clone()]
    };
    let CitationReport { documents, fresh, changed, missing, ambiguous, unchecked, findings } = truth;
    let findings = table(&["STATE", "DOCUMENT", "CITES", "WHY"], &Vec::from_iter(findings.iter().map(row)));
    format!(
        "{findings}documents: {documents}; citations: {fresh} fresh, {changed} changed, {missing} missing, {ambiguous} ambiguous, {unchecked} unchecked\n"
    )
}

fn xray_text(xray: &BlockReport) -> String {
    let row = |it: &report::Drift| {
        let kind = match it.kind {
            DriftKind::MovedMember => "moved member",
            DriftKind::EmptyPath => "empty path",
            DriftKind::Unowned => "unowned",
            DriftKind::UndeclaredDependency => "undeclared dependency",
        };
        vec![kind.to_owned(), it.block.clone().unwrap_or_default(), it.path.clone(), it.reason.clone()]
    };
    let mut text = table(&["DRIFT", "BLOCK", "PATH", "WHY"], &Vec::from_iter(xray.drift.iter().map(row)));
    for it in &xray.suggestions {
        let files = if it.files == 1 { "file" } else { "files" };
        let head = format!("{}, {} {files}: {}", it.name, it.files, it.reason);
        text += &format!("{}\n    {}\n", escape::line(&head), escape::line(&it.command));
    }
    if text.is_empty() { "no drift, and no block to suggest\n".to_owned() } else { text }
}

#[derive(Args)]
pub(super) struct Bench {
    #[command(subcommand)]
    part: Option<Part>,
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
enum Part {
    /// Time queries beside ripgrep, and ingests beside parsing alone.
    Speed,
    /// Check that incremental and full ingests give the same digests.
    Digests,
    /// Print the cost of ingesting one of EVERY files. `speed` runs this.
    #[command(hide = true)]
    Cost { every: usize },
}

/// A clone at a commit.
struct Pinned {
    name: String,
    repository: IndexedRepository,
    head: ObjectId,
}

impl Pinned {
    fn open(folder: &Path, at: Option<&str>) -> Result<Pinned, Failure> {
        let repository = IndexedRepository::open(folder).map_err(failure)?;
        let head = repository.resolve(at.unwrap_or("HEAD")).map_err(failure)?;
        let name = repository.work_tree().unwrap_or(repository.common_dir()).file_name().unwrap_or_default();
        Ok(Pinned { name: escape::line(&name.to_string_lossy()), repository, head })
    }

    /// Opens `DIR` or `DIR@COMMIT`. If a path with exactly this name exists, its `@` is part of the name.
    fn named(spec: &str, at: Option<&str>) -> Result<Pinned, Failure> {
        match spec.rsplit_once('@').filter(|_| !Path::new(spec).exists()) {
            Some((folder, commit)) => Pinned::open(Path::new(folder), Some(commit)),
            None => Pinned::open(Path::new(spec), at),
        }
    }

    /// Runs a benchmark on this clone, and prints its progress.
    fn measure<T>(&self, work: impl FnOnce(bench::BrainBench<'_>) -> Result<T, graph::Error>) -> Result<T, Failure> {
        let progress = |done: usize, total: usize| {
            if done.is_multiple_of(PROGRESS_STEPS) {
                output::note(&format!("{}: {done} of {total}", self.name));
            }
        };
        work(bench::BrainBench { repository: &self.repository, tip: self.head, extractor: &parsers(), progress: &progress })
            .map_err(failure)
    }
}

fn failure(error: graph::Error) -> Failure {
    redlatch_brain_memory::Error::from(error).into()
}

impl Bench {
    pub(super) fn run(self, source: &Source, common: &Common) -> Done {
        let open_clone = || Pinned::open(&source.repo, source.at.as_deref());
        if self.part.is_some() && (!self.clones.is_empty() || self.unrelated.is_some() || self.against.is_some()) {
            return Err(Failure::new(ExitCode::Usage, "`speed` and `digests` take no CLONE, --unrelated or --against")
                .hint("name the clone with --repo"));
        }
        match self.part {
            None => common.print(&Printed(self.quality(source)?), |it| it.0.to_string()),
            Some(Part::Speed) => common.print(&Printed(speed(&open_clone()?, self.tasks)?), |it| it.0.to_string()),
            Some(Part::Cost { every }) => {
                common.print(&Printed(open_clone()?.measure(|it| it.cost(every))?), |it| format!("{:?}\n", it.0))
            }
            Some(Part::Digests) => {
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
                common.print(&Printed(digests), |it| {
                    format!("incremental and full ingest give the same digest at {} commits\n", it.0.commits)
                })
            }
        }
    }

    /// Measures how often the brain's answers are right, in each clone.
    fn quality(&self, source: &Source) -> Result<QualityReport, Failure> {
        let earlier = self.against.as_deref().map(earlier_runs).transpose()?.unwrap_or_default();
        let named = self.clones.iter().map(|it| Pinned::named(it, source.at.as_deref()));
        let mut clones: Vec<Pinned> = named.collect::<Result<_, _>>()?;
        if clones.is_empty() {
            clones.push(Pinned::open(&source.repo, source.at.as_deref())?);
        }
        let unrelated = self.unrelated.as_deref().map(|it| Pinned::named(it, None)).transpose()?;
        let mut runs = Vec::new();
        for (clone, next) in clones.iter().zip(clones.iter().cycle().skip(1)) {
            // An unrelated project supplies questions that have no answer in this clone. By default it is the next
            // clone.
            let other = unrelated.as_ref().or((clones.len() > 1).then_some(next));
            runs.push(clone.measure(|bench| {
                let other = other.map(|it| bench::BrainBench { repository: &it.repository, tip: it.head, ..bench });
                bench.quality(&clone.name, self.tasks.into(), other.as_ref())
            })?);
        }
        Ok(QualityReport::new(runs, &earlier))
    }
}

fn earlier_runs(path: &Path) -> Result<Vec<QualityRun>, Failure> {
    #[derive(Deserialize)]
    struct Earlier {
        runs: Vec<QualityRun>,
    }
    let invalid = |why: String| {
        let text = format!("cannot read the earlier run {}: {why}", path.display());
        Failure::new(ExitCode::Usage, text).hint("write one with: redlatch brain bench -o json > FILE")
    };
    let bytes = file::read_at_most(path, EARLIER_BYTES_MAX).map_err(|it| invalid(it.to_string()))?;
    let earlier: Earlier =
        serde_json::from_slice(text::without_byte_order_mark(&bytes)).map_err(|it| invalid(it.to_string()))?;
    Ok(earlier.runs)
}

/// Runs the speed benchmark. Queries and cost measurements start this program as a new process, with a temporary cache.
fn speed(clone: &Pinned, tasks: u16) -> Result<bench::SpeedReport, Failure> {
    let cache = tempfile::tempdir()
        .map_err(|it| Failure::new(ExitCode::Error, format!("cannot create a temporary folder: {it}")))?;
    let folder = clone.repository.work_tree().unwrap_or(clone.repository.common_dir());
    let commit = OsString::from(clone.head.to_string());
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
