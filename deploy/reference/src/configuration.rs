//! Generates the reference page of configuration keys, from the source of the structs into which serde reads the files.
//!
//! A key's default usually follows from its serde attributes. But sometimes the product fills in or demands a key only
//! after reading the file. The key's doc comment then says so, by ending with `Default: ….` or `Required.`

use std::collections::{BTreeMap, VecDeque};

use serde_json::Value;

use crate::Result;
use crate::defaults::ConstInterpreter;
use crate::markdown::{link, opening, required_prose, table};
use crate::model::{RustDefinition, TypeRef};
use crate::sources::{ProductSources, SourceItem};

const INTRODUCTION: &str = "\
All of these files are TOML. `redlatch dev` and `redlatch install` write working configurations, so you need this page
only to change one. An unknown key is an error, and a relative path in a configuration counts from the file's folder.

A service takes each key from its default, then from the file, then from a variable such as `REDLATCH_LISTEN__CLIENTS`,
and then from `--set listen.clients=…`. The last one wins. Its command `config print` shows the result, and
`config check` tests it.

Where the column *default* is blank, the key is empty or absent unless you set it. A service does not start without the
paths and addresses that it needs. `NAME` stands for a name that you choose. Tables with the same keys, such as `[tls]`
in every file, or `[worker]` and `[reviewer]`, are described once.";

/// Heading, struct, folder of the struct, and introduction of each file.
const FILES: [(&str, &str, &str, &str); 16] = [
    ("Client", "ClientConfig", "node/clients/client", "`client.toml` says as which subject `redlatch` acts."),
    ("Shared page", "PagesConfig", "deploy/admin", "`console watch` reads `pages.toml` beside the client's genesis."),
    ("Node", "NodeConfig", "raft/model", "`node.toml` configures `redlatch-node`."),
    ("Verifier", "VerifierConfig", "quorum/src", "`verifier.toml` configures `redlatch-verifier`."),
    ("Sentinel", "SentinelConfig", "sentinel/src", "`sentinel.toml` configures `redlatch-sentinel`."),
    ("Actuator", "ActuatorConfig", "sentinel/actuator", "`actuator.toml` configures `redlatch-actuator`."),
    ("Runner", "RunnerConfig", "node/executors/runner", "`runner.toml` configures a runner, worker or reviewer."),
    ("Brain", "BrainConfig", "node/brain", "`brain.toml` configures `redlatch-brain serve`."),
    ("Git gate", "GateConfig", "node/executors/gate", "`gate.toml` configures hooks, a relay or an effector."),
    ("Forge", "ForgeConfig", "node/executors/relay", "`redlatch gate connect` writes `forge.toml` beside `gate.toml`."),
    ("Effector", "EffectorConfig", "node/executors/effector", "An effector has `effector.toml` beside `gate.toml`."),
    (
        "Action definitions",
        "DefinitionsFile",
        "node/executors/effector",
        "These files define an effector's [guarded calls](../guides/calls.md).",
    ),
    (
        "Mission brief",
        "BriefFile",
        "node/clients/client",
        "`redlatch mission new` reads the plan of a [mission](../guides/missions.md).",
    ),
    (
        "Release brief",
        "Brief",
        "node/clients/client",
        "`redlatch release new` reads how to build and check a [release](../guides/releases.md).",
    ),
    (
        "Constitution",
        "ConstitutionFile",
        "node/clients/client",
        "`redlatch constitution` prints this file, and `redlatch propose constitution` reads it.",
    ),
    ("Founding plan", "Plan", "deploy/admin", "`redlatch found plan` writes this file, and the root signs it."),
];
/// The serde attributes that this module handles. Any other attribute is an error, because it could change the format.
const SUPPORTED_ATTRIBUTES: [&str; 10] = [
    "alias",
    "default",
    "deny_unknown_fields",
    "deserialize_with",
    "rename",
    "rename_all",
    "serialize_with",
    "skip",
    "skip_serializing_if",
    "transparent",
];

/// A TOML table whose section of the page is still to be written.
struct PendingTable<'a> {
    heading: String,
    /// The table's key followed by a dot, such as `tls.`. Empty for the top level of a file.
    prefix: String,
    /// The source file that defines the table's struct.
    path: &'a str,
    /// The type as the parent's field writes it, with its generic arguments.
    used_as: TypeRef,
    definition: RustDefinition,
}

/// How the page shows the type of a key.
#[derive(Default)]
struct KeyType {
    text: String,
    /// The value that `#[derive(Default)]` gives this type.
    derived_default: Value,
    /// The enum whose variants are the key's possible values. An empty definition if the type is not an enum.
    enum_definition: RustDefinition,
}

/// Whether a type is the element of a list, which makes a struct's header `[[key]]` instead of `[key]`.
#[derive(Clone, Copy)]
enum Nesting {
    Single,
    InList,
}

pub(crate) struct ConfigWriter<'a> {
    sources: &'a ProductSources,
    /// The heading of the configuration file that is being described.
    file: &'a str,
    pending: VecDeque<PendingTable<'a>>,
    /// The heading of each table found so far, by source file and type. Keys with the same type link to one section.
    headings: BTreeMap<(&'a str, TypeRef), String>,
}

pub(crate) fn page(sources: &ProductSources) -> Result<String> {
    let mut page = opening("Configuration", "the types that read the files", INTRODUCTION);
    page +=
        &table(["file", "purpose"], &FILES.map(|(heading, _, _, about)| [link(heading, heading), about.to_owned()]));
    let mut writer = ConfigWriter::new(sources);
    for (heading, name, folder, about) in FILES {
        page += &format!("\n## {heading}\n\n{about}\n{}", writer.file(heading, name, folder)?);
    }
    Ok(page)
}

impl<'a> ConfigWriter<'a> {
    pub(crate) fn new(sources: &'a ProductSources) -> ConfigWriter<'a> {
        ConfigWriter { sources, file: "", pending: VecDeque::new(), headings: BTreeMap::new() }
    }

    /// Describes one configuration file: first its top-level keys, and then each table in a section of its own. `name`
    /// is the file's struct, and `folder` is where its source is.
    pub(crate) fn file(&mut self, heading: &'a str, name: &str, folder: &str) -> Result<String> {
        self.file = heading;
        let SourceItem { path, item: definition } = self.sources.serde_type(name, folder)?;
        let used_as = TypeRef::named(name);
        let mut text =
            self.keys(&PendingTable { heading: heading.into(), prefix: String::new(), path, used_as, definition })?;
        while let Some(next) = self.pending.pop_front() {
            text += &format!("\n### {}\n{}", next.heading, self.keys(&next)?);
        }
        Ok(text)
    }

    /// Returns the Markdown table with one row for each key of a TOML table.
    fn keys(&mut self, toml_table: &PendingTable<'a>) -> Result<String> {
        let PendingTable { prefix, path, used_as, definition, .. } = toml_table;
        definition.check_attributes("serde", &SUPPORTED_ATTRIBUTES)?;
        let interpreter = ConstInterpreter::new(self.sources, path);
        let defaults = definition.has("serde.default").then(|| interpreter.default_of(&definition.name)).transpose()?;
        let mut rows = Vec::new();
        for field in definition.fields.iter().filter(|it| !it.has("serde.skip")) {
            let key = definition.spelling(field)?;
            let key_type =
                self.key_type(field.type_ref.resolve_in(used_as), path, &format!("{prefix}{key}"), Nesting::Single)?;
            // `None` means that the key is required. `Null` stands for the type's own default.
            let default_value = match (field.get("serde.default"), &defaults) {
                (Some(""), _) => Some(Value::Null),
                (Some(function), _) => Some(interpreter.result_of(function)?),
                (None, Some(defaults)) => Some(defaults[&field.name].clone()),
                (None, None) => (field.type_ref.name == "Option").then_some(Value::Null),
            };
            let computed = default_value.map_or(Ok("required".to_owned()), |it| key_type.show(&it))?;
            let doc = required_prose(&format!("{path}: {key}"), &field.doc)?.replace("`None`", "Absent");
            let (meaning, default) = match (doc.strip_suffix(" Required."), doc.split_once(" Default: ")) {
                (Some(meaning), _) => (meaning, "required"),
                (_, Some((meaning, stated))) if computed.is_empty() => (meaning, stated.trim_end_matches('.')),
                _ => (doc.as_str(), computed.as_str()),
            };
            let alias = field.get("serde.alias").map(|alias| format!(" The older name `{alias}` works too."));
            let meaning =
                format!("{meaning}{}{}", key_type.enum_definition.enum_values()?.meanings, alias.unwrap_or_default());
            rows.push([format!("`{key}`"), key_type.text, default.to_owned(), meaning]);
        }
        Ok(table(["key", "type", "default", "meaning"], &rows))
    }

    /// Describes the type of `key`, as the source file `near` writes it. A struct becomes a link to a section, and is
    /// queued in `pending` when it first appears.
    fn key_type(&mut self, type_ref: &TypeRef, near: &str, key: &str, nesting: Nesting) -> Result<KeyType> {
        let plain =
            |text: &str, derived_default| KeyType { text: text.to_owned(), derived_default, ..KeyType::default() };
        let with_prefix = |prefix: &str, inner: KeyType| KeyType {
            text: format!("{prefix}{}", inner.text),
            derived_default: Value::Null,
            ..inner
        };
        Ok(match type_ref.parts() {
            ("String", []) => plain("text", Value::Null),
            ("PathBuf", []) => plain("path", Value::Null),
            ("SocketAddr", []) => plain("address", Value::Null),
            ("bool", []) => plain("boolean", false.into()),
            ("u8" | "u16" | "u32" | "u64" | "usize" | "i64", []) => plain("integer", 0.into()),
            ("f64", []) => plain("number", 0.into()),
            ("Option", [inner]) => with_prefix("", self.key_type(inner, near, key, nesting)?),
            ("Vec" | "BTreeSet", [inner]) => with_prefix("list of ", self.key_type(inner, near, key, Nesting::InList)?),
            ("BTreeMap", [_, inner]) => {
                with_prefix("name → ", self.key_type(inner, near, &format!("{key}.NAME"), Nesting::Single)?)
            }
            (name, _) => match self.sources.serde_type(name, near)? {
                SourceItem { path, item: wrapper } if wrapper.has("serde.transparent") => {
                    self.key_type(&wrapper.fields[0].type_ref, path, key, nesting)?
                }
                SourceItem { item: definition, .. } if !definition.variants.is_empty() => {
                    definition.check_attributes("serde", &["rename", "rename_all"])?;
                    let derived_default =
                        definition.variants.iter().find(|it| it.has("default")).map(|it| it.name.clone()).into();
                    KeyType { text: definition.enum_values()?.spellings, derived_default, enum_definition: definition }
                }
                SourceItem { path, item: definition } => {
                    let is_listed = matches!(nesting, Nesting::InList);
                    let heading = self.headings.entry((path, type_ref.clone())).or_insert_with(|| {
                        let header = if is_listed { format!("[[{key}]]") } else { format!("[{key}]") };
                        let (heading, prefix) = (format!("{}: `{header}`", self.file), format!("{key}."));
                        self.pending.push_back(PendingTable {
                            heading: heading.clone(),
                            prefix,
                            path,
                            used_as: type_ref.clone(),
                            definition,
                        });
                        heading
                    });
                    plain(&link(if is_listed { "tables" } else { "table" }, heading), Value::Null)
                }
            },
        })
    }
}

impl KeyType {
    /// Formats a default as TOML. The result is empty for a table, which shows its defaults in its own section.
    fn show(&self, value: &Value) -> Result<String> {
        let value = if value.is_null() { &self.derived_default } else { value };
        if let Some(variant) = self.enum_definition.variants.iter().find(|it| *value == it.name) {
            return Ok(format!("`\"{}\"`", self.enum_definition.spelling(variant)?));
        }
        // A number with at least 20 or 30 trailing zero bits is a whole number of MiB or GiB.
        let number_and_zero_bits = value.as_u64().filter(|it| *it > 0).map(|number| (number, number.trailing_zeros()));
        Ok(match (value, number_and_zero_bits) {
            (Value::Null | Value::Object(_), _) => String::new(),
            (Value::Array(list), _) => format!("`[{}]`", Vec::from_iter(list.iter().map(Value::to_string)).join(", ")),
            (_, Some((bytes, 30..))) => format!("`{bytes}` ({} GiB)", bytes >> 30),
            (_, Some((bytes, 20..))) => format!("`{bytes}` ({} MiB)", bytes >> 20),
            _ => format!("`{value}`"),
        })
    }
}
