//! The work of a running node. Each task drives several of the parts in `shared`.
//!
//! | module | work |
//! |---|---|
//! | `hello`, `rejoin` | check this node's disk, and bring it back after it has lost data |
//! | `depose`, `handover` | take the lead from a node, and give it away |
//! | `propose`, `forward` | write commands into the log, and send REDs to the peers |
//! | `read_point` | confirm that this node's state is current |
//! | `exchange`, `history`, `offload` | exchange heads, store snapshots, fetch leaves and move old ones out |

pub mod depose;
pub(crate) mod exchange;
pub(crate) mod forward;
pub(crate) mod handover;
pub(crate) mod hello;
pub(crate) mod history;
pub mod offload;
pub(crate) mod propose;
pub mod read_point;
pub(crate) mod rejoin;
