//! The lists of commands in `--help` and `help --all`, shell completion, and manual pages. All are generated from
//! clap's definition of the command line.

use std::path::Path;

use clap::Command;
use clap::error::{ContextKind, ContextValue};
use clap_complete::Shell;
use redlatch_base::file::FileError;
use redlatch_terminal::{ExitResult, output};

/// The width of the lists of commands.
const COLUMNS: usize = 80;

/// The commands in `--help`.
const DAILY: [&str; 13] = [
    "compare", "dev", "attach", "land", "check", "mission", "brain", "status", "console", "approve", "decline", "red",
    "propose",
];

/// The end of `--help`.
const DAILY_END: &str = "Options: --dir DIR, --as NAME, --config PATH, -o json, --verbose, --version

`redlatch help COMMAND` explains a command and its options.
`redlatch help --all` lists all commands.";

/// Every documented command under its heading in `help --all`.
const GROUPS: [(&str, &[&str]); 11] = [
    ("Try redlatch", &["compare", "dev", "demo", "authenticator"]),
    ("Work", &["land", "queue", "check", "mission", "brain", "block", "release", "effect", "intent"]),
    ("Connect an agent", &["attach", "mcp", "serve", "hook"]),
    ("Decide and stop", &["console", "approve", "decline", "red", "propose"]),
    ("Inspect", &["status", "doctor", "governance", "constitution", "autonomy", "manifest"]),
    ("Audit", &["audit", "receipt", "journal", "trust-policy"]),
    ("Set up a production organism", &["server", "invite", "join", "enrol", "found", "admit", "install", "gate"]),
    ("Maintain", &["node", "key", "certificate", "firewall", "upgrade", "raise-level"]),
    ("Back up and recover", &["snapshot", "recover", "restore", "root"]),
    ("Test and measure", &["chaos", "bench"]),
    ("Set up your shell", &["completion", "manual"]),
];

/// The end of `help --all`.
const ALL_END: &str = "Help:
  help COMMAND  Explain a command and its options
  help --all    Print this list

Global options:
{options}";

/// Makes `--help` list only the daily commands. This does not mark the other commands as hidden, so they still get
/// manual pages.
pub(crate) fn with_daily_list(command: Command) -> Command {
    with_lists(command, &[("Daily commands", &DAILY)], DAILY_END)
}

/// Whether this error means that the user has typed `help --all`. Clap's built-in `help` reads every word as the name
/// of a command, so it reports `--all` as an unknown command.
pub(crate) fn asks_for_all(error: &clap::Error) -> bool {
    matches!(error.get(ContextKind::InvalidSubcommand), Some(ContextValue::String(word)) if word == "--all")
}

/// The text of `redlatch help --all`.
pub(crate) fn all(command: Command) -> String {
    with_lists(command, &GROUPS, ALL_END).render_help().to_string()
}

/// Gives `command` a help text that lists its subcommands in `groups`, each with a heading, and ends with `end`. Clap
/// has only one heading for all subcommands, so each group is rendered as the help of a temporary command.
fn with_lists(command: Command, groups: &[(&'static str, &[&'static str])], end: &str) -> Command {
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (heading, names) in groups {
        let found = names.iter().filter_map(|name| {
            let found = command.find_subcommand(name).filter(|it| !it.is_hide_set())?;
            Some(Command::new(name).about(found.get_about()?.clone()))
        });
        let group = Command::new(heading).subcommands(found).term_width(COLUMNS);
        // A group can be empty in a build without the feature `host`, such as the build for laptops.
        if group.has_subcommands() {
            let list = group.disable_help_subcommand(true).help_template("{subcommands}").render_help();
            template += &format!("\n{heading}:\n{}\n", list.to_string().trim_end());
        }
    }
    command.help_template(format!("{template}\n{end}"))
}

/// `redlatch completion`.
pub(crate) fn completion(command: Command, shell: Shell) -> ExitResult {
    output::write_text(&completion_script(command, shell))?;
    Ok(0)
}

fn completion_script(command: Command, shell: Shell) -> String {
    let mut command = without_hidden(command).version(env!("CARGO_PKG_VERSION"));
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "redlatch", &mut script);
    String::from_utf8_lossy(&script).into_owned()
}

/// Removes the hidden subcommands at every level, because clap's completion scripts would offer them. Clap cannot
/// remove a subcommand, so this rebuilds each command that has a hidden one.
fn without_hidden(command: Command) -> Command {
    let command = command.mut_subcommands(without_hidden);
    if !command.get_subcommands().any(Command::is_hide_set) {
        return command;
    }
    let name: &'static str = command.get_name().to_owned().leak();
    Command::new(name)
        .about(command.get_about().cloned().unwrap_or_default())
        .args(command.get_arguments().cloned())
        .groups(command.get_groups().cloned())
        .subcommands(command.get_subcommands().filter(|it| !it.is_hide_set()).cloned())
}

/// `redlatch manual`.
pub(crate) fn manual(command: Command, folder: &Path) -> ExitResult {
    // A page must not show the values of the environment variables on the machine that generates it.
    let command = command.mut_args(|it| it.hide_env_values(true));
    let written = std::fs::create_dir_all(folder).and_then(|()| clap_mangen::generate_to(command, folder));
    written.map_err(FileError::io("write", folder))?;
    output::note(&format!("next: man -l {}", folder.join("redlatch.1").display()));
    Ok(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The help or the error that a command line prints.
    fn refusal(line: &str) -> clap::Error {
        crate::command().try_get_matches_from(["redlatch"].into_iter().chain(line.split(' '))).expect_err(line)
    }

    fn lists(help: &str, name: &str) -> usize {
        help.matches(&format!("\n  {name} ")).count()
    }

    #[test]
    fn the_help_fits_on_one_screen_and_has_the_daily_commands() {
        for line in ["--help", "-h", "help"] {
            let help = refusal(line).to_string();
            assert!(help.lines().count() < 24 && help.lines().all(|it| it.len() <= 80), "{help}");
            assert!(DAILY.iter().all(|it| lists(&help, it) == 1), "{help}");
            assert!(help.contains("redlatch help --all"), "{help}");
        }
    }

    #[test]
    fn the_help_names_only_options_that_exist() {
        let all = all(crate::command());
        let words = DAILY_END.lines().next().expect("the options").split([' ', ',']);
        for option in words.filter(|it| it.starts_with('-')) {
            assert!(all.contains(option), "{option}");
        }
    }

    #[test]
    fn help_all_lists_every_documented_command_once() {
        assert!(asks_for_all(&refusal("help --all")) && asks_for_all(&refusal("--dir a help --all")));
        assert!(!asks_for_all(&refusal("help all")) && !asks_for_all(&refusal("status --all")));
        let help = all(crate::command());
        for command in crate::command().get_subcommands() {
            assert_eq!(lists(&help, command.get_name()), usize::from(!command.is_hide_set()), "{}", command.get_name());
        }
        assert!(!help.contains(":\n\n"), "an empty group in:\n{help}");
    }

    #[test]
    fn other_commands_have_help_suggestions_and_manual_pages() {
        assert!(refusal("help snapshot save").to_string().contains("Usage: redlatch snapshot save"));
        assert!(refusal("snapshit").to_string().contains("'snapshot'"));
        let folder = tempfile::tempdir().expect("a folder");
        manual(crate::command(), folder.path()).expect("written");
        assert!(folder.path().join("redlatch-snapshot-save.1").is_file());
        assert!(!folder.path().join("redlatch-init.1").exists());
    }

    #[test]
    fn completion_offers_no_hidden_command() {
        let script = completion_script(crate::command(), Shell::Bash);
        let offers = |word: &str| script.split([' ', '"']).any(|it| it == word);
        assert_eq!(["dev", "external-ratify", "--ttl", "--verbose", "--version"].map(offers), [true; 5]);
        assert!(!offers("init"));
    }

    #[test]
    fn a_command_has_the_global_options_under_their_own_heading() {
        let help = crate::command().try_get_matches_from(["redlatch", "land", "-h"]);
        let help = help.expect_err("the help").to_string();
        let (own, global) = help.split_once("Global options:").expect("a heading");
        assert!(own.contains("--commit") && !own.contains("--deadline"), "{help}");
        assert!(global.contains("--deadline") && !global.contains("--commit"), "{help}");
    }
}
