//! Connections to the other nodes, and what nodes remember of each other's disks.
//!
//! | module | holds |
//! |---|---|
//! | `connections`, `history` | the connections, and the guard that keeps histories apart |
//! | `wire` | conversions to and from the messages of `peer.proto` |
//! | `peers`, `memory` | the rules of the peer table, and the table of a running node |
//! | `floor` | the vote with which a node returns after it has lost data |

pub mod connections;
pub(crate) mod floor;
pub(crate) mod history;
pub mod memory;
pub mod peers;
pub mod wire;
