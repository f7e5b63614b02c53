//! Generates the reference page of the JSON answers that the commands of `redlatch` print with `-o json`.
//!
//! The doc comment of each answer's type begins with the commands that print it, and the page's index is made from
//! those beginnings. Each answer gets a section, and so does each struct inside an answer.

use std::collections::{BTreeMap, BTreeSet};

use syn::punctuated::Punctuated;
use syn::{Ident, Token};

use crate::Result;
use crate::markdown::{link, opening, required_prose, table};
use crate::model::{RustDefinition, TypeRef};
use crate::sources::ProductSources;

/// The file in which the macro `answers!` lists all answers.
const ANSWERS_FILE: &str = "node/clients/client/src/answer/mod.rs";
const INTRODUCTION: &str = "\
With `-o json`, a command of `redlatch` prints one of these objects on one line. Find the command in the table, and
follow the link to the members. The names of the objects are those of the [Rust library](../guides/library.md), and do
not appear in the JSON.

A *decimal* is an integer in a string, such as `\"4\"`: [Output](output.md#numbers-in-json) says why. The answers of
`redlatch brain` have another form, and are not listed here.";
/// The serde attributes that this module handles. Any other attribute is an error, because it could change the format.
const SUPPORTED_ATTRIBUTES: [&str; 9] =
    ["content", "default", "flatten", "rename", "rename_all", "skip_serializing_if", "tag", "untagged", "with"];

struct JsonWriter<'a> {
    sources: &'a ProductSources,
    /// The types to which the page links.
    linked: BTreeSet<String>,
}

pub(crate) fn page(sources: &ProductSources) -> Result<String> {
    let answers = sources.file(ANSWERS_FILE)?.call_of("answers")?;
    let mut writer = JsonWriter { sources, linked: BTreeSet::new() };
    let mut index = Vec::new();
    for answer in answers.parse_body_with(Punctuated::<Ident, Token![,]>::parse_terminated)? {
        let name = answer.to_string();
        let doc = meaning(&writer.definition(&name)?)?;
        let commands = doc.split([':', '.']).next().unwrap_or_default();
        index.push([commands.to_owned(), writer.link(&name)]);
    }
    index.sort_by_key(|[commands, _]| commands.replace('`', ""));
    let mut sections = BTreeMap::new();
    // A section can link to further types, so go on until every linked type has its section.
    while let Some(name) = writer.linked.iter().find(|it| !sections.contains_key(*it)).cloned() {
        let section = writer.section(&name).map_err(|error| format!("{name}: {error}"))?;
        sections.insert(name, section);
    }
    let page = opening("JSON answers", "the types of the answers", INTRODUCTION);
    Ok(page + &table(["command", "answer"], &index) + &String::from_iter(sections.into_values()))
}

fn meaning(definition: &RustDefinition) -> Result<String> {
    Ok(required_prose(&definition.name, &definition.doc)?.replace("`None`", "`null`"))
}

impl JsonWriter<'_> {
    fn definition(&self, name: &str) -> Result<RustDefinition> {
        let definition = self.sources.serde_type(name, ANSWERS_FILE)?.item;
        definition.check_attributes("serde", &SUPPORTED_ATTRIBUTES)?;
        Ok(definition)
    }

    fn link(&mut self, name: &str) -> String {
        self.linked.insert(name.to_owned());
        link(name, name)
    }

    fn section(&mut self, name: &str) -> Result<String> {
        let definition = self.definition(name)?;
        let about = meaning(&definition)?;
        // The doc comment of an answer begins with a command in backticks, so it needs the start of a sentence.
        let lead = if about.starts_with('`') { "The answer of " } else { "" };
        let mut text = format!("\n## {name}\n\n{lead}{about}\n{}", self.members(&definition)?);
        if let Some(tag) = definition.get("serde.tag") {
            let content = definition.get("serde.content").ok_or("the generator expects serde(content)")?;
            text += &format!(
                "\nThe member `{tag}` has one of the names below, and `{content}` has the members in its table.\n"
            );
            for variant in &definition.variants {
                text += &format!("\n### {tag} `{}`\n\n{}\n", definition.spelling(variant)?, meaning(variant)?);
                text += &self.members(variant)?;
            }
        }
        Ok(text)
    }

    /// The table with one row for each field of a struct or variant.
    fn members(&mut self, owner: &RustDefinition) -> Result<String> {
        let mut rows = Vec::new();
        for field in &owner.fields {
            let mut about = meaning(field)?;
            let type_text =
                match (field.get("serde.with"), field.get("serde.skip_serializing_if"), field.type_ref.parts()) {
                    (Some("super::as_text" | "super::as_mission"), None, _) => "text".to_owned(),
                    (None, Some("Option::is_none"), (_, [inner])) => {
                        self.type_text(inner, &mut about)? + ", or left out"
                    }
                    (None, Some("Vec::is_empty" | "std::ops::Not::not"), _) => {
                        self.type_text(&field.type_ref, &mut about)? + ", or left out"
                    }
                    (None, None, _) => self.type_text(&field.type_ref, &mut about)?,
                    _ => return Err(format!("the generator does not understand how {} is written", field.name).into()),
                };
            let name = if field.has("serde.flatten") {
                "all members of".to_owned()
            } else {
                format!("`{}`", owner.spelling(field)?)
            };
            rows.push([name, type_text, about]);
        }
        Ok(table(["member", "type", "meaning"], &rows))
    }

    /// Returns the text for the column "type". For an enum, also appends the meanings of its values to `about`.
    fn type_text(&mut self, type_ref: &TypeRef, about: &mut String) -> Result<String> {
        Ok(match type_ref.parts() {
            ("String", []) => "text".to_owned(),
            ("Decimal", _) => "decimal".to_owned(),
            ("bool", []) => "boolean".to_owned(),
            ("u16" | "u32" | "f64", []) => "number".to_owned(),
            ("Option", [inner]) => self.type_text(inner, about)? + " or `null`",
            ("Vec" | "BTreeSet", [inner]) => format!("list of {}", self.type_text(inner, about)?),
            ("BTreeMap", [_, inner]) => format!("name → {}", self.type_text(inner, about)?),
            (name, _) => match self.definition(name)? {
                definition if definition.variants.is_empty() || definition.has("serde.tag") => self.link(name),
                definition if definition.has("serde.untagged") => {
                    let forms = definition.variants.iter().rev().map(|variant| self.untagged(variant, type_ref, about));
                    forms.collect::<Result<Vec<_>>>()?.join(" or ")
                }
                definition => {
                    let values = definition.enum_values()?;
                    *about += &values.meanings;
                    values.spellings
                }
            },
        })
    }

    /// Like `type_text`, for one variant of the untagged enum `owner`. The variant must have exactly one field.
    fn untagged(&mut self, variant: &RustDefinition, owner: &TypeRef, about: &mut String) -> Result<String> {
        let [field] = &variant.fields[..] else {
            return Err(format!("the generator expects one field in {}", variant.name).into());
        };
        let type_text = self.type_text(field.type_ref.resolve_in(owner), about)?;
        if field.name.is_empty() {
            return Ok(type_text);
        }
        *about += &format!(" `{}`: {}", field.name, meaning(field)?);
        Ok(format!("{{`{}`: {type_text}}}", field.name))
    }
}
