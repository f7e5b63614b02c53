//! Scripts: scenarios that are a list of operations, such as faults, pauses and stops. The operations are generated
//! from the seed before the run, and then carried out one after another. This file also writes and parses the text form
//! of a script.
//!
//! ```text
//!   seed ─▶ generate ─▶ Script ─▶ scenarios::play      --record FILE writes it, --replay FILE reads it
//!
//!   redlatch-sim 1.0.0      the version that wrote the script
//!   story random            the scenario
//!   seed 7                  keys, delays and what the agents do
//!   nodes 3                 n1, n2 and n3
//!
//!   kill n1
//!   wait 1200 ms
//!   stop agent-5
//! ```
//!
//! You can edit a script. Empty lines and text after a `#` are ignored. An operation that is impossible at
//! its moment does nothing, so any selection of lines is a valid script.

mod generate;

use std::fmt;
use std::str::FromStr;

use crate::faults::{Fault, Nodes};
use crate::goals::Goal;
use crate::organism::{agent_name, agent_number};
use crate::party_faults::PartyFault;
use crate::seed::Seed;

/// Possible numbers of nodes at the start.
pub const NODES: Nodes = 3..=5;
/// Number of rounds, unless the command line gives another.
pub const ROUNDS: u64 = 40;
/// The first word of a script.
const PROGRAM: &str = "redlatch-sim";
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// One operation of a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// A fault of a node, or the end of a fault.
    Node(Fault),
    /// A fault of another party, or the end of a fault.
    Party(PartyFault),
    /// Lets this many milliseconds pass.
    Wait(u64),
    /// Orders a stop.
    Stop(Target),
    /// Gives people a goal.
    Goal(Goal),
}

/// What a stop covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// Everything.
    Everything,
    /// The work of this agent.
    Agent(u64),
    /// The intent at this index, among the intents that are frozen at that moment. An index past the end wraps around.
    Intent(u64),
}

/// A scenario that is a script.
pub struct ScriptedScenario {
    /// The name of the scenario.
    pub name: &'static str,
    /// Generates the operations for a world with these nodes, in this many rounds.
    generate: fn(Seed, &Nodes, u64) -> Vec<Operation>,
}

/// All scripted scenarios.
pub const SCRIPTED_SCENARIOS: [ScriptedScenario; 2] = [
    ScriptedScenario { name: "random", generate: generate::random },
    ScriptedScenario { name: "organism_faults", generate: generate::organism_faults },
];

/// Everything that determines a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// The version that wrote it.
    pub version: String,
    /// The name of the scenario.
    pub scenario: &'static str,
    /// The seed of all other random choices.
    pub seed: Seed,
    /// Number of nodes at the start.
    pub nodes: u64,
    /// The operations, in order.
    pub operations: Vec<Operation>,
}

/// Why a text is not a script.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: expected {expected}, found `{found}`")]
pub struct ScriptError {
    /// Number of the line, counted from 1.
    pub line: usize,
    /// What the line should contain.
    pub expected: String,
    /// What the line contains.
    pub found: String,
}

impl Script {
    /// Generates the script of a seed. `None` if the scenario of that name is not scripted.
    pub fn generate(scenario: &str, seed: Seed, nodes: u64, rounds: u64) -> Option<Script> {
        let scenario = find_scenario(scenario)?;
        Some(Script {
            version: VERSION.to_owned(),
            scenario: scenario.name,
            seed,
            nodes,
            operations: (scenario.generate)(seed, &(1..=nodes), rounds),
        })
    }

    /// The same script with other operations.
    pub fn with(&self, operations: &[Operation]) -> Script {
        Script { operations: operations.to_vec(), ..self.clone() }
    }

    /// Whether this version wrote the script. Another version may run it differently.
    pub fn is_of_this_version(&self) -> bool {
        self.version == VERSION
    }
}

fn find_scenario(name: &str) -> Option<&'static ScriptedScenario> {
    const { &SCRIPTED_SCENARIOS }.iter().find(|scenario| scenario.name == name)
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{PROGRAM} {}", self.version)?;
        writeln!(f, "story {}", self.scenario)?;
        writeln!(f, "seed {}", self.seed.0)?;
        writeln!(f, "nodes {}\n", self.nodes)?;
        self.operations.iter().try_for_each(|operation| writeln!(f, "{operation}"))
    }
}

impl FromStr for Script {
    type Err = ScriptError;

    fn from_str(text: &str) -> Result<Script, ScriptError> {
        let mut lines = Lines::new(text);
        let version = lines.header(PROGRAM, "a version", |it| Some(it.to_owned()))?;
        let names: Vec<&str> = SCRIPTED_SCENARIOS.iter().map(|it| it.name).collect();
        let one_of = format!("one of {}", names.join(", "));
        let scenario = lines.header("story", &one_of, |it| Some(find_scenario(it)?.name))?;
        let seed = lines.header("seed", "a number", |it| it.parse().ok().map(Seed))?;
        let nodes = lines.header("nodes", "3 to 5", |text| text.parse().ok().filter(|count| NODES.contains(count)))?;
        let mut operations = Vec::new();
        while let Some((line, found)) = lines.next() {
            let operation = Operation::parse(found, &(1..=nodes));
            operations.push(operation.ok_or_else(|| ScriptError {
                line,
                expected: "an operation".to_owned(),
                found: found.to_owned(),
            })?);
        }
        Ok(Script { version, scenario, seed, nodes, operations })
    }
}

/// The lines of a text that are not empty, with their numbers.
struct Lines<'a> {
    lines: Box<dyn Iterator<Item = (usize, &'a str)> + 'a>,
    /// Number of the line after the last.
    end: usize,
}

impl<'a> Lines<'a> {
    fn new(text: &'a str) -> Lines<'a> {
        let content = |line: &'a str| line.split('#').next().unwrap_or_default().trim();
        let lines = (1..).zip(text.lines().map(content));
        Lines { lines: Box::new(lines.filter(|(_, line)| !line.is_empty())), end: text.lines().count() + 1 }
    }

    fn next(&mut self) -> Option<(usize, &'a str)> {
        self.lines.next()
    }

    /// Parses the next line, which must be `word` followed by a value that `read` accepts. `value` describes the
    /// expected value for the error message.
    fn header<T>(&mut self, word: &str, value: &str, read: impl FnOnce(&str) -> Option<T>) -> Result<T, ScriptError> {
        let (line, found) = self.next().unwrap_or((self.end, "the end"));
        let content = found.strip_prefix(word).map(str::trim);
        content.and_then(read).ok_or_else(|| ScriptError {
            line,
            expected: format!("`{word}` and {value}"),
            found: found.to_owned(),
        })
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Operation::Node(fault) => fault.fmt(f),
            Operation::Party(fault) => fault.fmt(f),
            Operation::Wait(ms) => write!(f, "wait {ms} ms"),
            Operation::Stop(Target::Everything) => f.write_str("stop everything"),
            Operation::Stop(Target::Agent(agent)) => write!(f, "stop {}", agent_name(*agent)),
            Operation::Stop(Target::Intent(at)) => write!(f, "stop intent {at}"),
            Operation::Goal(goal) => goal.fmt(f),
        }
    }
}

impl Operation {
    /// Parses a line. `None` if it names no operation that is possible in a world with these nodes.
    pub fn parse(line: &str, nodes: &Nodes) -> Option<Operation> {
        let words: Vec<&str> = line.split_whitespace().collect();
        Some(match words[..] {
            ["wait", ms, "ms"] => Operation::Wait(ms.parse().ok()?),
            ["stop", "everything"] => Operation::Stop(Target::Everything),
            ["stop", "intent", at] => Operation::Stop(Target::Intent(at.parse().ok()?)),
            ["stop", agent] => Operation::Stop(Target::Agent(agent_number(agent)?)),
            _ => {
                let node = Fault::parse(&words, nodes).map(Operation::Node);
                let party = || PartyFault::parse(&words, nodes).map(Operation::Party);
                let goal = || Goal::parse(&words).map(Operation::Goal);
                return node.or_else(party).or_else(goal);
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_drawn_script_parses_back() {
        for scenario in &SCRIPTED_SCENARIOS {
            for seed in 0..300 {
                let script = Script::generate(scenario.name, Seed(seed), 3 + seed % 3, ROUNDS).expect("its own name");
                assert!(script.operations.len() >= 80, "{script}");
                assert_eq!(script.to_string().parse(), Ok(script));
            }
        }
        assert_eq!(Script::generate("calm", Seed(1), 3, ROUNDS), None);
    }

    #[test]
    fn accepts_comments_and_blank_lines() {
        let text = "# found on a Tuesday\nredlatch-sim 0.0.1\nstory random\nseed 7\nnodes 3\n\n  kill n1 # first\n\nwait 20 ms\n";
        let script: Script = text.parse().expect("a script");
        assert!(!script.is_of_this_version());
        let kill = Operation::Node(Fault::Kill(1));
        assert_eq!(script.operations, [kill, Operation::Wait(20)]);
    }

    #[test]
    fn parse_errors_name_the_line() {
        let header = "redlatch-sim 0.1.0\nstory random\nseed 7\nnodes 3\n";
        for (text, message) in [
            (String::new(), "line 1: expected `redlatch-sim` and a version, found `the end`"),
            ("redlatch-sim 0.1.0\nstory random\n".to_owned(), "line 3: expected `seed` and a number, found `the end`"),
            (
                header.replace("random", "calm"),
                "line 2: expected `story` and one of random, organism_faults, found `story calm`",
            ),
            (header.replace('7', "x"), "line 3: expected `seed` and a number, found `seed x`"),
            (format!("{header}\nkill n4\n"), "line 6: expected an operation, found `kill n4`"),
            (format!("{header}stop agent-77"), "line 5: expected an operation, found `stop agent-77`"),
        ] {
            let error = text.parse::<Script>().expect_err("it is no script");
            assert_eq!(error.to_string(), message);
        }
    }
}
