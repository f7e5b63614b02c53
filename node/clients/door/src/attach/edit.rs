//! The text edits of `redlatch attach`. Each edit changes redlatch's entry in one settings file of an agent host,
//! and keeps the rest of the file, including comments.
//!
//! The parameter `command` is the command line that starts `redlatch` as the agent. With `Some`, an edit adds or
//! updates the entry. With `None`, it removes the entry.

use jsonc_parser::ParseOptions;
use jsonc_parser::cst::{CstInputValue, CstObject, CstRootNode};
use redlatch_client::escape::shell_word;
use serde_json::{Value, json};
use toml_edit::{Array, DocumentMut, Item, Table, value};

use crate::host::AgentHost;

/// The server's name in every host.
const SERVER_NAME: &str = "redlatch";
const BEGIN: &str = "<!-- redlatch attach: begin -->";
const END: &str = "<!-- redlatch attach: end -->";

/// Edits a text without its byte-order mark and its Windows line ends, and puts both back.
pub(super) fn keeping_encoding(
    saved: &str,
    edit: impl FnOnce(&str) -> Result<String, String>,
) -> Result<String, String> {
    let text = saved.trim_start_matches('\u{feff}');
    let byte_order_mark = &saved[..saved.len() - text.len()];
    let is_windows = text.contains("\r\n") && text.matches('\n').count() == text.matches("\r\n").count();
    let edited = if is_windows { edit(&text.replace("\r\n", "\n"))?.replace('\n', "\r\n") } else { edit(text)? };
    Ok(format!("{byte_order_mark}{edited}"))
}

/// Puts the `wanted` instruction between the lines `BEGIN` and `END`. With `None`, removes that block.
pub(super) fn instruction(text: &str, wanted: Option<&str>) -> Result<String, String> {
    let block = wanted.map(|content| format!("{BEGIN}\n{content}\n{END}"));
    let Some((before, rest)) = text.split_once(BEGIN) else {
        return Ok(match block {
            None => text.to_owned(),
            Some(block) if text.is_empty() => block + "\n",
            Some(block) => format!("{text}\n{block}\n"),
        });
    };
    let (_, after) = rest.split_once(END).ok_or(format!("the line {END} is missing"))?;
    Ok(match (block, after.strip_prefix('\n').unwrap_or(after)) {
        (Some(block), _) => format!("{before}{block}{after}"),
        (None, "") => before.strip_suffix('\n').unwrap_or(before).to_owned(),
        (None, after) => format!("{before}{after}"),
    })
}

/// Whether the text has redlatch's MCP server. It has the server if removing the server would change the text.
pub(super) fn has_server(host: AgentHost, text: &str) -> bool {
    let removed = keeping_encoding(text, |text| server(host, text, None));
    removed.is_ok_and(|it| it != text)
}

/// How a host starts the MCP server.
struct McpLaunch<'a> {
    program: &'a String,
    arguments: Vec<String>,
}

/// Adds, updates or removes redlatch's MCP server. Codex has a TOML file, and the other hosts have JSON.
pub(super) fn server(host: AgentHost, text: &str, command: Option<&[String]>) -> Result<String, String> {
    let entry = command.and_then(<[String]>::split_first).map(|(program, options)| McpLaunch {
        program,
        arguments: [options, &["mcp".to_owned(), "--few-tools".to_owned()]].concat(),
    });
    if host == AgentHost::Codex {
        return toml_server(text, entry);
    }
    edit_json(text, |root| {
        let Some(McpLaunch { program, arguments }) = entry else {
            let Some(member) = root.object_value("mcpServers").and_then(|servers| servers.get(SERVER_NAME)) else {
                return Ok(false);
            };
            member.remove();
            return Ok(remove_if_empty(root, "mcpServers"));
        };
        let settings = object(&object(root, "mcpServers")?, SERVER_NAME)?;
        set(&settings, "command", &json!(program));
        set(&settings, "args", &json!(arguments));
        Ok(false)
    })
}

fn toml_server(text: &str, entry: Option<McpLaunch<'_>>) -> Result<String, String> {
    let mut document: DocumentMut = text.parse().map_err(|error| format!("{error}"))?;
    let Some(McpLaunch { program, arguments }) = entry else {
        let servers = document.get_mut("mcp_servers").and_then(Item::as_table_like_mut);
        let removed = servers.and_then(|it| it.remove(SERVER_NAME));
        return Ok(if removed.is_some() { document.to_string() } else { text.to_owned() });
    };
    let mut implicit = Table::new();
    implicit.set_implicit(true);
    let servers = document.entry("mcp_servers").or_insert(Item::Table(implicit));
    let servers = servers.as_table_like_mut().ok_or("`mcp_servers` is not a table")?;
    if !servers.contains_key(SERVER_NAME) {
        servers.insert(SERVER_NAME, Item::Table(Table::new()));
    }
    let settings =
        servers.get_mut(SERVER_NAME).filter(|it| it.is_table_like()).ok_or("`mcp_servers.redlatch` is not a table")?;
    settings["command"] = value(program);
    settings["args"] = value(Array::from_iter(arguments));
    Ok(document.to_string())
}

/// The end of the hook's command line, by which `has_hook` recognises the hook. Exit code 2 blocks the tool call, so
/// with `|| exit 2` a missing or crashed program blocks the call too.
fn hook_ending(host: AgentHost) -> String {
    format!(" hook {} || exit 2", host.layout().name)
}

pub(super) fn has_hook(host: AgentHost, text: &str) -> bool {
    text.contains(&hook_ending(host))
}

/// Adds, updates or removes redlatch's hook, for each of the host's events before a tool call.
pub(super) fn hook(host: AgentHost, text: &str, command: Option<&[String]>) -> Result<String, String> {
    let line = command.map(|words| {
        let quoted = Vec::from_iter(words.iter().map(|word| shell_word(word)));
        quoted.join(" ") + &hook_ending(host)
    });
    let entry = line.map(|line| match host {
        AgentHost::Cursor => json!({ "command": line, "failClosed": true }),
        _ => json!({ "matcher": "*", "hooks": [{ "type": "command", "command": line }] }),
    });
    edit_json(text, |root| {
        if host == AgentHost::Cursor && root.get("version").is_none() {
            set(root, "version", &json!(1));
        }
        let hooks = object(root, "hooks")?;
        for event in host.layout().events {
            let list = hooks.array_value_or_create(event).ok_or(format!("`{event}` is not a list"))?;
            // Leave the list alone if it already has exactly the wanted entry.
            if entry.is_some() && list.elements().iter().any(|it| it.to_serde_value() == entry) {
                continue;
            }
            for group in list.elements().into_iter().filter(|it| has_hook(host, &it.to_string())) {
                // Remove the old entry. Users may have added hooks of their own to its group, and those must stay.
                let members = group.as_object().and_then(|it| it.array_value("hooks")).map(|it| it.elements());
                let (redlatch_hooks, others): (Vec<_>, Vec<_>) =
                    members.into_iter().flatten().partition(|it| has_hook(host, &it.to_string()));
                if others.is_empty() { group.remove() } else { redlatch_hooks.into_iter().for_each(|it| it.remove()) }
            }
            if let Some(entry) = &entry {
                list.append(cst_value(entry));
            }
            remove_if_empty(&hooks, event);
        }
        Ok(remove_if_empty(root, "hooks"))
    })
}

/// Applies `edit` to the root object of a JSON text, and returns the new text. Returns the old text if no value
/// changed.
///
/// `edit` returns whether it has removed a member of the root. If it has, and the file is left without real content,
/// the result is empty, so that the caller deletes the file.
fn edit_json(text: &str, edit: impl FnOnce(&CstObject) -> Result<bool, String>) -> Result<String, String> {
    let options = ParseOptions {
        allow_loose_object_property_names: false,
        allow_missing_commas: false,
        allow_single_quoted_strings: false,
        ..ParseOptions::default()
    };
    let document = CstRootNode::parse(text, &options).map_err(|error| error.to_string())?;
    let before = document.to_serde_value();
    let has_removed = edit(&document.object_value_or_create().ok_or("it is not a JSON object")?)?;
    let edited = document.to_string();
    let bare: String = edited.split_whitespace().collect();
    // Cursor's `version` alone is no real content.
    let is_bare = matches!(bare.as_str(), "{}" | r#"{"version":1}"#);
    if is_bare && has_removed {
        return Ok(String::new());
    }
    let is_unchanged = is_bare || before == document.to_serde_value();
    Ok(if is_unchanged { text.to_owned() } else { edited })
}

/// The object with this name. Creates it if it is missing.
fn object(parent: &CstObject, name: &str) -> Result<CstObject, String> {
    let namesakes = parent.properties().into_iter().filter(|property| property.decoded_name().as_deref() == Some(name));
    if namesakes.count() > 1 {
        return Err(format!("`{name}` occurs twice"));
    }
    parent.object_value_or_create(name).ok_or(format!("`{name}` is not an object"))
}

fn set(object: &CstObject, name: &str, new: &Value) {
    match object.get(name) {
        Some(member) if member.value().and_then(|it| it.to_serde_value()).as_ref() == Some(new) => {}
        Some(member) => member.set_value(cst_value(new)),
        None => drop(object.append(name, cst_value(new))),
    }
}

/// Removes the member `name` if it is a list or an object without content and comments. Returns whether it was removed.
fn remove_if_empty(parent: &CstObject, name: &str) -> bool {
    let is_empty = |text: String| text.chars().all(|character| character.is_whitespace() || "{}[]".contains(character));
    if let Some(member) = parent.get(name)
        && member.value().is_some_and(|content| is_empty(content.to_string()))
    {
        member.remove();
        return true;
    }
    false
}

fn cst_value(value: &Value) -> CstInputValue {
    match value {
        Value::Null => CstInputValue::Null,
        Value::Bool(it) => CstInputValue::Bool(*it),
        Value::Number(it) => CstInputValue::Number(it.to_string()),
        Value::String(it) => CstInputValue::String(it.clone()),
        Value::Array(it) => CstInputValue::Array(it.iter().map(cst_value).collect()),
        Value::Object(members) => {
            CstInputValue::Object(members.iter().map(|(name, it)| (name.clone(), cst_value(it))).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::INSTRUCTION;

    type Edit = fn(AgentHost, &str, Option<&[String]>) -> Result<String, String>;

    #[test]
    fn keeps_comments_other_entries_and_the_way_a_file_was_saved() {
        let servers = "{\n  // ours\n  \"mcpServers\": {\n    \"db\": { \"command\": \"db\" }\n  }\n}\n";
        let hooks = "{\n  \"hooks\": {\n    \"PreToolUse\": [\n      { \"hooks\": [] }\n    ]\n  } // ours\n}\n";
        let toml = "# ours\nmodel = \"x\"\n\n[mcp_servers.db]\ncommand = \"db\" # ours\n";
        let text: Edit = |_, text, command| instruction(text, command.map(|_| INSTRUCTION));
        let cases: [(AgentHost, Edit, &str); 5] = [
            (AgentHost::Claude, server, servers),
            (AgentHost::Claude, hook, hooks),
            (AgentHost::Codex, server, toml),
            (AgentHost::Codex, text, "# ours\n"),
            (AgentHost::Codex, text, "ours, without a line end"),
        ];
        let command = ["redlatch", "--dir", "/srv/it's here"].map(str::to_owned);
        for (host, edit, plain) in cases {
            for saved in [plain.to_owned(), format!("\u{feff}{}", plain.replace('\n', "\r\n"))] {
                let added = keeping_encoding(&saved, |it| edit(host, it, Some(&command))).unwrap();
                assert!(added.contains("redlatch") && added.contains("ours"), "{added}");
                assert_eq!(keeping_encoding(&added, |it| edit(host, it, Some(&command))).unwrap(), added);
                assert_eq!(keeping_encoding(&added, |it| edit(host, it, None)).unwrap(), saved);
            }
        }
    }

    #[test]
    fn replaces_and_removes_a_server_that_lists_all_tools() {
        let json = r#"{"mcpServers":{"redlatch":{"command":"redlatch","args":["mcp"]}}}"#;
        let toml = "[mcp_servers.redlatch]\ncommand = \"redlatch\"\nargs = [\"mcp\"]\n";
        let command = ["redlatch".to_owned()];
        for (host, old) in [(AgentHost::Claude, json), (AgentHost::Codex, toml)] {
            let new = server(host, old, Some(&command)).unwrap();
            assert_eq!([r#""mcp""#, "--few-tools"].map(|it| new.matches(it).count()), [1, 1], "{new}");
            assert_eq!(server(host, old, None).unwrap(), "");
        }
    }

    #[test]
    fn refuses_a_file_that_a_host_could_read_in_another_way() {
        let command = ["redlatch".to_owned()];
        for text in ["[]", r#"{"mcpServers":1}"#, r#"{"mcpServers":{},"mcpServers":{}}"#, r#"{"a":1 "b":2}"#] {
            assert!(server(AgentHost::Claude, text, Some(&command)).is_err(), "{text}");
        }
        assert!(server(AgentHost::Codex, "mcp_servers = 1", Some(&command)).is_err());
        assert!(instruction(BEGIN, Some(INSTRUCTION)).is_err());
    }
}
