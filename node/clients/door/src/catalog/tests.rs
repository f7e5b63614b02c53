//! Tests of the schemas in the catalog.

use super::*;

#[test]
fn every_schema_stands_alone_and_refuses_unknown_arguments() {
    for operation in CATALOG.iter() {
        let schemas = serde_json::to_string(&[&operation.input, &operation.output]).unwrap();
        assert!(!schemas.contains("$ref"), "{schemas}");
        assert_eq!(operation.input["additionalProperties"], false, "{}", operation.name);
        assert_eq!(operation.side_effect.has_key(), operation.input["properties"].get("key").is_some());
    }
}

#[test]
fn the_tools_of_the_brain_have_small_and_exact_schemas() {
    let is_of_brain = |it: &&ToolOperation| matches!(it.side_effect, SideEffect::ReadsBrain | SideEffect::WritesBrain);
    for operation in CATALOG.iter().filter(is_of_brain) {
        let output = serde_json::to_string(&operation.output).unwrap();
        assert!(output.len() < 1_200, "{output}");
    }
    let limit = &find("seek").unwrap().input["properties"]["limit"];
    assert_eq!(limit["maximum"], u32::MAX);
}
