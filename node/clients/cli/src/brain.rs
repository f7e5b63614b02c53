//! `redlatch brain`: replaces this process with the separate program `redlatch-brain`, and passes the arguments on.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::Command;

use clap::Args;
use redlatch_client::{ExitCode, Failure, brain};
use redlatch_terminal::ExitResult;

#[derive(Args)]
#[command(disable_help_flag = true)]
pub(crate) struct BrainArguments {
    /// The command for the program redlatch-brain, such as: seek WORDS. `redlatch brain --help` lists them.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

/// Executes `redlatch-brain`. Returns only if that program does not start.
pub(crate) fn run() -> ExitResult {
    let program = brain::program()?;
    let arguments = without_command(std::env::args_os().skip(1).collect());
    let error = Command::new(&program).args(arguments).exec();
    let text = format!("cannot start {}: {error}", program.display());
    Err(Failure::new(ExitCode::Error, text).hint("install redlatch-brain again"))
}

/// Removes the command `brain` from the arguments. Also removes a `--verbose` before it, because `redlatch-brain` has
/// no such option. Skips the value of every other global option, because that value could be the word `brain`.
fn without_command(mut words: Vec<OsString>) -> Vec<OsString> {
    let mut index = 0;
    while let Some(word) = words.get(index).map(|it| it.as_encoded_bytes()) {
        if word == b"brain" {
            words.remove(index);
            break;
        }
        if word == b"--verbose" {
            words.remove(index);
            continue;
        }
        let needs_value = word == b"-o" || (word.starts_with(b"--") && !word.contains(&b'='));
        index += 1 + usize::from(needs_value);
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passes_on_every_word_but_its_own_name() {
        for (line, passed) in [
            ("brain --help", "--help"),
            ("brain --repo . seek -- -x", "--repo . seek -- -x"),
            ("--verbose brain seek x", "seek x"),
            ("-ojson brain seek brain", "-ojson seek brain"),
            ("--dir brain -o json --as=a brain north x --at v1", "--dir brain -o json --as=a north x --at v1"),
        ] {
            let words = |line: &str| Vec::from_iter(line.split(' ').map(OsString::from));
            let whole = words(&format!("redlatch {line}"));
            let matches = crate::command().try_get_matches_from(whole).expect(line);
            assert_eq!(matches.subcommand_name(), Some("brain"));
            assert_eq!(without_command(words(line)), words(passed));
        }
    }
}
