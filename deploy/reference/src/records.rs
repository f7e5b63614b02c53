//! Generates the reference pages of records, which describe every type of redlatch-types that has a CBOR encoding.
//!
//! Each page covers the modules that `TOPICS` gives it. An index page lists the topics, and a further page lists the
//! constants of `limits.rs`.

use std::collections::BTreeMap;

use syn::{Item, LitStr, Token};

use crate::defaults::ConstInterpreter;
use crate::markdown::{link_to, opening, prose, required_prose, table};
use crate::model::{RustDefinition, TypeRef};
use crate::sources::{ProductSources, SourceFile, entries};
use crate::{Result, macros};

const FOLDER: &str = "proto/types/src/";
/// The folder of the topics' pages. The index has the same path, with `.md`.
pub(crate) const PAGES: &str = "docs/reference/records";
const INTRODUCTION: &str = "\
These are the records that parties sign and that the journal stores. You need them only to read or verify a journal
with a program of your own. Start at [Event](records/journal.md#event), which says what has happened, or at
[RawCommand](records/journal.md#rawcommand), which asks for it. The records refer to constants, which are in
[Limits and feature levels](records/limits.md). The private stores of the processes are not listed here.

The encoding is deterministic CBOR (RFC 8949 §4.2), so every value has exactly one encoding, which can be hashed and
signed. Lengths are definite, integers take their shortest form, and there are no floats. A decoder refuses any other
encoding, a repeated key and an unknown key.

- A *map* has the numbers of its fields as keys, in ascending order. An optional field without a value is left out.
- An *array* has each field at the index of its number.
- A *choice* is an array of two items: the number of the variant, and an array of its fields.
- A *number* stands for one value of a list.

A signed record travels in an [Envelope](records/basics.md#envelope). The Ed25519 signature covers
`\"redlatch/v1/\" || type || 0x00 || organism id || organism epoch || sha256(body)`, so it is valid for no other kind of
record and in no other organism.";

/// File, title and modules of each topic's page. docs/README.md must list the page too.
const TOPICS: [(&str, &str, &str); 8] = [
    ("basics.md", "Ids, signatures and common types", "base bytes ids sign tree"),
    ("journal.md", "Commands and events", "client command event grievance time"),
    (
        "intents.md",
        "Intents, votes and effects",
        "action ballot binding call clause decision effect findings intent transaction verdict",
    ),
    (
        "landings.md",
        "Landings, checks and the queue",
        "asker block check check_options contents declined forge forge_ci gate notes old_tests untested queue refs served_paths",
    ),
    ("missions.md", "Missions and releases", "mission mission_event release run step_terms usage"),
    ("stops.md", "Stops and rollbacks", "alarm beat mandate pulse red rollback safety status"),
    ("governance.md", "Rules and approvals", "admission bundled evidence governance human in_force owners"),
    (
        "founding.md",
        "Founding, the roster and the root key",
        "class founding genesis kernel party replacement root roster",
    ),
];

/// The types whose encoder is written by hand and not derived, each with a description of its encoding.
const BY_HAND: [(&str, &str); 4] = [
    ("BoundedText", "a text string"),
    ("Bytes", "a byte string"),
    ("Frontier", "a map with the number of leaves at key 0, and a list of [Digest](basics.md#digest) at key 1"),
    ("Name", "a text string"),
];

/// Writes the section that describes one type.
struct RecordWriter {
    /// The page of each type.
    pages: BTreeMap<String, &'static str>,
    /// For each record that can be signed, maps its Rust name to the type name that the signature covers.
    signed: BTreeMap<String, String>,
}

/// Returns the text of each page by its path: the index, the topics and the limits.
pub(crate) fn pages(sources: &ProductSources) -> Result<BTreeMap<String, String>> {
    let files = sources.0.iter().filter_map(|file| Some((file.path.strip_prefix(FOLDER)?, file)));
    let (mut modules, mut type_pages) = (Vec::new(), BTreeMap::new());
    for (name, file) in files {
        let types = definitions(file)?;
        if !types.is_empty() {
            let topic = topic_of(name)?;
            type_pages.extend(types.iter().map(|it| (it.name.clone(), topic)));
            modules.push((topic, name, file, types));
        }
    }
    // Each entry of the macro `record!` has the form `Type = "name"`.
    let signed = entries(sources.file(&format!("{FOLDER}records/mod.rs"))?.call_of("record")?, |input| {
        let (record, _, name): (syn::Type, Token![=], LitStr) = (input.parse()?, input.parse()?, input.parse()?);
        Ok((TypeRef::read(&record).name, name.value()))
    })?;
    let writer = RecordWriter { pages: type_pages, signed: BTreeMap::from_iter(signed) };
    let (mut index, mut pages) = (Vec::new(), BTreeMap::new());
    for (page, title, _) in TOPICS {
        let target = format!("records/{page}");
        let mut links = Vec::new();
        let mut sections = String::new();
        for (_, name, file, types) in modules.iter().filter(|(topic, ..)| *topic == page) {
            let doc = RustDefinition::new(None, &file.syntax()?.attrs)?.doc;
            let about = required_prose(name, doc.split("\n\n").next().unwrap_or_default())?;
            sections += &format!("\n## `{name}`\n\n{about}\n");
            links.push(link_to(&target, &format!("`{name}`"), name));
            for record in types {
                sections += &writer.section(record).map_err(|error| format!("{name}: {}: {error}", record.name))?;
            }
        }
        // The doc comments say `None`, but in the encoding such a field is simply absent.
        let sections = sections.replace(". `None`", ". Absent").replace("`None`", "absent");
        pages.insert(format!("{PAGES}/{page}"), topic_page(title, &sections));
        index.push([format!("[{title}]({target})"), links.join(", ")]);
    }
    pages.insert(format!("{PAGES}/limits.md"), topic_page("Limits and feature levels", &limits(sources)?));
    let index = opening("Records", &format!("`{FOLDER}`"), INTRODUCTION) + &table(["topic", "sources"], &index);
    pages.insert(format!("{PAGES}.md"), index);
    Ok(pages)
}

/// Returns the page that describes the source file `name`. A submodule is on the page of its parent module. A leading
/// `records/` or `stored/` in the name is ignored.
fn topic_of(name: &str) -> Result<&'static str> {
    let module =
        name.trim_start_matches("records/").trim_start_matches("stored/").split(['/', '.']).next().unwrap_or_default();
    match TOPICS.into_iter().find(|(_, _, modules)| modules.split(' ').any(|it| it == module)) {
        Some((page, ..)) => Ok(page),
        None => Err(format!("{FOLDER}{name} has no topic: add `{module}` to TOPICS in {}", file!()).into()),
    }
}

/// Builds a page for the folder [`PAGES`]. That folder is one level deeper than the other generated pages, so links to
/// the rest of the manual get one more `../`.
fn topic_page(title: &str, body: &str) -> String {
    let body = body.replace("](../", "](../../").replace("](refusals.md)", "](../refusals.md)");
    opening(title, &format!("`{FOLDER}`"), "[Records](../records.md) explains the encoding and lists all topics.")
        + &body
}

/// The table of the public constants in `limits.rs`, to which the comments of the records refer.
fn limits(sources: &ProductSources) -> Result<String> {
    let file = sources.file(&format!("{FOLDER}limits.rs"))?;
    let mut rows = Vec::new();
    for item in &file.syntax()?.items {
        if let Item::Const(constant @ syn::ItemConst { vis: syn::Visibility::Public(_), .. }) = item {
            let RustDefinition { name, doc, .. } = RustDefinition::new(Some(&constant.ident), &constant.attrs)?;
            let value = ConstInterpreter::new(sources, &file.path).value(&constant.expr)?;
            rows.push([format!("`{name}`"), value.to_string(), required_prose(&name, &doc)?]);
        }
    }
    rows.sort();
    Ok(table(["name", "value", "meaning"], &rows))
}

/// The types in `file` that have a CBOR encoding, including the types that macros define.
fn definitions(file: &SourceFile) -> Result<Vec<RustDefinition>> {
    let is_encoded = |definition: &RustDefinition| {
        definition.has("derive.Encode")
            || BY_HAND.iter().any(|(name, _)| *name == definition.name || *name == definition.type_ref.name)
    };
    let mut found = Vec::new();
    for item in &file.syntax()?.items {
        match item {
            Item::Macro(it) => found.extend(macros::definitions(&it.mac)?),
            _ => found.extend(RustDefinition::of_item(item)?.filter(is_encoded)),
        }
    }
    Ok(found)
}

/// The CBOR number of a field or variant, from its attribute `#[n(…)]`.
fn number(member: &RustDefinition) -> Result<String> {
    Ok(member.get("n").ok_or_else(|| format!("{} has no number", member.name))?.to_owned())
}

impl RecordWriter {
    /// The section of one type: its description, the form of its encoding, and the table of its fields or variants.
    fn section(&self, record: &RustDefinition) -> Result<String> {
        record.check_attributes("cbor", &["index_only", "map", "skip_if", "transparent"])?;
        let by_hand = BY_HAND.iter().find(|(name, _)| *name == record.name);
        let is_alias = !record.type_ref.name.is_empty();
        let (form, members) = match (by_hand, record.get("bytes")) {
            (Some((_, form)), _) => ((*form).to_owned(), String::new()),
            (_, Some(length)) => (format!("a byte string of {length} bytes"), String::new()),
            _ if is_alias => (self.type_text(&record.type_ref)?, String::new()),
            _ if record.has("cbor.index_only") => ("a number".to_owned(), self.variants(record)?),
            _ if !record.variants.is_empty() => ("a choice".to_owned(), self.variants(record)?),
            _ if record.has("cbor.transparent") => (self.type_text(&record.fields[0].type_ref)?, String::new()),
            _ if record.has("cbor.map") => ("a map".to_owned(), self.fields(record)?),
            _ => ("an array".to_owned(), self.fields(record)?),
        };
        let signed =
            self.signed.get(&record.name).map(|name| format!(" Signed with the type `{name}`.")).unwrap_or_default();
        let description = required_prose(&record.name, &record.doc)?;
        Ok(format!("\n### {}\n\n{}\n\nEncoded as {form}.{signed}\n{members}", record.name, description))
    }

    fn fields(&self, owner: &RustDefinition) -> Result<String> {
        let row = |field: &RustDefinition| {
            Ok([
                number(field)?,
                format!("`{}`", field.name),
                self.field_type_text(field)?,
                required_prose(&field.name, &field.doc)?,
            ])
        };
        Ok(table(["number", "field", "type", "meaning"], &owner.fields.iter().map(row).collect::<Result<Vec<_>>>()?))
    }

    /// The table of an enum's variants. Each variant has a row, which also lists its unnamed fields. Each named field
    /// has its own row below that of its variant.
    fn variants(&self, owner: &RustDefinition) -> Result<String> {
        let mut rows = Vec::new();
        for variant in &owner.variants {
            let (mut unnamed, mut named) = (Vec::new(), Vec::new());
            if owner.has("cbor.map") || variant.has("cbor.map") {
                unnamed.push("a map, in place of the array".to_owned());
            }
            for field in &variant.fields {
                let (field_number, type_text) = (number(field)?, self.field_type_text(field)?);
                match field.name.as_str() {
                    "" => {
                        unnamed.push(format!("{field_number}: {type_text} {}", prose(&field.doc)).trim_end().to_owned())
                    }
                    name => named.push([
                        String::new(),
                        String::new(),
                        format!("{field_number}: `{name}`, {type_text}"),
                        required_prose(name, &field.doc)?,
                    ]),
                }
            }
            let name = variant.get("word").unwrap_or(&variant.name);
            rows.push([number(variant)?, format!("`{name}`"), unnamed.join("; "), required_prose(name, &variant.doc)?]);
            rows.append(&mut named);
        }
        if owner.has("cbor.index_only") {
            let rows = Vec::from_iter(rows.into_iter().map(|[number, name, _, meaning]| [number, name, meaning]));
            return Ok(table(["number", "value", "meaning"], &rows));
        }
        Ok(table(["number", "variant", "fields", "meaning"], &rows))
    }

    fn field_type_text(&self, field: &RustDefinition) -> Result<String> {
        let note = match field.get("cbor.skip_if") {
            None => "",
            Some(test) if test.ends_with("is_false") => ", left out if false",
            Some(test) if test.ends_with("::is_empty") => ", left out if empty",
            Some(test) => return Err(format!("the generator does not understand {test}").into()),
        };
        Ok(self.type_text(&field.type_ref)? + note)
    }

    /// Describes a type in words for the reader, such as "optional list of text".
    fn type_text(&self, type_ref: &TypeRef) -> Result<String> {
        Ok(match type_ref.parts() {
            (name @ ("u8" | "u16" | "u32" | "u64" | "i32" | "i64"), []) => name.to_owned(),
            ("bool", []) => "boolean".to_owned(),
            ("String", []) => "text".to_owned(),
            ("Refusal", []) => "[refusal number](refusals.md)".to_owned(),
            ("Option", [inner]) => format!("optional {}", self.type_text(inner)?),
            ("Vec" | "[]", [inner]) => format!("list of {}", self.type_text(inner)?),
            ("BTreeSet", [inner]) => format!("ascending list of {}", self.type_text(inner)?),
            ("BTreeMap", [key, value]) => format!("map from {} to {}", self.type_text(key)?, self.type_text(value)?),
            ("()", items) => {
                format!("array ({})", items.iter().map(|it| self.type_text(it)).collect::<Result<Vec<_>>>()?.join(", "))
            }
            (name, _) if self.pages.contains_key(name) => link_to(self.pages[name], name, name),
            (name, _) => return Err(format!("the generator does not know the encoding of {name}").into()),
        })
    }
}
