//! Which nodes are voters and learners.
//!
//! | module | holds |
//! |---|---|
//! | `membership` | the steps that move openraft's membership towards the roster |
//! | `roster_status` | whether this node is a voter, a learner or outside |
//! | `rejoined` | whether the roster refers to this node's current disk |

pub mod membership;
pub(crate) mod rejoined;
pub mod roster_status;
