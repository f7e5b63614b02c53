//! Makes docs/reference/tools.md from the catalog, and compares the two.

use super::*;

const PAGE: &str = include_str!("../../../../../docs/reference/tools.md");
const BEGINNING: &str = "# Tools for agents

The operations that `redlatch mcp` offers as tools, and `redlatch serve` as `POST /v1/NAME`. [Connecting an
agent](../guides/agents.md) explains their answers, and `redlatch serve --openapi` prints the schemas. This page is
generated from `node/clients/door/src/catalog.rs`.

An operation *reads*, *records* something in the journal, *proposes* an action that others decide, *calls* an
effector after such a decision, *continues* a proposal, or *stores* something in the brain.
";

fn kind(schema: &Value) -> String {
    let words = |list: &Value, quote: &str| {
        let words = list.as_array().into_iter().flatten().filter_map(Value::as_str);
        Vec::from_iter(words.filter(|it| *it != "null").map(|it| format!("{quote}{it}{quote}"))).join(", ")
    };
    match (&schema["enum"], &schema["type"]) {
        (Value::Null, Value::String(name)) => name.clone(),
        (Value::Null, names) => words(names, ""),
        (values, _) => words(values, "`"),
    }
}

fn section(operation: &Operation) -> String {
    let mut text = format!("\n## `{}`\n\n{} It *{}*.\n", operation.name, operation.about, operation.effect.word());
    let arguments = operation.input["properties"].as_object().unwrap();
    if !arguments.is_empty() {
        text += "\n| argument | type | meaning |\n|---|---|---|\n";
    }
    let required = operation.input.get("required").and_then(Value::as_array);
    for (name, schema) in arguments {
        let is_required = required.is_some_and(|it| it.contains(&name.as_str().into()));
        let mark = if is_required { " (required)" } else { "" };
        let meaning = schema["description"].as_str().expect("every argument is explained");
        text += &format!("| `{name}`{mark} | {} | {} |\n", kind(schema), meaning.replace('\n', " "));
    }
    text
}

#[test]
fn the_reference_page_shows_the_catalog() {
    let expected = BEGINNING.to_owned() + &CATALOG.iter().map(section).collect::<String>();
    assert!(PAGE == expected, "docs/reference/tools.md has to be:\n{expected}");
}

#[test]
fn every_schema_stands_alone_and_refuses_unknown_arguments() {
    for operation in CATALOG.iter() {
        let schemas = serde_json::to_string(&[&operation.input, &operation.output]).unwrap();
        assert!(!schemas.contains("$ref"), "{schemas}");
        assert_eq!(operation.input["additionalProperties"], false, "{}", operation.name);
        assert_eq!(operation.effect.has_key(), operation.input["properties"].get("key").is_some());
    }
}

#[test]
fn the_tools_of_the_brain_have_small_and_exact_schemas() {
    let is_of_brain = |it: &&Operation| matches!(it.effect, Effect::Asks | Effect::Stores);
    for operation in CATALOG.iter().filter(is_of_brain) {
        let output = serde_json::to_string(&operation.output).unwrap();
        assert!(output.len() < 1_200, "{output}");
    }
    let limit = &find("seek").unwrap().input["properties"]["limit"];
    assert_eq!(limit["maximum"], u32::MAX);
}
