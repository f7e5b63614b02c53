//! Reads the names of the encoded types from sources that rustfmt has formatted.

use std::collections::BTreeSet;
use std::path::Path;

/// The names of all structs and enums that derive an encoding: records, events, commands and their parts.
pub(super) fn encoded_types() -> BTreeSet<String> {
    let folder = Path::new("src");
    let records = ["records", "stored"].into_iter().flat_map(|it| std::fs::read_dir(folder.join(it)).unwrap());
    let records = records.map(|it| it.unwrap().path());
    let others = ["mandate.rs", "event.rs", "event/reply.rs", "command.rs", "sign.rs"].map(|it| folder.join(it));
    let files = records.filter(|it| it.extension().is_some_and(|it| it == "rs")).chain(others);
    files.flat_map(|it| encoded_in(&std::fs::read_to_string(it).unwrap())).collect()
}

/// The names of the encoded types in one file.
fn encoded_in(text: &str) -> Vec<String> {
    let shipped = text.split("#[cfg(test)]").next().unwrap_or_default();
    let (mut derives, mut words) = (false, false);
    let mut found = Vec::new();
    for line in shipped.lines() {
        let code = line.trim_start();
        if code.starts_with("commands! {") {
            // This macro defines `RawCommand`.
            found.push("RawCommand".to_owned());
        } else if code.starts_with("words! {") {
            words = true;
        } else if line == "}" {
            words = false;
        } else if code.starts_with("#[derive(") {
            derives = code.contains("Encode");
        } else if let Some(name) = opened(code, words) {
            found.extend((derives || words).then_some(name));
            derives = false;
        }
    }
    found
}

/// The name of the type whose body begins on this line.
fn opened(code: &str, words: bool) -> Option<String> {
    let starts = ["pub struct ", "pub enum ", "pub(super) struct "];
    let named = starts.into_iter().find_map(|it| code.strip_prefix(it));
    let name = match named {
        Some(rest) => rest.strip_suffix(" {")?,
        None if words => code.strip_suffix(" {")?,
        None => return None,
    };
    let is_name = name.chars().all(|c| c.is_ascii_alphanumeric());
    (is_name && name.starts_with(|c: char| c.is_ascii_uppercase())).then(|| name.to_owned())
}

#[test]
fn the_reader_finds_encoded_structs_enums_and_words() {
    let text = "#[derive(Debug, Encode)]\npub struct A {\n    pub b: u64,\n}\n\
                #[derive(Debug)]\npub struct Plain {\n    pub d: u64,\n}\n\
                words! {\n    /// W.\n    W {\n        1 One \"one\",\n    }\n}\n\
                #[derive(Encode)]\npub enum E {\n    #[n(1)]\n    X(#[n(0)] u64),\n}\n";
    assert_eq!(encoded_in(text), ["A", "W", "E"]);
}
