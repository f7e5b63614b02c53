//! Reads and writes the store of a node that does not run.
//!
//! | module | holds |
//! |---|---|
//! | `salvage` | reads the journal of a survivor, after a majority of the nodes is lost |
//! | `seed` | writes the store of a new history from a backup |

pub mod salvage;
pub mod seed;
