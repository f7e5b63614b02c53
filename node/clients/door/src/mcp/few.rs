//! `mcp --few-tools`: a short list of tools, because a model reads the whole list in every session.
//!
//! When the MCP server starts, it finds out which tools the agent needs. It lists only those tools, and leaves out the
//! schemas of their answers. One extra tool, `more`, describes and calls the unlisted tools that only read. So the list
//! never has to change during a session. That matters, because some agent hosts would miss a change. A tool that writes
//! is always listed, so that the host's rules for its name apply.

use std::time::Duration;

use redlatch_base::world;
use redlatch_client::{Client, Failure, brain};
use rmcp::model::{Tool, ToolAnnotations};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::argument_types::usage;
use crate::catalog::{CATALOG, SideEffect, ToolOperation};
use crate::operations::mission;
use crate::reply::{JsonMembers, Next, Reply, State};

/// The name of the tool that reaches all tools outside the list.
pub(super) const MORE: &str = "more";
const ABOUT_MORE: &str = "Reaches redlatch's other tools, which only read. \
    Without `arguments`, it describes the tool. With `arguments`, even {}, it calls the tool.";
/// The name of the tool whose answer is short, unless the argument [`MANIFEST`] is true.
pub(super) const STATUS: &str = "status";
const MANIFEST: &str = "manifest";
/// The name and purpose of each tool that may be unlisted. The description of `more` quotes these purposes.
const PURPOSES: [(&str, &str); 11] = [
    ("actions", "list deployments and other commands that redlatch runs for you after approval"),
    ("queue", "list waiting landings"),
    ("receipt", "get signed proof of what became of a landing"),
    ("journal", "read past decisions"),
    ("autonomy", "see whether you may land without a person"),
    ("mission_next", "get its next step"),
    ("north", "find where to start"),
    ("seek", "search the code"),
    ("context", "read found code"),
    ("impact", "see what a change reaches"),
    ("recall", "read notes"),
];
/// How long the starting server waits for the nodes to report the facts in `ToolSelection`.
const FACTS_TIMEOUT: Duration = Duration::from_secs(2);
/// JSON Schema keywords that the short list leaves out. The server still checks the arguments against these rules, and
/// its error says which rule an argument breaks.
const OMITTED_KEYWORDS: [&str; 4] = ["pattern", "default", "minimum", "maximum"];

/// The facts that decide which tools are listed. An unknown fact counts as true.
#[derive(Clone, Copy, Debug)]
pub(super) struct ToolSelection {
    /// The brain's program is installed.
    has_brain: bool,
    /// One of the agent's scopes has an effector, so the agent can make guarded calls.
    has_calls: bool,
    /// The agent has a live mission.
    has_mission: bool,
    /// The service of a git gate runs, so there is a landing queue.
    has_queue: bool,
}

pub(super) struct RequestedTool {
    pub(super) operation: &'static ToolOperation,
    /// `None` if the agent asks `more` only for the tool's description.
    pub(super) arguments: Option<JsonMembers>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct MoreArguments {
    tool: String,
    arguments: Option<JsonMembers>,
}

impl ToolSelection {
    pub(super) async fn of(client: &Client) -> ToolSelection {
        let client = &client.with_deadline(FACTS_TIMEOUT);
        let has_brain = brain::program().is_ok();
        let facts = Box::pin(async { futures::join!(client.signer(), mission::own(client), client.queue()) });
        let Ok((signer, mission, queue)) = world::timeout(FACTS_TIMEOUT, facts).await else {
            return ToolSelection { has_brain, has_calls: true, has_mission: true, has_queue: true };
        };
        ToolSelection {
            has_brain,
            has_calls: signer.ok().is_none_or(|(agent, rules)| {
                agent.subject.scopes.iter().any(|scope| rules.effector_address(scope).is_some())
            }),
            has_mission: !matches!(mission, Ok(None)),
            has_queue: queue.ok().is_none_or(|it| !it.carriers.is_empty()),
        }
    }

    fn lists(self, tool: &str) -> bool {
        match tool {
            "status" | "land" | "wait" | "withdraw" | "check_log" | "call" | "mission_new" | "mission_update" => true,
            "queue" => self.has_queue,
            "actions" => self.has_calls,
            "mission_next" => self.has_mission,
            "north" | "seek" | "context" | "impact" | "remember" | "prove" | "apply" | "jobs" => self.has_brain,
            _ => false,
        }
    }

    fn unlisted(self) -> impl Iterator<Item = &'static ToolOperation> {
        CATALOG.iter().filter(move |operation| {
            !self.lists(operation.name) && matches!(operation.side_effect, SideEffect::Reads | SideEffect::ReadsBrain)
        })
    }

    /// Returns the short list: the listed tools, followed by `more`.
    pub(super) fn tools(self) -> Vec<Tool> {
        let listed = CATALOG.iter().filter(|it| self.lists(it.name));
        let purposes = PURPOSES.iter().filter(|(name, _)| !self.lists(name));
        let purposes = Vec::from_iter(purposes.map(|(name, purpose)| format!("{name}: {purpose}"))).join("; ");
        let names = Vec::from_iter(self.unlisted().map(|it| it.name));
        let input = json!({
            "type": "object",
            "properties": {
                "tool": { "type": "string", "description": purposes, "enum": names },
                "arguments": { "type": ["object", "null"], "additionalProperties": true },
            },
            "required": ["tool"],
            "additionalProperties": false,
        });
        let hints = ToolAnnotations::new().read_only(true);
        let more = Tool::new(MORE, ABOUT_MORE, input.as_object().cloned().unwrap_or_default()).with_annotations(hints);
        listed.map(|operation| super::tool(operation, short_input(operation))).chain([more]).collect()
    }

    /// Parses the arguments of `more`.
    ///
    /// Refuses a listed tool. The host may have rules for that tool's name, and a call through `more` would avoid them.
    pub(super) fn read_more(self, arguments: JsonMembers) -> Result<RequestedTool, Failure> {
        let more = serde_json::from_value::<MoreArguments>(Value::Object(arguments));
        let more = more.map_err(|error| usage(format!("invalid arguments: {error}")))?;
        let operation = self.unlisted().find(|it| it.name == more.tool).ok_or_else(|| {
            usage("`more` does not have this tool").hint("Call a listed tool by its own name, or correct `tool`.")
        })?;
        Ok(RequestedTool { operation, arguments: more.arguments })
    }

    /// Rewrites advice that names a tool outside the list, so that the agent can follow it.
    pub(super) fn redirect(self, next: &mut Next) {
        for operation in self.unlisted() {
            let name = format!("`{}`", operation.name);
            next.text = next.text.replace(&name, &format!("{name} (through the tool `{MORE}`)"));
        }
        if let Some(tool) = next.tool.take_if(|it| !self.lists(it)) {
            let arguments = json!({ "tool": tool, "arguments": next.arguments.take().unwrap_or_default() });
            *next = Next::call(&next.text, MORE, arguments);
        }
    }
}

/// What `more` answers without `arguments`.
pub(super) fn describe(operation: &ToolOperation) -> Reply<Value> {
    let data = json!({ "tool": operation.name, "description": operation.about, "input_schema": operation.input });
    Reply::new(State::Done, data, Next::say("To call this tool, use `more` again, with `arguments`."))
}

/// Removes the argument `manifest`, and returns whether it was true. If its value is neither a boolean nor null, the
/// argument stays, so that the tool `status` refuses the call.
pub(super) fn take_manifest(arguments: &mut JsonMembers) -> bool {
    let is_wanted = arguments.get(MANIFEST) == Some(&Value::Bool(true));
    arguments.retain(|name, value| name != MANIFEST || !(value.is_boolean() || value.is_null()));
    is_wanted
}

/// The part of the answer of `status` that an agent needs for its work.
pub(super) fn short_status(whole: &Value) -> Value {
    let mut facts = whole["facts"].as_array().into_iter().flatten();
    let stops = facts.find(|fact| fact["name"] == "stops" && fact["freshness"] == "fresh");
    json!({
        "branch": whole["branch"],
        "checks": whole["checks"],
        "queue": whole["queue"],
        "stops": stops.and_then(|it| it["value"].as_str()).unwrap_or("unknown"),
        "problems": whole["problems"],
    })
}

/// A tool's input schema for the short list, without the `OMITTED_KEYWORDS`. `status` gains the argument `manifest`.
fn short_input(operation: &ToolOperation) -> JsonMembers {
    let mut input = operation.input.clone();
    if operation.name == STATUS {
        let about = "Also answer all facts about redlatch's services. That is long, and rarely needed.";
        input["properties"][MANIFEST] = json!({ "type": ["boolean", "null"], "description": about });
    }
    let properties = input["properties"].as_object_mut().into_iter().flat_map(|it| it.values_mut());
    for schema in properties.filter_map(Value::as_object_mut) {
        schema.retain(|keyword, _| !OMITTED_KEYWORDS.contains(&keyword.as_str()));
    }
    input
}

#[cfg(test)]
mod tests {
    use rmcp::model::ListToolsResult;

    use super::*;
    use crate::host::INSTRUCTION;

    /// Each bit is one fact.
    fn selection(bits: u8) -> ToolSelection {
        let [has_brain, has_calls, has_mission, has_queue] = [1, 2, 4, 8].map(|bit: u8| bits & bit != 0);
        ToolSelection { has_brain, has_calls, has_mission, has_queue }
    }

    fn length(tools: Vec<Tool>) -> usize {
        serde_json::to_string(&ListToolsResult::with_all_items(tools)).unwrap().chars().count()
    }

    #[test]
    fn every_selection_has_at_most_17_000_characters_and_reaches_every_tool_once() {
        println!("all tools: {} characters", length(crate::mcp::all_tools()));
        for selection in (0..16).map(selection) {
            let tools = selection.tools();
            for operation in CATALOG.iter() {
                let more = JsonMembers::from_iter([("tool".to_owned(), json!(operation.name))]);
                let is_listed = tools.iter().any(|it| it.name == operation.name);
                let is_reached = selection.read_more(more).is_ok();
                let lacks_brain = operation.side_effect == SideEffect::WritesBrain && !selection.has_brain;
                assert_eq!(u8::from(is_listed) + u8::from(is_reached), u8::from(!lacks_brain), "{}", operation.name);
                assert!(
                    !is_reached || matches!(operation.side_effect, SideEffect::Reads | SideEffect::ReadsBrain),
                    "{}",
                    operation.name
                );
                assert!(!is_reached || PURPOSES.iter().any(|(name, _)| *name == operation.name), "{}", operation.name);
            }
            let length = length(tools);
            println!("{selection:?}: {length} characters");
            assert!(length <= 17_000, "{selection:?}: {length}");
        }
    }

    #[test]
    fn the_instruction_says_which_of_its_tools_may_be_unlisted() {
        for operation in selection(0).unlisted() {
            let name = format!("`{}`", operation.name);
            assert!(!INSTRUCTION.replace(&format!("If the tool {name} is listed"), "").contains(&name), "{name}");
        }
    }

    #[test]
    fn the_short_status_has_no_facts_and_does_not_trust_stale_stops() {
        for (freshness, stops) in [("fresh", "none"), ("stale", "unknown")] {
            let facts = json!([{ "name": "stops", "freshness": freshness, "value": "none" }]);
            let short = short_status(&json!({ "branch": "main", "facts": facts, "problems": [] }));
            assert_eq!(
                short,
                json!({ "branch": "main", "checks": null, "queue": null, "stops": stops, "problems": [] })
            );
        }
    }

    #[test]
    fn advice_leads_through_more_only_to_a_tool_outside_the_list() {
        let advice = Next::call("Then call `receipt`.", "mission_next", json!({ "mission": "m7" }));
        let [mut without_mission, mut with_mission] = [advice.clone(), advice.clone()];
        selection(0).redirect(&mut without_mission);
        selection(4).redirect(&mut with_mission);
        assert_eq!(without_mission.text, "Then call `receipt` (through the tool `more`).");
        assert_eq!(without_mission.tool.as_deref(), Some(MORE));
        let RequestedTool { operation, arguments } =
            selection(0).read_more(without_mission.arguments.unwrap()).unwrap();
        assert_eq!((operation.name, &arguments), ("mission_next", &advice.arguments));
        assert_eq!((with_mission.tool, with_mission.arguments), (advice.tool, advice.arguments));
    }
}
