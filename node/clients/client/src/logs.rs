//! Makes a program's output readable for people: the log of a check, of a guarded call, or of a worker's coding agent.
//!
//! This module removes colour codes, and turns the JSON events of coding agents into short sentences.
//!
//! The result is still text that the program has written, so it is not trusted. A caller that shows it must escape it,
//! and say who wrote it.

use redlatch_model::view::shorten;
use serde_json::Value;

const SENTENCE_CHARS_MAX: usize = 400;
/// Ends the line that stands for a missing part of a log.
const GAP_LINE_END: &str = " bytes are not shown]";
/// The names of the arguments that say what a tool works on. A sentence shows the first one that the tool call has.
const TARGET_ARGUMENTS: [&str; 8] =
    ["command", "file_path", "pattern", "dir_path", "path", "url", "query", "description"];

/// Removes colour codes. Other control sequences stay, so that [`crate::escape`] shows them.
pub fn without_colours(log: &str) -> String {
    let mut parts = log.split('\x1b');
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let is_parameter = |character| matches!(character, '0'..='9' | ';' | ':');
        // A colour code is `ESC [ PARAMETERS m`. Also remove `ESC [ K`, which gcc and grep add to each colour, and `ESC
        // ( B`, which tput adds.
        let rest = part
            .strip_prefix('[')
            .and_then(|sequence| sequence.trim_start_matches(is_parameter).strip_prefix(['m', 'K']));
        match rest.or(part.strip_prefix("(B")) {
            Some(after_colour) => plain.push_str(after_colour),
            None => plain.extend(["\x1b", part]),
        }
    }
    plain
}

/// Returns the line that stands for this many missing bytes. For 0 bytes, returns an empty string.
pub(crate) fn gap_line(bytes: u64) -> String {
    if bytes == 0 { String::new() } else { format!("[{bytes}{GAP_LINE_END}\n") }
}

/// Whether a line is only the beginning of a JSON object.
pub(crate) fn is_unfinished(line: &[u8]) -> bool {
    line.starts_with(b"{\"") && serde_json::from_slice::<Value>(line).is_err_and(|it| it.is_eof())
}

/// The lines of a log, with sentences in place of the JSON events of Claude Code, Codex and Gemini.
pub fn readable_lines(log: &str) -> Vec<String> {
    let log = without_colours(log);
    let mut readable = Vec::<String>::new();
    let mut lines = log.lines().map(|line| (line, serde_json::from_str::<Value>(line).unwrap_or_default())).peekable();
    while let Some((line, mut event)) = lines.next() {
        // Gemini sends one message in many parts, each marked as `delta`. Join them into one event.
        while let Some((_, part)) = lines.next_if(|(_, next)| event["delta"] == true && next["delta"] == true) {
            event["content"] = (text(&event["content"]) + &text(&part["content"])).into();
        }
        let is_rest_after_gap =
            event.is_null() && line.ends_with('}') && readable.last().is_some_and(|it| it.ends_with(GAP_LINE_END));
        match sentences(&event) {
            Some(all) => readable.extend(all.iter().map(|it| one_line(it))),
            // A gap has cut off the beginning of this event, so drop its rest.
            None if is_rest_after_gap => {}
            // The end of the last event has not arrived yet, so leave that event out.
            None if lines.peek().is_none() && is_unfinished(line.as_bytes()) => {}
            None => readable.push(line.to_owned()),
        }
    }
    readable
}

fn one_line(sentence: &str) -> String {
    shorten(Vec::from_iter(without_colours(sentence).split_whitespace()).join(" "), SENTENCE_CHARS_MAX)
}

/// Describes one JSON event in sentences. Returns `None` for an unknown event. Returns an empty list for an event that
/// is not worth showing, such as the output of a tool that has succeeded.
fn sentences(event: &Value) -> Option<Vec<String>> {
    let get = |name: &str| text(&event[name]);
    let sentence = match (event["type"].as_str()?, get("subtype").as_str()) {
        ("assistant" | "user", _) => {
            let blocks = event["message"]["content"].as_array()?.iter();
            // Of a user's message, keep only the results of tools.
            let relevant = blocks.filter(|block| event["type"] == "assistant" || block["type"] == "tool_result");
            return Some(relevant.filter_map(of_claude).collect());
        }
        ("item.started" | "item.completed", _) => {
            return Some(Vec::from_iter(of_codex(&event["item"], event["type"] == "item.completed")));
        }
        ("system", "init") | ("init", _) => format!("starts with the model {}", event["model"].as_str()?),
        ("thread.started", _) => "starts".to_owned(),
        ("system", "api_retry") => format!("calls its provider again after an error: {}", get("error")),
        ("message", _) if event["role"].as_str()? == "assistant" => format!("says: {}", get("content")),
        ("tool_use", _) => tool_call(event["tool_name"].as_str()?, &event["parameters"]),
        ("tool_result", _) if event["status"] == "error" => format!("a tool has failed: {}", get("error")),
        ("error", _) => format!("reports an error: {}", event["message"].as_str()?),
        ("result", kind) if event["is_error"] == true => {
            format!("has failed: {} {}", event["result"].as_str().unwrap_or(kind), get("errors"))
        }
        ("result" | "turn.failed", _) if event["error"].is_object() => format!("has failed: {}", get("error")),
        ("result", "success") | ("turn.completed", _) => "has finished".to_owned(),
        ("result", _) if event["status"] == "success" => "has finished".to_owned(),
        ("message" | "tool_result" | "turn.started" | "item.updated", _) => return Some(Vec::new()),
        // Each version of Claude Code adds more events about its own state. Recognise them by their two ids, and hide
        // them.
        _ => return (event["session_id"].is_string() && event["uuid"].is_string()).then(Vec::new),
    };
    Some(vec![sentence])
}

fn of_claude(block: &Value) -> Option<String> {
    Some(match block["type"].as_str()? {
        "text" => format!("says: {}", text(block)),
        "tool_use" | "server_tool_use" => tool_call(block["name"].as_str()?, &block["input"]),
        "tool_result" if block["is_error"] == true => format!("a tool has failed: {}", text(&block["content"])),
        _ => return None,
    })
}

fn of_codex(item: &Value, has_ended: bool) -> Option<String> {
    let get = |name: &str| text(&item[name]);
    Some(match (item["type"].as_str()?, has_ended) {
        (_, true) if item["status"] == "failed" => {
            let code = item["exit_code"].as_i64().map(|it| format!("exit code {it}")).unwrap_or_default();
            format!("a tool has failed: {code} {}{}{}", get("aggregated_output"), get("changes"), get("error"))
        }
        ("command_execution", false) => format!("runs {}", get("command")),
        ("mcp_tool_call", false) => tool_call(&get("tool"), &item["arguments"]),
        ("file_change", true) => format!("edits {}", get("changes")),
        ("web_search", true) => format!("searches for {}", get("query")),
        ("agent_message", true) => format!("says: {}", text(item)),
        ("error", true) => format!("reports an error: {}", text(item)),
        _ => return None,
    })
}

fn tool_call(tool: &str, arguments: &Value) -> String {
    let verb = match tool {
        "Bash" | "run_shell_command" => "runs",
        "Read" | "read_file" | "list_directory" => "reads",
        "Edit" | "replace" => "edits",
        "Write" | "write_file" => "writes",
        "Grep" | "Glob" | "grep_search" | "glob" => "searches for",
        _ => &format!("calls {tool}"),
    };
    format!("{verb} {}", TARGET_ARGUMENTS.iter().find_map(|it| arguments[it].as_str()).unwrap_or_default())
}

/// Extracts the text of a JSON value: a string itself, or the member `text`, `message` or `path` of an object. For a
/// list, joins the texts of its items.
fn text(value: &Value) -> String {
    if let Some(list) = value.as_array() {
        return Vec::from_iter(list.iter().map(text)).join(", ");
    }
    let candidates = [value, &value["text"], &value["message"], &value["path"]];
    candidates.into_iter().find_map(Value::as_str).unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removes_colours_and_keeps_other_sequences() {
        assert_eq!(without_colours("\x1b[1;31m\x1b[Ka\x1b(B\x1b[m b\x1b[2Jm\x1b"), "a b\x1b[2Jm\x1b");
    }

    #[test]
    fn the_three_programs_get_the_same_sentences() {
        let claude = r#"{"type":"system","subtype":"status","session_id":"s","uuid":"u"}
{"type":"assistant","message":{"content":[{"type":"tool_use","name":"Bash","input":{"command":"ls"}}]}}
{"type":"user","message":{"content":[{"type":"tool_result","content":"exit code 1\nno","is_error":true}]}}
{"type":"assistant","message":{"content":[{"type":"thinking"},{"type":"text","text":"a\nb"}]}}
{"is_error":true,"subtype":"success","result":"401","type":"result"}"#;
        let codex = r#"{"type":"turn.started"}
{"type":"item.started","item":{"type":"command_execution","command":"ls"}}
{"type":"item.completed","item":{"type":"command_execution","aggregated_output":"no","exit_code":1,"status":"failed"}}
{"type":"item.completed","item":{"type":"agent_message","text":"\u001b[31ma b"}}
{"type":"turn.failed","error":{"message":"401"}}"#;
        let gemini = r#"{"type":"message","role":"user","content":"the prompt"}
{"type":"tool_use","tool_name":"run_shell_command","parameters":{"command":"ls"}}
{"type":"tool_result","status":"error","error":{"message":"exit code 1 no"}}
{"type":"message","role":"assistant","content":"a ","delta":true}
{"type":"message","role":"assistant","content":"b","delta":true}
{"type":"result","status":"error","error":{"message":"401"}}"#;
        for log in [claude, codex, gemini] {
            assert_eq!(
                readable_lines(log),
                ["runs ls", "a tool has failed: exit code 1 no", "says: a b", "has failed: 401"]
            );
        }
    }

    #[test]
    fn keeps_other_output_and_drops_the_parts_of_cut_events() {
        let own = ["  }", "7", r#"{"verdict": "APPROVE"}"#, r#"{"type":"result","failed":2}"#];
        assert_eq!(readable_lines(&own.join("\n")), own);
        assert_eq!(readable_lines(&(gap_line(9) + "nd\"}\na\n{\"type\":\"us")), ["[9 bytes are not shown]", "a"]);
    }
}
