//! The debugger of `redlatch-trace step`. It steps through the lines of a trace and shows the state of each process.
//!
//! ```text
//!   command ─▶ session (lines, current line, breakpoints) ─▶ text
//! ```
//!
//! A session uses no terminal, so a test can run one.

use std::collections::BTreeSet;
use std::fmt::Write;

use redlatch_base::Ignore;

use super::moment::{Life, Moment, Process};
use crate::trace::{Line, What};

/// Stands for a value that the trace has not shown yet.
const UNKNOWN_VALUE: &str = "-";

/// The text of `help`.
const HELP: &str = "\
next [N]        moves N lines forward (so does an empty line)
back [N]        moves N lines back
go MOMENT       moves to a moment: a line number, or a time as in 12.5s
break KIND      makes `continue` stop at a kind of line, or at a leaf such as red_latched; repeat it to undo that
continue        moves to the next such line, or to the end
find TEXT       moves to the next line that contains the text
show [PROCESS]  shows the present state of one process, or of all
diff A B        shows what changed between two moments
kinds           lists the kinds of lines
quit            ends the session
";

/// One session over a trace.
pub struct Session {
    lines: Vec<Line>,
    /// Index of the current line, counted from 0.
    at: usize,
    /// The kinds of lines and of leaves at which `continue` stops.
    breaks: BTreeSet<String>,
}

impl Session {
    /// A session that begins at the first line.
    pub fn new(lines: Vec<Line>) -> Session {
        Session { lines, at: 0, breaks: BTreeSet::new() }
    }

    /// Carries out a command and returns its output. `None` ends the session.
    pub fn take(&mut self, command: &str) -> Option<String> {
        let command = command.trim();
        let (verb, rest) = command.split_once(' ').unwrap_or((command, ""));
        let rest = rest.trim();
        let output = match verb {
            "" | "next" | "n" => self.step(rest, usize::saturating_add),
            "back" | "b" => self.step(rest, usize::saturating_sub),
            "go" | "g" => self.line_index(rest).map(|at| self.go(at)),
            "break" => self.change_break(rest),
            "continue" | "c" => {
                let next = self.find_later(|line| self.is_break(line));
                Ok(self.go(next.unwrap_or(usize::MAX)))
            }
            "find" | "f" if !rest.is_empty() => {
                let next = self.find_later(|line| line.to_string().contains(rest));
                next.map(|at| self.go(at)).ok_or_else(|| format!("no later line contains: {rest}"))
            }
            "show" | "s" => self.show(rest),
            "diff" | "d" => self.diff(rest),
            "kinds" => Ok(format!("{}\n", kinds().join(" "))),
            "help" | "h" => Ok(HELP.to_owned()),
            "quit" | "q" => return None,
            _ => Err(format!("unknown command: {command} (type help for a list)")),
        };
        Some(output.unwrap_or_else(|why| format!("{why}\n")))
    }

    /// The current line.
    pub fn current_line(&self) -> String {
        match self.lines.get(self.at) {
            Some(line) => format!("#{} {line}\n", self.at + 1),
            None => "the trace is empty\n".to_owned(),
        }
    }

    fn go(&mut self, at: usize) -> String {
        self.at = at.min(self.lines.len().saturating_sub(1));
        self.current_line()
    }

    /// Moves by `count` lines. `to` gives the direction: it adds the count to the current index, or subtracts it.
    fn step(&mut self, count: &str, to: fn(usize, usize) -> usize) -> Result<String, String> {
        let count = match count {
            "" => 1,
            text => text.parse().map_err(|_| format!("not a number: {text}"))?,
        };
        Ok(self.go(to(self.at, count)))
    }

    /// Returns the index of the next line for which `is_wanted` is true.
    fn find_later(&self, is_wanted: impl Fn(&Line) -> bool) -> Option<usize> {
        let mut later = (self.at + 1..).zip(self.lines.iter().skip(self.at + 1));
        later.find(|(_, line)| is_wanted(line)).map(|(at, _)| at)
    }

    /// Sets the breakpoint for this kind, or removes it if it is already set.
    fn change_break(&mut self, kind: &str) -> Result<String, String> {
        let is_leaf = |line: &Line| matches!(&line.what, What::Leaf { word, .. } if word.0 == kind);
        if !kinds().iter().any(|it| it == kind) && !self.lines.iter().any(is_leaf) {
            return Err(format!("unknown kind of line: {kind} (type kinds for a list)"));
        }
        if !self.breaks.remove(kind) {
            self.breaks.insert(kind.to_owned());
        }
        let all: Vec<&str> = self.breaks.iter().map(String::as_str).collect();
        Ok(format!("stops at: {}\n", all.join(" ")))
    }

    fn is_break(&self, line: &Line) -> bool {
        let leaf = match &line.what {
            What::Leaf { word, .. } => Some(&word.0),
            _ => None,
        };
        self.breaks.contains(&typed_name(line.what.kind())) || leaf.is_some_and(|word| self.breaks.contains(word))
    }

    /// The index of a line, given by its number or by a time. A time means the last line up to then.
    fn line_index(&self, text: &str) -> Result<usize, String> {
        let wrong = || format!("not a line number or a time: {text} (examples: 14, 12.5s)");
        let line_number = if let Some(seconds) = text.strip_suffix('s') {
            let seconds: f64 = seconds.parse().map_err(|_| wrong())?;
            let before = |line: &Line| line.at_us as f64 <= seconds * 1e6;
            self.lines.partition_point(before)
        } else {
            text.trim_start_matches('#').parse().map_err(|_| wrong())?
        };
        Ok(line_number.clamp(1, self.lines.len().max(1)) - 1)
    }

    /// The state of all processes after the line at `at`.
    fn state(&self, at: usize) -> Moment {
        let mut moment = Moment::default();
        self.lines.iter().take(at + 1).for_each(|line| moment.take(line));
        moment
    }

    fn show(&self, who: &str) -> Result<String, String> {
        let moment = self.state(self.at);
        let mut output = String::new();
        for (name, process) in moment.processes.iter().filter(|(name, _)| who.is_empty() || *name == who) {
            writeln!(output, "{name}").ignore("writing to a string cannot fail");
            for (what, value) in properties(process).iter().filter(|(_, value)| value != UNKNOWN_VALUE) {
                writeln!(output, "  {what:<8} {value}").ignore("writing to a string cannot fail");
            }
        }
        if output.is_empty() {
            return Err(format!("no process of this name has started yet: {who}"));
        }
        Ok(output)
    }

    fn diff(&self, moments: &str) -> Result<String, String> {
        let (first, second) = moments.split_once(' ').ok_or("diff needs two moments, as in: diff 5 12.5s")?;
        let (first, second) = (self.line_index(first)?, self.line_index(second.trim())?);
        let (before, after) = (self.state(first), self.state(second));
        let mut output = format!("#{} and #{}\n", first + 1, second + 1);
        let names: BTreeSet<&String> = before.processes.keys().chain(after.processes.keys()).collect();
        for name in names {
            let properties_at = |moment: &Moment| moment.processes.get(name).map(properties).unwrap_or_default();
            let (old, new) = (properties_at(&before), properties_at(&after));
            // A process that has not started yet has no properties, so take the names from the other moment.
            for (what, _) in if old.is_empty() { &new } else { &old } {
                let value = |list: &[Property]| {
                    let found = list.iter().find(|(name, _)| name == what);
                    found.map_or(UNKNOWN_VALUE, |(_, value)| value.as_str()).to_owned()
                };
                let (old, new) = (value(&old), value(&new));
                if old != new {
                    writeln!(output, "  {name:<8} {what:<8} {old} -> {new}").ignore("writing to a string cannot fail");
                }
            }
        }
        Ok(output)
    }
}

/// A property of a process, with its value.
type Property = (&'static str, String);

/// The properties of a process, for display.
fn properties(process: &Process) -> Vec<Property> {
    let or_unknown = |value: Option<String>| value.unwrap_or_else(|| UNKNOWN_VALUE.to_owned());
    let number = |value: Option<u64>| or_unknown(value.map(|it| it.to_string()));
    let mut life = match &process.life {
        Life::Starting => "starting".to_owned(),
        Life::Up => "up".to_owned(),
        Life::Down(why) => format!("down: {why}"),
    };
    if process.is_paused {
        life += ", paused";
    }
    let vote = process.vote.as_ref();
    let deaf: Vec<&str> = process.deaf_to.iter().map(String::as_str).collect();
    vec![
        ("life", life),
        ("leads", or_unknown(process.leads.map(|term| format!("term {term}")))),
        ("term", number(process.term)),
        ("vote", or_unknown(vote.map(|(candidate, term)| format!("{candidate} in term {term}")))),
        ("applied", number(process.applied)),
        ("leaves", number(process.leaves)),
        ("state", or_unknown(process.state.clone())),
        ("clock", process.clock()),
        ("fsync", format!("up to {} ms", process.sync_ms)),
        ("deaf to", if deaf.is_empty() { "none".to_owned() } else { deaf.join(" ") }),
    ]
}

/// The kinds of lines as a user types them: `LeadsNoMore` is `leads_no_more`.
fn kinds() -> Vec<String> {
    What::KINDS.iter().map(|it| typed_name(it)).collect()
}

/// The name of a kind as a user types it.
fn typed_name(name: &str) -> String {
    let mut typed = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !typed.is_empty() {
            typed.push('_');
        }
        typed.push(letter.to_ascii_lowercase());
    }
    typed
}
