//! `redlatch dev` records its organism's folder in the current clone, so that later commands there need no `--dir`.
//! This file decides which commands may use the recorded organism.

use clap::ArgMatches;

/// The commands that ignore the record. An entry also covers all subcommands below it.
const COMMANDS_WITHOUT_RECORD: [&str; 24] = [
    // Hooks and services run in a folder that another party may have chosen.
    "console watch",
    "console serve",
    "effect config",
    "effect serve",
    "hook",
    "mcp",
    "serve",
    // These commands work without an organism, or create their own organism.
    "bench",
    "brain",
    "certificate",
    "chaos",
    "compare",
    "demo",
    "dev",
    "doctor",
    "firewall",
    "found",
    "init",
    "install",
    "invite",
    "join",
    "server",
    // A forgotten `--config` must not install a development gate in a production repository.
    "gate",
    // This command replaces the journal of the organism.
    "restore",
];

/// Whether this command line may use the record.
pub(crate) fn applies_to(matches: &ArgMatches) -> bool {
    let levels = std::iter::successors(matches.subcommand(), |(_, inner)| inner.subcommand());
    let words = Vec::from_iter(levels.map(|(name, _)| name));
    !COMMANDS_WITHOUT_RECORD.iter().any(|command| words.starts_with(&Vec::from_iter(command.split(' '))))
}

#[cfg(all(test, feature = "host"))]
mod tests {
    use super::*;

    #[test]
    fn every_ignoring_command_exists() {
        let tool = crate::command();
        for path in COMMANDS_WITHOUT_RECORD {
            assert!(path.split(' ').try_fold(&tool, |it, name| it.find_subcommand(name)).is_some(), "{path}");
        }
    }

    #[test]
    fn gates_and_services_ignore_the_record_and_daily_commands_use_it() {
        let applies = |line: &str| {
            let words = ["redlatch"].into_iter().chain(line.split(' '));
            applies_to(&crate::command().try_get_matches_from(words).expect(line))
        };
        for line in ["gate pre-receive", "gate install --repo a", "effect serve", "mcp", "brain seek a", "dev a"] {
            assert!(!applies(line), "{line}");
        }
        for line in ["land", "-o json status", "red show", "effect actions", "console", "attach claude"] {
            assert!(applies(line), "{line}");
        }
    }
}
