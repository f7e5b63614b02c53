//! What agents do: land commits, work on missions, release, and call guarded actions.

pub mod brain;
pub mod call;
pub mod land;
pub mod mission;
pub mod queue;
pub mod release;
