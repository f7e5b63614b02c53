//! `redlatch hook`: a host asks it before each tool call of its agent. It guides the agent, and is no security boundary.

use std::path::Path;
use std::time::Duration;

use clap::Args;
use redlatch_client::git::{self, Git};
use redlatch_client::red::OwnStop;
use redlatch_client::{Failure, Reporter, escape};
use redlatch_link::{json, world};
use redlatch_terminal::{Common, Done, output};
use serde_json::{Value, json};

use crate::host::Host;
use crate::input;
use crate::reply::Next;
use crate::words::usage;

/// The only exit code that blocks a call in every host.
const BLOCK: u8 = 2;
/// A call is described with all its arguments, such as the content of a file.
const CALL_BYTES_MAX: usize = 16 << 20;

/// Options of `redlatch hook`.
#[derive(Args)]
pub struct Hook {
    /// The agent's host.
    host: Host,
    /// Block the call if there is no answer after this many seconds. Hosts let a call pass if its hook takes too long.
    #[arg(long, value_name = "SECONDS", default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..=50))]
    within: u64,
}

impl Hook {
    /// Judges the call on standard input. Every failure blocks it.
    ///
    /// # Errors
    /// None, because only the exit code 2 blocks.
    pub async fn run(&self, common: &Common) -> Done {
        let limit = Duration::from_secs(self.within);
        let common = common.clone();
        let judged = world::timeout(limit, world::spawn(async move { objection(&common, limit).await })).await;
        let unknown = |why: &str| Some(format!("Whether a stop covers you is unknown: {why}. Tell your user."));
        let objection = match judged {
            Ok(Ok(Ok(objection))) => objection,
            Ok(Ok(Err(failure))) => unknown(&escape::line(&failure.text)),
            _ => unknown(&format!("no answer within {} s", self.within)),
        };
        let reason = objection.map(|it| format!("redlatch blocks this call. {it}"));
        if self.host == Host::Cursor {
            let answer = match &reason {
                Some(reason) => {
                    json!({ "permission": "deny", "user_message": reason, "agent_message": reason })
                }
                None => json!({ "permission": "allow" }),
            };
            let _ = output::write_text(&format!("{answer}\n"));
        }
        reason.iter().for_each(|it| output::note(it));
        Ok(if reason.is_some() { BLOCK } else { 0 })
    }
}

async fn objection(common: &Common, limit: Duration) -> Result<Option<String>, Failure> {
    // JSON has no zero byte, so this is the whole input.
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
    let pushed = pushed_branches(&command_of(&call));
    if pushed.is_empty() {
        return Ok(None);
    }
    let (signer, rules) = client.for_call().await?.signer().await?;
    let folder = Path::new(call["cwd"].as_str().filter(|it| !it.is_empty()).unwrap_or("."));
    let current = Git::in_folder(folder).line(&["branch", "--show-current"]).unwrap_or_default();
    let is_protected = |branch: &String| {
        let reference = git::full_ref(if branch == "HEAD" { &current } else { branch });
        rules
            .repositories_among(&signer.subject.scopes)
            .iter()
            .any(|it| rules.constitution.protection_of(it).covers(&reference))
    };
    let advice = "A push does not move a protected branch. Call redlatch's tool `land`, with that branch as `ref`.";
    Ok(pushed.iter().any(is_protected).then(|| advice.to_owned()))
}

/// The shell command of a call. Empty if the call has none.
fn command_of(call: &Value) -> String {
    match call["tool_input"].get("command").filter(|it| !it.is_null()).unwrap_or(&call["command"]) {
        Value::Array(words) => {
            // The words are a command, or a shell with its script.
            let words = Vec::from_iter(words.iter().filter_map(Value::as_str));
            format!("{};{}", words.join(" "), words.join(";"))
        }
        other => other.as_str().unwrap_or_default().to_owned(),
    }
}

/// The branches that the plain pushes in a shell command would move in `origin`. `HEAD` stands for the current one.
fn pushed_branches(command: &str) -> Vec<String> {
    let mut branches = Vec::new();
    for simple in command.split([';', '&', '|', '(', ')', '\n']) {
        let mut words = simple.split_whitespace().skip_while(|it| it.contains('='));
        if !words.next().is_some_and(|it| it == "git" || it.ends_with("/git")) {
            continue;
        }
        let mut operands = Vec::new();
        while let Some(word) = words.next() {
            match word {
                "-C" | "-c" | "-o" | "--push-option" | ">" | "2>" => drop(words.next()),
                _ if word.starts_with('-') || word.contains('>') => {}
                _ => operands.push(word.trim_matches(['"', '\'', '+'])),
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
    branches.into_iter().map(str::to_owned).collect()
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
            assert_eq!(pushed_branches(command), branches, "{command}");
        }
    }

    #[test]
    fn reads_the_command_in_the_form_of_each_host() {
        for call in [
            json!({ "tool_input": { "command": "git push" } }),
            json!({ "tool_input": { "command": ["bash", "-lc", "git push"] } }),
            json!({ "command": "git push" }),
            json!({ "tool_input": { "command": ["git", "push"] } }),
        ] {
            assert_eq!(pushed_branches(&command_of(&call)), ["HEAD"], "{call}");
        }
    }
}
