//! A TOML document that remembers where each value was set, and the merging of sources.
//!
//! Text from a variable or a flag has no type. It stays [`ConfigValue::Untyped`] until the configuration type asks for
//! a type.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{ConfigError, SettingOrigin};
use crate::file::{self, FileError};
use crate::text;

/// Largest TOML file, in bytes.
const TOML_BYTES_MAX: u64 = 4 << 20;
/// The error number `ENOENT`.
const NO_SUCH_FILE: i32 = 2;

/// A value, and where its key was set.
#[derive(Clone, Debug)]
pub(super) struct ConfigNode {
    pub(super) value: ConfigValue,
    /// `None` only for the root.
    pub(super) origin: Option<SettingOrigin>,
}

#[derive(Clone, Debug)]
pub(super) enum ConfigValue {
    Table(BTreeMap<String, ConfigNode>),
    Array(Vec<ConfigNode>),
    String(String),
    Integer(i64),
    Float(f64),
    Boolean(bool),
    /// From a variable or flag. Parsed as the type that the configuration type asks for.
    Untyped(String),
}

impl ConfigNode {
    pub(super) fn root() -> ConfigNode {
        ConfigNode { value: ConfigValue::Table(BTreeMap::new()), origin: None }
    }

    /// Sets a text under a path of keys. Replaces the value of an earlier source.
    pub(super) fn set<'a>(&mut self, path: impl Iterator<Item = &'a str>, text: &str, origin: &SettingOrigin) {
        let mut node = self;
        for key in path {
            let table = node.as_table();
            node = table.entry(key.to_owned()).or_insert_with(|| ConfigNode {
                value: ConfigValue::Table(BTreeMap::new()),
                origin: Some(origin.clone()),
            });
        }
        node.value = ConfigValue::Untyped(text.to_owned());
        node.origin = Some(origin.clone());
    }

    /// Returns this node's table. If the node holds another kind of value, an empty table replaces that value first.
    fn as_table(&mut self) -> &mut BTreeMap<String, ConfigNode> {
        if !matches!(self.value, ConfigValue::Table(_)) {
            self.value = ConfigValue::Table(BTreeMap::new());
        }
        match &mut self.value {
            ConfigValue::Table(table) => table,
            _ => unreachable!("made a table just above"),
        }
    }
}

/// Reads and parses a file.
pub(super) fn parse_file(path: &Path) -> Result<ConfigNode, ConfigError> {
    let unreadable = |source| ConfigError::Unreadable { path: path.to_owned(), source };
    let bytes = file::read_at_most(path, TOML_BYTES_MAX).map_err(|error| match error {
        FileError::Missing { .. } => unreadable(io::Error::from_raw_os_error(NO_SUCH_FILE)),
        FileError::Io { source, .. } => unreadable(source),
        other => ConfigError::File(other),
    })?;
    let text = text::decode(&bytes).map_err(|error| ConfigError::Syntax {
        origin: SettingOrigin::File { path: path.to_owned(), line: error.line() },
        message: error.to_string(),
    })?;
    let lines = LineNumbers::of(path, &text);
    let table = DeTable::parse(&text).map_err(|error| ConfigError::Syntax {
        origin: lines.origin(error.span().map_or(0, |span| span.start)),
        message: text::explain(error.message(), &text, "#"),
    })?;
    Ok(ConfigNode { value: lines.table(table.into_inner())?, origin: None })
}

/// Converts the parsed TOML of a file into nodes, and gives each node the number of its line.
struct LineNumbers<'a> {
    path: &'a Path,
    /// Offset of each line end, ascending.
    ends: Vec<usize>,
}

impl<'a> LineNumbers<'a> {
    fn of(path: &'a Path, text: &str) -> LineNumbers<'a> {
        let ends = text.match_indices('\n').map(|(at, _)| at).collect();
        LineNumbers { path, ends }
    }

    fn origin(&self, offset: usize) -> SettingOrigin {
        let line = 1 + self.ends.partition_point(|end| *end < offset);
        SettingOrigin::File { path: self.path.to_owned(), line }
    }

    fn table(&self, table: DeTable<'_>) -> Result<ConfigValue, ConfigError> {
        let mut nodes = BTreeMap::new();
        for (key, value) in table {
            let node = self.node(key.span().start, value)?;
            nodes.insert(key.into_inner().into_owned(), node);
        }
        Ok(ConfigValue::Table(nodes))
    }

    fn node(&self, offset: usize, value: Spanned<DeValue<'_>>) -> Result<ConfigNode, ConfigError> {
        let origin = self.origin(offset);
        let refuse = |message: &str| ConfigError::Syntax { origin: origin.clone(), message: message.to_owned() };
        let value = match value.into_inner() {
            DeValue::String(text) => ConfigValue::String(text.into_owned()),
            DeValue::Integer(number) => ConfigValue::Integer(
                i64::from_str_radix(number.as_str(), number.radix())
                    .map_err(|_| refuse("the number does not fit in 64 bits"))?,
            ),
            DeValue::Float(number) => {
                ConfigValue::Float(number.as_str().parse().map_err(|_| refuse("the number cannot be read"))?)
            }
            DeValue::Boolean(truth) => ConfigValue::Boolean(truth),
            DeValue::Datetime(moment) => ConfigValue::String(moment.to_string()),
            DeValue::Array(items) => ConfigValue::Array(
                items.into_iter().map(|item| self.node(item.span().start, item)).collect::<Result<_, _>>()?,
            ),
            DeValue::Table(table) => self.table(table)?,
        };
        Ok(ConfigNode { value, origin: Some(origin) })
    }
}
