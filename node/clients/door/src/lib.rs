//! `redlatch-door`, the tools through which an agent acts, served over MCP (the Model Context Protocol) or REST.
//!
//! `redlatch attach` sets up an agent host, such as Claude Code, to use these tools.
//!
//! ```text
//!   agent's host ── MCP on stdio ──┐                 ┌─▶ MCP tools, REST routes, OpenAPI, reference page
//!   program ─────── REST, token ───┴─▶ catalog ──────┴─▶ operation ─▶ redlatch-client, as one agent
//!
//!   attach ─▶ the host's files in the project ─▶ hook: blocks tool calls during a stop
//! ```
//!
//! A server has no authority of its own. It accepts only an agent's key, and no operation approves or orders a stop.

#![forbid(unsafe_code)]

mod argument_types;
mod attach;
mod brain_requests;
mod catalog;
mod context;
mod hook;
mod host;
mod input;
mod mcp;
mod operations;
mod reply;
mod rest;

pub use attach::Attach;
pub use attach::shell::attached_in_clone;
pub use hook::Hook;
pub use mcp::Mcp;
pub use rest::Serve;
