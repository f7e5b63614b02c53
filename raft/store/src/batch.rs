//! A batch of changes that is applied as a whole. [`Engine::write`](super::Engine::write) takes its
//! durability as an argument.

use super::Family;

/// One change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Stores `value` under `key` and replaces any earlier value.
    Put {
        /// The family of the key.
        family: Family,
        /// The key.
        key: Vec<u8>,
        /// The value.
        value: Vec<u8>,
    },
    /// Removes `key`, if it exists.
    Delete {
        /// The family of the key.
        family: Family,
        /// The key.
        key: Vec<u8>,
    },
    /// Removes every key of `[from, to)`.
    DeleteRange {
        /// The family of the keys.
        family: Family,
        /// The first key to remove.
        from: Vec<u8>,
        /// The first key to keep.
        to: Vec<u8>,
    },
}

/// Changes, in the order in which they take effect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteBatch {
    ops: Vec<Op>,
}

impl WriteBatch {
    /// A batch without changes.
    pub fn new() -> Self {
        Self::default()
    }

    /// Stores `value` under `key`.
    pub fn put(&mut self, family: Family, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) {
        self.ops.push(Op::Put { family, key: key.into(), value: value.into() });
    }

    /// Removes `key`.
    pub fn delete(&mut self, family: Family, key: impl Into<Vec<u8>>) {
        self.ops.push(Op::Delete { family, key: key.into() });
    }

    /// Removes every key of `[from, to)`. An empty or reversed range removes nothing.
    pub fn delete_range(&mut self, family: Family, from: impl Into<Vec<u8>>, to: impl Into<Vec<u8>>) {
        let from = from.into();
        let to = to.into();
        // RocksDB reports a reversed range as a failed write, which would stop the node.
        if from < to {
            self.ops.push(Op::DeleteRange { family, from, to });
        }
    }

    /// The changes, in order.
    pub fn ops(&self) -> &[Op] {
        &self.ops
    }

    /// The changes, in order.
    pub fn into_ops(self) -> Vec<Op> {
        self.ops
    }

    /// Whether the batch is empty.
    pub fn is_empty(&self) -> bool {
        self.ops.is_empty()
    }

    /// Bytes of all keys and values, without format overhead.
    pub fn byte_len(&self) -> usize {
        self.ops
            .iter()
            .map(|op| match op {
                Op::Put { key, value, .. } => key.len() + value.len(),
                Op::Delete { key, .. } => key.len(),
                Op::DeleteRange { from, to, .. } => from.len() + to.len(),
            })
            .sum()
    }
}
