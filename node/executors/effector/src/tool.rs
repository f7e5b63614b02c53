//! Calls one tool of an MCP server, for an action whose definition has the key `tool`.
//!
//! The effector starts the server as a child process, for only one call. The definition pins the digest of the tool's
//! input schema, and a server with another schema is refused.

use std::time::Duration;

use redlatch_base::world;
use redlatch_types::Digest;
use rmcp::ServiceExt;
use rmcp::model::CallToolRequestParams;
use rmcp::service::{RoleClient, RunningService};
use serde_json::{Map, Value};
use tokio::io::AsyncReadExt;

use crate::definition::Tool;
use crate::process::CallProcess;

/// How long a server may take to start and to list its tools.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Most bytes of all messages of a server.
const ANSWER_BYTES_MAX: u64 = 16 << 20;

/// A server that has the pinned tool. It has not been called.
pub(crate) struct ToolServer {
    client: RunningService<RoleClient, ()>,
    name: String,
}

pub(crate) struct ToolReply {
    pub(crate) has_succeeded: bool,
    pub(crate) text: String,
}

impl ToolServer {
    /// Connects to a started server, and compares its tool with the definition. The error quotes nothing of the server,
    /// because the journal keeps the error's text.
    pub(crate) async fn connect(process: &mut CallProcess, tool: &Tool) -> Result<ToolServer, String> {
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
            Ok(ToolServer { client, name })
        } else {
            Err(format!("the schema of {name} is not the pinned one; if you accept it, set tool.schema = \"{digest}\""))
        }
    }

    /// Sends one `tools/call`, and never repeats it.
    pub(crate) async fn call(&self, arguments: Map<String, Value>) -> ToolReply {
        let request = CallToolRequestParams::new(self.name.clone()).with_arguments(arguments);
        // Use the peer's `call_tool`, because `self.client.call_tool` may send a second request.
        match self.client.peer().call_tool(request).await {
            Ok(result) => {
                let parts = result.content.iter().map(|content| match content.as_text() {
                    Some(part) => format!("{}\n", part.text),
                    None => format!("{}\n", serde_json::json!(content)),
                });
                let structured = result.structured_content.as_ref().filter(|_| result.content.is_empty());
                let text = parts.chain(structured.map(Value::to_string)).collect();
                ToolReply { has_succeeded: result.is_error != Some(true), text }
            }
            Err(error) => ToolReply { has_succeeded: false, text: format!("{error}\n") },
        }
    }
}
