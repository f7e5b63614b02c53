//! The commands that wait for the leader to write them, and the rules by which a node judges its leader. The background
//! tasks in `tasks` use both.
//!
//! | module | holds |
//! |---|---|
//! | `proposal_queues`, `forwarded` | waiting commands, and REDs that peers have forwarded |
//! | `grievance`, `state_time_monitor` | when a node complains about its leader |
//! | `leader_complaints` | the complaints of all nodes |

pub(crate) mod forwarded;
pub(crate) mod grievance;
pub(crate) mod leader_complaints;
pub mod proposal_queues;
pub(crate) mod state_time_monitor;
