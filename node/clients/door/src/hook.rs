//! `redlatch hook`: an agent host runs this command before each tool call of its agent, with a JSON description of the
//! call on standard input.
//!
//! The hook blocks the call if a stop covers the agent or may soon cover it, or if the call would push to a protected
//! branch. The hook only guides the agent, and is not a security boundary.

mod shell;

use std::path::Path;
use std::time::Duration;

use clap::Args;
use redlatch_base::Ignore;
use redlatch_base::world;
use redlatch_client::git::{self, Git};
use redlatch_client::red::OwnStop;
use redlatch_client::{Failure, Reporter, escape};
use redlatch_link::json;
use redlatch_terminal::{CommonOptions, ExitResult, output};
use serde_json::{Value, json};

use crate::argument_types::usage;
use crate::host::AgentHost;
use crate::input;
use crate::reply::Next;
use shell::TooDeep;

/// The only exit code that blocks a call in every host.
const EXIT_BLOCK: u8 = 2;
/// Most bytes of a call's description. The limit is high, because the description has all the call's arguments, such as
/// the content of a file.
const CALL_BYTES_MAX: usize = 16 << 20;

/// Options of `redlatch hook`.
#[derive(Args)]
pub struct Hook {
    /// The agent's host.
    host: AgentHost,
    /// Block the call if there is no answer after this many seconds. Hosts let a call pass if its hook takes too long.
    #[arg(long, value_name = "SECONDS", default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..=50))]
    within: u64,
}

impl Hook {
    /// Judges the call on standard input. Every failure blocks it.
    ///
    /// # Errors
    /// Never returns an error. A failure must block the call, and only exit code 2 does that.
    pub async fn run(&self, common: &CommonOptions) -> ExitResult {
        let limit = Duration::from_secs(self.within);
        let common = common.clone();
        let judged = world::timeout(limit, world::spawn(async move { objection(&common, limit).await })).await;
        let unknown = |why: &str| Some(format!("Whether a stop covers you is unknown: {why}. Tell your user."));
        // The layers are, from the outside: the timeout, the task, and the result of `objection`.
        let objection = match judged {
            Ok(Ok(Ok(objection))) => objection,
            Ok(Ok(Err(failure))) => unknown(&escape::line(&failure.text)),
            _ => unknown(&format!("no answer within {} s", self.within)),
        };
        let reason = objection.map(|objection| format!("redlatch blocks this call. {objection}"));
        if self.host == AgentHost::Cursor {
            let answer = match &reason {
                Some(reason) => {
                    json!({ "permission": "deny", "user_message": reason, "agent_message": reason })
                }
                None => json!({ "permission": "allow" }),
            };
            output::write_text(&format!("{answer}\n")).ignore("a closed output has no reader to tell");
        }
        reason.iter().for_each(|it| output::note(it));
        Ok(if reason.is_some() { EXIT_BLOCK } else { 0 })
    }
}

/// Reads the call from standard input. Returns the reason to block it, or `None` if the call may run.
async fn objection(common: &CommonOptions, limit: Duration) -> Result<Option<String>, Failure> {
    // Split the input at zero bytes. JSON has no zero byte, so the first part is the whole input.
    let call = input::parts(0, CALL_BYTES_MAX).recv().await.and_then(Result::ok);
    let call = call.ok_or_else(|| usage("the host's description of the call is missing or too long"))?;
    let call: Value = json::read(call.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&call))
        .map_err(|why| usage(format!("the host's description of the call is invalid: {why}")))?;
    let client = common.client("agent")?.with_reporter(Reporter::default()).with_deadline(limit);
    match client.own_stop().await? {
        Some(OwnStop::Covers(stop)) => {
            return Ok(Some(format!("{} Cause: {}.", Next::stopped().text, escape::line(&stop))));
        }
        Some(OwnStop::Pending) => return Ok(Some(Next::pending().text)),
        None => {}
    }
    let Ok(pushed) = pushed_branches(&command_of(&call)) else {
        return Ok(Some("The command is nested too deeply to rule out a push. Split it.".to_owned()));
    };
    if pushed.is_empty() {
        return Ok(None);
    }
    let (signer, rules) = client.for_call().await?.signer().await?;
    let folder = Path::new(call["cwd"].as_str().filter(|it| !it.is_empty()).unwrap_or("."));
    let current_branch = Git::in_folder(folder).line(&["branch", "--show-current"]).unwrap_or_default();
    let is_protected = |branch: &String| {
        let reference = git::full_ref(if branch == "HEAD" { &current_branch } else { branch });
        rules
            .repositories_among(&signer.subject.scopes)
            .iter()
            .any(|repository| rules.constitution.protection_of(repository).covers(&reference))
    };
    let advice = "A push does not move a protected branch. Call redlatch's tool `land`, with that branch as `ref`.";
    Ok(pushed.iter().any(is_protected).then(|| advice.to_owned()))
}

/// The shell command of a call, or an empty string if the call has no command. Hosts send the command as a string or as
/// a list of words. The words of a list are quoted and joined, unless the list has only one.
fn command_of(call: &Value) -> String {
    match call["tool_input"].get("command").filter(|it| !it.is_null()).unwrap_or(&call["command"]) {
        Value::Array(words) => match Vec::from_iter(words.iter().filter_map(Value::as_str)).as_slice() {
            [script] => (*script).to_owned(),
            words => Vec::from_iter(words.iter().map(|word| format!("'{}'", word.replace('\'', r"'\''")))).join(" "),
        },
        other => other.as_str().unwrap_or_default().to_owned(),
    }
}

/// The branches that the plain pushes in a shell command would move in `origin`. `HEAD` stands for the current branch.
fn pushed_branches(command: &str) -> Result<Vec<String>, TooDeep> {
    let commands = shell::git_commands(command, 0)?;
    let mut branches = Vec::new();
    for arguments in &commands {
        let mut words = arguments.iter();
        let mut operands = Vec::new();
        while let Some(word) = words.next() {
            match word.as_str() {
                // Skip the value of these options.
                "-C" | "-c" | "-o" | "--push-option" | "--git-dir" | "--work-tree" => drop(words.next()),
                _ if word.starts_with('-') => {}
                _ => operands.push(word.trim_start_matches('+')),
            }
        }
        match operands.as_slice() {
            ["push"] | ["push", "origin"] => branches.push("HEAD"),
            ["push", "origin", refspecs @ ..] => {
                branches.extend(refspecs.iter().filter_map(|it| it.rsplit(':').next()))
            }
            _ => {}
        }
    }
    Ok(branches.into_iter().map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_branches_of_plain_pushes() {
        let cases: [(&str, &[&str]); 8] = [
            ("git push", &["HEAD"]),
            ("git push origin 2>&1 | tail", &["HEAD"]),
            ("make && A=b git -C work push -f origin +HEAD:main topic", &["main", "topic"]),
            ("cd x\n/usr/bin/git push -u origin 'topic' > log", &["topic"]),
            ("git commit -m 'explain git push'", &[]),
            ("git stash push", &[]),
            ("echo git push", &[]),
            ("git push fork topic", &[]),
        ];
        for (command, branches) in cases {
            assert_eq!(pushed_branches(command).unwrap(), branches, "{command}");
        }
    }

    #[test]
    fn finds_a_push_in_text_that_a_shell_runs() {
        for command in [
            "sudo -u me sh -c 'cd x; bash -lc \"git push\"'",
            "uv run bash -c $'cd x\\ngit push'",
            "echo \"it's $(git push)\"",
            "git commit -m \"never `git push`\"",
            "eval git push",
            "eval \"$(echo 'git push')\"",
            "bash <<'END'\ngit push\nEND",
            "sh <<< 'git push'",
            "cat <<END | tee log | sh\ngit push\nEND",
            "cat <<END\n'$(git push)'\nEND",
            "cat >a.sh <<END\ngit push\nEND\nsh ./a.sh",
            "cat <<-END\n\tit's\n\tEND\ngit push",
            "cat <<END && git push\ntext\nEND",
            "# it's time\nif true; then timeout 9 git \\\n push &>log; fi",
            "echo $((1 << 2)) $'it\\'s' a#b\n(A='b c' \"git\" -C 'my work' push)",
            "f() { git push; }; f",
            "echo \"$(case a in a) git push;; esac)\"",
            "cat <(git push)",
            "git rebase -x 'make && git push'",
        ] {
            assert_eq!(pushed_branches(command).unwrap(), ["HEAD"], "{command}");
        }
        assert!(pushed_branches(&"$(".repeat(100_000)).is_err());
    }

    #[test]
    fn finds_no_push_in_prose() {
        for command in [
            "cat >HOWTO.md <<END\ngit push\nEND\nsh check.sh",
            "git add . && git commit -m \"Größe (git push); \\`git push\\` \\\"; git push\"",
            "git commit -m \"$(cat <<'END'\nIt's so :)\ngit push\n`git push`\nEND\n)\"",
            "bash -c \"echo 'a; git push'\"",
            "echo '$(git push)' # ; git push",
            "sh check.sh 2>&1 | rg -t sh 'git push'",
        ] {
            assert!(pushed_branches(command).unwrap().is_empty(), "{command}");
        }
        let call = json!({ "command": ["git", "commit", "-m", "it's; git push"] });
        assert!(pushed_branches(&command_of(&call)).unwrap().is_empty());
    }

    #[test]
    fn reads_the_command_in_the_form_of_each_host() {
        for call in [
            json!({ "tool_input": { "command": "git push" } }),
            json!({ "tool_input": { "command": ["bash", "-lc", "git push"] } }),
            json!({ "command": "git push" }),
            json!({ "tool_input": { "command": ["git", "push"] } }),
        ] {
            assert_eq!(pushed_branches(&command_of(&call)).unwrap(), ["HEAD"], "{call}");
        }
    }
}
