//! Reads JSON and rejects duplicate members. Otherwise two readers could take different values from the same bytes.

use std::fmt;

use serde::de::{self, Deserialize, DeserializeOwned, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

/// Reads one JSON object as a `T`. `serde_json` limits the depth of nesting. The caller must limit the size.
///
/// # Errors
/// A message if the bytes are not one JSON object that is a `T`, or if a member occurs twice.
pub fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    let DuplicateFree(value) = serde_json::from_slice(bytes).map_err(|fault| fault.to_string())?;
    if !value.is_object() {
        // `serde_json` would otherwise accept an array of a struct's members as the struct.
        return Err("it is not an object".to_owned());
    }
    serde_json::from_value(value).map_err(|fault| fault.to_string())
}

/// A JSON value in which no object has the same member twice.
struct DuplicateFree(Value);

impl<'de> Deserialize<'de> for DuplicateFree {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<DuplicateFree, D::Error> {
        deserializer.deserialize_any(DuplicateFreeVisitor).map(DuplicateFree)
    }
}

struct DuplicateFreeVisitor;

impl<'de> Visitor<'de> for DuplicateFreeVisitor {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E: de::Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E: de::Error>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut read = Vec::new();
        while let Some(DuplicateFree(item)) = items.next_element()? {
            read.push(item);
        }
        Ok(Value::Array(read))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Value, A::Error> {
        let mut read = Map::new();
        while let Some((name, DuplicateFree(value))) = members.next_entry::<String, DuplicateFree>()? {
            if read.contains_key(&name) {
                return Err(de::Error::custom(format!("`{name}` occurs twice")));
            }
            read.insert(name, value);
        }
        Ok(Value::Object(read))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_duplicate_members_at_any_depth() {
        let good: Value = read(br#" {"a": [1, -2, 0.5, null, true, "x"], "b": {"a": {}}} "#).expect("JSON");
        assert_eq!(good["a"][5], "x");
        for bad in [
            r#"{"a": 1, "a": 1}"#,
            r#"{"a": 1, "\u0061": 2}"#,
            r#"{"c": [{"b": {"a": 1, "a": 2}}]}"#,
            r#"["a", 1]"#,
            r#"{"a": 1} {"a": 1}"#,
            r#"{"a": 1,}"#,
            "",
        ] {
            assert!(read::<Value>(bad.as_bytes()).is_err(), "{bad}");
        }
        let deep = [b"{\"a\":".repeat(10_000), b"1".to_vec(), b"}".repeat(10_000)].concat();
        assert!(read::<Value>(&deep).is_err());
    }
}
