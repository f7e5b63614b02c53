//! `redlatch chaos`: races REDs against landings, calls and promotions, and breaks hosts and links. It then checks
//! redlatch's promises, such as "nothing that was acknowledged is lost", and writes a report.
//!
//! ```text
//!   sandbox ─▶ network, hosts ◀── faults ──┐
//!                 ▲   ▲   ▲                │
//!             agents people race ◀────── rounds            --observe: agents and observer alone
//!                 └───┴───┴── observer ─▶ record ─▶ check ─▶ summary ─▶ page, JSON
//! ```
//!
//! The diagram shows the modules. Those before `record` act on the organism and write down what they see, but judge
//! nothing. Those after it are pure functions of the record.
//!
//! `--week` and `--sweep` are separate kinds of run, which the modules `week` and `sweep` play and judge.

mod agent;
mod check;
mod effects;
mod faults;
mod hosts;
mod network;
mod observe;
mod observer;
mod page;
mod people;
mod race;
mod record;
mod rounds;
mod sandbox;
mod schedule;
mod summary;
mod sweep;
mod system;
mod week;
mod workspace;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{ArgGroup, Args};
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access, FileError};
use redlatch_base::world;
use redlatch_client::Failure;
use redlatch_client::answer::{self, ChaosReport};
use redlatch_terminal::{CommonOptions, ExitResult, output};
use redlatch_types::time::rfc3339;

use sandbox::SandboxKind;
use schedule::FaultKind;
use workspace::gitea::GiteaOptions;

/// The longest run. The disks of all hosts are kept in memory, and a longer run would fill the memory.
const MINUTES_MAX: f64 = 240.0;

/// Options of `redlatch chaos`.
#[derive(Args)]
#[command(group(ArgGroup::new("office").conflicts_with_all(["observe", "minutes", "faults", "nodes", "out"])))]
pub struct ChaosArguments {
    /// For how long new faults begin.
    #[arg(long, default_value = "2", value_name = "NUMBER", value_parser = minutes)]
    minutes: Duration,
    /// The same seed gives the same faults in the same order. Default: a random one.
    #[arg(long, conflicts_with = "observe")]
    seed: Option<u64>,
    /// The kinds of faults, separated by commas. Default: all.
    #[arg(long, value_name = "KINDS", value_delimiter = ',', conflicts_with = "observe")]
    faults: Vec<FaultKind>,
    /// Number of nodes: 3 or 5.
    #[arg(long, default_value = "3", value_parser = nodes, conflicts_with = "observe")]
    nodes: u8,
    /// A new folder for the report. Default: chaos-report-TIME.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Instead, play this many steps of a team's week: four agents and their git habits, and persons who say no.
    #[arg(long, value_name = "STEPS", group = "office")]
    week: Option<u64>,
    /// Instead, let each git call and each kind of file operation fail in turn. With a number: only so many cases.
    #[arg(long, value_name = "CASES", group = "office")]
    sweep: Option<Option<usize>>,
    /// Sweep only the cases whose names contain this text; may be repeated.
    #[arg(long, value_name = "TEXT", requires = "sweep")]
    case: Vec<String>,
    /// The tool of another build, against which the week or the sweep is played. Default: this one.
    #[arg(long, value_name = "FILE", requires = "office")]
    tool: Option<PathBuf>,
    #[command(flatten)]
    gitea: GiteaOptions,
    #[command(flatten)]
    observed: observe::ObserveOptions,
    /// The namespace of the command that has started this one in a sandbox.
    #[arg(long, hide = true, conflicts_with = "observe")]
    started_from: Option<PathBuf>,
}

fn minutes(text: &str) -> Result<Duration, String> {
    let minutes = text.parse().ok().filter(|it| (0.0..=MINUTES_MAX).contains(it));
    let minutes: f64 = minutes.ok_or(format!("give a number from 0 to {MINUTES_MAX}"))?;
    Ok(Duration::from_secs_f64(minutes * 60.0))
}

fn nodes(text: &str) -> Result<u8, &'static str> {
    let nodes = text.parse().ok().filter(|it| [3, 5].contains(it));
    nodes.ok_or("an organism has 3 or 5 nodes")
}

/// Runs `redlatch chaos`.
pub async fn run(arguments: &ChaosArguments, common: &CommonOptions) -> ExitResult {
    if let Some(steps) = arguments.week {
        let week = week::play(steps, arguments.seed, arguments.tool.clone(), &arguments.gitea).await?;
        common.print(&week, week::text)?;
        return Ok(u8::from(!week.faults.is_empty()));
    }
    if let Some(cases) = arguments.sweep {
        let Some(outside) = &arguments.started_from else { return sandbox::run_again_inside(SandboxKind::Disks).await };
        sandbox::check_inside(outside, SandboxKind::Disks)?;
        let selection = sweep::CaseSelection { seed: arguments.seed, cases, name_parts: &arguments.case };
        let sweep = sweep::play(&selection, arguments.tool.clone(), &arguments.gitea).await?;
        common.print(&sweep, sweep::text)?;
        return Ok(u8::from(!sweep.faults.is_empty()));
    }
    let out = arguments.out.clone().unwrap_or_else(default_folder);
    check_new(&out)?;
    let record = match &arguments.started_from {
        _ if arguments.observed.observe => observe::run(&arguments.observed, arguments.minutes, common).await?,
        // The user has started this process. It only starts the same command in a sandbox, which then takes the next
        // arm, and writes the report.
        None => return sandbox::run_again_inside(SandboxKind::DisksAndLinks).await,
        Some(outside) => {
            sandbox::check_inside(outside, SandboxKind::DisksAndLinks)?;
            let kinds = &arguments.faults;
            rounds::run(arguments.nodes, arguments.seed, kinds, arguments.minutes, &out).await?
        }
    };
    let report = summary::report(&record);
    write(&report, &out)?;
    common.print(&report, |report| text(report, &out))?;
    Ok(u8::from(report.verdict != summary::HELD))
}

fn default_folder() -> PathBuf {
    let now = rfc3339(world::now_unix_ms());
    let digits: String = now.chars().filter(char::is_ascii_digit).take(14).collect();
    PathBuf::from(format!("chaos-report-{digits}"))
}

/// Checks that the report's folder is empty and writable, or can be created. This is done before the run, so that a bad
/// folder does not waste a whole run. The check leaves no file or folder behind.
fn check_new(out: &Path) -> Result<(), Failure> {
    let has_entries = std::fs::read_dir(out).map(|mut it| it.next().is_some());
    let usable = match has_entries {
        Ok(true) => Err("it is not empty".to_owned()),
        Ok(false) => tempfile::tempfile_in(out).map(drop).map_err(|it| it.to_string()),
        Err(_) => std::fs::create_dir(out).and_then(|()| std::fs::remove_dir(out)).map_err(|it| it.to_string()),
    };
    usable.map_err(|why| {
        let text = format!("cannot write the report to {}: {why}", out.display());
        Failure::new(ExitCode::Usage, text).hint("name a new folder with --out")
    })
}

fn write(report: &ChaosReport, out: &Path) -> Result<(), FileError> {
    std::fs::create_dir_all(out).map_err(FileError::io("create", out))?;
    let files = [("report.json", answer::json(report) + "\n"), ("report.html", page::page(report).into_string())];
    for (name, text) in files {
        file::replace_file(&out.join(name), text.as_bytes(), Access::Public)?;
    }
    Ok(())
}

fn text(report: &ChaosReport, out: &Path) -> String {
    let mut text = format!("{}\n{}\n\n", page::verdict(report), page::totals(report));
    for promise in &report.promises {
        text += &format!("{:<11} {}\n", promise.state.replace('_', " "), promise.statement);
        for finding in &promise.findings {
            text += &format!("            - {finding}\n");
        }
    }
    let gaps: Vec<Vec<String>> = report.gaps.iter().map(page::gap_cells).collect();
    let gaps = output::table(&["GAP", "RED WON", "ACTION WON", "LATCHES IN THE GAP"], &gaps);
    format!("{text}\n{gaps}\nreport: {}\n", out.join("report.html").display())
}
