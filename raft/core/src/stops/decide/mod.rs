//! Decides the commands of the stop path.
//!
//! - `red` latches a RED.
//! - `safety` is the transaction that carries the stop out.
//! - `rollback` orders rollbacks, and checks their outcomes.
//! - `proof` checks the test pulse, which shows that the stop path works.

pub(crate) mod proof;
pub(crate) mod red;
pub(crate) mod rollback;
pub(crate) mod safety;
