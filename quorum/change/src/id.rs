//! The ids of git objects, and how they follow from the bytes.

use std::fmt;

use sha1_checked::{Digest as _, Sha1};
use sha2::{Digest as _, Sha256};

/// The hash function of a repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectFormat {
    /// Ids of 20 bytes.
    Sha1,
    /// Ids of 32 bytes.
    Sha256,
}

impl ObjectFormat {
    /// Git's name for the format.
    pub const fn name(self) -> &'static str {
        match self {
            ObjectFormat::Sha1 => "sha1",
            ObjectFormat::Sha256 => "sha256",
        }
    }

    /// Length of a full id, in bytes.
    pub(crate) const fn len(self) -> usize {
        match self {
            ObjectFormat::Sha1 => 20,
            ObjectFormat::Sha256 => 32,
        }
    }

    /// Computes the id of an object. `None` for a crafted SHA-1 collision.
    pub fn id_of(self, kind: &str, content: &[u8]) -> Option<ObjectId> {
        let header = format!("{kind} {}\0", content.len());
        let bytes = match self {
            ObjectFormat::Sha1 => {
                let mut hash = Sha1::new();
                hash.update(header.as_bytes());
                hash.update(content);
                let result = hash.try_finalize();
                if result.has_collision() {
                    return None;
                }
                result.hash().to_vec()
            }
            ObjectFormat::Sha256 => {
                let mut hash = Sha256::new();
                hash.update(header.as_bytes());
                hash.update(content);
                hash.finalize().to_vec()
            }
        };
        Some(ObjectId(bytes))
    }
}

/// The full id of an object.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectId(Vec<u8>);

impl ObjectId {
    /// Accepts a full id. Zeros are git's id for a missing object, and are refused.
    pub fn new(bytes: &[u8]) -> Option<ObjectId> {
        let is_full = matches!(bytes.len(), 20 | 32);
        (is_full && bytes.iter().any(|byte| *byte != 0)).then(|| ObjectId(bytes.to_vec()))
    }

    /// Reads an id that git has printed.
    pub fn of_line(line: &[u8]) -> Option<ObjectId> {
        ObjectId::new(&hex::decode(line.trim_ascii()).ok()?)
    }

    /// The format, by the id's length.
    pub fn format(&self) -> ObjectFormat {
        match self.0.len() {
            20 => ObjectFormat::Sha1,
            _ => ObjectFormat::Sha256,
        }
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(&self.0))
    }
}

impl fmt::Debug for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ObjectId({self})")
    }
}

#[cfg(test)]
mod hashing {
    use super::*;

    #[test]
    fn computes_the_same_ids_as_git() {
        let empty = ObjectFormat::Sha1.id_of("tree", b"").expect("no collision");
        assert_eq!(empty.to_string(), "4b825dc642cb6eb9a060e54bf8d69288fbee4904");
        let empty = ObjectFormat::Sha256.id_of("tree", b"").expect("a hash");
        assert_eq!(empty.to_string(), "6ef19b41225c5369f1c104d45d8d85efa9b057b53b14b4b9b939dd74decc5321");
    }

    #[test]
    fn refuses_short_and_zero_ids() {
        assert!(ObjectId::new(&[1; 20]).is_some());
        assert!(ObjectId::new(&[1; 32]).is_some());
        for bad in [&[0; 20][..], &[1; 19], &[1; 21], &[]] {
            assert!(ObjectId::new(bad).is_none());
        }
    }
}
