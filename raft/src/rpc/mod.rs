//! The two ends of Raft's calls between nodes.
//!
//! | module | holds |
//! |---|---|
//! | `network` | openraft's outgoing calls |
//! | `server` | the answers to every call of `peer.proto` |
//! | `append_stream` | the stream of a leader's appends to one follower |

pub(crate) mod append_stream;
pub mod network;
pub mod server;
