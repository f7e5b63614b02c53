//! The one list of operations. MCP tools, REST routes, OpenAPI and docs/reference/tools.md are made from it.
//!
//! An *operation* is one thing that an agent can ask for, such as `land`. The MCP and REST servers both run it through
//! `Operation::call`, which checks the arguments, limits the time, and tells the agent about stops. In this file, an
//! `Effect` is the kind of side effect that an operation has, and a *host* is the program that runs the agent.

#[cfg(test)]
mod tests;

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use futures::future::BoxFuture;
use redlatch_base::world;
use redlatch_client::red::OwnStop;
use redlatch_client::{ExitCode, Failure};
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::context::Door;
use crate::operations::{self, brain, call, inspect, landing, mission};
use crate::reply::{Arguments, Next, Reply, State};
use crate::words::{Key, usage};

/// Every call is answered within this time. Most hosts give up on a call after 60 seconds, and some after 30.
const ANSWER_TIME: Duration = Duration::from_secs(24);
/// How long the nodes may take to say whose key this is.
const IDENTITY_TIMEOUT: Duration = Duration::from_secs(5);
/// The codes of the failures that a stop can cause.
const CODES_OF_STOPS: [&str; 5] = ["red_latched", "frozen", "sentinel_required", "epoch_fenced", "refused"];

/// What an operation does besides answering.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Reads,
    /// It continues the caller's own landing, if a restart has interrupted it.
    Continues,
    /// It writes to the journal, and permits nothing.
    Records,
    /// It proposes an action that cannot be undone. Others decide it.
    Proposes,
    /// It proposes a call of an effector. Others decide it.
    Calls,
    /// It only reads, from the brain.
    Asks,
    /// It writes to the brain, and permits nothing.
    Stores,
}

impl Effect {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Effect::Reads | Effect::Asks => "reads",
            Effect::Continues => "continues",
            Effect::Records => "records",
            Effect::Proposes => "proposes",
            Effect::Calls => "calls",
            Effect::Stores => "stores",
        }
    }

    /// Whether the operation has the argument `key`. A repeated call with the same key has no second effect.
    pub(crate) fn has_key(self) -> bool {
        matches!(self, Effect::Records | Effect::Proposes | Effect::Calls)
    }
}

/// The work of one call.
type Running = BoxFuture<'static, Reply<Value>>;
/// Parses the arguments of a call, and returns its work. Fails if the arguments are invalid.
type Start = dyn Fn(Arc<Door>, Arguments) -> Result<Running, Failure> + Send + Sync;

pub(crate) struct Operation {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) effect: Effect,
    /// JSON Schema of the arguments.
    pub(crate) input: Arguments,
    /// JSON Schema of the answer.
    pub(crate) output: Arguments,
    start: Box<Start>,
}

pub(crate) static CATALOG: LazyLock<[Operation; 23]> = LazyLock::new(|| {
    use Effect::{Asks, Calls, Continues, Proposes, Reads, Records, Stores};
    [
        Operation::new(
            "status",
            Reads,
            inspect::status,
            "Says whether you may work, and what to do next. Names your branch, its checks, the queue, and any stop or problem.",
        ),
        Operation::new(
            "land",
            Proposes,
            landing::land,
            "Lands a commit on a protected branch, in place of git push. redlatch runs the checks, and then its verifiers or persons decide. In the answer, `landing` is the id for `wait`, and `request` (in the queue) and `intent` (up for approval) are ids for `withdraw`.",
        ),
        Operation::new(
            "actions",
            Reads,
            call::actions,
            "Lists the guarded actions, such as a deployment or a publication, with their arguments.",
        ),
        Operation::new(
            "call",
            Calls,
            call::call,
            "Asks for a guarded action. If it is approved, redlatch runs it with its own credentials, and you get the output.",
        ),
        Operation::new(
            "wait",
            Continues,
            operations::wait,
            "Waits for the result of `land`, for a command that redlatch runs for you, or for your next step in a mission. Repeat it while the state is waiting.",
        ),
        Operation::new(
            "withdraw",
            Records,
            landing::withdraw,
            "Withdraws your landing, or a command that you have asked redlatch to run, unless its approval is already final.",
        ),
        Operation::new("queue", Reads, landing::queue, "Lists the landing requests, and what each one waits for."),
        Operation::new(
            "check_log",
            Reads,
            inspect::check_log,
            "Says whether a check has passed or failed, and reads the end of its log.",
        ),
        Operation::new(
            "receipt",
            Reads,
            inspect::receipt,
            "Says what became of a landing or a call, with a receipt that proves its last step offline.",
        ),
        Operation::new(
            "journal",
            Reads,
            inspect::journal,
            "Reads one page of the journal, which records every request and decision.",
        ),
        Operation::new(
            "autonomy",
            Reads,
            inspect::autonomy,
            "Says whether you may act without a person: how often persons have agreed with you, and what more trust needs.",
        ),
        Operation::new(
            "mission_new",
            Records,
            mission::propose,
            "Proposes a mission: a goal, and steps that each need proof. A person confirms it.",
        ),
        Operation::new(
            "mission_next",
            Reads,
            mission::next,
            "Says what a mission waits for, and names your next call. Shows a run with its live log.",
        ),
        Operation::new(
            "mission_update",
            Records,
            mission::update,
            "Reports that a step of your mission is done, reports something unforeseen, or ends the mission.",
        ),
        Operation::new(
            "north",
            Asks,
            brain::north,
            "Says where to start a task: the best files and symbols, notes that agents and persons have left on them, and who works on them. Its verdict is act (start there), verify (read them first) or abstain (it does not know).",
        ),
        Operation::new(
            "seek",
            Asks,
            brain::seek,
            "Finds files, symbols, sections and notes by words or by a name. It sees only what is committed.",
        ),
        Operation::new(
            "context",
            Asks,
            brain::context,
            "Reads source, with the signatures of its neighbours, its tests and its notes.",
        ),
        Operation::new(
            "impact",
            Asks,
            brain::impact,
            "Lists what a change reaches: dependants, tests, documents, and related files that may need a change.",
        ),
        Operation::new(
            "remember",
            Stores,
            brain::remember,
            "Keeps a signed note for later agents and persons. Also tells them which files you work on, or reports a wrong answer.",
        ),
        Operation::new("recall", Asks, brain::recall, "Lists notes and other records, or shows one with its history."),
        Operation::new(
            "prove",
            Stores,
            brain::prove,
            "Lists what a change of a file reaches. Then `apply` may change that file once, within ten minutes.",
        ),
        Operation::new(
            "apply",
            Stores,
            brain::apply,
            "Previews a patch. With a message, it creates a commit on no branch. Call `prove` for each touched file first.",
        ),
        Operation::new(
            "jobs",
            Stores,
            brain::jobs,
            "Lists the long jobs of the code index, or shows one by its id. Also updates the index, or cancels a job of yours.",
        ),
    ]
});

pub(crate) fn find(name: &str) -> Option<&'static Operation> {
    CATALOG.iter().find(|it| it.name == name)
}

/// The JSON Schema of a type. It has no references, because many hosts do not follow them.
fn schema_of<T: JsonSchema>() -> Arguments {
    let settings = SchemaSettings::draft2020_12().with(|it| {
        it.inline_subschemas = true;
        it.meta_schema = None;
    });
    // Hosts warn about formats that they do not know, such as `uint16`.
    let without_formats = RecursiveTransform(|it: &mut Schema| {
        // The format `uint32` implies an upper limit, so state that limit as a maximum instead.
        if it.remove("format").is_some_and(|format| format == "uint32") && it.get("maximum").is_none() {
            it.insert("maximum".to_owned(), u32::MAX.into());
        }
    });
    let mut schema = settings.with_transform(without_formats).into_generator().into_root_schema_for::<T>();
    schema.remove("title");
    schema.as_object().cloned().unwrap_or_default()
}

/// Lets each optional argument be `null`. Some models write that for every argument that they do not use.
fn allow_null(input: &mut Arguments) {
    let required = input.get("required").and_then(Value::as_array).cloned().unwrap_or_default();
    for (name, schema) in input["properties"].as_object_mut().into_iter().flatten() {
        if schema["type"].is_string() && !required.contains(&json!(name)) {
            schema["type"] = json!([schema["type"], "null"]);
            if let Some(Value::Array(values)) = schema.get_mut("enum") {
                values.push(Value::Null);
            }
        }
    }
}

/// Turns a number such as `2.0` into `2`. JSON Schema counts `2.0` as an integer, and some hosts write integers that
/// way.
fn as_integer_if_whole(value: &mut Value) {
    if let Some(whole) = value.as_f64().and_then(|it| it.to_string().parse::<u32>().ok()) {
        *value = whole.into();
    }
}

impl Operation {
    fn new<I, D, F>(name: &'static str, effect: Effect, run: fn(Arc<Door>, I) -> F, about: &'static str) -> Operation
    where
        I: DeserializeOwned + JsonSchema + 'static,
        D: Serialize + JsonSchema + 'static,
        F: Future<Output = Result<Reply<D>, Failure>> + Send + 'static,
    {
        let start = move |door, arguments| -> Result<Running, Failure> {
            let input = serde_path_to_error::deserialize(Value::Object(arguments)).map_err(|error| {
                let text = match error.path().iter().next() {
                    Some(_) => format!("invalid argument `{}`: {}", error.path(), error.inner()),
                    None => format!("invalid arguments: {}", error.inner()),
                };
                usage(text).hint(format!("Correct the call by the schema of {name}."))
            })?;
            let running = run(door, input);
            Ok(Box::pin(async move {
                let reply = running.await.unwrap_or_else(Reply::from);
                reply.map(|data| serde_json::to_value(data).unwrap_or_default())
            }))
        };
        let mut input = schema_of::<I>();
        // Drop the description of the arguments' type, because `about` describes the operation.
        input.remove("description");
        // Some hosts refuse an object without this member.
        input.entry("properties").or_insert(Value::Object(Arguments::new()));
        allow_null(&mut input);
        Operation { name, about, effect, input, output: schema_of::<Reply<D>>(), start: Box::new(start) }
    }

    /// Runs the operation, and answers within [`ANSWER_TIME`]. Unfinished work goes on in the background, even if the
    /// caller has disconnected.
    ///
    /// # Errors
    /// [`Failure`] if the arguments do not fit the schema.
    pub(crate) async fn call(
        &'static self,
        door: &Arc<Door>,
        mut arguments: Arguments,
    ) -> Result<Reply<Value>, Failure> {
        // Treat a known argument that is `null` as absent. Keep unknown arguments, so that parsing still sees them.
        arguments.retain(|name, it| !it.is_null() || self.input["properties"].get(name).is_none());
        // Generate a missing key here, so that the advice to repeat an interrupted call includes the same key.
        if matches!(self.effect, Effect::Records | Effect::Calls) && !arguments.contains_key("key") {
            arguments.insert("key".to_owned(), Key::generate().0.into());
        }
        arguments.values_mut().for_each(as_integer_if_whole);
        let running = (self.start)(Arc::clone(door), arguments.clone())?;
        // Publish what the agent is doing. `wait` keeps the activity that it waits for.
        if self.effect != Effect::Continues {
            let object = ["mission", "ref", "action"].iter().find_map(|it| arguments.get(*it)?.as_str());
            door.activity.send_replace(format!("{} {}", self.name, object.unwrap_or_default()).trim_end().to_owned());
        }
        let task = world::spawn(self.run(Arc::clone(door), running));
        let mut reply = match world::timeout(ANSWER_TIME, task).await {
            Ok(Ok(reply)) => reply,
            _ => Failure::new(ExitCode::Indeterminate, "the request has not ended in time").into(),
        };
        if reply.is_interrupted() && reply.next.tool.is_none() {
            reply.next = match self.effect {
                // Do not offer the same arguments for a landing, because HEAD may be another commit by then.
                Effect::Proposes => {
                    Next::say("Repeat the call in a minute, with the id of the same commit as `commit`.")
                }
                _ => Next::call(
                    &format!("Use `{}` again in a minute, with these arguments. That has no second effect.", self.name),
                    self.name,
                    arguments.into(),
                ),
            };
        }
        Ok(reply)
    }

    /// Checks that the key is an agent's, and then does the work. If a stop may explain the result, adds that to the
    /// reply. Some operations run even while the nodes are unavailable, and so without the check.
    async fn run(&self, door: Arc<Door>, running: Running) -> Reply<Value> {
        let works_without_nodes = match self.effect {
            Effect::Reads | Effect::Asks => true,
            // If no brain service is configured, a write to the brain changes only the caller's clone.
            Effect::Stores => door.client.config().brain.is_empty(),
            _ => false,
        };
        match door.check_agent(IDENTITY_TIMEOUT).await {
            Err(failure) if failure.code != ExitCode::Unavailable || !works_without_nodes => {
                return door.client.config().with_start_hint(failure).into();
            }
            _ => {}
        }
        let mut reply = running.await;
        let is_waiting = reply.state == State::Waiting && reply.next.tool.as_deref() == Some("wait");
        let may_be_stop = reply.code.as_deref().is_some_and(|it| CODES_OF_STOPS.contains(&it));
        if may_be_stop && !matches!(self.effect, Effect::Asks | Effect::Stores) {
            match door.client.own_stop().await {
                Ok(Some(OwnStop::Covers(_))) => {
                    reply.state = State::Stopped;
                    reply.next = Next::stopped();
                }
                Ok(Some(OwnStop::Pending)) => reply.next = Next::pending(),
                _ => {}
            }
        }
        if (is_waiting || may_be_stop || reply.state == State::Stopped)
            && let Some(stops) = door.client.describe_stops().await
        {
            reply.name_stops(&stops);
        }
        reply
    }
}
