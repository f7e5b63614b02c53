//! Writes the shell script of a git hook, which calls this program by a path that survives upgrades.

use std::path::{Path, PathBuf};

use redlatch_base::exit::{ExitCode, Failure};
use redlatch_client::environment;
use redlatch_gate::GateError;

use super::installed::{HEADER_LINE, POST_RECEIVE, TRANSACTION, is_same};

/// Reads a hook's input up to the first line about a branch or tag. If there is no such line, the hook ends without
/// starting redlatch.
const FIND_BRANCH: &str = "while read -r line; do\n    \
        case $line in *\" refs/heads/\"* | *\" refs/tags/\"*) break ;; esac\n\
    done\n\
    [ -n \"$line\" ] || exit 0\n";

/// The script for `hook`, for a gate with the configuration file `config`.
///
/// The script tries `program` first, and then `redlatch` from the PATH. If neither is executable, the push is refused.
///
/// # Errors
/// [`GateError`] if a path is not valid Unicode.
pub(super) fn script(hook: &str, program: &Path, config: &Path) -> Result<String, GateError> {
    // Git calls `reference-transaction` in several phases. Only in `prepared` can the hook still refuse the move.
    let condition = match hook {
        TRANSACTION => "[ \"$1\" = prepared ] || exit 0\n",
        _ => "",
    };
    // These two hooks only need to know whether the push changes a branch or tag, so they get only the first such line.
    let (filter, start) = match hook {
        TRANSACTION | POST_RECEIVE => (FIND_BRANCH, r#"printf "%s\n" "$line" |"#),
        _ => ("", "exec"),
    };
    let missing = format!("error: failed cannot run redlatch: tried {} and the PATH", program.display());
    let program = quoted(program)?;
    let config = quoted(config)?;
    let missing = quoted(Path::new(&missing))?;
    Ok(format!(
        "#!/bin/sh\n{HEADER_LINE}\n{condition}{filter}unset REDLATCH_DIR REDLATCH_CONFIG\n\
         for program in {program} redlatch; do\n    \
             [ -x \"$(command -v \"$program\")\" ] || continue\n    \
             {start} \"$program\" gate {hook} --config {config}\n    \
             exit\n\
         done\n\
         printf '%s\\n' {missing} ' hint: on the host of the repository, run redlatch gate install again' >&2\n\
         exit 1\n"
    ))
}

/// Whether a hook has exactly the text of [`script`], for this program and the configuration file `config`.
pub(super) fn is_unchanged(hook: &str, text: &str, config: &Path) -> bool {
    // The first two texts in single quotes are the program and its configuration file.
    let mut paths = text.split('\'').skip(1).step_by(2).map(Path::new);
    let (Some(program), Some(named)) = (paths.next(), paths.next()) else {
        return false;
    };
    let runs_this = std::env::current_exe().is_ok_and(|it| is_same(&it, program));
    runs_this && is_same(named, config) && script(hook, program, named).is_ok_and(|it| it == text)
}

/// Quotes a path for sh.
///
/// # Errors
/// [`GateError`] if the path is not valid Unicode.
pub(super) fn quoted(path: &Path) -> Result<String, GateError> {
    let text = path.to_str().ok_or_else(|| not_text(path))?;
    Ok(format!("'{}'", text.replace('\'', r"'\''")))
}

fn not_text(path: &Path) -> GateError {
    let text = format!("{} is not Unicode", path.display());
    Failure::new(ExitCode::Usage, text).into()
}

/// The path by which this program was called, without resolving links. An upgrade changes the link and deletes the old
/// target.
///
/// # Errors
/// [`GateError`] if the system does not tell the path of this program.
pub(super) fn program() -> Result<PathBuf, GateError> {
    let running = std::env::current_exe()
        .map_err(|error| Failure::new(ExitCode::Error, format!("cannot find this program's path: {error}")))?;
    let is_this = |path: &PathBuf| path.canonicalize().is_ok_and(|it| it == running);
    Ok(called_as().into_iter().find(is_this).unwrap_or(running))
}

/// The paths that the program name on the command line may refer to.
fn called_as() -> Vec<PathBuf> {
    let Some(called_name) = std::env::args_os().next().map(PathBuf::from) else {
        return Vec::new();
    };
    // A name with a slash is a path. The shell looks a bare name up in the PATH.
    let paths = if called_name.components().count() > 1 {
        vec![called_name]
    } else {
        let path = environment::variable("PATH").unwrap_or_default();
        std::env::split_paths(&path).map(|folder| folder.join(&called_name)).collect()
    };
    let absolute = paths.iter().map(std::path::absolute);
    absolute.filter_map(Result::ok).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_hooks_start_the_program_only_for_a_branch_or_tag() {
        for hook in [TRANSACTION, POST_RECEIVE] {
            let text = script(hook, Path::new("/bin/false"), Path::new("gate.toml")).expect("a script");
            let passes = |last: &str| {
                let line = format!(r#"printf '0 1 refs/redlatch/log/1\n0 1 {last}\n' | sh -c "$0" hook prepared"#);
                std::process::Command::new("sh").args(["-c", &line, &text]).status().expect("sh runs").success()
            };
            assert!(passes("refs/redlatch/candidate/1"));
            assert!(!passes("refs/heads/main") && !passes("refs/tags/v1"));
        }
    }

    #[test]
    fn quotes_paths_with_spaces_and_quotes() {
        let text = script("pre-receive", Path::new("/opt/red latch"), Path::new("/srv/it's.toml"));
        let text = text.expect("a script");
        assert!(text.starts_with("#!/bin/sh\n"));
        assert!(text.contains("for program in '/opt/red latch' redlatch; do\n"));
        let call = r#"exec "$program" gate pre-receive --config '/srv/it'\''s.toml'"#;
        assert!(text.lines().any(|line| line.trim() == call), "{text}");
    }
}
