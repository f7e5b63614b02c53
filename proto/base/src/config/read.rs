//! Deserializes the merged configuration into a configuration type, through serde. This is the last step of
//! `config::load`. A *node* here is one value in the tree of merged settings, together with where it was set.
//!
//! serde passes the field names of each struct to the deserializer. Unknown keys are checked against these names, so a
//! configuration needs no second description.

use serde::de::value::{MapAccessDeserializer, StringDeserializer};
use serde::de::{self, DeserializeOwned, DeserializeSeed, Expected, IntoDeserializer, Visitor};
use serde::forward_to_deserialize_any;

use super::nearest::nearest;
use super::value::{Body, Node};
use super::{ConfigError, Origin, relative_path};

/// Deserializes `T` from a merged document. With `try_working_directory`, relative paths may also be resolved against
/// the working directory.
pub(super) fn read<T: DeserializeOwned>(root: Node, try_working_directory: bool) -> Result<T, ConfigError> {
    T::deserialize(Cursor { node: root, key: String::new(), try_working_directory }).map_err(Fault::into_error)
}

/// An error while a value is deserialized.
#[derive(Debug)]
enum Fault {
    /// A message of serde, which does not know the key.
    Unlocated(String),
    /// The error with its key and origin.
    Located(Box<ConfigError>),
}

impl Fault {
    /// Adds the key and its origin to the error, unless the error already has a location.
    fn located_at(self, key: &str, origin: &Option<Origin>) -> Fault {
        match self {
            Fault::Unlocated(message) => {
                Fault::Located(Box::new(ConfigError::Invalid { origin: origin.clone(), key: key.to_owned(), message }))
            }
            located => located,
        }
    }

    fn into_error(self) -> ConfigError {
        match self {
            Fault::Unlocated(message) => ConfigError::Invalid { origin: None, key: "configuration".into(), message },
            Fault::Located(error) => *error,
        }
    }
}

impl std::fmt::Display for Fault {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Fault::Unlocated(message) => f.write_str(message),
            Fault::Located(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for Fault {}

impl de::Error for Fault {
    fn custom<M: std::fmt::Display>(message: M) -> Fault {
        Fault::Unlocated(message.to_string())
    }
}

/// The value to deserialize next, with its dotted key.
struct Cursor {
    node: Node,
    key: String,
    try_working_directory: bool,
}

impl Cursor {
    fn dotted_key(&self, key: &str) -> String {
        if self.key.is_empty() { key.to_owned() } else { format!("{}.{key}", self.key) }
    }

    /// Rejects a key of this table that is not in `fields`.
    fn check_keys(&self, fields: &'static [&'static str]) -> Result<(), Fault> {
        let Body::Table(table) = &self.node.body else {
            return Ok(());
        };
        let Some((key, node)) = table.iter().find(|(key, _)| !fields.contains(&key.as_str())) else {
            return Ok(());
        };
        let origin = node.origin.clone().unwrap_or_else(|| Origin::Flag(key.clone()));
        Err(Fault::Located(Box::new(ConfigError::UnknownKey {
            origin,
            key: self.dotted_key(key),
            nearest: nearest(key, fields).map(|near| self.dotted_key(near)),
            valid: fields.iter().map(|field| self.dotted_key(field)).collect(),
        })))
    }

    /// Runs `step`, and adds this cursor's key and origin to an error. The root has no key, so it adds nothing.
    fn locate_errors<R>(self, step: impl FnOnce(Cursor) -> Result<R, Fault>) -> Result<R, Fault> {
        let key = self.key.clone();
        let origin = self.node.origin.clone();
        step(self).map_err(|fault| if key.is_empty() { fault } else { fault.located_at(&key, &origin) })
    }

    /// Makes the text an absolute path, if it is a relative path from a file.
    fn with_absolute_path(mut self) -> Result<Cursor, Fault> {
        if let (Body::String(text), Some(Origin::File { path, .. })) = (&mut self.node.body, &self.node.origin) {
            let absolute = relative_path::resolve(path, text, self.try_working_directory).map_err(Fault::Unlocated)?;
            // Keep a path that is not Unicode as it was written.
            if let Ok(absolute) = absolute.into_os_string().into_string() {
                *text = absolute;
            }
        }
        Ok(self)
    }

    /// Returns the items of an array. Text from a variable or flag is split at commas.
    fn into_items(self) -> Result<Items, Fault> {
        let key = self.key;
        let origin = self.node.origin;
        let try_working_directory = self.try_working_directory;
        let nodes = match self.node.body {
            Body::Array(nodes) => nodes,
            Body::Untyped(text) => text
                .split(',')
                .map(str::trim)
                .filter(|item| !item.is_empty())
                .map(|item| Node { body: Body::Untyped(item.to_owned()), origin: origin.clone() })
                .collect(),
            _ => return Err(Fault::Unlocated("a list is expected".into())),
        };
        Ok(Items { key, nodes: nodes.into_iter().enumerate(), try_working_directory })
    }

    fn into_entries(self) -> Result<Entries, Fault> {
        match self.node.body {
            Body::Table(table) => Ok(Entries {
                key: self.key,
                entries: table.into_iter(),
                next: None,
                try_working_directory: self.try_working_directory,
            }),
            _ => Err(Fault::Unlocated("a table of keys is expected".into())),
        }
    }
}

// Defines the methods that deserialize integers. They parse the text of a variable or flag as a whole number.
macro_rules! numbers {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
            let Body::Untyped(text) = &self.node.body else { return self.deserialize_any(visitor) };
            if let Ok(number) = text.parse::<u64>() {
                return visitor.visit_u64(number);
            }
            match text.parse::<i64>() {
                Ok(number) => visitor.visit_i64(number),
                Err(_) => Err(Fault::Unlocated(format!("`{text}` is not a whole number"))),
            }
        }
    )*};
}

impl<'de> de::Deserializer<'de> for Cursor {
    type Error = Fault;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        match self.node.body {
            Body::Table(_) => visitor.visit_map(self.into_entries()?),
            Body::Array(_) => visitor.visit_seq(self.into_items()?),
            Body::String(text) | Body::Untyped(text) => visitor.visit_string(text),
            Body::Integer(number) => visitor.visit_i64(number),
            Body::Float(number) => visitor.visit_f64(number),
            Body::Boolean(truth) => visitor.visit_bool(truth),
        }
    }

    numbers! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        match &self.node.body {
            Body::Untyped(text) => match text.as_str() {
                "true" => visitor.visit_bool(true),
                "false" => visitor.visit_bool(false),
                _ => Err(Fault::Unlocated(format!("`{text}` is neither true nor false"))),
            },
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        match &self.node.body {
            Body::Untyped(text) => match text.parse() {
                Ok(number) => visitor.visit_f64(number),
                Err(_) => Err(Fault::Unlocated(format!("`{text}` is not a number"))),
            },
            _ => self.deserialize_any(visitor),
        }
    }

    /// Makes a relative path absolute if the target is a `PathBuf`. serde has no method for paths, so the only way to
    /// recognise a `PathBuf` is the text with which its visitor describes the expected value.
    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        let expected: &dyn Expected = &visitor;
        if expected.to_string() == relative_path::SERDE_PATH {
            self.with_absolute_path()?.deserialize_any(visitor)
        } else {
            self.deserialize_any(visitor)
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, Fault> {
        let is_path = name == relative_path::PATH_OR_URL
            && matches!(&self.node.body, Body::String(text) if relative_path::is_file_relative(text));
        if is_path {
            visitor.visit_newtype_struct(self.with_absolute_path()?)
        } else {
            visitor.visit_newtype_struct(self)
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        self.locate_errors(|cursor| visitor.visit_seq(cursor.into_items()?))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        self.locate_errors(|cursor| visitor.visit_map(cursor.into_entries()?))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Fault> {
        self.check_keys(fields)?;
        self.locate_errors(|cursor| visitor.visit_map(cursor.into_entries()?))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Fault> {
        self.locate_errors(|cursor| match cursor.node.body {
            Body::String(text) | Body::Untyped(text) => {
                let variant: StringDeserializer<Fault> = text.into_deserializer();
                visitor.visit_enum(variant)
            }
            _ => visitor.visit_enum(MapAccessDeserializer::new(cursor.into_entries()?)),
        })
    }

    forward_to_deserialize_any! {
        i128 u128 f32 char str bytes byte_buf unit unit_struct tuple tuple_struct identifier ignored_any
    }
}

/// The items of an array, in order.
struct Items {
    key: String,
    nodes: std::iter::Enumerate<std::vec::IntoIter<Node>>,
    try_working_directory: bool,
}

impl<'de> de::SeqAccess<'de> for Items {
    type Error = Fault;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Fault> {
        let Some((index, node)) = self.nodes.next() else {
            return Ok(None);
        };
        let cursor =
            Cursor { node, key: format!("{}[{index}]", self.key), try_working_directory: self.try_working_directory };
        cursor.locate_errors(|cursor| seed.deserialize(cursor)).map(Some)
    }
}

/// The keys of a table, in order.
struct Entries {
    key: String,
    entries: std::collections::btree_map::IntoIter<String, Node>,
    /// The value of the key that `next_key_seed` returned last.
    next: Option<Cursor>,
    try_working_directory: bool,
}

impl<'de> de::MapAccess<'de> for Entries {
    type Error = Fault;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Fault> {
        let Some((key, node)) = self.entries.next() else {
            return Ok(None);
        };
        let dotted_key = if self.key.is_empty() { key.clone() } else { format!("{}.{key}", self.key) };
        let origin = node.origin.clone();
        self.next = Some(Cursor { node, key: dotted_key.clone(), try_working_directory: self.try_working_directory });
        let name: StringDeserializer<Fault> = key.into_deserializer();
        seed.deserialize(name).map(Some).map_err(|fault| fault.located_at(&dotted_key, &origin))
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Fault> {
        let cursor = self.next.take().ok_or_else(|| Fault::Unlocated("a value was asked for before its key".into()))?;
        cursor.locate_errors(|cursor| seed.deserialize(cursor))
    }
}
