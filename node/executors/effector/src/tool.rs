//! Calls one tool of an MCP server, for an action whose definition has the key `tool`.
//!
//! The effector starts the server as a child process, for only one call. The definition *pins* the tool by the digest
//! of its input schema, and a server whose tool has another schema is refused.

use std::time::Duration;

use redlatch_base::world;
use redlatch_types::Digest;
use rmcp::ServiceExt;
use rmcp::model::CallToolRequestParams;
use rmcp::service::{RoleClient, RunningService};
use serde_json::{Map, Value};
use tokio::io::AsyncReadExt;

use crate::definition::Tool;
use crate::process::Process;

/// How long a server may take to start and to list its tools.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Most bytes of all messages of a server.
const ANSWER_BYTES_MAX: u64 = 16 << 20;

/// A server that has the pinned tool. It has not been called.
pub(crate) struct Server {
    client: RunningService<RoleClient, ()>,
    name: String,
}

impl Server {
    /// Connects to a started server, and compares its tool with the definition. The error quotes nothing of the server,
    /// because the journal keeps the error's text.
    pub(crate) async fn connect(process: &mut Process, tool: &Tool) -> Result<Server, String> {
        let streams = process.child.stdout.take().zip(process.child.stdin.take());
        let listed = async {
            let (from_server, to_server) = streams?;
            // `()` is rmcp's client without any handlers.
            let client = ().serve((from_server.take(ANSWER_BYTES_MAX), to_server)).await.ok()?;
            let tools = client.list_all_tools().await.ok()?;
            Some((client, tools))
        };
        let listed = world::timeout(START_TIMEOUT, listed).await.ok().flatten();
        let (client, tools) = listed.ok_or("the MCP server has not listed its tools")?;
        let name = tool.name.clone();
        let found = tools.iter().find(|it| it.name == name).ok_or(format!("the MCP server has no tool {name}"))?;
        let mut schema = Value::Object((*found.input_schema).clone());
        schema.sort_all_objects();
        let digest = Digest::of(schema.to_string().as_bytes()).to_string();
        if digest == tool.schema {
            Ok(Server { client, name })
        } else {
            Err(format!("the schema of {name} is not the pinned one; if you accept it, set tool.schema = \"{digest}\""))
        }
    }

    /// Sends one `tools/call`, and never repeats it. Returns whether the tool has succeeded, and its answer.
    pub(crate) async fn call(&self, members: Map<String, Value>) -> (bool, String) {
        let request = CallToolRequestParams::new(self.name.clone()).with_arguments(members);
        // Use the peer's `call_tool`, because `self.client.call_tool` may send a second request.
        match self.client.peer().call_tool(request).await {
            Ok(result) => {
                let parts = result.content.iter().map(|it| match it.as_text() {
                    Some(part) => format!("{}\n", part.text),
                    None => format!("{}\n", serde_json::json!(it)),
                });
                let structured = result.structured_content.as_ref().filter(|_| result.content.is_empty());
                (result.is_error != Some(true), parts.chain(structured.map(Value::to_string)).collect())
            }
            Err(error) => (false, format!("{error}\n")),
        }
    }
}
