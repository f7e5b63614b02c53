//! The list of commands in `--help`, shell completion, and manual pages. All three come from the command line itself.

use std::path::Path;

use clap::Command;
use clap_complete::Shell;
use redlatch_link::file::FileError;
use redlatch_terminal::{Done, output};

/// Every command under its heading, daily work first.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Work", &["land", "check", "brain", "block", "mission", "release", "gate", "intent", "propose", "effect"]),
    ("Connect an agent", &["attach", "mcp", "serve", "hook"]),
    ("Decide and stop", &["console", "approve", "decline", "red"]),
    (
        "Inspect",
        &["status", "manifest", "journal", "receipt", "governance", "autonomy", "constitution", "trust-policy"],
    ),
    (
        "Operate",
        &[
            "enrol",
            "found",
            "admit",
            "install",
            "doctor",
            "certificate",
            "node",
            "key",
            "upgrade",
            "raise-level",
            "snapshot",
            "root",
            "recover",
            "restore",
            "completion",
            "manual",
        ],
    ),
    ("Try", &["demo", "chaos", "dev", "init", "authenticator", "bench"]),
];

const EXAMPLE: &str = "Example:
  redlatch land --rebase

`redlatch help COMMAND` explains a command.";

/// Lists the commands under headings. Clap itself has only one heading for all of them.
pub(crate) fn grouped(command: Command) -> Command {
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (heading, names) in GROUPS {
        let found = names.iter().filter_map(|name| {
            let found = command.find_subcommand(name).filter(|it| !it.is_hide_set())?;
            Some(Command::new(name).about(found.get_about()?.clone()))
        });
        let group = Command::new(heading).subcommands(found);
        let mut group = group.disable_help_subcommand(true).help_template("{subcommands}");
        template += &format!("\n{heading}:\n{}\n", group.render_help().to_string().trim_end());
    }
    command.help_template(format!("{template}\nGlobal options:\n{{options}}\n\n{EXAMPLE}"))
}

/// `redlatch completion`.
pub(crate) fn completion(mut command: Command, shell: Shell) -> Done {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "redlatch", &mut script);
    output::write_text(&String::from_utf8_lossy(&script))?;
    Ok(0)
}

/// `redlatch manual`.
pub(crate) fn manual(command: Command, folder: &Path) -> Done {
    // A page must not show the values that variables have on the machine that writes it.
    let command = command.mut_args(|it| it.hide_env_values(true));
    let written = std::fs::create_dir_all(folder).and_then(|()| clap_mangen::generate_to(command, folder));
    written.map_err(FileError::io("write", folder))?;
    output::note(&format!("next: man -l {}", folder.join("redlatch.1").display()));
    Ok(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_under_exactly_one_heading() {
        let command = crate::command();
        for name in command.get_subcommands().map(Command::get_name) {
            let listed = GROUPS.iter().flat_map(|(_, names)| names.iter());
            assert_eq!(listed.filter(|it| **it == name).count(), 1, "{name}");
        }
    }

    #[test]
    fn the_help_begins_with_daily_work_and_ends_with_a_valid_example() {
        let help = crate::command().render_help().to_string();
        assert!(help.contains("\n\nWork:\n  land "), "{help}");
        assert!(help.contains("\n\nGlobal options:\n") && help.contains("--deadline"), "{help}");
        let example = help.split("Example:\n").nth(1).and_then(|it| it.lines().next());
        let words = example.expect("an example").split_whitespace();
        crate::command().try_get_matches_from(words).expect("valid");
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
