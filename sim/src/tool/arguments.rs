//! The command line of the simulator, and the run that it describes.

use std::num::NonZeroUsize;
use std::ops::Range;
use std::path::{Path, PathBuf};

use clap::{ArgGroup, Parser};
use redlatch_base::file::{Access, replace_file};

use crate::planted::{self, Planted};
use crate::scenarios::{self, Options, Scenario};
use crate::script::{NODES, ROUNDS, SCRIPTED_SCENARIOS, Script};
use crate::seed::Seed;

/// Runs redlatch in a simulated world, on one seed or on many.
#[derive(Parser)]
#[command(
    name = "redlatch-sim",
    version,
    group(ArgGroup::new("what").required(true).args(["seed", "seeds", "replay"]))
)]
pub(super) struct Arguments {
    /// Run this seed. It determines every random choice.
    #[arg(long, value_name = "N")]
    pub(super) seed: Option<u64>,
    /// Run the seeds from A up to B, without B, each in its own process.
    #[arg(
        long,
        value_name = "A..B",
        value_parser = parse_seeds,
        conflicts_with_all = ["trace", "record", "until", "follow"]
    )]
    pub(super) seeds: Option<Range<u64>>,
    /// Number of parallel processes. By default one for each processor.
    #[arg(long, value_name = "N", requires = "seeds")]
    pub(super) jobs: Option<NonZeroUsize>,
    /// Run a recorded script.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["scenario", "steps", "nodes"])]
    pub(super) replay: Option<PathBuf>,
    /// Write the script to this file, one operation a line.
    #[arg(long, value_name = "FILE")]
    pub(super) record: Option<PathBuf>,
    /// Stop after N operations of the script, and print the state of every process.
    #[arg(long, value_name = "N")]
    pub(super) until: Option<usize>,
    /// Remove operations from the script as long as it fails in the same way, and print the shortest script.
    #[arg(long, conflicts_with_all = ["seeds", "trace", "until", "follow"])]
    pub(super) minimize: bool,
    /// Write the trace to this file, one line for each event.
    #[arg(long, value_name = "FILE")]
    pub(super) trace: Option<PathBuf>,
    /// Scenario to run.
    #[arg(long, default_value = "random", value_parser = scenario)]
    pub(super) scenario: &'static Scenario,
    /// Rounds of faults, if the scenario has rounds.
    #[arg(long, value_name = "N")]
    pub(super) steps: Option<u64>,
    /// Number of nodes at the start. By default the scenario decides.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(NODES))]
    pub(super) nodes: Option<u64>,
    /// Switch on a planted fault. An invariant must find it.
    #[arg(long, value_name = "NAME", value_parser = plant)]
    pub(super) plant: Option<&'static Planted>,
    /// Print the trace while it grows.
    #[arg(long)]
    pub(super) follow: bool,
}

fn parse_seeds(text: &str) -> Result<Range<u64>, String> {
    let ends = text.split_once("..");
    let seeds = ends.and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?));
    let not_empty = seeds.filter(|seeds: &Range<u64>| !seeds.is_empty());
    not_empty.ok_or_else(|| "expected two numbers, the second greater than the first: 1..100".to_owned())
}

fn scenario(name: &str) -> Result<&'static Scenario, String> {
    scenarios::find(name).ok_or_else(|| one_of(scenarios::ALL.iter().map(|it| it.name)))
}

fn plant(name: &str) -> Result<&'static Planted, String> {
    planted::find(name).ok_or_else(|| one_of(planted::ALL.iter().map(|it| it.name)))
}

fn one_of<'a>(names: impl Iterator<Item = &'a str>) -> String {
    format!("expected one of: {}", names.collect::<Vec<_>>().join(", "))
}

impl Arguments {
    /// Returns the command-line options that determine a run, apart from its seed or script. They are passed to child
    /// processes, and printed in the command that repeats a run.
    pub(super) fn conditions(&self) -> Vec<String> {
        let mut conditions = Vec::new();
        let mut add_option = |name: &str, value: String| conditions.extend([name.to_owned(), value]);
        if self.replay.is_none() {
            add_option("--scenario", self.scenario.name.to_owned());
        }
        if let Some(steps) = self.steps {
            add_option("--steps", steps.to_string());
        }
        if let Some(nodes) = self.nodes {
            add_option("--nodes", nodes.to_string());
        }
        if let Some(plant) = self.plant {
            add_option("--plant", plant.name.to_owned());
        }
        conditions
    }

    /// The command that repeats the run of a seed.
    pub(super) fn repeat_command(&self, seed: u64) -> String {
        format!("redlatch-sim --seed {seed} {}", self.conditions().join(" "))
    }
}

/// One run, as the command line describes it.
pub(super) struct RunRequest {
    /// The seed of all random choices.
    pub(super) seed: Seed,
    /// The scenario.
    pub(super) scenario: &'static Scenario,
    /// The script, if the scenario is one.
    pub(super) script: Option<Script>,
    /// The command that repeats the run.
    pub(super) repeat_command: String,
}

impl RunRequest {
    /// Builds the request. If the scenario has a script, this generates it from the seed, or reads it for `--replay`.
    /// With `--record` it also writes the script to a file.
    pub(super) fn from_arguments(arguments: &Arguments) -> Result<RunRequest, String> {
        let request = match &arguments.replay {
            Some(path) => RunRequest::replay_request(arguments, path)?,
            None => RunRequest::generate_request(arguments),
        };
        let needs_script = arguments.record.is_some() || arguments.until.is_some() || arguments.minimize;
        if request.script.is_none() && needs_script {
            let scripted = one_of(SCRIPTED_SCENARIOS.iter().map(|it| it.name));
            return Err(format!(
                "--record, --until and --minimize need a scenario with a script, and {} has none: {scripted}",
                request.scenario.name
            ));
        }
        // With --minimize, only the shortest script is written, after the search.
        if let (Some(path), Some(script), false) = (&arguments.record, &request.script, arguments.minimize) {
            write(path, &script.to_string())?;
        }
        Ok(request)
    }

    fn generate_request(arguments: &Arguments) -> RunRequest {
        let seed = Seed(arguments.seed.unwrap_or_default());
        let scenario = arguments.scenario;
        let nodes = arguments.nodes.unwrap_or(scenario.nodes);
        let rounds = arguments.steps.unwrap_or(ROUNDS);
        RunRequest {
            seed,
            scenario,
            script: Script::generate(scenario.name, seed, nodes, rounds),
            repeat_command: arguments.repeat_command(seed.0),
        }
    }

    fn replay_request(arguments: &Arguments, path: &Path) -> Result<RunRequest, String> {
        let path_text = path.display();
        let text = std::fs::read_to_string(path).map_err(|error| format!("{path_text}: {error}"))?;
        let script: Script = text.parse().map_err(|error| format!("{path_text}: {error}"))?;
        if !script.is_of_this_version() {
            let version = &script.version;
            eprintln!("{path_text} was written by version {version}: this version may run it differently");
        }
        let conditions = arguments.conditions().join(" ");
        Ok(RunRequest {
            seed: script.seed,
            scenario: scenario(script.scenario)?,
            script: Some(script),
            repeat_command: format!("redlatch-sim --replay {path_text} {conditions}"),
        })
    }

    /// The options for the scenario.
    pub(super) fn options(&self, arguments: &Arguments) -> Options {
        Options {
            steps: arguments.steps,
            nodes: self.script.as_ref().map(|it| it.nodes).or(arguments.nodes),
            script: self.script.clone(),
            until: arguments.until,
            plant: arguments.plant.map(|it| it.plant),
        }
    }
}

/// Writes a file completely or not at all.
pub(super) fn write(path: &Path, text: &str) -> Result<(), String> {
    replace_file(path, text.as_bytes(), Access::Public)
        .map_err(|error| format!("{} cannot be written: {error}", path.display()))
}
