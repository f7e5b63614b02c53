//! Exhaustive exploration: tries every order of all commands that any party may send, up to a
//! bound.
//!
//! ```text
//!   scenario ─▶ steps, honest and not ─▶ commands, signed and admitted ─▶ decide ▸ evolve
//!                    ▲                                                        │
//!                    └── states, merged by shape (breadth first, stateright) ◀┴─▶ rules, replay
//! ```
//!
//! The exploration runs the journal's real code. The model only defines who may send what.
//! `docs/internals/development.md` lists the scenarios and their sizes.

mod check;
mod compose;
mod milestones;
mod missions;
mod model;
mod pack;
mod past;
mod queue;
mod rosters;
mod rules;
mod runs;
mod scenario;
mod shape;
mod step;
