//! Applies committed entries to the journal, and stores its state.
//!
//! | module | holds |
//! |---|---|
//! | `machine` | the state machine that openraft drives |
//! | `base`, `record`, `snapshot` | the first state, the last applied entry, and proven snapshots |
//! | `bumps` | counts of raised autonomy epochs |

pub(crate) mod base;
pub mod bumps;
pub mod machine;
pub(crate) mod record;
pub mod snapshot;
