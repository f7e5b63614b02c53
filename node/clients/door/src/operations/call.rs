//! The tools for guarded calls, which are commands that an effector runs for the agent after approval.
//!
//! `actions` lists the commands, `call` proposes one, and `wait` waits for its end. The journal and the effector store
//! the whole state of a guarded call, so this server stores nothing.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use redlatch_base::file::FileError;
use redlatch_base::world::Monotonic;
use redlatch_client::answer::{Actions, CallOutcomeView};
use redlatch_client::{Failure, FailureWithAnswer, Refusal, call};
use redlatch_types::IntentDigest;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::argument_types::{IdempotencyKey, parse, usage};
use crate::context::ToolContext;
use crate::reply::{Next, Reply, State, shortened};

/// The most characters of a command's output that an answer contains.
const OUTPUT_CHARS_MAX: usize = 16_000;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NoArguments {}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Call {
    /// The action, as `actions` lists it.
    action: String,
    /// Values by name. The journal keeps them for ever, so they must contain no secret.
    #[serde(default)]
    arguments: BTreeMap<String, Option<String>>,
    /// Input files by name, as paths in your clone.
    #[serde(default)]
    inputs: BTreeMap<String, Option<String>>,
    /// Only if `actions` lists the action with several realms.
    realm: Option<String>,
    /// An idempotency key of your choice: a repeat with it finds the first call, also after its end.
    key: Option<IdempotencyKey>,
    /// Asks for a second run of a call that was done. Persons decide. Only if your user wants that.
    #[serde(default)]
    again: bool,
}

pub(crate) async fn actions(context: Arc<ToolContext>, _: NoArguments) -> Result<Reply<Actions>, Failure> {
    let actions = context.client.actions().await?;
    let has_no_actions = actions.actions.is_empty();
    let all_effectors_answered = actions.unanswered.is_empty();
    let (state, text) = match (has_no_actions, all_effectors_answered) {
        (false, _) => (State::Done, "Ask for one of these with `call`."),
        (true, true) => (State::Done, "You have no guarded action. Only your user can add one."),
        (true, false) => (State::Unavailable, "The service that runs the actions does not answer. Tell your user."),
    };
    Ok(Reply::new(state, actions, Next::say(text)))
}

/// The operation `call`. Proposes a guarded call, and waits for a limited time for its end.
pub(crate) async fn call(context: Arc<ToolContext>, request: Call) -> Result<Reply<CallOutcomeView>, Failure> {
    let begun = Monotonic::now();
    let without_nulls =
        |all: BTreeMap<String, Option<String>>| all.into_iter().filter_map(|(name, it)| Some((name, it?)));
    let inputs = without_nulls(request.inputs).map(|(name, path)| Ok((name, file_in(Path::new("."), &path)?)));
    let run = if request.again { call::CallRun::Again } else { call::CallRun::First };
    let request = call::CallRequest {
        action: request.action,
        realm: request.realm.map(|it| parse("realm", &it)).transpose()?,
        arguments: without_nulls(request.arguments).collect(),
        inputs: inputs.collect::<Result<_, Failure>>()?,
        event_id: request.key.as_ref().map(IdempotencyKey::event_id),
        is_event_id_generated: request.key.as_ref().is_some_and(IdempotencyKey::is_generated),
        run,
    };
    let intent = match context.client.propose_call(&request).await {
        Ok(proposed) => proposed.intent,
        Err(FailureWithAnswer { failure, answer }) if failure.refusal == Some(Refusal::RepeatedCall) => {
            return Ok(refused_repeat(failure, answer.map(|it| *it)));
        }
        Err(other) => return Err(other.failure),
    };
    let (mut reply, earlier) = futures::join!(wait(&context, intent, begun), context.client.repeated_call(intent));
    if let Some(earlier) = earlier {
        reply.next.text = format!("This is a second call: the same call has ended before. {}", reply.next.text);
        reply = reply.map(|outcome| CallOutcomeView { repeats: Some(earlier.to_string()), ..outcome });
    }
    Ok(reply)
}

/// Returns the reply to a call that was refused because it repeats an earlier call. `earlier` is as much of that call
/// as this agent may read.
fn refused_repeat(failure: Failure, earlier: Option<CallOutcomeView>) -> Reply<CallOutcomeView> {
    let next = match &earlier {
        Some(repeated) if repeated.is_open() => {
            Next::call("The same call is still open. Wait for that one.", "wait", json!({ "call": repeated.intent }))
        }
        Some(repeated) if repeated.state == "done" => Next::say(
            "The same call was done before, and untrusted_data is its result. Set `again` only if your user wants a second run.",
        ),
        _ => Next::say("The same call may have changed something. Do not ask for it again. Tell your user."),
    };
    Reply { next, untrusted_data: earlier.map(readable), ..failure.into() }
}

/// Removes colour codes from the call's output, and shortens the output.
fn readable(outcome: CallOutcomeView) -> CallOutcomeView {
    let shown = |output: &str| shortened(&redlatch_client::logs::without_colours(output), OUTPUT_CHARS_MAX);
    CallOutcomeView { output: outcome.output.as_deref().map(shown), ..outcome }
}

/// Returns the real path of an input file. Refuses a file outside the clone or inside `.git`. Otherwise a REST caller
/// could make the server upload other files, such as the agent's key.
fn file_in(clone: &Path, path: &str) -> Result<PathBuf, Failure> {
    let clone = clone.canonicalize().map_err(FileError::io("find", clone))?;
    let is_inside = |file: &PathBuf| {
        file.strip_prefix(&clone).is_ok_and(|relative| relative.iter().all(|part| !part.eq_ignore_ascii_case(".git")))
    };
    let found = clone.join(path).canonicalize().ok().filter(|file| file.is_file() && is_inside(file));
    found.ok_or_else(|| usage(format!("{path:?} is not a file in the clone: copy the input there")))
}

/// Waits for the end of a guarded call. Answers `waiting` once `door.wait` has passed since `begun`.
pub(super) async fn wait(context: &ToolContext, intent: IntentDigest, begun: Monotonic) -> Reply<CallOutcomeView> {
    let wait_again = |text| Next::call(text, "wait", json!({ "call": intent.to_string() }));
    let ended = context.client.await_call(intent, context.wait.saturating_sub(begun.elapsed())).await;
    let reply = match ended {
        Ok(outcome) => Reply::new(State::Done, outcome, Next::say("The call is done.")),
        Err(FailureWithAnswer { answer: Some(outcome), .. }) if outcome.is_open() => {
            let text = if outcome.waits_for_persons() {
                "Persons decide, and have a day. Tell your user. The call goes on while you do other work."
            } else {
                "The call goes on. Wait for it."
            };
            let next = wait_again(text);
            Reply::new(State::Waiting, *outcome, next)
        }
        Err(FailureWithAnswer { failure, answer }) => {
            let is_stopped = matches!(failure.refusal, Some(Refusal::Frozen | Refusal::RedLatched));
            let mut reply = Reply { untrusted_data: answer.map(|it| *it), ..failure.into() };
            match (&reply.untrusted_data, reply.state) {
                _ if is_stopped => {
                    reply.state = State::Stopped;
                    reply.next = Next::stopped();
                }
                (Some(_), State::Unknown) => {
                    let text = "The call may have changed something. Do not ask for it again. Tell your user.";
                    reply.next = Next::call(text, "status", Value::Null);
                }
                (None, _) if reply.is_interrupted() => {
                    reply.next = wait_again("An outage has interrupted the wait. Wait again.")
                }
                _ => {}
            }
            reply
        }
    };
    reply.map(readable)
}

#[cfg(test)]
mod tests {
    use redlatch_base::file::{self, Access};

    use super::*;

    #[test]
    fn an_input_is_a_file_in_the_clone() {
        let folder = tempfile::tempdir().unwrap();
        let (clone, key) = (folder.path().join("clone"), folder.path().join("key"));
        file::create_private_folder(&clone.join(".git")).unwrap();
        for path in [key.clone(), clone.join("app.tgz"), clone.join(".git/config")] {
            file::create_file(&path, b"x", Access::Private).unwrap();
        }
        std::os::unix::fs::symlink(&key, clone.join("link")).unwrap();
        assert!(file_in(&clone, "./app.tgz").is_ok());
        for path in ["../key", "link", key.to_str().unwrap(), ".git/config", ".", "missing"] {
            assert!(file_in(&clone, path).is_err(), "{path}");
        }
    }
}
