//! Notices a command that fails inside a pipe. The shell reports only the last command of a pipe.
//!
//! ```text
//!   make test | tee log   ─▶   ( make test; record a failure ) | ( tee log; read the rest of the input )
//! ```
//!
//! This file rewrites a check's command line before it runs. The rewritten line keeps its meaning in the shell, but
//! records in a file each failed command that writes into a pipe. The run does not pass if a failure is recorded.
//!
//! `pipefail` would give wrong results for `! writer | grep -q text`: `grep` ends at its first match, the writer dies
//! of SIGPIPE, and `!` turns that failure into a success. Here the rest of the writer's output is read and discarded,
//! so the writer runs to its end, and its real exit code is known.

use std::ops::Range;
use std::path::Path;

use super::shell::outline;
use crate::failure::Failure;

/// How much of a writer's output is discarded after its reader has ended. The writer then dies of SIGPIPE.
const DRAINED_BYTES_MAX: u64 = 256 << 20;
/// Begins the last line of the log if only a writer has failed. The writer's index and its exit code follow.
const WRITER_FAILED: &str = "redlatch: a command inside a pipe has failed: writer ";
/// Programs that run the text after `-c` as a command.
const SHELLS: [&str; 6] = ["sh", "ash", "bash", "dash", "ksh", "zsh"];

/// A command line, prepared for `/bin/sh`.
pub(super) struct PipeCheckingScript {
    /// The text that the shell runs.
    text: String,
    /// The commands that write into a pipe.
    writers: Vec<String>,
}

/// A command that failed inside a pipe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FailedWriter {
    pub(super) command: String,
    pub(super) code: u8,
}

impl PipeCheckingScript {
    /// Prepares a line. If a command fails inside a pipe, the shell adds a line to the file `record`, with the
    /// writer's index and its exit code.
    pub(super) fn new(line: &str, record: &Path) -> Result<PipeCheckingScript, Failure> {
        let mut writers = Vec::new();
        let mut insertions = Vec::new();
        for pipe in pipes(line)? {
            // For `yes`, neither record the exit code nor read the rest of the output. It checks nothing, and only
            // SIGPIPE ends it.
            let is_endless = |stage: &Range<usize>| {
                let command = &line[stage.clone()];
                command.split(' ').next() == Some("yes") && !command.contains(['$', '`'])
            };
            for (index, stage) in pipe.iter().enumerate() {
                // What the shell runs when this stage exits: a writer records its failure, and a reader drains its
                // input.
                let mut at_end = String::new();
                if index + 1 < pipe.len() && !is_endless(stage) {
                    at_end += &format!("redlatch_record $? {};", writers.len());
                    writers.push(line[stage.clone()].to_owned());
                }
                if index > 0 && !is_endless(&pipe[index - 1]) {
                    at_end += "redlatch_drain";
                }
                if !at_end.is_empty() {
                    // Wrap the stage in a subshell with an exit trap. In this form the stage still sees the `$?` from
                    // before the pipe, and `set -e` still applies to it.
                    let begin = format!(" (redlatch_at_end $? '{at_end}' && :; ( ");
                    insertions.extend([(stage.start, begin), (stage.end, " ))".to_owned())]);
                }
            }
        }
        let mut text = line.to_owned();
        // Insert from the end of the line backwards, so that the remaining positions stay valid.
        insertions.sort();
        for (at, insertion) in insertions.iter().rev() {
            text.insert_str(*at, insertion);
        }
        if !insertions.is_empty() {
            text.insert_str(0, &functions(record));
        }
        Ok(PipeCheckingScript { text, writers })
    }

    /// The first command that has failed inside a pipe, from the log of [`self_checking`]. The command can forge that
    /// log, so use the result only to explain a failure.
    pub(super) fn failed_writer(&self, log: &[u8]) -> Option<FailedWriter> {
        let log = String::from_utf8_lossy(log);
        let (_, numbers) = log.lines().next_back()?.rsplit_once(WRITER_FAILED)?;
        let (index, code) = numbers.split_once(", exit code ")?;
        Some(FailedWriter {
            command: self.writers.get(index.parse::<usize>().ok()?)?.clone(),
            code: code.parse().ok()?,
        })
    }
}

/// The shell functions that a prepared line calls. If a failure cannot be recorded, the whole shell is killed.
fn functions(record: &Path) -> String {
    let record = record.to_string_lossy().replace('\'', r"'\''");
    format!(
        "redlatch_at_end() {{ trap \"$2\" EXIT; return \"$1\"; }}; \
         redlatch_record() {{ [ \"$1\" = 0 ] || echo \"$2 $1\" >>'{record}' || kill -9 $$; }}; \
         redlatch_drain() {{ command -p head -c {DRAINED_BYTES_MAX} >/dev/null || :; }}; "
    )
}

/// Finds the pipes of a line. For each pipe, returns the byte ranges of its commands.
///
/// # Errors
/// [`Failure`] if the line may have a pipe in which a failure would stay unnoticed.
fn pipes(line: &str) -> Result<Vec<Vec<Range<usize>>>, Failure> {
    if !line.replace("||", "").contains('|') {
        return Ok(Vec::new());
    }
    let outline = outline(line).ok_or_else(|| {
        Failure::usage("cannot find the pipes of the command, so a failure inside a pipe could pass").hint(
            "write the command for a POSIX shell, with $(…) in place of backquotes, or call a script of the repository",
        )
    })?;
    if outline.commands.iter().any(|it| passes_a_pipe_on(it)) {
        let text = "the command gives a pipe to another shell, so a failure inside that pipe could pass";
        return Err(Failure::usage(text)
            .hint("write the pipe outside the quotes, or start that shell with bash -o pipefail -c"));
    }
    Ok(outline.pipes)
}

/// Whether a simple command gives a pipe to `eval`, or to a shell without `pipefail`.
fn passes_a_pipe_on(words: &[&str]) -> bool {
    let is_shell = |word: &str| SHELLS.contains(&word.rsplit('/').next().unwrap_or(word));
    // `-c`, also at the end of combined options such as `-ec`.
    let is_command_option = |word: &str| word.starts_with('-') && word.ends_with('c');
    let from_shell = words.iter().skip_while(|it| !is_shell(it));
    let texts: Vec<&&str> = match words {
        ["eval", texts @ ..] => texts.iter().collect(),
        _ => from_shell.skip_while(|it| !is_command_option(it)).collect(),
    };
    let has_pipe = |word: &&&str| {
        let quoted = |quote| word.strip_prefix(quote)?.strip_suffix(quote);
        let text = quoted('\'').or_else(|| quoted('"'));
        // A quoted text that `pipes` refuses counts as a pipe.
        text.map_or(word.contains('|'), |it| pipes(it) != Ok(Vec::new()))
    };
    texts.iter().any(has_pipe) && !words.iter().any(|it| it.contains("pipefail"))
}

/// Refuses a command that could never pass, because its pipes cannot be watched or because it prints nothing.
///
/// # Errors
/// [`Failure`] that says how to write the command.
pub fn check_passable(line: &str) -> Result<(), Failure> {
    pipes(line)?;
    let is_silent = |words: &Vec<&str>| {
        matches!(words[..], ["test" | "[" | "true" | ":", ..] | ["grep", "-q", ..] | ["cmp", "-s", ..])
    };
    if outline(line).is_some_and(|it| it.commands.iter().all(is_silent)) {
        let text = "the command prints nothing, and a run with an empty log does not pass";
        return Err(Failure::usage(text).hint("append && echo ok"));
    }
    Ok(())
}

/// Returns a script that runs the line, and that also fails if a command inside a pipe has failed. `record` is the path
/// of a file that does not exist yet. The script records such failures there.
///
/// # Errors
/// [`Failure`] if the pipes of the line cannot be watched.
pub fn self_checking(line: &str, record: &Path) -> Result<String, Failure> {
    let script = PipeCheckingScript::new(line, record)?;
    let record = record.to_string_lossy().replace('\'', r"'\''");
    Ok(format!(
        "(\n{}\n); code=$?\nif [ $code = 0 ] && [ -e '{record}' ]; then read -r writer code <'{record}'; \
         echo \"{WRITER_FAILED}$writer, exit code $code\"; code=1; fi\nexit $code",
        script.text
    ))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// Whether the shell succeeds, and the exit code of the first command that failed inside a pipe even so.
    fn run(shell: &str, line: &str) -> (bool, Option<u8>) {
        let folder = tempfile::tempdir().expect("a folder");
        let script = PipeCheckingScript::new(line, &folder.path().join("it's")).expect(line);
        let checking = self_checking(line, &folder.path().join("it's too")).expect(line);
        let [ran, checked] =
            [&script.text, &checking].map(|it| Command::new(shell).arg("-c").arg(it).output().expect(shell));
        let failed = script.failed_writer(&checked.stdout);
        assert_eq!(checked.status.success(), ran.status.success() && failed.is_none(), "{line}");
        (ran.status.success(), failed.map(|it| it.code))
    }

    #[test]
    fn notices_failures_in_pipes_and_keeps_the_meaning_of_the_line() {
        let cases = [
            ("echo a | cat | cat", true, None),
            ("(exit 7) 2>&1 | tail -20", true, Some(7)),
            ("echo a | { cat; exit 3; } | cat", true, Some(3)),
            ("exec false | cat", true, Some(1)),
            ("echo \"$(false | cat)\"", true, Some(1)),
            ("set -e; { false; true; } | cat", true, Some(1)),
            ("(set -e; false; true) | cat", true, Some(1)),
            ("{ false || true; } | cat", true, None),
            ("echo a | false", false, None),
            ("false; echo $? | grep -qx 1", true, None),
            // The reader ends long before the writer.
            ("seq 200000 | grep -q 1", true, None),
            ("! seq 200000 | grep -q 1", false, None),
            ("! seq 200000 | grep -q x", true, None),
            ("if seq 200000 | grep -q 1; then exit 1; fi", false, None),
            ("{ seq 200000; exit 5; } | head -1", true, Some(5)),
            ("! { echo a; false; } | grep -q a", false, None),
            ("! false | grep -q a", true, Some(1)),
            ("yes | head -1 | cat", true, None),
            ("cat /dev/zero | head -c 1", true, Some(141)),
        ];
        // Each of the two is /bin/sh on some systems.
        for shell in ["/bin/sh", "bash"] {
            for (line, succeeds, failed) in cases {
                assert_eq!(run(shell, line), (succeeds, failed), "{shell}: {line}");
            }
        }
    }

    #[test]
    fn fails_if_a_failure_cannot_be_recorded() {
        let script = PipeCheckingScript::new("false | cat", Path::new("/dev/null/record")).expect("valid");
        let ran = Command::new("/bin/sh").args(["-c", &script.text]).output();
        assert!(!ran.expect("a shell").status.success());
    }

    #[test]
    fn refuses_hidden_pipes_and_silent_commands() {
        for (line, hint) in [
            ("echo `make test | tail`", "backquotes"),
            ("make test |& tee log", "POSIX"),
            ("sh -c 'make test | tee log'", "pipefail"),
            ("env A=1 /bin/bash -ec \"make test | tee log\"", "pipefail"),
            ("eval 'make test | tee log'", "pipefail"),
            ("test -f a && grep -q b a", "echo ok"),
        ] {
            let failure = check_passable(line).expect_err(line);
            assert!(failure.to_string().contains(hint), "{failure}");
        }
        for line in [
            "echo $(make test | tail)",
            "sh -c 'make test' | tee log",
            "bash -o pipefail -c 'make test | tee log'",
            "sh -c 'grep -E \"a|b\" c || d'",
            "sh test.sh 'a|b'",
            "test -f a && grep -q b a && echo ok",
        ] {
            assert_eq!(check_passable(line), Ok(()), "{line}");
        }
    }
}
