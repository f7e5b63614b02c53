//! The events of a trace, as values.
//!
//! ```text
//!   What::Leads { term: 3 } ──to_string──▶ "leads term 3" ──What::read──▶ What::Leads { term: 3 }
//! ```
//!
//! A *phrase* is the text of one kind of event: a sequence of fixed words and fields. The macro `phrases!` declares
//! each phrase once, and derives both the writing and the parsing from it. A text that matches no phrase becomes a
//! [`What::Note`]. Every text can therefore be parsed and written back unchanged.

use std::fmt;
use std::str::FromStr;

/// A name or number in a phrase. It ends before a space, a comma or a colon.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Word(pub String);

impl fmt::Display for Word {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FromStr for Word {
    type Err = !;

    fn from_str(text: &str) -> Result<Word, Self::Err> {
        Ok(Word(text.to_owned()))
    }
}

/// A field of a phrase.
trait Part: Sized {
    /// Parses the field and removes it from the beginning of `text`.
    fn take(text: &mut &str) -> Option<Self>;
}

/// A `String` field takes the whole rest of the line.
impl Part for String {
    fn take(text: &mut &str) -> Option<String> {
        Some(std::mem::take(text).to_owned())
    }
}

/// Implements `Part` for types whose field is one word, up to the next space, comma or colon.
macro_rules! one_word {
    ($($type:ty),*) => {$(
        impl Part for $type {
            fn take(text: &mut &str) -> Option<$type> {
                let end = text.find([' ', ',', ':']).unwrap_or(text.len());
                let (word, rest) = text.split_at(end);
                *text = rest;
                if word.is_empty() { None } else { word.parse().ok() }
            }
        }
    )*};
}

one_word!(Word, u64, i64, u32);

/// Writes or parses one part of a phrase: fixed words, or a field.
macro_rules! part {
    (write $f:ident, $words:literal) => {
        $f.write_str($words)?
    };
    (write $f:ident, $field:ident) => {
        fmt::Display::fmt($field, $f)?
    };
    (take $text:ident, $words:literal) => {
        $text = $text.strip_prefix($words)?
    };
    (take $text:ident, $field:ident) => {
        let $field = Part::take(&mut $text)?;
    };
}

/// Declares [`What`]. Each variant has its fields and its phrase.
macro_rules! phrases {
    ($($(#[$doc:meta])* $name:ident $({ $($field:ident: $type:ty),* })? [$($part:tt),*])*) => {
        /// The event of a trace line.
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[allow(missing_docs, reason = "the phrase beside each field says what it is")]
        pub enum What {
            $($(#[$doc])* $name $({ $($field: $type),* })?,)*
            /// Any other text.
            Note(String),
        }

        impl fmt::Display for What {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(What::$name $({ $($field),* })? => { $(part!(write f, $part);)* })*
                    What::Note(text) => f.write_str(text)?,
                }
                Ok(())
            }
        }

        impl What {
            /// The kinds of events, as [`What::kind`] names them.
            pub const KINDS: &'static [&'static str] = &[$(stringify!($name),)* "Note"];

            /// The kind of this event.
            pub fn kind(&self) -> &'static str {
                match self {
                    $(What::$name { .. } => stringify!($name),)*
                    What::Note(_) => "Note",
                }
            }

            /// Parses a text.
            pub fn read(text: &str) -> What {
                let phrases: &[fn(&str) -> Option<What>] = &[$(|text| {
                    let mut rest = text;
                    $(part!(take rest, $part);)*
                    rest.is_empty().then_some(What::$name $({ $($field),* })?)
                }),*];
                let mut read = phrases.iter().filter_map(|phrase| phrase(text));
                // A number in an unusual spelling would be written back differently, so it does not match.
                read.find(|it| it.to_string() == text)
                    .unwrap_or_else(|| What::Note(text.to_owned()))
            }
        }
    };
}

phrases! {
    /// The process starts.
    Starts ["starts"]
    /// The process has finished starting, and serves. `detail` is empty, or names the process's boot or writer.
    Runs { detail: String } ["runs", detail]
    /// The process exited by itself.
    Exits { reason: String } ["exits: ", reason]
    /// The process was killed.
    Killed ["is killed"]
    /// The process is paused.
    Paused ["stands still"]
    /// The process no longer gets the messages of `to`.
    Deaf { to: Word } ["hears nothing of ", to]
    /// Paused nodes continue.
    NodesResume ["resume all"]
    /// Paused parties continue.
    PartiesResume ["resume all parties"]
    /// The links between nodes are repaired.
    NodesHear ["heal"]
    /// The links of parties are repaired.
    PartiesHear ["heal the parties' links"]
    /// How long the fsyncs of a disk take.
    Disk { of: Word, ms: u64 } ["disk of ", of, " takes ", ms, " ms"]
    /// How far a clock is ahead, and how fast it runs.
    Clock { of: Word, ahead_ms: i64, percent: u32 }
        ["clock of ", of, " is ahead by ", ahead_ms, " ms and runs at ", percent, " %"]
    /// How long messages take.
    Network { ms: u64 } ["messages take ", ms, " ms"]
    /// The node leads the cluster.
    Leads { term: u64 } ["leads term ", term]
    /// The node has noticed that it no longer leads.
    LeadsNoMore { term: u64 } ["leads no more, term ", term]
    /// The node's disk stored a vote for a candidate.
    Votes { candidate: Word, term: u64 } ["votes for ", candidate, " in term ", term]
    /// The node's disk stored the winner of an election.
    Follows { leader: Word, term: u64 } ["follows ", leader, " in term ", term]
    /// The node applied an entry. `leaves` is the size of its journal, and `state` the beginning of the
    /// state's fingerprint.
    Applied { index: u64, leaves: u64, state: Word } ["applied ", index, " leaves ", leaves, " state ", state]
    /// The node is the first to write the leaf at a position. `word` is the name of the leaf's event, and `about` adds
    /// details.
    Leaf { position: u64, word: Word, about: String } ["writes leaf ", position, ": ", word, about]
    /// A call arrived, this many microseconds after it was sent.
    Hears { call: Word, from: Word, after_us: u64 } ["hears ", call, " of ", from, " after ", after_us, " us"]
    /// A verifier's disk stored a ballot.
    Keeps { ballot: String } ["keeps its ", ballot]
    /// The run failed.
    Failed { failure: String } ["FAILED: ", failure]
    /// The run passed.
    Passed { counts: String } ["passed: ", counts]
}

impl What {
    /// Returns the event that a process has stopped receiving the messages of `sender`.
    pub fn deaf(sender: impl fmt::Display) -> What {
        What::Deaf { to: Word(sender.to_string()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::Fault;
    use crate::party_faults::PartyFault;

    fn word(text: &str) -> Word {
        Word(text.to_owned())
    }

    #[test]
    fn every_kind_reads_back_as_it_was_written() {
        let all = examples();
        let kinds: Vec<&str> = all.iter().map(|(it, _)| it.kind()).collect();
        assert_eq!(kinds, What::KINDS, "an example of each kind, in order");
        for (what, text) in all {
            assert_eq!(what.to_string(), text);
            assert_eq!(What::read(text), what);
        }
    }

    #[test]
    fn reads_unknown_text_as_a_note() {
        let near = [
            "",
            "leads",
            "leads term",
            "leads term 03",
            "leads term -1",
            "leads term 3 ",
            "leads term 99999999999999999999",
            "writes leaf 1: ",
            "hears  of n1 after 1 us",
            "applied 1 leaves 2 state a b",
            "kill n2",
        ];
        for text in near {
            assert_eq!(What::read(text), What::Note(text.to_owned()));
        }
    }

    #[test]
    fn reads_lasting_faults_from_their_text() {
        let nodes = [
            Fault::ResumeAll,
            Fault::Heal,
            Fault::SlowDisk { node: 1, ms: 80 },
            Fault::Clock { node: 1, ahead_ms: -15, percent: 100 },
            Fault::SlowNetwork(60),
        ];
        let parties = [
            PartyFault::ResumeAll,
            PartyFault::Heal,
            PartyFault::Clock { who: "va", ahead_ms: 9, percent: 80 },
            PartyFault::SlowDisk { who: "va", ms: 30 },
        ];
        let nodes = nodes.iter().map(ToString::to_string);
        for text in nodes.chain(parties.iter().map(ToString::to_string)) {
            assert!(!matches!(What::read(&text), What::Note(_)), "{text}");
        }
    }

    fn examples() -> Vec<(What, &'static str)> {
        vec![
            (What::Starts, "starts"),
            (What::Runs { detail: ", boot 2".into() }, "runs, boot 2"),
            (What::Exits { reason: "rolled_back: at 3".into() }, "exits: rolled_back: at 3"),
            (What::Killed, "is killed"),
            (What::Paused, "stands still"),
            (What::deaf("n1"), "hears nothing of n1"),
            (What::NodesResume, "resume all"),
            (What::PartiesResume, "resume all parties"),
            (What::NodesHear, "heal"),
            (What::PartiesHear, "heal the parties' links"),
            (What::Disk { of: word("n1"), ms: 80 }, "disk of n1 takes 80 ms"),
            (
                What::Clock { of: word("va"), ahead_ms: -9, percent: 80 },
                "clock of va is ahead by -9 ms and runs at 80 %",
            ),
            (What::Network { ms: 60 }, "messages take 60 ms"),
            (What::Leads { term: 3 }, "leads term 3"),
            (What::LeadsNoMore { term: 4 }, "leads no more, term 4"),
            (What::Votes { candidate: word("n2"), term: 4 }, "votes for n2 in term 4"),
            (What::Follows { leader: word("n2"), term: 4 }, "follows n2 in term 4"),
            (What::Applied { index: 9, leaves: 12, state: word("3f0a") }, "applied 9 leaves 12 state 3f0a"),
            (
                What::Leaf { position: 11, word: word("red_latched"), about: " 1 of everything".into() },
                "writes leaf 11: red_latched 1 of everything",
            ),
            (
                What::Hears { call: word("Append"), from: word("n1"), after_us: 2310 },
                "hears Append of n1 after 2310 us",
            ),
            (What::Keeps { ballot: "sealed vote on 3f".into() }, "keeps its sealed vote on 3f"),
            (What::Failed { failure: "invariant x".into() }, "FAILED: invariant x"),
            (What::Passed { counts: "frozen 3".into() }, "passed: frozen 3"),
            (What::Note("kill n2".into()), "kill n2"),
        ]
    }
}
