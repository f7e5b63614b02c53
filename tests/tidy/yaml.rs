//! Reads the part of YAML that the manifests in `deploy/` use: mappings, lists, and `[lists, of, words]`. Every value is
//! a text. Anything else is an error, so that the manifests stay simple.

use std::collections::VecDeque;

use serde_json::{Map, Value};

/// A line without its comment and indentation.
struct Line {
    number: usize,
    indent: usize,
    text: String,
}

/// Reads all documents of a file.
pub(crate) fn documents(text: &str) -> Result<Vec<Value>, String> {
    let mut documents = Vec::new();
    let mut lines = VecDeque::new();
    for (index, raw) in text.lines().enumerate() {
        let content = raw.split(" #").next().unwrap_or_default().trim_end();
        let text = content.trim_start_matches(' ');
        if text == "---" {
            documents.push(std::mem::take(&mut lines));
        } else if !text.is_empty() && !text.starts_with('#') {
            lines.push_back(Line { number: index + 1, indent: content.len() - text.len(), text: text.to_owned() });
        }
    }
    documents.push(lines);
    documents.into_iter().map(document).collect()
}

fn document(mut lines: VecDeque<Line>) -> Result<Value, String> {
    let value = block(&mut lines)?;
    match lines.front() {
        Some(line) => Err(format!("line {}: wrong indentation", line.number)),
        None => Ok(value),
    }
}

/// Reads the mapping or list that begins at the first line.
fn block(lines: &mut VecDeque<Line>) -> Result<Value, String> {
    match lines.front() {
        Some(first) if first.text.starts_with("- ") => list(lines, first.indent),
        Some(first) => mapping(lines, first.indent),
        None => Err("an empty document".to_owned()),
    }
}

fn list(lines: &mut VecDeque<Line>, indent: usize) -> Result<Value, String> {
    let mut items = Vec::new();
    while let Some(mut line) = take(lines, indent) {
        let Some(item) = line.text.strip_prefix("- ") else {
            return Err(format!("line {}: a list continues with `- `", line.number));
        };
        if entry(item).is_none() {
            items.push(value(item)?);
            continue;
        }
        // The item is a mapping that begins after the dash.
        line.text = item.to_owned();
        line.indent += 2;
        lines.push_front(line);
        items.push(block(lines)?);
    }
    Ok(Value::Array(items))
}

fn mapping(lines: &mut VecDeque<Line>, indent: usize) -> Result<Value, String> {
    let mut members = Map::new();
    while let Some(line) = take(lines, indent) {
        let Some((key, rest)) = entry(&line.text) else {
            return Err(format!("line {}: expected `key: value`", line.number));
        };
        // `&name` marks a block that other blocks repeat.
        let member = match rest.is_empty() || rest.starts_with('&') {
            true if lines.front().is_some_and(|it| it.indent > indent) => block(lines)?,
            true => return Err(format!("line {}: {key} has no value", line.number)),
            false => value(rest)?,
        };
        if members.insert(key.to_owned(), member).is_some() {
            return Err(format!("line {}: {key} is there twice", line.number));
        }
    }
    Ok(Value::Object(members))
}

/// Takes the next line if it has this indentation.
fn take(lines: &mut VecDeque<Line>, indent: usize) -> Option<Line> {
    match lines.front()?.indent == indent {
        true => lines.pop_front(),
        false => None,
    }
}

/// Splits `key: value` and `key:`. Returns `None` for everything else.
fn entry(text: &str) -> Option<(&str, &str)> {
    if text.starts_with(['-', '"', '[']) {
        return None;
    }
    text.split_once(": ").or_else(|| Some((text.strip_suffix(':')?, "")))
}

fn value(text: &str) -> Result<Value, String> {
    let word = |it: &str| Value::from(it.trim_matches('"'));
    let Some(words) = text.strip_prefix('[') else {
        return Ok(word(text));
    };
    let words = words.strip_suffix(']').ok_or_else(|| format!("{text} lacks its closing bracket"))?;
    Ok(Value::Array(words.split(", ").map(word).collect()))
}

mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn reads_mappings_lists_and_several_documents() {
        let text = "# x\na:\n  - b: 1 # y\n    c: [d, \"e: f\"]\n  - g\nh: &i\n  j: {}\n---\nk: l: m\n";
        let expected = [json!({"a": [{"b": "1", "c": ["d", "e: f"]}, "g"], "h": {"j": "{}"}}), json!({"k": "l: m"})];
        assert_eq!(documents(text).expect("valid"), expected);
    }

    #[test]
    fn rejects_what_a_reader_would_misunderstand() {
        for text in [
            "a: 1\na: 2\n",
            "a:\nb: 1\n",
            "a: 1\n  b: 2\n",
            "a:\n    b: 1\n  c: 2\n",
            "a: [b\n",
            "a:\n  - b\n  c: 1\n",
            "word\n",
            "a: 1\n---\n",
        ] {
            assert!(documents(text).is_err(), "{text}");
        }
    }
}
