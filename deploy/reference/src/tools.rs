//! Generates the reference page of the tools for agents, from the document that `redlatch serve --openapi` prints.

use serde_json::Value;

use crate::Result;
use crate::markdown::{opening, required_prose, table};
use crate::programs::BuiltPrograms;

const INTRODUCTION: &str = "\
These are the operations that `redlatch mcp` offers as tools, and `redlatch serve` as `POST /v1/NAME`.
[Connecting an agent](../guides/agents.md) explains their answers, and which tools `attach` lists.

An operation *reads*, *records* something in the journal, *proposes* an action that others decide, *calls* an
effector after such a decision, *continues* a proposal, or *stores* something in the brain.";

pub(crate) fn page(programs: &BuiltPrograms) -> Result<String> {
    let document: Value = serde_json::from_str(&programs.output("redlatch serve --openapi")?)?;
    let paths = document["paths"].as_object().ok_or("the document has no paths")?;
    let sections: Result<String> = paths.values().filter_map(|it| it.get("post")).map(section).collect();
    Ok(opening("Tools for agents", "`redlatch serve --openapi`", INTRODUCTION) + &sections?)
}

fn section(operation: &Value) -> Result<String> {
    let text = |key: &str| operation[key].as_str().ok_or_else(|| format!("an operation has no {key}"));
    let (tool, input) = (text("operationId")?, &operation["requestBody"]["content"]["application/json"]["schema"]);
    let mut rows = Vec::new();
    for (name, schema) in input["properties"].as_object().ok_or_else(|| format!("{tool} has no schema"))? {
        let required_note = if strings(&input["required"]).contains(&name.as_str()) { " (required)" } else { "" };
        let kind = match (strings(&schema["enum"]), strings(&schema["type"])) {
            (values, _) if !values.is_empty() => format!("`{}`", values.join("`, `")),
            (_, kinds) if !kinds.is_empty() => kinds.join(", "),
            _ => return Err(format!("{tool}: the generator does not understand the type of {name}").into()),
        };
        let meaning = required_prose(&format!("{name} of {tool}"), schema["description"].as_str().unwrap_or_default())?;
        rows.push([format!("`{name}`{required_note}"), kind, meaning]);
    }
    let (about, effect) = (required_prose(tool, text("summary")?)?, text("x-effect")?);
    Ok(format!("\n## `{tool}`\n\n{about} It *{effect}*.\n{}", table(["argument", "type", "meaning"], &rows)))
}

/// The strings in a schema member that is either one string or an array of strings. The word `null` is left out.
fn strings(value: &Value) -> Vec<&str> {
    let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    values.iter().filter_map(Value::as_str).filter(|it| *it != "null").collect()
}
