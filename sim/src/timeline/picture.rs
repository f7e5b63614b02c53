//! Converts the lines of a trace into what a timeline shows: lanes, spans, events and messages.
//!
//! Each process has a lane. Lane 0 belongs to the world itself, which causes the faults.
//!
//! This file knows no colours, sizes or formats. [`super::html`] and [`super::svg`] draw the same picture.

use std::collections::BTreeMap;

use super::moment::{HEALTHY_MS, Moment, Process, Trouble, WORLD, is_node};
use crate::trace::{Line, What};

/// The lane for everything that has no lane of its own, such as agents and people.
const OUTSIDE: &str = "outside";
/// The most leaves of one entry that an event lists.
const MAX_LEAVES_LISTED: usize = 6;

/// A state that lasts for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SpanKind {
    /// The process leads this term.
    Leads(u64),
    /// The process or the network has this fault.
    Trouble(Trouble),
}

/// A state that lasts for a while, on one lane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// Number of the lane.
    pub lane: usize,
    /// Its beginning, in microseconds.
    pub from_us: u64,
    /// Its end, in microseconds.
    pub to_us: u64,
    /// The state.
    pub what: SpanKind,
    /// The state in words.
    pub text: String,
}

/// How an event is drawn. The variants are ordered from the least to the most important.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventStyle {
    /// An event that has no style of its own.
    Note,
    /// A fault begins or ends.
    Fault,
    /// A process starts, serves or ends.
    Life,
    /// A vote for a leader, or a verifier's ballot.
    Vote,
    /// Leaves of the journal.
    Leaf,
    /// Leaves with a marker: an intent is committed.
    Marker,
    /// Leaves with a latched RED.
    Latch,
    /// The run has failed.
    Failure,
}

/// An event at one moment, on one lane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PointEvent {
    /// Number of the lane.
    pub lane: usize,
    /// Its time, in microseconds.
    pub at_us: u64,
    /// How the event is drawn.
    pub style: EventStyle,
    /// The text beside the event. It may be empty.
    pub label: String,
    /// The full text.
    pub text: String,
}

/// A call from one process to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// Lane of the caller.
    pub from: usize,
    /// Lane of the called process.
    pub to: usize,
    /// When the call was sent, in microseconds.
    pub sent_us: u64,
    /// When the call arrived, in microseconds.
    pub heard_us: u64,
    /// The method.
    pub call: String,
    /// Name of the caller, which may have no lane of its own.
    pub caller: String,
}

/// Everything that a timeline shows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Picture {
    /// Names of the lanes, from the top down.
    pub lanes: Vec<String>,
    /// Lasting states, in the order of their ends.
    pub spans: Vec<Span>,
    /// Events, in the order of their times.
    pub events: Vec<PointEvent>,
    /// Calls, in the order of their arrival.
    pub messages: Vec<Message>,
    /// When the trace ends, in microseconds.
    pub end_us: u64,
}

impl SpanKind {
    /// A short name of the state.
    pub fn word(self) -> &'static str {
        match self {
            SpanKind::Leads(_) => "leads",
            SpanKind::Trouble(Trouble::Down) => "down",
            SpanKind::Trouble(Trouble::Paused) => "paused",
            SpanKind::Trouble(Trouble::CutOff) => "cut off",
            SpanKind::Trouble(Trouble::SlowDisk) => "slow disk",
            SpanKind::Trouble(Trouble::SlowNetwork) => "slow network",
            SpanKind::Trouble(Trouble::WrongClock) => "wrong clock",
        }
    }
}

impl EventStyle {
    /// The name of the style.
    pub fn word(self) -> &'static str {
        match self {
            EventStyle::Note => "note",
            EventStyle::Fault => "fault",
            EventStyle::Life => "life",
            EventStyle::Vote => "vote",
            EventStyle::Leaf => "leaf",
            EventStyle::Marker => "marker",
            EventStyle::Latch => "latch",
            EventStyle::Failure => "failure",
        }
    }
}

impl Picture {
    /// The picture of a trace.
    pub fn of(lines: &[Line]) -> Picture {
        let mut painter = Painter {
            picture: Picture {
                lanes: lanes(lines),
                end_us: lines.last().map_or(0, |it| it.at_us),
                ..Picture::default()
            },
            leaves: leaves(lines),
            moment: Moment::default(),
            open_spans: BTreeMap::new(),
        };
        for line in lines {
            painter.paint(line);
        }
        painter.finish()
    }

    /// The number of a process's lane. Processes without a lane share the last one.
    fn lane(&self, name: &str) -> usize {
        let lane = self.lanes.iter().position(|it| it == name);
        lane.unwrap_or(self.lanes.len() - 1)
    }
}

/// The lanes: the world, every process that starts, and one for everything else.
fn lanes(lines: &[Line]) -> Vec<String> {
    let begins = lines.iter().filter(|it| it.what == What::Starts);
    let mut names: Vec<&str> = begins.map(|it| it.who.as_str()).collect();
    names.sort_by_key(|name| (!is_node(name), name.len(), *name));
    names.dedup();
    let all = [WORLD].into_iter().chain(names).chain([OUTSIDE]);
    all.map(str::to_owned).collect()
}

/// Returns the description of each leaf, by the leaf's position: the name of its event, followed by details.
fn leaves(lines: &[Line]) -> BTreeMap<u64, String> {
    let described = |line: &Line| match &line.what {
        What::Leaf { position, word, about } => Some((*position, format!("{word}{about}"))),
        _ => None,
    };
    lines.iter().filter_map(described).collect()
}

/// Spans that have not ended, by lane and state, each with its beginning and its text. A span ends when its
/// text changes.
type Open = BTreeMap<(usize, SpanKind), (u64, String)>;

/// Adds one line after another to the picture.
struct Painter {
    picture: Picture,
    leaves: BTreeMap<u64, String>,
    moment: Moment,
    open_spans: Open,
}

impl Painter {
    fn paint(&mut self, line: &Line) {
        let lane = self.picture.lane(&line.who);
        if let What::Hears { call, from, after_us } = &line.what {
            self.picture.messages.push(Message {
                from: self.picture.lane(&from.0),
                to: lane,
                sent_us: line.at_us.saturating_sub(*after_us),
                heard_us: line.at_us,
                call: call.0.clone(),
                caller: from.0.clone(),
            });
            return;
        }
        let process = self.moment.processes.get(&line.who);
        let leaves_before = process.and_then(|it| it.leaves).unwrap_or_default();
        self.moment.take(line);
        self.add_event(line, lane, leaves_before);
        self.update_spans();
    }

    /// Adds the event of a line, if it has one. `leaves_before` is the size of the journal before this line.
    fn add_event(&mut self, line: &Line, lane: usize, leaves_before: u64) {
        let text = line.what.to_string();
        let (style, label, text) = match &line.what {
            // A leaf gets no event of its own. Each node gets an event when it applies the entry that adds the leaf.
            What::Leaf { .. } => return,
            // An entry that adds no leaf gets no event.
            What::Applied { leaves, .. } if *leaves <= leaves_before => return,
            What::Applied { leaves, .. } => self.entry_event(leaves_before, *leaves, &text),
            What::Failed { failure } => (EventStyle::Failure, failed_invariant(failure).to_owned(), text),
            What::Starts | What::Runs { .. } | What::Exits { .. } | What::Killed => {
                (EventStyle::Life, String::new(), text)
            }
            What::Votes { .. } | What::Keeps { .. } => (EventStyle::Vote, String::new(), text),
            _ if lane == 0 => (EventStyle::Fault, text.clone(), text),
            _ if self.picture.lanes[lane] == OUTSIDE => {
                (EventStyle::Note, String::new(), format!("{} {text}", line.who))
            }
            _ => (EventStyle::Note, String::new(), text),
        };
        self.picture.events.push(PointEvent { lane, at_us: line.at_us, style, label, text });
    }

    /// Returns style, label and text for the event of an applied entry. The entry has grown the journal from `before`
    /// to `after` leaves. The text is `applied`, followed by a list of those leaves.
    fn entry_event(&self, before: u64, after: u64, applied: &str) -> (EventStyle, String, String) {
        let added: Vec<(u64, &str)> =
            (before..after).filter_map(|at| Some((at, self.leaves.get(&at)?.as_str()))).collect();
        // The descriptions begin like "red_latched 1 of everything" and "committed marker 7".
        let found = |word: &str| added.iter().find(|(_, leaf)| leaf.starts_with(word));
        let (style, label) = if let Some((_, leaf)) = found("red_latched") {
            let number = leaf.split(' ').nth(1).unwrap_or_default();
            (EventStyle::Latch, format!("latch {number}"))
        } else if let Some((_, leaf)) = found("committed") {
            let number = leaf.split(' ').nth(2).unwrap_or_default();
            (EventStyle::Marker, format!("marker {number}"))
        } else {
            (EventStyle::Leaf, (after - 1).to_string())
        };
        let mut text = applied.to_owned();
        for (at, leaf) in added.iter().take(MAX_LEAVES_LISTED) {
            text += &format!("\n{at} {leaf}");
        }
        if added.len() > MAX_LEAVES_LISTED {
            text += &format!("\nand {} more", added.len() - MAX_LEAVES_LISTED);
        }
        (style, label, text)
    }

    /// Ends the spans of states that are over, and begins new ones.
    fn update_spans(&mut self) {
        let mut current_states = BTreeMap::new();
        for (name, process) in &self.moment.processes {
            let lane = self.picture.lane(name);
            current_states.extend(lasting_states(process).map(|(what, text)| ((lane, what), text)));
        }
        if self.moment.message_ms > HEALTHY_MS {
            let text = format!("messages take up to {} ms", self.moment.message_ms);
            current_states.insert((0, SpanKind::Trouble(Trouble::SlowNetwork)), text);
        }
        let at_us = self.moment.at_us;
        let ended = |key: &(usize, SpanKind), text: &str| current_states.get(key).is_none_or(|it| it != text);
        for ((lane, what), (from_us, text)) in self.open_spans.extract_if(.., |key, (_, text)| ended(key, text)) {
            self.picture.spans.push(Span { lane, from_us, to_us: at_us, what, text });
        }
        for (key, text) in current_states {
            self.open_spans.entry(key).or_insert((at_us, text));
        }
    }

    fn finish(mut self) -> Picture {
        for ((lane, what), (from_us, text)) in self.open_spans {
            let span = Span { lane, from_us, to_us: self.picture.end_us, what, text };
            self.picture.spans.push(span);
        }
        self.picture
    }
}

/// The lasting states of a process, in words.
fn lasting_states(process: &Process) -> impl Iterator<Item = (SpanKind, String)> {
    let leads = process.leads.map(|term| (SpanKind::Leads(term), format!("leads term {term}")));
    let faults = process.faults().into_iter();
    let faults = faults.map(|(trouble, text)| (SpanKind::Trouble(trouble), text));
    leads.into_iter().chain(faults)
}

/// The invariant that a failure names, or the first word of the failure.
fn failed_invariant(failure: &str) -> &str {
    let named = failure.strip_prefix("invariant ").unwrap_or(failure);
    named.split([' ', ':']).next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trace::line;

    const TRACE: &str = "\
        0 va starts\n\
        0 n2 starts\n\
        0 n1 starts\n\
        10 n1 leads term 1\n\
        20 n1 writes leaf 0: frozen 3f by agent-1\n\
        20 n1 writes leaf 1: red_latched 1 of everything\n\
        30 n1 applied 5 leaves 2 state aa\n\
        35 n1 applied 6 leaves 2 state ab\n\
        40 n1 hears Submit of agent-1 after 15 us\n\
        50 world kill n1\n\
        50 n1 is killed\n\
        90 world FAILED: invariant red_never_lost is violated: it is (expected: no)\n";

    fn picture() -> Picture {
        Picture::of(&line::read(TRACE).expect("a trace"))
    }

    #[test]
    fn each_process_has_a_lane_and_agents_share_one() {
        let picture = picture();
        assert_eq!(picture.lanes, ["world", "n1", "n2", "va", "outside"]);
        let Message { from, to, sent_us, heard_us, .. } = picture.messages[0];
        assert_eq!((from, to, sent_us, heard_us), (4, 1, 25, 40));
    }

    #[test]
    fn a_latch_stands_out_where_it_is_applied() {
        let picture = picture();
        let with_style = |style| picture.events.iter().filter(move |it| it.style == style);
        let latch = with_style(EventStyle::Latch).next().expect("a latch");
        assert_eq!((latch.lane, latch.at_us, latch.label.as_str()), (1, 30, "latch 1"));
        assert!(latch.text.ends_with("\n0 frozen 3f by agent-1\n1 red_latched 1 of everything"));
        // An entry without leaves has no event.
        assert_eq!(with_style(EventStyle::Latch).chain(with_style(EventStyle::Leaf)).count(), 1);
        let failure = with_style(EventStyle::Failure).next().expect("a failure");
        assert_eq!(failure.label, "red_never_lost");
    }

    #[test]
    fn closes_a_span_at_its_end_or_at_the_end_of_the_run() {
        let spans = picture().spans;
        let described: Vec<_> = spans.iter().map(|it| (it.from_us, it.to_us, it.text.as_str())).collect();
        assert_eq!(described, [(10, 50, "leads term 1"), (50, 90, "down: killed")]);
    }
}
