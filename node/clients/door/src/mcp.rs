//! `redlatch mcp`: the catalog as tools of the Model Context Protocol, on standard input and output.
//!
//! An agent host starts this command, and sends one JSON-RPC message on each line. The library `rmcp` implements the
//! protocol. This file checks each incoming line before the library parses it.

mod digests;
mod few;

use std::sync::Arc;

use clap::Args;
use redlatch_base::world;
use redlatch_client::{ExitCode, Failure};
use redlatch_link::json;
use redlatch_terminal::output::{self, ReaderState};
use redlatch_terminal::{CommonOptions, ExitResult};
use redlatch_types::records::Ingress;
use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, Implementation, ListToolsResult, PaginatedRequestParams,
    ServerCapabilities, ServerConfig, Tool, ToolAnnotations,
};
use rmcp::service::{RequestContext, ServerInitializeError};
use rmcp::{ErrorData, RoleServer, ServerHandler, ServiceExt};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream};

use self::few::{RequestedTool, ToolSelection};
use crate::catalog::{self, CATALOG, SideEffect, ToolOperation};
use crate::context::{ToolContext, ToolServerOptions};
use crate::host::INSTRUCTION;
use crate::input::{self, TooLong};
use crate::operations::landing;
use crate::reply::{JsonMembers, Reply};

const MESSAGE_BYTES_MAX: usize = 1 << 20;
/// The server reads a refused message up to this size, to find its id. Some hosts write the id last.
const REFUSED_BYTES_MAX: usize = 64 << 20;
/// JSON-RPC's code for an invalid request.
const INVALID_REQUEST: i32 = -32600;

/// Options of `redlatch mcp`.
#[derive(Args)]
pub struct Mcp {
    #[command(flatten)]
    door: ToolServerOptions,
    /// List only the tools that the agent needs at the start. The tool `more` reaches the others. `attach` sets this.
    #[arg(long)]
    few_tools: bool,
}

impl Mcp {
    /// Serves until the host closes standard input. Unfinished landings stay recorded, so that a later server can
    /// resume them.
    ///
    /// # Errors
    /// [`Failure`] if the configuration is not an agent's, or if the host does not speak the protocol.
    pub async fn run(&self, common: &CommonOptions) -> ExitResult {
        let context = ToolContext::open(&self.door, common, Ingress::Mcp).await?;
        world::spawn(landing::resume(Arc::clone(&context)));
        let selection = if self.few_tools { Some(ToolSelection::of(&context.client).await) } else { None };
        let tools = McpHandler { context: Arc::clone(&context), selection };
        let (to_server, requests) = tokio::io::duplex(1 << 16);
        let (answers, from_server) = tokio::io::duplex(1 << 16);
        world::spawn(pass_requests(to_server));
        let serving = async {
            match tools.serve((requests, answers)).await {
                Ok(server) => server.waiting().await.map(drop).map_err(|it| it.to_string()),
                Err(ServerInitializeError::ConnectionClosed(_)) => Ok(()),
                Err(error) => Err(error.to_string()),
            }
        };
        let (served, ()) = context.present_during(async { futures::join!(serving, pass_answers(from_server)) }).await;
        served.map(|()| 0).map_err(|why| {
            Failure::new(ExitCode::Error, format!("the MCP connection has failed: {why}"))
                .hint("an agent's host starts this command: run redlatch attach")
        })
    }
}

/// Passes each line of standard input to the MCP library. Answers an invalid line with its error.
async fn pass_requests(mut server: DuplexStream) {
    let mut lines = input::parts(b'\n', REFUSED_BYTES_MAX);
    while let Some(line) = lines.recv().await {
        match validate_line(line) {
            Ok(line) if server.write_all(&line).await.is_ok() => {}
            Err(error) if write_line(error.to_string()).await => {}
            // The write has failed, so the library or the host has stopped reading.
            _ => return,
        }
    }
}

/// The only member that the server reads of a message that is too long.
#[derive(Default, Deserialize)]
struct MessageIdOnly {
    id: Value,
}

/// Returns the line if it may be passed on, or else the JSON-RPC error that answers it. Refuses a line that is too
/// long, and JSON that only a lenient parser accepts. Two parsers could understand such JSON differently, for example
/// if a member occurs twice. A line that is not JSON at all is left to the library.
fn validate_line(line: Result<Vec<u8>, TooLong>) -> Result<Vec<u8>, Value> {
    let error = |id: &Value, why: String| json!({ "jsonrpc": "2.0", "id": id, "error": { "code": INVALID_REQUEST, "message": why } });
    let too_long = |id: &Value| error(id, format!("a message has at most {MESSAGE_BYTES_MAX} bytes: send less"));
    let line = line.map_err(|TooLong| too_long(&Value::Null))?;
    let text = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&line);
    if line.strip_suffix(b"\n").unwrap_or(&line).len() > MESSAGE_BYTES_MAX {
        return Err(too_long(&serde_json::from_slice::<MessageIdOnly>(text).unwrap_or_default().id));
    }
    match (json::read::<Value>(text), serde_json::from_slice::<Value>(text)) {
        (Err(why), Ok(lenient)) => Err(error(&lenient["id"], why)),
        _ => Ok(line),
    }
}

/// Copies the library's answers to standard output, until either side closes.
async fn pass_answers(server: DuplexStream) {
    let mut lines = BufReader::new(server).lines();
    while let Ok(Some(line)) = lines.next_line().await
        && write_line(line).await
    {}
}

/// Writes a line to standard output. Returns whether the host still reads.
async fn write_line(line: String) -> bool {
    world::blocking(move || output::write_text(&(line + "\n"))).await == Ok(ReaderState::Reads)
}

struct McpHandler {
    context: Arc<ToolContext>,
    /// With `--few-tools`, the facts that decide which tools are listed. `None` if the server lists all tools.
    selection: Option<ToolSelection>,
}

fn all_tools() -> Vec<Tool> {
    CATALOG
        .iter()
        .map(|operation| {
            tool(operation, operation.input.clone()).with_raw_output_schema(Arc::new(operation.output.clone()))
        })
        .collect()
}

fn tool(operation: &ToolOperation, input: JsonMembers) -> Tool {
    let hints = ToolAnnotations::new()
        .read_only(matches!(operation.side_effect, SideEffect::Reads | SideEffect::ReadsBrain))
        .destructive(matches!(operation.side_effect, SideEffect::ProposesLanding | SideEffect::ProposesCall))
        .idempotent(!matches!(
            operation.side_effect,
            SideEffect::WritesJournal | SideEffect::ProposesCall | SideEffect::WritesBrain
        ));
    Tool::new(operation.name, operation.about, input).with_annotations(hints)
}

impl ServerHandler for McpHandler {
    fn get_info(&self) -> ServerConfig {
        ServerConfig::new(ServerCapabilities::builder().enable_tools().build())
            .with_server_info(Implementation::new("redlatch", env!("CARGO_PKG_VERSION")))
            .with_instructions(INSTRUCTION)
    }

    async fn list_tools(
        &self,
        _: Option<PaginatedRequestParams>,
        _: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        Ok(ListToolsResult::with_all_items(self.selection.map_or_else(all_tools, ToolSelection::tools)))
    }

    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        _: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let mut arguments = request.arguments.unwrap_or_default();
        // With `--few-tools`, `status` gives a short answer, unless the agent asks for the manifest.
        let is_short_status =
            self.selection.is_some() && request.name == few::STATUS && !few::take_manifest(&mut arguments);
        let asked = match (catalog::find(&request.name), self.selection) {
            (Some(operation), _) => Ok(RequestedTool { operation, arguments: Some(arguments) }),
            (None, Some(selection)) if request.name == few::MORE => selection.read_more(arguments),
            _ => return Err(ErrorData::invalid_params("no tool has this name: list the tools", None)),
        };
        let mut reply = match asked {
            Ok(RequestedTool { operation, arguments: Some(arguments) }) => {
                operation.call(&self.context, arguments).await.unwrap_or_else(Reply::from)
            }
            Ok(RequestedTool { operation, arguments: None }) => few::describe(operation),
            Err(failure) => Reply::from(failure),
        };
        if let Some(selection) = self.selection {
            selection.redirect(&mut reply.next);
        }
        if is_short_status {
            reply = reply.map(|it| few::short_status(&it));
        }
        reply.untrusted_data.iter_mut().for_each(digests::shorten);
        let result = match reply.code {
            Some(_) => CallToolResult::structured_error(json!(reply)),
            None => CallToolResult::structured(json!(reply)),
        };
        Ok(result.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_a_long_message_under_the_id_at_its_end() {
        let line = json!({ "params": { "id": 1, "patch": "x".repeat(MESSAGE_BYTES_MAX) }, "id": "last" });
        assert_eq!(validate_line(Ok(line.to_string().into_bytes())).unwrap_err()["id"], "last");
    }

    #[test]
    fn answers_a_repeated_member_with_an_error_for_its_request() {
        let line = br#"{"id":7,"params":{"arguments":{"ref":"topic","ref":"main"}}}"#;
        assert_eq!(validate_line(Ok(line.to_vec())).unwrap_err()["id"], 7);
        assert_eq!(validate_line(Err(TooLong)).unwrap_err()["error"]["code"], INVALID_REQUEST);
        assert!(validate_line(Ok(b"{\"id\":7}\r\n".to_vec())).is_ok());
    }
}
