//! `redlatch-gate` decides whether a push may move a git ref, and reports the outcome to the journal. The
//! journal must have committed an intent for exactly this push, and no stop (RED) may cover it.
//!
//! ```text
//!   push ──▶ Gate::permit ─▶ let_through ─▶ git moves the ref ─▶ reconcile: report the outcome
//!             (receipt of     (claim in the journal, fencing token, fresh answers of nodes and
//!              the commit)     actuator: no stop)
//!   stop ──▶ Gate::rollbacks ─▶ reconcile: move the ref back, report the outcome
//! ```
//!
//! [`rules`] makes the decisions, without network, clock or disk. [`RefStore`] reads and moves
//! refs; this crate does not call git.
//!
//! An [`effector`] is the gate of a realm without refs: it starts programs.
//!
//! Usually a client pushes, and the gate only judges the push. Two parts move a ref forward by
//! themselves: a [`relay`] on a forge, and the `Mover` in `redlatch-hooks` for a queued landing.
//!
//! One client or one node alone is never enough to let a push through. But one node is enough to stop a push.

mod ask;
pub mod comparison;
pub mod config;
pub mod effector;
mod gate;
pub mod hold_line;
mod landing;
pub mod planted;
pub mod push;
mod refusal;
pub mod relay;
mod repository;
pub mod rollbacks;
pub mod rules;
pub mod state;
pub mod subjects;
mod undo;
mod voters;

pub use gate::{ExecutorHost, Gate, GateParts, GateTimeLimits, gate_config_error};
pub use landing::{PendingWork, ask_again, check_tip, let_through, reconcile, settle, settle_unstored};
pub use refusal::{GateError, GateRefusal};
pub use repository::RefStore;
pub use undo::is_due;
