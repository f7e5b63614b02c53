//! Takes a check's commands from the project, and tries the check before it binds. `dev`, `admit`, `propose check` and
//! `server found` share this code.
//!
//! ```text
//!   project's files ─survey─▶ commands ─trial─▶ verdict, and the hosts of the setup ─▶ the check that binds
//! ```

mod proposal;
pub(crate) mod survey;
pub(crate) mod toolchains;
pub(crate) mod trial;

pub use proposal::{TrialChoice, propose};
