//! Applies committed entries to the journal, and stores its state.
//!
//! | module | holds |
//! |---|---|
//! | `machine` | the state machine that openraft drives |
//! | `base`, `record`, `snapshot` | the first state, the last applied entry, and proven snapshots |
//! | `bumps` | how often the autonomy epoch was raised, by cause |

pub(crate) mod base;
pub mod bumps;
pub mod machine;
pub(crate) mod record;
pub mod snapshot;
