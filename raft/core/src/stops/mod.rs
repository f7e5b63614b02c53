//! Stops: how a RED is latched and carried out, and what it refuses until persons reset it.
//!
//! - `decide` checks the commands of the sentinel and the actuator, and the answers to rollback orders.
//! - `evolve` applies the events.
//! - `fence` refuses positive commands.
//! - `scope` says what a stop covers.
//!
//! Latches, stops in force and rollback orders are fields of [`crate::Authority`].

pub(crate) mod decide;
pub(crate) mod evolve;
pub(crate) mod fence;
pub mod scope;
