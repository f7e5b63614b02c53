//! The one list of operations. MCP tools, REST routes, OpenAPI and docs/reference/tools.md are made from it.
//!
//! The MCP and REST servers both run an operation, such as `land`, through `ToolOperation::call`, which checks the
//! arguments, limits the time, and tells the agent about stops.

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

use crate::argument_types::{IdempotencyKey, usage};
use crate::context::ToolContext;
use crate::operations::{self, brain, call, inspect, landing, mission};
use crate::reply::{JsonMembers, Next, Reply, State};

/// Every call is answered within this time. Most hosts give up on a call after 60 seconds, and some after 30.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(24);
/// How long the nodes may take to say whose key this is.
const IDENTITY_TIMEOUT: Duration = Duration::from_secs(5);
/// The codes of the failures that a stop can cause.
const STOP_CODES: [&str; 5] = ["red_latched", "frozen", "sentinel_required", "epoch_fenced", "refused"];

/// What an operation does besides answering.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SideEffect {
    Reads,
    /// It continues the caller's own landing, if a restart has interrupted it.
    ResumesLanding,
    /// Permits nothing.
    WritesJournal,
    /// It proposes an action that cannot be undone. Others decide it.
    ProposesLanding,
    /// It proposes a call of an effector. Others decide it.
    ProposesCall,
    ReadsBrain,
    /// Permits nothing.
    WritesBrain,
}

impl SideEffect {
    pub(crate) fn word(self) -> &'static str {
        match self {
            SideEffect::Reads | SideEffect::ReadsBrain => "reads",
            SideEffect::ResumesLanding => "continues",
            SideEffect::WritesJournal => "records",
            SideEffect::ProposesLanding => "proposes",
            SideEffect::ProposesCall => "calls",
            SideEffect::WritesBrain => "stores",
        }
    }

    /// Whether the operation has the argument `key`. A repeated call with the same key has no second effect.
    pub(crate) fn has_key(self) -> bool {
        matches!(self, SideEffect::WritesJournal | SideEffect::ProposesLanding | SideEffect::ProposesCall)
    }
}

type ReplyFuture = BoxFuture<'static, Reply<Value>>;
/// Parses the arguments of a call, and returns its work. Fails if the arguments are invalid.
type StartCall = dyn Fn(Arc<ToolContext>, JsonMembers) -> Result<ReplyFuture, Failure> + Send + Sync;

pub(crate) struct ToolOperation {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) side_effect: SideEffect,
    /// JSON Schema of the arguments.
    pub(crate) input: JsonMembers,
    /// JSON Schema of the answer.
    pub(crate) output: JsonMembers,
    start: Box<StartCall>,
}

pub(crate) static CATALOG: LazyLock<[ToolOperation; 23]> = LazyLock::new(|| {
    use SideEffect::{ProposesCall, ProposesLanding, Reads, ReadsBrain, ResumesLanding, WritesBrain, WritesJournal};
    [
        ToolOperation::new(
            "status",
            Reads,
            inspect::status,
            "Says whether you may work, and what to do next. Names your branch, its checks, the queue, and any stop or problem.",
        ),
        ToolOperation::new(
            "land",
            ProposesLanding,
            landing::land,
            "Lands a commit on a protected branch, in place of git push. redlatch runs the checks, and then its verifiers or persons decide. In the answer, `landing` is the id for `wait`, and `request` (in the queue) and `intent` (up for approval) are ids for `withdraw`.",
        ),
        ToolOperation::new(
            "actions",
            Reads,
            call::actions,
            "Lists the guarded actions, such as a deployment or a publication, with their arguments.",
        ),
        ToolOperation::new(
            "call",
            ProposesCall,
            call::call,
            "Asks for a guarded action. If it is approved, redlatch runs it with its own credentials, and you get the output.",
        ),
        ToolOperation::new(
            "wait",
            ResumesLanding,
            operations::wait,
            "Waits for the result of `land`, for a command that redlatch runs for you, or for your next step in a mission. Repeat it while the state is waiting.",
        ),
        ToolOperation::new(
            "withdraw",
            WritesJournal,
            landing::withdraw,
            "Withdraws your landing, or a command that you have asked redlatch to run, unless its approval is already final.",
        ),
        ToolOperation::new("queue", Reads, landing::queue, "Lists the landing requests, and what each one waits for."),
        ToolOperation::new(
            "check_log",
            Reads,
            inspect::check_log,
            "Says whether a check has passed or failed, and reads the end of its log.",
        ),
        ToolOperation::new(
            "receipt",
            Reads,
            inspect::receipt,
            "Says what became of a landing or a call, with a receipt that proves its last step offline.",
        ),
        ToolOperation::new(
            "journal",
            Reads,
            inspect::journal,
            "Reads one page of the journal, which records every request and decision.",
        ),
        ToolOperation::new(
            "autonomy",
            Reads,
            inspect::autonomy,
            "Says whether you may act without a person: how often persons have agreed with you, and what more trust needs.",
        ),
        ToolOperation::new(
            "mission_new",
            WritesJournal,
            mission::propose,
            "Proposes a mission: a goal, and steps that each need proof. A person confirms it.",
        ),
        ToolOperation::new(
            "mission_next",
            Reads,
            mission::next,
            "Says what a mission waits for, and names your next call. Shows a run with its live log.",
        ),
        ToolOperation::new(
            "mission_update",
            WritesJournal,
            mission::update,
            "Reports that a step of your mission is done, reports something unforeseen, or ends the mission.",
        ),
        ToolOperation::new(
            "north",
            ReadsBrain,
            brain::north,
            "Says where to start a task: the best files and symbols, notes that agents and persons have left on them, and who works on them. Its verdict is act (start there), verify (read them first) or abstain (it does not know).",
        ),
        ToolOperation::new(
            "seek",
            ReadsBrain,
            brain::seek,
            "Finds files, symbols, sections and notes by words or by a name. It sees only what is committed.",
        ),
        ToolOperation::new(
            "context",
            ReadsBrain,
            brain::context,
            "Reads source, with the signatures of its neighbours, its tests and its notes.",
        ),
        ToolOperation::new(
            "impact",
            ReadsBrain,
            brain::impact,
            "Lists what a change reaches: dependants, tests, documents, and related files that may need a change.",
        ),
        ToolOperation::new(
            "remember",
            WritesBrain,
            brain::remember,
            "Keeps a signed note for later agents and persons. Also tells them which files you work on, or reports a wrong answer.",
        ),
        ToolOperation::new(
            "recall",
            ReadsBrain,
            brain::recall,
            "Lists notes and other records, or shows one with its history.",
        ),
        ToolOperation::new(
            "prove",
            WritesBrain,
            brain::prove,
            "Lists what a change of a file reaches. Then `apply` may change that file once, within ten minutes.",
        ),
        ToolOperation::new(
            "apply",
            WritesBrain,
            brain::apply,
            "Previews a patch. With a message, it creates a commit on no branch. Call `prove` for each touched file first.",
        ),
        ToolOperation::new(
            "jobs",
            WritesBrain,
            brain::jobs,
            "Lists the long jobs of the code index, or shows one by its id. Also updates the index, or cancels a job of yours.",
        ),
    ]
});

pub(crate) fn find(name: &str) -> Option<&'static ToolOperation> {
    CATALOG.iter().find(|it| it.name == name)
}

/// The JSON Schema of a type. It has no references, because many hosts do not follow them.
fn schema_of<T: JsonSchema>() -> JsonMembers {
    let settings = SchemaSettings::draft2020_12().with(|settings| {
        settings.inline_subschemas = true;
        settings.meta_schema = None;
    });
    // Hosts warn about formats that they do not know, such as `uint16`.
    let without_formats = RecursiveTransform(|schema: &mut Schema| {
        // The format `uint32` implies an upper limit, so state that limit as a maximum instead.
        if schema.remove("format").is_some_and(|format| format == "uint32") && schema.get("maximum").is_none() {
            schema.insert("maximum".to_owned(), u32::MAX.into());
        }
    });
    let mut schema = settings.with_transform(without_formats).into_generator().into_root_schema_for::<T>();
    schema.remove("title");
    schema.as_object().cloned().unwrap_or_default()
}

/// Lets each optional argument be `null`. Some models write that for every argument that they do not use.
fn allow_null(input: &mut JsonMembers) {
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

impl ToolOperation {
    fn new<I, D, F>(
        name: &'static str,
        side_effect: SideEffect,
        run: fn(Arc<ToolContext>, I) -> F,
        about: &'static str,
    ) -> ToolOperation
    where
        I: DeserializeOwned + JsonSchema + 'static,
        D: Serialize + JsonSchema + 'static,
        F: Future<Output = Result<Reply<D>, Failure>> + Send + 'static,
    {
        let start = move |context, arguments| -> Result<ReplyFuture, Failure> {
            let input = serde_path_to_error::deserialize(Value::Object(arguments)).map_err(|error| {
                let text = match error.path().iter().next() {
                    Some(_) => format!("invalid argument `{}`: {}", error.path(), error.inner()),
                    None => format!("invalid arguments: {}", error.inner()),
                };
                usage(text).hint(format!("Correct the call by the schema of {name}."))
            })?;
            let running = run(context, input);
            Ok(Box::pin(async move {
                let reply = running.await.unwrap_or_else(Reply::from);
                reply.map(|data| serde_json::to_value(data).unwrap_or_default())
            }))
        };
        let mut input = schema_of::<I>();
        // Drop the description of the arguments' type, because `about` describes the operation.
        input.remove("description");
        // Some hosts refuse an object without this member.
        input.entry("properties").or_insert(Value::Object(JsonMembers::new()));
        allow_null(&mut input);
        ToolOperation { name, about, side_effect, input, output: schema_of::<Reply<D>>(), start: Box::new(start) }
    }

    /// Runs the operation, and answers within [`ANSWER_TIMEOUT`]. Unfinished work goes on in the background, even if
    /// the caller has disconnected.
    ///
    /// # Errors
    /// [`Failure`] if the arguments do not fit the schema.
    pub(crate) async fn call(
        &'static self,
        context: &Arc<ToolContext>,
        mut arguments: JsonMembers,
    ) -> Result<Reply<Value>, Failure> {
        // Treat a known argument that is `null` as absent. Keep unknown arguments, so that parsing still sees them.
        arguments.retain(|name, value| !value.is_null() || self.input["properties"].get(name).is_none());
        // Generate a missing key here, so that the advice to repeat an interrupted call includes the same key.
        if matches!(self.side_effect, SideEffect::WritesJournal | SideEffect::ProposesCall)
            && !arguments.contains_key("key")
        {
            arguments.insert("key".to_owned(), IdempotencyKey::generate().0.into());
        }
        arguments.values_mut().for_each(as_integer_if_whole);
        let running = (self.start)(Arc::clone(context), arguments.clone())?;
        // Publish what the agent is doing. `wait` keeps the activity that it waits for.
        if self.side_effect != SideEffect::ResumesLanding {
            let target = ["mission", "ref", "action"].iter().find_map(|it| arguments.get(*it)?.as_str());
            context
                .activity
                .send_replace(format!("{} {}", self.name, target.unwrap_or_default()).trim_end().to_owned());
        }
        let task = world::spawn(self.run(Arc::clone(context), running));
        let mut reply = match world::timeout(ANSWER_TIMEOUT, task).await {
            Ok(Ok(reply)) => reply,
            _ => Failure::new(ExitCode::Indeterminate, "the request has not ended in time").into(),
        };
        if reply.is_interrupted() && reply.next.tool.is_none() {
            reply.next = match self.side_effect {
                // Do not offer the same arguments for a landing, because HEAD may be another commit by then.
                SideEffect::ProposesLanding => {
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
    async fn run(&self, context: Arc<ToolContext>, running: ReplyFuture) -> Reply<Value> {
        let works_without_nodes = match self.side_effect {
            SideEffect::Reads | SideEffect::ReadsBrain => true,
            // If no brain service is configured, a write to the brain changes only the caller's clone.
            SideEffect::WritesBrain => context.client.config().brain.is_empty(),
            _ => false,
        };
        match context.check_agent(IDENTITY_TIMEOUT).await {
            Err(failure) if failure.code != ExitCode::Unavailable || !works_without_nodes => {
                return context.client.config().with_start_hint(failure).into();
            }
            _ => {}
        }
        let mut reply = running.await;
        let is_waiting = reply.state == State::Waiting && reply.next.tool.as_deref() == Some("wait");
        let may_be_stop = reply.code.as_deref().is_some_and(|it| STOP_CODES.contains(&it));
        if may_be_stop && !matches!(self.side_effect, SideEffect::ReadsBrain | SideEffect::WritesBrain) {
            match context.client.own_stop().await {
                Ok(Some(OwnStop::Covers(_))) => {
                    reply.state = State::Stopped;
                    reply.next = Next::stopped();
                }
                Ok(Some(OwnStop::Pending)) => reply.next = Next::pending(),
                _ => {}
            }
        }
        if (is_waiting || may_be_stop || reply.state == State::Stopped)
            && let Some(stops) = context.client.describe_stops().await
        {
            reply.name_stops(&stops);
        }
        reply
    }
}
