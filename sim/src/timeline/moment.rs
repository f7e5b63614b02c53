//! The state of every process at one moment of a run, derived from the trace lines before it.
//!
//! The picture and the debugger pass the lines in order to `Moment::take`.

use std::collections::{BTreeMap, BTreeSet};

use crate::trace::{Line, What};

/// The longest time of an fsync or a message while nothing is slow, in milliseconds.
pub const HEALTHY_MS: u64 = 5;

/// The name of the world itself in a trace.
pub const WORLD: &str = "world";

/// Whether a process runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Life {
    /// It is starting.
    Starting,
    /// It serves.
    Up,
    /// It does not run, for this reason.
    Down(String),
}

/// The state of one process, as its trace lines show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Process {
    /// Whether it runs.
    pub life: Life,
    /// Whether it is paused.
    pub is_paused: bool,
    /// The term in which it leads. `None` if it does not lead.
    pub leads: Option<u64>,
    /// The latest term that it has shown.
    pub term: Option<u64>,
    /// Its last vote: candidate and term.
    pub vote: Option<(String, u64)>,
    /// Index of the last applied entry.
    pub applied: Option<u64>,
    /// Leaves in its journal.
    pub leaves: Option<u64>,
    /// The beginning of its state's fingerprint.
    pub state: Option<String>,
    /// Milliseconds that its clock is ahead.
    pub clock_ahead_ms: i64,
    /// Speed of its clock, in percent of the true speed.
    pub clock_percent: u32,
    /// The longest time of its fsyncs, in milliseconds.
    pub sync_ms: u64,
    /// Processes whose messages do not reach it.
    pub deaf_to: BTreeSet<String>,
}

/// The state of all processes at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Moment {
    /// Microseconds of simulated time.
    pub at_us: u64,
    /// All processes that have started, by name.
    pub processes: BTreeMap<String, Process>,
    /// The longest time of a message, in milliseconds.
    pub message_ms: u64,
}

/// Whether a name is that of a node: `n1`, `n2` and so on.
pub fn is_node(name: &str) -> bool {
    let number = name.strip_prefix('n').unwrap_or_default();
    !number.is_empty() && number.bytes().all(|it| it.is_ascii_digit())
}

impl Default for Moment {
    fn default() -> Moment {
        Moment { at_us: 0, processes: BTreeMap::new(), message_ms: HEALTHY_MS }
    }
}

impl Moment {
    /// Updates the state with the next line of the trace.
    pub fn take(&mut self, line: &Line) {
        self.at_us = line.at_us;
        match &line.what {
            What::NodesResume => self.change_each(is_node, |it| it.is_paused = false),
            What::PartiesResume => self.change_each(|name| !is_node(name), |it| it.is_paused = false),
            // The links between nodes are repaired.
            What::NodesHear => self.change_each(is_node, |process| process.deaf_to.retain(|from| !is_node(from))),
            // Every link with a party at either end is repaired.
            What::PartiesHear => {
                self.change_each(is_node, |process| process.deaf_to.retain(|from| is_node(from)));
                self.change_each(|name| !is_node(name), |it| it.deaf_to.clear());
            }
            What::Disk { of, ms } => self.change_one(&of.0, |it| it.sync_ms = *ms),
            What::Clock { of, ahead_ms, percent } => self.change_one(&of.0, |process| {
                (process.clock_ahead_ms, process.clock_percent) = (*ahead_ms, *percent);
            }),
            What::Network { ms } => self.message_ms = *ms,
            What::Starts => {
                let process = self.processes.entry(line.who.clone()).or_default();
                process.end(Life::Starting);
            }
            what => self.change_one(&line.who, |it| it.take(what)),
        }
    }

    fn change_one(&mut self, name: &str, change: impl FnOnce(&mut Process)) {
        if let Some(process) = self.processes.get_mut(name) {
            change(process);
        }
    }

    fn change_each(&mut self, is_selected: impl Fn(&str) -> bool, change: impl Fn(&mut Process)) {
        let selected = self.processes.iter_mut().filter(|(name, _)| is_selected(name));
        selected.for_each(|(_, process)| change(process));
    }
}

impl Default for Process {
    fn default() -> Process {
        Process {
            life: Life::Starting,
            is_paused: false,
            leads: None,
            term: None,
            vote: None,
            applied: None,
            leaves: None,
            state: None,
            clock_ahead_ms: 0,
            clock_percent: 100,
            sync_ms: HEALTHY_MS,
            deaf_to: BTreeSet::new(),
        }
    }
}

impl Process {
    /// Applies an event of this process.
    fn take(&mut self, what: &What) {
        match what {
            What::Runs { .. } => self.life = Life::Up,
            What::Exits { reason } => self.end(Life::Down(reason.clone())),
            What::Killed => self.end(Life::Down("killed".to_owned())),
            What::Paused => self.is_paused = true,
            What::Deaf { to } => {
                self.deaf_to.insert(to.0.clone());
            }
            What::Leads { term } => (self.leads, self.term) = (Some(*term), Some(*term)),
            What::LeadsNoMore { term } => (self.leads, self.term) = (None, Some(*term)),
            What::Votes { candidate: elected, term } | What::Follows { leader: elected, term } => {
                self.vote = Some((elected.0.clone(), *term));
                self.term = self.term.max(Some(*term));
            }
            What::Applied { index, leaves, state } => {
                (self.applied, self.leaves) = (Some(*index), Some(*leaves));
                self.state = Some(state.0.clone());
            }
            _ => {}
        }
    }

    /// Sets `life` when a process ends or starts again, and clears what does not survive a restart.
    fn end(&mut self, life: Life) {
        self.life = life;
        self.is_paused = false;
        self.leads = None;
    }

    /// The present faults of the process, each with its kind and a description.
    pub fn faults(&self) -> Vec<(Trouble, String)> {
        let mut found = Vec::new();
        match &self.life {
            Life::Down(why) => found.push((Trouble::Down, format!("down: {why}"))),
            _ if self.is_paused => found.push((Trouble::Paused, "paused".to_owned())),
            _ => {}
        }
        if !self.deaf_to.is_empty() {
            let names: Vec<&str> = self.deaf_to.iter().map(String::as_str).collect();
            let text = format!("hears nothing of {}", names.join(", "));
            found.push((Trouble::CutOff, text));
        }
        if self.sync_ms > HEALTHY_MS {
            let text = format!("fsyncs take up to {} ms", self.sync_ms);
            found.push((Trouble::SlowDisk, text));
        }
        if (self.clock_ahead_ms, self.clock_percent) != (0, 100) {
            found.push((Trouble::WrongClock, format!("clock {}", self.clock())));
        }
        found
    }

    /// Describes the clock.
    pub fn clock(&self) -> String {
        let seconds = |ms: u64| format!("{}.{:03} s", ms / 1_000, ms % 1_000);
        let ahead = match self.clock_ahead_ms {
            0 => "right".to_owned(),
            ms if ms > 0 => format!("{} ahead", seconds(ms.unsigned_abs())),
            ms => format!("{} behind", seconds(ms.unsigned_abs())),
        };
        match self.clock_percent {
            100 => ahead,
            percent => format!("{ahead}, at {percent} % of its speed"),
        }
    }
}

/// A kind of fault that lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trouble {
    /// The process does not run.
    Down,
    /// The process is paused.
    Paused,
    /// Messages do not reach the process.
    CutOff,
    /// Its fsyncs are slow.
    SlowDisk,
    /// Messages are slow, for all processes.
    SlowNetwork,
    /// Its clock is wrong.
    WrongClock,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trace::line;

    fn after(trace: &str) -> Moment {
        let mut moment = Moment::default();
        let lines = line::read(trace).expect("a trace");
        lines.iter().for_each(|line| moment.take(line));
        moment
    }

    fn troubles(trace: &str, who: &str) -> Vec<String> {
        let faults = after(trace).processes[who].faults();
        faults.into_iter().map(|(_, text)| text).collect()
    }

    #[test]
    fn a_stopped_process_loses_leadership_and_keeps_its_vote() {
        let trace = "1 n1 starts\n2 n1 runs\n3 n1 votes for n1 in term 4\n4 n1 leads term 4\n";
        let leader = &after(trace).processes["n1"];
        assert_eq!((&leader.life, leader.leads), (&Life::Up, Some(4)));
        let killed = &after(&format!("{trace}5 n1 stands still\n6 n1 is killed\n")).processes["n1"];
        assert_eq!(killed.life, Life::Down("killed".to_owned()));
        assert_eq!((killed.leads, killed.is_paused), (None, false));
        assert_eq!(killed.vote, Some(("n1".to_owned(), 4)));
        let again = after(&format!("{trace}5 n1 exits: full\n6 n1 starts\n"));
        assert_eq!(again.processes["n1"].life, Life::Starting);
    }

    #[test]
    fn repairing_nodes_keeps_the_faults_of_parties() {
        let trace = "1 n1 starts\n1 n2 starts\n1 va starts\n2 n1 hears nothing of n2\n\
            2 n1 hears nothing of va\n2 va hears nothing of n1\n2 n2 stands still\n2 va stands still\n";
        let healed = format!("{trace}3 world heal\n3 world resume all\n");
        assert_eq!(troubles(&healed, "n1"), ["hears nothing of va"]);
        assert_eq!(troubles(&healed, "n2"), [""; 0]);
        assert_eq!(troubles(&healed, "va"), ["paused", "hears nothing of n1"]);
        let whole = format!("{healed}4 world heal the parties' links\n4 world resume all parties\n");
        assert!(["n1", "n2", "va"].iter().all(|who| troubles(&whole, who).is_empty()));
    }

    #[test]
    fn reports_disk_and_clock_faults_until_they_are_repaired() {
        let trace =
            "1 n1 starts\n2 world disk of n1 takes 80 ms\n2 world clock of n1 is ahead by -1500 ms and runs at 100 %\n";
        let wrong = ["fsyncs take up to 80 ms", "clock 1.500 s behind"];
        assert_eq!(troubles(trace, "n1"), wrong);
        let right = "3 world disk of n1 takes 5 ms\n3 world clock of n1 is ahead by 0 ms and runs at 100 %\n";
        assert_eq!(troubles(&format!("{trace}{right}"), "n1"), [""; 0]);
    }
}
