//! Records the parsed command line, mainly to recognize a command that an earlier version of the tool has sent.
//!
//! A user can repeat a command with `--event-id`. The repeat must ask for the same thing as the first command, and a
//! stored digest of the request shows whether it does. Earlier versions computed that digest from the command line, in
//! two different ways. This file computes both digests, so that a repeat still matches after an upgrade.

use std::any::TypeId;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};
use redlatch_client::request::{Part, digest_of};
use redlatch_types::Digest;

/// Options that do not change what a command asks for.
const SEND_OPTIONS: [&str; 5] = ["event_id", "ttl", "unseen", "wait", "yes"];

/// What the command line asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandLine {
    /// The subcommands, and the arguments that the user gave. New options and new defaults do not change this.
    given: Vec<Part>,
    /// The subcommands, and all their arguments with their defaults. To keep matching the digests of
    /// older builds, leave out an option that is added later, unless the user gave it.
    with_defaults: Vec<Part>,
    /// Whether the user gave `--event-id`, to repeat an earlier command.
    is_repeat: bool,
    /// Whether the command has the option `--event-id`.
    accepts_event_id: bool,
}

impl CommandLine {
    /// Collects the arguments of a command and its subcommands. Leaves out global options.
    pub fn of(command: &Command, matches: &ArgMatches) -> CommandLine {
        let mut content = CommandLine::default();
        let mut command = command;
        let mut matches = matches;
        loop {
            content.add_arguments(command, matches);
            let Some((name, inner)) = matches.subcommand() else {
                return content;
            };
            let name_part = Part::Text(name.as_bytes().to_vec());
            content.given.push(name_part.clone());
            content.with_defaults.push(name_part);
            let Some(next) = command.find_subcommand(name) else {
                return content;
            };
            command = next;
            matches = inner;
        }
    }

    fn add_arguments(&mut self, command: &Command, matches: &ArgMatches) {
        let mut given = BTreeMap::new();
        for argument in command.get_arguments() {
            let id = argument.get_id().as_str();
            self.accepts_event_id |= id == "event_id";
            self.is_repeat |= id == "event_id" && matches.value_source(id).is_some();
            if argument.is_global_set() || SEND_OPTIONS.contains(&id) {
                continue;
            }
            let is_path = argument.get_value_parser().type_id() == TypeId::of::<PathBuf>();
            let mut parts = vec![Part::Text(id.as_bytes().to_vec())];
            let values = matches.try_get_raw(id).ok().flatten();
            parts.extend(values.into_iter().flatten().map(|it| part(it, is_path)));
            self.with_defaults.extend_from_slice(&parts);
            let source = matches.value_source(id);
            if source.is_some_and(|it| it != ValueSource::DefaultValue) {
                given.insert(id, parts);
            }
        }
        // Sorted by name, so that a release can reorder its options.
        self.given.extend(given.into_values().flatten());
    }

    /// Whether the user has given the option with this id.
    pub fn has(&self, id: &str) -> bool {
        self.given.contains(&Part::Text(id.as_bytes().to_vec()))
    }

    /// Whether the user can repeat this command with `--event-id`.
    pub fn accepts_event_id(&self) -> bool {
        self.accepts_event_id
    }

    /// The digests that earlier versions stored for this command line. Empty if it repeats no earlier command.
    pub fn digests(&self) -> Vec<Digest> {
        let contents = [&self.given, &self.with_defaults].into_iter().filter(|_| self.is_repeat);
        // A digest fails if an argument's file cannot be read. Skip that digest: the command itself reports the file.
        contents.filter_map(|it| digest_of(it).ok()).collect()
    }
}

fn part(value: &OsStr, is_path: bool) -> Part {
    if is_path { Part::File(value.into()) } else { Part::Text(value.as_bytes().to_vec()) }
}

#[cfg(test)]
mod tests {
    use clap::Arg;

    use super::*;

    fn digests(arguments: impl IntoIterator<Item = Arg>, tier: &str) -> Vec<Digest> {
        let event_id = Arg::new("event_id").long("event-id");
        let command = Command::new("grant").args(arguments).arg(event_id);
        let mut command = command.disable_help_flag(true);
        let line = ["grant", "--tier", tier, "--event-id", "1"];
        let matches = command.try_get_matches_from_mut(line).expect("valid");
        CommandLine::of(&command, &matches).digests()
    }

    fn budget(default: &'static str) -> Arg {
        Arg::new("budget").long("budget").default_value(default)
    }

    fn tier() -> Arg {
        Arg::new("tier").long("tier")
    }

    #[test]
    fn a_new_option_or_default_does_not_change_the_digest() {
        let role = Arg::new("role").long("role").default_value("developer");
        let new = digests([role, tier(), budget("200")], "A1")[0];
        assert_eq!(new, digests([budget("100"), tier()], "A1")[0]);
        assert_ne!(new, digests([budget("100"), tier()], "A2")[0]);
    }

    #[test]
    fn has_the_digest_that_an_older_build_stored() {
        let parts = ["budget", "100", "tier", "A1"].map(|it| Digest::of(it.as_bytes()).0);
        let stored = Digest::of(&parts.concat());
        assert!(digests([budget("100"), tier()], "A1").contains(&stored));
    }
}
