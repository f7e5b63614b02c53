//! Facts about the command line that the parsed values do not show.

use std::collections::BTreeSet;

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};

/// Which options a command has, and which of them the user gave.
#[derive(Clone, Debug, Default)]
pub struct CommandLine {
    given_ids: BTreeSet<String>,
    accepts_event_id: bool,
}

impl CommandLine {
    /// Reads the arguments of a command and its chosen subcommands.
    pub fn of(command: &Command, matches: &ArgMatches) -> CommandLine {
        let inner = matches.subcommand().and_then(|(name, inner)| Some((command.find_subcommand(name)?, inner)));
        let mut line = inner.map(|(command, matches)| CommandLine::of(command, matches)).unwrap_or_default();
        for id in command.get_arguments().filter(|it| !it.is_global_set()).map(|it| it.get_id().as_str()) {
            line.accepts_event_id |= id == "event_id";
            if matches.value_source(id).is_some_and(|it| it != ValueSource::DefaultValue) {
                line.given_ids.insert(id.to_owned());
            }
        }
        line
    }

    /// Whether the user has given the option with this id.
    pub fn has(&self, id: &str) -> bool {
        self.given_ids.contains(id)
    }

    /// Whether the user can repeat this command with `--event-id`.
    pub fn accepts_event_id(&self) -> bool {
        self.accepts_event_id
    }
}

#[cfg(test)]
mod tests {
    use clap::Arg;

    use super::*;

    #[test]
    fn a_default_does_not_count_as_given() {
        let option = |id| Arg::new(id).long(id).default_value("1");
        let grant = Command::new("grant").args(["tier", "budget", "event_id"].map(option));
        let mut command = Command::new("tool").subcommand(grant);
        let matches = command.try_get_matches_from_mut(["tool", "grant", "--tier", "1"]).expect("valid");
        let line = CommandLine::of(&command, &matches);
        assert_eq!(["tier", "budget"].map(|id| line.has(id)), [true, false]);
        assert!(line.accepts_event_id());
    }
}
