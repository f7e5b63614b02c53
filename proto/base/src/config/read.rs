//! Deserializes the merged configuration into a configuration type, through serde. This is the last step of
//! `config::load`.
//!
//! serde passes the field names of each struct to the deserializer. Unknown keys are checked against these names, so a
//! configuration needs no second description.

use serde::de::value::{MapAccessDeserializer, StringDeserializer};
use serde::de::{self, DeserializeOwned, DeserializeSeed, Expected, IntoDeserializer, Visitor};
use serde::forward_to_deserialize_any;

use super::nearest::nearest;
use super::value::{ConfigNode, ConfigValue};
use super::{ConfigError, SettingOrigin, relative_path};

/// Deserializes `T` from a merged document. With `try_working_directory`, relative paths may also be resolved against
/// the working directory.
pub(super) fn read<T: DeserializeOwned>(root: ConfigNode, try_working_directory: bool) -> Result<T, ConfigError> {
    T::deserialize(NodeDeserializer { node: root, key: String::new(), try_working_directory })
        .map_err(DeserializeError::into_error)
}

/// An error while a value is deserialized.
#[derive(Debug)]
enum DeserializeError {
    /// A message of serde, which does not know the key.
    Unlocated(String),
    /// The error with its key and origin.
    Located(Box<ConfigError>),
}

impl DeserializeError {
    /// Adds the key and its origin to the error, unless the error already has a location.
    fn located_at(self, key: &str, origin: &Option<SettingOrigin>) -> DeserializeError {
        match self {
            DeserializeError::Unlocated(message) => DeserializeError::Located(Box::new(ConfigError::Invalid {
                origin: origin.clone(),
                key: key.to_owned(),
                message,
            })),
            located => located,
        }
    }

    fn into_error(self) -> ConfigError {
        match self {
            DeserializeError::Unlocated(message) => {
                ConfigError::Invalid { origin: None, key: "configuration".into(), message }
            }
            DeserializeError::Located(error) => *error,
        }
    }
}

impl std::fmt::Display for DeserializeError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            DeserializeError::Unlocated(message) => f.write_str(message),
            DeserializeError::Located(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for DeserializeError {}

impl de::Error for DeserializeError {
    fn custom<M: std::fmt::Display>(message: M) -> DeserializeError {
        DeserializeError::Unlocated(message.to_string())
    }
}

/// The value to deserialize next, with its dotted key.
struct NodeDeserializer {
    node: ConfigNode,
    key: String,
    try_working_directory: bool,
}

impl NodeDeserializer {
    fn dotted_key(&self, key: &str) -> String {
        if self.key.is_empty() { key.to_owned() } else { format!("{}.{key}", self.key) }
    }

    /// Rejects a key of this table that is not in `fields`.
    fn check_keys(&self, fields: &'static [&'static str]) -> Result<(), DeserializeError> {
        let ConfigValue::Table(table) = &self.node.value else {
            return Ok(());
        };
        let Some((key, node)) = table.iter().find(|(key, _)| !fields.contains(&key.as_str())) else {
            return Ok(());
        };
        let origin = node.origin.clone().unwrap_or_else(|| SettingOrigin::Flag(key.clone()));
        Err(DeserializeError::Located(Box::new(ConfigError::UnknownKey {
            origin,
            key: self.dotted_key(key),
            nearest: nearest(key, fields).map(|near| self.dotted_key(near)),
            valid: fields.iter().map(|field| self.dotted_key(field)).collect(),
        })))
    }

    /// Runs `step`, and adds this node's key and origin to an error. The root has no key, so it adds nothing.
    fn locate_errors<R>(
        self,
        step: impl FnOnce(NodeDeserializer) -> Result<R, DeserializeError>,
    ) -> Result<R, DeserializeError> {
        let key = self.key.clone();
        let origin = self.node.origin.clone();
        step(self).map_err(|error| if key.is_empty() { error } else { error.located_at(&key, &origin) })
    }

    /// Makes the text an absolute path, if it is a relative path from a file.
    fn with_absolute_path(mut self) -> Result<NodeDeserializer, DeserializeError> {
        if let (ConfigValue::String(text), Some(SettingOrigin::File { path, .. })) =
            (&mut self.node.value, &self.node.origin)
        {
            let absolute =
                relative_path::resolve(path, text, self.try_working_directory).map_err(DeserializeError::Unlocated)?;
            // Keep a path that is not Unicode as it was written.
            if let Ok(absolute) = absolute.into_os_string().into_string() {
                *text = absolute;
            }
        }
        Ok(self)
    }

    /// Returns the items of an array. Text from a variable or flag is split at commas.
    fn into_items(self) -> Result<ArrayItems, DeserializeError> {
        let key = self.key;
        let origin = self.node.origin;
        let try_working_directory = self.try_working_directory;
        let nodes = match self.node.value {
            ConfigValue::Array(nodes) => nodes,
            ConfigValue::Untyped(text) => text
                .split(',')
                .map(str::trim)
                .filter(|item| !item.is_empty())
                .map(|item| ConfigNode { value: ConfigValue::Untyped(item.to_owned()), origin: origin.clone() })
                .collect(),
            _ => return Err(DeserializeError::Unlocated("a list is expected".into())),
        };
        Ok(ArrayItems { key, nodes: nodes.into_iter().enumerate(), try_working_directory })
    }

    fn into_entries(self) -> Result<TableEntries, DeserializeError> {
        match self.node.value {
            ConfigValue::Table(table) => Ok(TableEntries {
                key: self.key,
                entries: table.into_iter(),
                next: None,
                try_working_directory: self.try_working_directory,
            }),
            _ => Err(DeserializeError::Unlocated("a table of keys is expected".into())),
        }
    }
}

// These methods parse the text of a variable or flag as a whole number.
macro_rules! integer_methods {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DeserializeError> {
            let ConfigValue::Untyped(text) = &self.node.value else { return self.deserialize_any(visitor) };
            if let Ok(number) = text.parse::<u64>() {
                return visitor.visit_u64(number);
            }
            match text.parse::<i64>() {
                Ok(number) => visitor.visit_i64(number),
                Err(_) => Err(DeserializeError::Unlocated(format!("`{text}` is not a whole number"))),
            }
        }
    )*};
}

impl<'de> de::Deserializer<'de> for NodeDeserializer {
    type Error = DeserializeError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DeserializeError> {
        match self.node.value {
            ConfigValue::Table(_) => visitor.visit_map(self.into_entries()?),
            ConfigValue::Array(_) => visitor.visit_seq(self.into_items()?),
            ConfigValue::String(text) | ConfigValue::Untyped(text) => visitor.visit_string(text),
            ConfigValue::Integer(number) => visitor.visit_i64(number),
            ConfigValue::Float(number) => visitor.visit_f64(number),
            ConfigValue::Boolean(truth) => visitor.visit_bool(truth),
        }
    }

    integer_methods! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DeserializeError> {
        match &self.node.value {
            ConfigValue::Untyped(text) => match text.as_str() {
                "true" => visitor.visit_bool(true),
                "false" => visitor.visit_bool(false),
                _ => Err(DeserializeError::Unlocated(format!("`{text}` is neither true nor false"))),
            },
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DeserializeError> {
        match &self.node.value {
            ConfigValue::Untyped(text) => match text.parse() {
                Ok(number) => visitor.visit_f64(number),
                Err(_) => Err(DeserializeError::Unlocated(format!("`{text}` is not a number"))),
            },
            _ => self.deserialize_any(visitor),
        }
    }

    /// Makes a relative path absolute if the target is a `PathBuf`. serde has no method for paths, so the only way to
    /// recognise a `PathBuf` is the text with which its visitor describes the expected value.
    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DeserializeError> {
        let expected: &dyn Expected = &visitor;
        if expected.to_string() == relative_path::SERDE_PATH {
            self.with_absolute_path()?.deserialize_any(visitor)
        } else {
            self.deserialize_any(visitor)
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DeserializeError> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, DeserializeError> {
        let is_path = name == relative_path::PATH_OR_URL
            && matches!(&self.node.value, ConfigValue::String(text) if relative_path::is_file_relative(text));
        if is_path {
            visitor.visit_newtype_struct(self.with_absolute_path()?)
        } else {
            visitor.visit_newtype_struct(self)
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DeserializeError> {
        self.locate_errors(|deserializer| visitor.visit_seq(deserializer.into_items()?))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DeserializeError> {
        self.locate_errors(|deserializer| visitor.visit_map(deserializer.into_entries()?))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DeserializeError> {
        self.check_keys(fields)?;
        self.locate_errors(|deserializer| visitor.visit_map(deserializer.into_entries()?))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DeserializeError> {
        self.locate_errors(|deserializer| match deserializer.node.value {
            ConfigValue::String(text) | ConfigValue::Untyped(text) => {
                let variant: StringDeserializer<DeserializeError> = text.into_deserializer();
                visitor.visit_enum(variant)
            }
            _ => visitor.visit_enum(MapAccessDeserializer::new(deserializer.into_entries()?)),
        })
    }

    forward_to_deserialize_any! {
        i128 u128 f32 char str bytes byte_buf unit unit_struct tuple tuple_struct identifier ignored_any
    }
}

/// The items of an array, in order.
struct ArrayItems {
    key: String,
    nodes: std::iter::Enumerate<std::vec::IntoIter<ConfigNode>>,
    try_working_directory: bool,
}

impl<'de> de::SeqAccess<'de> for ArrayItems {
    type Error = DeserializeError;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, DeserializeError> {
        let Some((index, node)) = self.nodes.next() else {
            return Ok(None);
        };
        let deserializer = NodeDeserializer {
            node,
            key: format!("{}[{index}]", self.key),
            try_working_directory: self.try_working_directory,
        };
        deserializer.locate_errors(|deserializer| seed.deserialize(deserializer)).map(Some)
    }
}

/// The keys of a table, in order.
struct TableEntries {
    key: String,
    entries: std::collections::btree_map::IntoIter<String, ConfigNode>,
    /// The value of the key that `next_key_seed` returned last.
    next: Option<NodeDeserializer>,
    try_working_directory: bool,
}

impl<'de> de::MapAccess<'de> for TableEntries {
    type Error = DeserializeError;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, DeserializeError> {
        let Some((key, node)) = self.entries.next() else {
            return Ok(None);
        };
        let dotted_key = if self.key.is_empty() { key.clone() } else { format!("{}.{key}", self.key) };
        let origin = node.origin.clone();
        self.next =
            Some(NodeDeserializer { node, key: dotted_key.clone(), try_working_directory: self.try_working_directory });
        let name: StringDeserializer<DeserializeError> = key.into_deserializer();
        seed.deserialize(name).map(Some).map_err(|error| error.located_at(&dotted_key, &origin))
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, DeserializeError> {
        let deserializer = self
            .next
            .take()
            .ok_or_else(|| DeserializeError::Unlocated("a value was asked for before its key".into()))?;
        deserializer.locate_errors(|deserializer| seed.deserialize(deserializer))
    }
}
